//! A range of versions, which is kept as its `vers` string and evaluated on demand.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Bound;

use crate::coverage::{Coverage, Doubt};
use crate::error::{RangeError, excerpt};
use crate::interval::{Cut, Interval, sorted};
use crate::order::{Scheme, Version, order_of};
use crate::typed::{self, has_vers_scheme, is_range};
use crate::vers;

/// The longest range, in bytes. It holds a list of about 100,000 versions.
const MAX_BYTES: usize = 1 << 20;

/// Other types that `vers` strings use for an ecosystem.
const SYNONYMS: [(&str, &str); 5] =
    [("alpine", "apk"), ("debian", "deb"), ("docker", "oci"), ("go", "golang"), ("rubygems", "gem")];

/// A valid range of versions. Two ranges are equal if their `vers` strings are.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Range {
    vers: String,
}

impl Range {
    /// Reads what a user typed: a `vers` string with or without its prefix, comparators, a list, one version or `*`.
    pub fn parse(ecosystem: &str, text: &str) -> Result<Self, RangeError> {
        check_length(text)?;
        let text = text.trim();
        let range = if has_vers_scheme(text) {
            Self::from_vers(ecosystem, text)?
        } else if text == "*" || (text.contains('|') && !text.contains("||")) {
            Self::new(ecosystem, text)?
        } else {
            return Self::parse_typed(ecosystem, text);
        };
        // As a literal version, `^1.0` would match nothing.
        if vers::singles(range.parts().1).any(|version| is_range(ecosystem, version)) {
            return Err(RangeError::Malformed(
                "it takes no wildcards, commas, ^ or ~, only versions and comparators",
            ));
        }
        Ok(range)
    }

    fn parse_typed(ecosystem: &str, text: &str) -> Result<Self, RangeError> {
        let is_version = !is_range(ecosystem, text);
        match Scheme::of(ecosystem) {
            Some(scheme) if !is_version => Self::of_intervals(ecosystem, &typed::intervals(scheme, text)?),
            // A partial version is a series here, as it is in a list.
            Some(scheme) if scheme.is_semver() && scheme.parse(text).is_some() => {
                Self::of_intervals(ecosystem, &typed::intervals(scheme, text)?)
            }
            None if !is_version => Self::of_singles(ecosystem, &typed::list(ecosystem, text)?),
            _ => Self::of_singles(ecosystem, &[text]),
        }
    }

    /// Reads a stored `vers` string. Its type must be the ecosystem, or `semver`.
    pub fn from_vers(ecosystem: &str, text: &str) -> Result<Self, RangeError> {
        let parts = has_vers_scheme(text).then(|| text["vers:".len()..].split_once('/')).flatten();
        let (kind, constraints) = parts.ok_or(RangeError::Malformed("it must begin with vers:TYPE/"))?;
        let is = |name: &str| kind.eq_ignore_ascii_case(name);
        if is(ecosystem)
            || SYNONYMS.iter().any(|it| is(it.0) && it.1 == ecosystem)
            || (is("all") && constraints == "*")
        {
            Self::new(ecosystem, constraints)
        } else if is("semver") {
            // The bounds of a stored range may ascend only in the order of SemVer itself.
            Self::new(order_of(ecosystem, true), constraints).or_else(|_| Self::new("semver", constraints))
        } else {
            Err(RangeError::OtherEcosystem(excerpt(ecosystem)))
        }
    }

    /// The versions between two bounds of an advisory, exactly as the ecosystem orders them, or by SemVer if `semver` is set.
    ///
    /// A missing epoch is 0. As in OSV, the inclusive lower bound `0` precedes every version.
    pub fn interval(
        ecosystem: &str,
        semver: bool,
        lower: Bound<&str>,
        upper: Bound<&str>,
    ) -> Result<Self, RangeError> {
        let lower = if lower == Bound::Included("0") { Bound::Unbounded } else { lower };
        match (lower, upper) {
            (Bound::Unbounded, Bound::Unbounded) => return Self::new(ecosystem, "*"),
            // One version needs no order, and so it need not be valid.
            (Bound::Included(a), Bound::Included(b)) if a == b && !is_ordered(ecosystem, a) => {
                return Self::list(ecosystem, &[a]);
            }
            _ => {}
        }
        let kind = order_of(ecosystem, semver);
        let scheme = Scheme::of(kind).ok_or_else(|| RangeError::Unordered(excerpt(kind)))?;
        let cut = |bound: Bound<&str>, is_upper: bool| {
            let (Bound::Included(text) | Bound::Excluded(text)) = bound else { return Ok(None) };
            let version = scheme.require(text.trim())?;
            let epoch = if matches!(scheme, Scheme::Deb | Scheme::Rpm) && version.epoch.is_none() {
                "0:"
            } else {
                ""
            };
            let version = scheme.require(&format!("{epoch}{}", with_revision(scheme, &version)))?;
            Ok(Some(Cut { version, is_after: matches!(bound, Bound::Included(_)) == is_upper }))
        };
        let interval = Interval { lower: cut(lower, false)?, upper: cut(upper, true)? };
        if interval.is_empty() {
            return Err(RangeError::Empty);
        }
        Self::of_intervals(kind, &[interval])
    }

    /// The versions that an advisory lists. They are taken literally, need not be valid and may be in any order.
    pub fn list(ecosystem: &str, versions: &[&str]) -> Result<Self, RangeError> {
        let scheme = Scheme::of(ecosystem).filter(|scheme| scheme.is_distribution());
        let exact = |text: &str| scheme.and_then(|scheme| Some(with_revision(scheme, &scheme.parse(text)?)));
        let versions: Vec<_> =
            versions.iter().map(|it| it.trim()).map(|it| exact(it).map_or(it.into(), Cow::Owned)).collect();
        Self::of_singles(ecosystem, &versions)
    }

    fn of_singles(ecosystem: &str, versions: &[impl AsRef<str>]) -> Result<Self, RangeError> {
        let mut versions: Vec<&str> =
            versions.iter().map(AsRef::as_ref).filter(|it| !it.is_empty()).collect();
        if versions.is_empty() {
            return Err(RangeError::Incomplete);
        }
        // Sorting as text first makes the result independent of the order of the input.
        versions.sort_unstable();
        versions.dedup();
        let scheme = Scheme::of(ecosystem);
        let parsed = versions.into_iter().map(|text| (scheme.and_then(|it| it.parse(text)), text)).collect();
        let versions = sorted(parsed, &|(a, _), (b, _): &(Option<Version>, _)| match (a, b) {
            (Some(a), Some(b)) => a.compare(b),
            _ => a.is_none().cmp(&b.is_none()),
        });
        let encoded: Vec<_> = versions.iter().map(|(_, text)| vers::encode(ecosystem, text)).collect();
        Self::new(ecosystem, &encoded.join("|"))
    }

    fn of_intervals(kind: &str, intervals: &[Interval]) -> Result<Self, RangeError> {
        Self::new(kind, &vers::write(kind, intervals))
    }

    /// Every constructor ends here, so a range that could be made can be read again.
    fn new(kind: &str, constraints: &str) -> Result<Self, RangeError> {
        let vers = format!("vers:{kind}/{constraints}");
        check_length(&vers)?;
        vers::read(kind, constraints)?;
        Ok(Self { vers })
    }

    /// The `vers` string, which [`Range::from_vers`] reads back.
    pub fn as_vers(&self) -> &str {
        &self.vers
    }

    /// The type and the constraints.
    fn parts(&self) -> (&str, &str) {
        self.vers["vers:".len()..].split_once('/').unwrap_or_default()
    }

    /// A text for people that [`is_range`] accepts and [`Range::parse`] reads back. It has the prefix only if that is needed.
    pub fn short(&self) -> String {
        let (kind, constraints) = self.parts();
        let short =
            if is_range(kind, constraints) { constraints.to_owned() } else { format!("={constraints}") };
        let is_same = kind != "semver" && Self::parse(kind, &short).is_ok_and(|range| range == *self);
        if is_same { short } else { self.vers.clone() }
    }

    /// The versions that the range names one by one. One that states that it has no revision also appears without that suffix.
    pub fn listed(&self) -> impl Iterator<Item = Cow<'_, str>> {
        let (kind, constraints) = self.parts();
        let suffix = Scheme::of(kind).filter(|scheme| scheme.is_distribution()).map(Scheme::no_revision);
        let spellings = move |text| [Some(text), suffix.and_then(|suffix| str::strip_suffix(text, suffix))];
        vers::singles(constraints).flat_map(spellings).flatten().map(vers::decode)
    }

    /// Every version that the range mentions, whether as a bound or in a list.
    pub fn mentioned(&self) -> impl Iterator<Item = Cow<'_, str>> {
        vers::constraints(self.parts().1).map(|(_, version)| vers::decode(version))
    }

    /// Whether the range covers `version`, which is empty if it is not known. A missing epoch is 0, unless a tool has dropped it.
    pub fn coverage(&self, version: &str) -> Coverage {
        self.coverage_with(version, Some(0))
    }

    /// Like [`Range::coverage`], for a version whose epoch is not recorded anywhere. It is taken to be that of the range.
    pub fn coverage_without_epoch(&self, version: &str) -> Coverage {
        self.coverage_with(version, None)
    }

    fn coverage_with(&self, text: &str, usual_epoch: Option<u64>) -> Coverage {
        const UNKNOWN: Coverage = Coverage::Doubtful(Doubt::Version);
        let (kind, constraints) = self.parts();
        if constraints == "*" || self.listed().any(|listed| listed == text) {
            return Coverage::Inside;
        }
        let (Some(scheme), false) = (Scheme::of(kind), text.is_empty()) else {
            return if text.is_empty() { UNKNOWN } else { Coverage::Outside };
        };
        let Ok(mut intervals) = vers::read(kind, constraints) else { return UNKNOWN };
        let singles = vers::singles(constraints).filter_map(|text| scheme.parse(&vers::decode(text)));
        intervals.extend(singles.map(Interval::only));
        let Some(version) = scheme.parse(text).filter(|version| !is_requirement(scheme, version)) else {
            // Neither side has a valid version, as with commit ids, so they can only be equal or different.
            return if intervals.is_empty() { Coverage::Outside } else { UNKNOWN };
        };
        let bounds = || intervals.iter().flat_map(Interval::cuts).map(|cut| &cut.version);
        let mut epochs = BTreeSet::from_iter(version.epoch);
        if epochs.is_empty() {
            epochs.extend(bounds().filter_map(|bound| bound.epoch).chain(usual_epoch));
        }
        epochs.extend(epochs.is_empty().then_some(0));
        let is_inside = |epoch: &u64| intervals.iter().any(|interval| interval.contains(&version, *epoch));
        let is_moving = scheme == Scheme::Tag && bounds().any(|bound| is_in_series(&version, bound));
        if is_moving {
            UNKNOWN
        } else if epochs.iter().all(is_inside) {
            Coverage::Inside
        } else if epochs.iter().any(is_inside) {
            Coverage::Doubtful(Doubt::Epoch)
        } else if bounds().any(|bound| is_undecided(scheme, &version, bound)) {
            UNKNOWN
        } else {
            Coverage::Outside
        }
    }
}

/// Whether `tag` is a partial version such as `v4`, which moves through its series, and `bound` lies after the start of that.
fn is_in_series(tag: &Version, bound: &Version) -> bool {
    let [series, bound_text] = [tag, bound].map(|it| it.text.trim_start_matches(['v', 'V']));
    series.split('.').count() < 3
        && bound_text.strip_prefix(series).is_some_and(|rest| rest.starts_with('.'))
        && bound.compare(tag).is_gt()
}

fn check_length(text: &str) -> Result<(), RangeError> {
    if text.len() > MAX_BYTES {
        Err(RangeError::TooLarge { limit: MAX_BYTES, unit: "bytes" })
    } else {
        Ok(())
    }
}

fn is_ordered(ecosystem: &str, version: &str) -> bool {
    Scheme::of(ecosystem).and_then(|scheme| scheme.parse(version)).is_some()
}

/// Spells a version so that it does not stand for all its revisions.
fn with_revision(scheme: Scheme, version: &Version) -> String {
    format!("{}{}", version.text, if version.has_revision { "" } else { scheme.no_revision() })
}

/// npm and Cargo publish only complete versions. An SBOM that has `1.2` copied a requirement from a manifest.
fn is_requirement(scheme: Scheme, version: &Version) -> bool {
    let release = version.text.split(['-', '+']).next().unwrap_or_default();
    matches!(scheme, Scheme::Npm | Scheme::Cargo) && release.split('.').count() < 3
}

/// Whether the order of two valid versions does not show on which side of `bound` the package is.
fn is_undecided(scheme: Scheme, version: &Version, bound: &Version) -> bool {
    // Any word is a valid version here, and precedes all numbers: `LATEST`, `main-SNAPSHOT`, `v2.14.1`.
    let is_word =
        matches!(scheme, Scheme::Maven | Scheme::Rpm) && !version.is_numbered() && bound.is_numbered();
    // Every rpm and apk package has a revision, so one without it is known only in part.
    let lacks_revision = matches!(scheme, Scheme::Rpm | Scheme::Apk)
        && !version.has_revision
        && version.compare_upstream(bound).is_eq()
        && version.compare_with_bound(bound).is_ne();
    is_word || lacks_revision
}
