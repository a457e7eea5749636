//! What an impact query asks about, and whether an artifact or a component is that.

use std::collections::BTreeMap;
use std::fmt;

use quorate_client::Hash;
use quorate_notary::rule::Profile;
use quorate_notary::{Coverage, Doubt, Identity, Package, PackageRange, RangeError};

use crate::index::Term;

/// Something whose impact is wanted.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject {
    /// Exactly what an untrust of this identity applies to.
    Identity(Identity),
    /// A package in any spelling, and every version if it has none. A component without a version may be the one in question, so
    /// it matches as incomparable.
    Package(Package),
    /// The versions in a range, whether or not the ledger holds it.
    Range(PackageRange),
    /// The ranges that are in force under this id or alias.
    Advisory(String),
    /// A package of any ecosystem with this name, ignoring ASCII case.
    Name {
        /// The name, without its namespace.
        name: String,
        /// The exact version, or `None` for every version.
        version: Option<String>,
    },
}

/// Why a text names no subject.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SubjectError {
    /// The version range is invalid.
    #[error(transparent)]
    Range(#[from] RangeError),
    /// The text is empty, or begins like a package URL or a digest and is not one.
    #[error("{0:?} is not a package URL, a SHA-256 digest or an advisory id")]
    Invalid(String),
}

impl Subject {
    /// Reads a package URL with a version, a range or neither; `hash:HEX`, `[IMAGE@]sha256:HEX` or 64 hex digits; or an advisory id.
    ///
    /// # Errors
    /// [`SubjectError`] for an invalid URL, range or digest.
    pub fn parse(text: &str) -> Result<Self, SubjectError> {
        let text = text.trim();
        let lowercase = text.to_ascii_lowercase();
        let digest = |hex| Hash::from_hex(hex).ok().map(|digest| Self::Identity(Identity::Digest(digest)));
        let subject = if lowercase.starts_with("pkg:") {
            PackageRange::parse(text)?.map(Self::Range).or_else(|| Package::parse(text).map(Self::Package))
        } else if let Some(hex) = lowercase.strip_prefix("hash:").or(lowercase.split("sha256:").nth(1)) {
            digest(hex)
        } else {
            digest(&lowercase).or_else(|| (!text.is_empty()).then(|| Self::Advisory(text.to_owned())))
        };
        subject.ok_or_else(|| SubjectError::Invalid(text.to_owned()))
    }

    /// Reads `pkg:…`, `hash:HEX`, `sha256:HEX`, `NAME` or `NAME@VERSION`. Returns `None` for an invalid URL or digest, and for a
    /// name with a range, which has no order without an ecosystem.
    pub fn parse_package(text: &str) -> Result<Option<Self>, RangeError> {
        let text = text.trim();
        Ok(match text.split_once(':') {
            Some((scheme, _)) if scheme.eq_ignore_ascii_case("pkg") => Package::parse_with_range(text)?
                .map(|it| it.range().ok().flatten().map_or(Self::Package(it), Self::Range)),
            Some(("hash" | "sha256", hex)) => Hash::from_hex(&hex.to_ascii_lowercase())
                .ok()
                .map(|digest| Self::Identity(Identity::Digest(digest))),
            _ => Self::parse_name(text),
        })
    }

    fn parse_name(text: &str) -> Option<Self> {
        // A leading @ begins a scope of npm.
        let (path, version) = text.rsplit_once('@').filter(|(path, _)| !path.is_empty()).unzip();
        let name = path.unwrap_or(text).rsplit(['/', ':']).next().filter(|name| !name.is_empty())?;
        let has_range = version.is_some_and(|version| Package::generic(name, version).range() != Ok(None));
        (!has_range).then(|| Self::Name { name: name.to_owned(), version: version.map(str::to_owned) })
    }

    /// The package that it names, if any. That of a range has no version.
    #[must_use]
    pub fn package(&self) -> Option<&Package> {
        match self {
            Self::Identity(Identity::Package(package)) | Self::Package(package) => Some(package),
            Self::Range(range) => Some(range.package()),
            Self::Identity(_) | Self::Advisory(_) | Self::Name { .. } => None,
        }
    }

    fn terms(&self) -> Vec<Term> {
        match self {
            Self::Identity(identity) => Term::of(identity),
            Self::Package(package) => Term::of(&Identity::Package(package.clone())),
            Self::Range(range) => Term::of(&Identity::Package(range.package().clone())),
            Self::Name { name, .. } => vec![Term::of_name(name)],
            Self::Advisory(_) => Vec::new(),
        }
    }

    fn coverage(&self, identity: &Identity) -> Coverage {
        let inside = Coverage::of;
        match (self, identity) {
            (Self::Range(range), Identity::Package(package)) => range.coverage(package),
            (Self::Name { name, version }, Identity::Package(package)) => {
                let is_version = |it: &String| package.version().is_empty() || it == package.version();
                inside(package.name().eq_ignore_ascii_case(name) && version.as_ref().is_none_or(is_version))
            }
            (Self::Package(wanted), Identity::Package(package)) if wanted.version().is_empty() => {
                inside(package.matches_any_version(wanted))
            }
            (Self::Package(wanted), Identity::Package(package))
                if package.version().is_empty() && package.matches_any_version(wanted) =>
            {
                Coverage::Doubtful(Doubt::Version)
            }
            (Self::Package(wanted) | Self::Identity(Identity::Package(wanted)), _) => {
                inside(match identity {
                    Identity::Package(package) => package.matches(wanted),
                    Identity::Digest(digest) => wanted.digest() == Some(*digest),
                    Identity::Commit(id) => wanted.commit_id().is_some_and(|it| it.eq_ignore_ascii_case(id)),
                })
            }
            (Self::Identity(Identity::Digest(digest)), _) => inside(identity.key() == Some(*digest)),
            (Self::Identity(commit), _) => inside(commit == identity),
            _ => Coverage::Outside,
        }
    }
}

/// As it can be typed.
impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Identity(identity) => identity.fmt(f),
            Self::Package(package) => package.fmt(f),
            Self::Range(range) => range.fmt(f),
            Self::Advisory(name) | Self::Name { name, version: None } => name.fmt(f),
            Self::Name { name, version: Some(version) } => write!(f, "{name}@{version}"),
        }
    }
}

/// The subjects of one query. Without any, everything that is withdrawn matches.
pub(super) struct Selection<'a> {
    pub(super) subjects: &'a [Subject],
    /// Both maps lead to positions in `subjects`. The names of advisories are in uppercase.
    by_term: BTreeMap<Term, Vec<usize>>,
    by_advisory: BTreeMap<String, Vec<usize>>,
}

/// Why something belongs to a selection.
#[derive(Debug)]
pub(super) struct Match {
    /// `None` if its own record or name matched.
    pub(super) identity: Option<Identity>,
    pub(super) doubt: Option<Doubt>,
    /// The positions of all subjects that it matches.
    pub(super) subjects: Vec<usize>,
}

impl<'a> Selection<'a> {
    pub(super) fn new(subjects: &'a [Subject]) -> Self {
        let mut selection = Self { subjects, by_term: BTreeMap::new(), by_advisory: BTreeMap::new() };
        for (position, subject) in subjects.iter().enumerate() {
            if let Subject::Advisory(id) = subject {
                selection.by_advisory.entry(id.to_uppercase()).or_default().push(position);
            }
            subject
                .terms()
                .into_iter()
                .for_each(|term| selection.by_term.entry(term).or_default().push(position));
        }
        selection
    }

    pub(super) fn terms(&self) -> impl Iterator<Item = Term> {
        self.by_term.keys().copied()
    }

    /// Describes the first certain match, or else an incomparable one.
    pub(super) fn find(&self, Profile { review, identities, .. }: &Profile) -> Option<Match> {
        let (mut found, mut subjects) = (Vec::new(), Vec::new());
        let counts = |identity: &&Identity| match identity {
            Identity::Package(package) => !review.artifact.knows_better(package),
            _ => true,
        };
        for identity in identities.iter().filter(|_| !self.by_term.is_empty()).filter(counts) {
            for position in
                Term::with_name(identity).iter().filter_map(|term| self.by_term.get(term)).flatten()
            {
                let coverage = self.subjects[*position].coverage(identity);
                if coverage.is_covered() {
                    found.push((coverage.doubt(), Some(identity.clone())));
                    subjects.push(*position);
                }
            }
        }
        // A file in an SBOM has a name, but no package URL.
        let own_name = &review.artifact.name;
        for position in self.by_term.get(&Term::of_name(own_name)).into_iter().flatten() {
            if matches!(&self.subjects[*position], Subject::Name { name, .. } if name.eq_ignore_ascii_case(own_name))
            {
                found.push((None, None));
                subjects.push(*position);
            }
        }
        for range in &review.advisories {
            let named = range.names.all().filter_map(|name| self.by_advisory.get(&name.to_uppercase()));
            let named: Vec<_> = named.flatten().collect();
            if !named.is_empty() || self.subjects.is_empty() {
                found.push((range.doubt, Some(Identity::Package(range.package.clone()))));
                subjects.extend(named);
            }
        }
        if self.subjects.is_empty() {
            found.extend(review.withdrawn_records().map(|it| (None, it.withdrawn_as.clone())));
        }
        let (doubt, identity) = found.into_iter().min_by_key(|(doubt, _)| *doubt)?;
        Some(Match { identity, doubt, subjects })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_read_without_its_namespace() {
        for (text, name, version) in [
            ("org.apache.logging.log4j:log4j-core@2.14.1", "log4j-core", Some("2.14.1")),
            ("@angular/core", "core", None),
            ("@angular/core@1:2", "core", Some("1:2")),
        ] {
            let expected = Subject::Name { name: name.into(), version: version.map(Into::into) };
            assert_eq!(Subject::parse_package(text).unwrap(), Some(expected));
        }
        for invalid in ["", "pkg:npm", "hash:12", "lodash@<4.17.21", "lodash@*", "pkg:npm/a@<x"] {
            assert_eq!(Subject::parse_package(invalid).ok().flatten(), None);
        }
    }
}
