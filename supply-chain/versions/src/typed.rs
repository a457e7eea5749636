//! Ranges as people type them: `>=2.0,<2.15`, `^1.0 || 2.x`, `1.0 - 2.0`, `1.0,1.1` and Maven's `[2.0,2.15)`.

use crate::error::{RangeError, excerpt};
use crate::interval::{Cut, Interval};
use crate::order::{Scheme, Version};

/// The most comparators in one alternative. Each exclusion is applied to all intervals so far.
const MAX_TERMS: usize = 100;

/// Words between two versions that show that a range was meant.
const CONNECTIVES: [&str; 8] = ["-", "–", "—", "to", "through", "until", "and", "or"];

const BOUNDS_OR_LIST: RangeError =
    RangeError::Ambiguous("write bounds as in '>=2.0,<2.15', or a list as in '2.0,2.15'");

/// Whether `text` is meant as a range, valid or not. No valid version of the ecosystem is.
pub fn is_range(ecosystem: &str, text: &str) -> bool {
    let text = text.trim();
    let scheme = Scheme::of(ecosystem);
    has_vers_scheme(text)
        || text.contains(['<', '>', '=', '*', ',', '|', '≤', '≥'])
        || text.starts_with(['^', '~', '['])
        || is_phrase(text)
        || scheme.is_some_and(|scheme| has_wildcard(scheme, text) || is_run_together(scheme, text))
}

/// Whether `text` is two bounds such as `2.0..2.15` or `2.0-2.15`, in an ecosystem where that is not a version.
fn is_run_together(scheme: Scheme, text: &str) -> bool {
    let is_dotted = |text: &str| text.contains('.') && text.chars().all(|c| c.is_ascii_digit() || c == '.');
    let bounds = text.split_once('-').filter(|(lower, upper)| is_dotted(lower) && is_dotted(upper));
    let is_partial = bounds.is_some_and(|(lower, _)| scheme.is_semver() && lower.matches('.').count() == 1);
    is_partial || ((bounds.is_some() || text.contains("..")) && scheme.parse(text).is_none())
}

pub(crate) fn has_vers_scheme(text: &str) -> bool {
    text.get(.."vers:".len()).is_some_and(|scheme| scheme.eq_ignore_ascii_case("vers:"))
}

/// A space alone does not make a range, because a plus sign becomes one when a URL is decoded as a form.
fn is_phrase(text: &str) -> bool {
    let is_version = |word: &str| word.trim_start_matches('v').starts_with(|c: char| c.is_ascii_digit());
    let mut words = text.split_whitespace();
    words.next_back().is_some_and(is_version)
        && (words.clone().any(|word| CONNECTIVES.contains(&word))
            || (words.next().is_some()
                && text.split_whitespace().all(|word| is_version(word) && word.contains('.'))))
}

/// A comparator, which may be empty, and its version.
type Term<'a> = (&'a str, &'a str);

fn is_equality((comparator, _): &Term) -> bool {
    matches!(*comparator, "" | "=" | "==" | "===")
}

/// The terms of one alternative, which commas or spaces separate.
fn terms(alternative: &str) -> Result<Vec<Term<'_>>, RangeError> {
    let mut words = alternative.split_whitespace();
    if let [Some(lower), Some("-"), Some(upper), None] = std::array::from_fn(|_| words.next()) {
        return Ok(vec![(">=", lower), ("<=", upper)]);
    }
    let mut terms = Vec::new();
    for part in alternative.split(',') {
        let (mut rest, first) = (part.trim(), terms.len());
        while !rest.is_empty() || terms.len() == first {
            let operand = rest.trim_start_matches(['<', '>', '=', '!', '^', '~']);
            let comparator = &rest[..rest.len() - operand.len()];
            let operand = operand.trim_start();
            let end = operand.find(|c: char| c.is_whitespace() || matches!(c, '<' | '>' | '='));
            // A `!` belongs to the next comparator, unless it ends the epoch of a Python version.
            let version = operand[..end.unwrap_or(operand.len())].trim_end_matches('!');
            if version.is_empty() {
                return Err(RangeError::Incomplete);
            }
            if comparator.is_empty() && terms.len() > first {
                return Err(BOUNDS_OR_LIST);
            }
            terms.push((comparator, version));
            rest = operand[version.len()..].trim_start();
        }
    }
    Ok(terms)
}

/// The versions of a list, for an ecosystem whose order is not known.
pub(crate) fn list<'a>(ecosystem: &str, text: &'a str) -> Result<Vec<&'a str>, RangeError> {
    let mut versions = Vec::new();
    for alternative in text.split("||") {
        for term @ (_, version) in terms(alternative)? {
            if !is_equality(&term) || is_range(ecosystem, version) || version.starts_with('(') {
                return Err(RangeError::Unordered(excerpt(ecosystem)));
            }
            versions.push(version);
        }
    }
    Ok(versions)
}

/// The intervals of a range, in ascending order and apart from each other.
pub(crate) fn intervals(scheme: Scheme, text: &str) -> Result<Vec<Interval>, RangeError> {
    let mut all = Vec::new();
    for alternative in text.split("||").map(str::trim) {
        if !alternative.starts_with(['[', ']', '(']) {
            all.extend(combine(scheme, &terms(alternative)?)?);
        } else if matches!(scheme, Scheme::Maven | Scheme::Nuget) {
            all.extend(brackets(scheme, alternative)?);
        } else {
            return Err(RangeError::Ambiguous(
                "brackets are for Maven and NuGet, so write bounds as in '>=2.0,<2.15'",
            ));
        }
    }
    Interval::union(scheme, all)
}

/// Equalities form a list. Any other terms must all hold.
fn combine(scheme: Scheme, terms: &[Term]) -> Result<Vec<Interval>, RangeError> {
    if terms.iter().any(|(_, version)| is_run_together(scheme, version)) {
        return Err(BOUNDS_OR_LIST);
    }
    if terms.iter().all(is_equality) {
        return terms.iter().map(|(comparator, version)| interval(scheme, comparator, version)).collect();
    }
    if terms.iter().any(|(comparator, version)| comparator.is_empty() && !has_wildcard(scheme, version)) {
        return Err(RangeError::Ambiguous(
            "separate a single version from bounds with ||, as in '1.0 || >=2.0,<2.15'",
        ));
    }
    if terms.len() > MAX_TERMS {
        return Err(RangeError::TooLarge { limit: MAX_TERMS, unit: "comparators in one alternative" });
    }
    let mut remaining = vec![Interval::default()];
    for (comparator, version) in terms {
        let selected = interval(scheme, comparator, version)?;
        remaining = match *comparator {
            "!=" => Interval::subtract(&remaining, &selected),
            _ => remaining.iter().map(|it| it.intersection(&selected)).filter(|it| !it.is_empty()).collect(),
        };
    }
    if remaining.is_empty() { Err(RangeError::Empty) } else { Ok(remaining) }
}

/// The notation of Maven and NuGet: `[1.0]`, `[1.0,2.0)` and `(,1.0],[1.2,)`.
fn brackets(scheme: Scheme, text: &str) -> Result<Vec<Interval>, RangeError> {
    const FORM: RangeError =
        RangeError::Ambiguous("write a range in brackets as in '[2.0,2.15)', '(,2.15]' or '[2.0]'");
    let mut intervals = Vec::new();
    for (number, part) in text.split_inclusive([']', ')']).map(str::trim).enumerate() {
        let part = if number == 0 { part } else { part.strip_prefix(',').ok_or(FORM)?.trim_start() };
        let inner =
            part.strip_prefix(['[', '(']).and_then(|part| part.strip_suffix([']', ')'])).ok_or(FORM)?;
        let (lower, upper) =
            (if part.starts_with('[') { ">=" } else { ">" }, if part.ends_with(']') { "<=" } else { "<" });
        let terms = match inner.split_once(',') {
            Some((from, to)) => vec![(lower, from.trim()), (upper, to.trim())],
            None if (lower, upper) == (">=", "<=") => vec![("=", inner.trim())],
            None => return Err(FORM),
        };
        let terms: Vec<_> = terms.into_iter().filter(|(_, version)| !version.is_empty()).collect();
        if terms.is_empty() {
            return Err(RangeError::Incomplete);
        }
        intervals.extend(combine(scheme, &terms)?);
    }
    Ok(intervals)
}

/// The numbers of a complete release: major, minor and patch.
const COMPLETE: usize = 3;

/// The leading numbers of a version, which name a series of releases.
struct Release<'a> {
    scheme: Scheme,
    /// The epoch, or the `v` of Go.
    prefix: &'a str,
    numbers: Vec<&'a str>,
    /// What follows the numbers.
    suffix: &'a str,
}

impl<'a> Release<'a> {
    fn new(scheme: Scheme, text: &'a str) -> Self {
        let (prefix, rest) = match (scheme, text.find([':', '!'])) {
            (Scheme::Deb | Scheme::Rpm | Scheme::Pypi, Some(end)) => text.split_at(end + 1),
            (Scheme::Go, _) if let Some(rest) = text.strip_prefix("go") => ("", rest),
            (Scheme::Go, _) if let Some(rest) = text.strip_prefix('v') => ("v", rest),
            (Scheme::Maven | Scheme::Opam | Scheme::Deb | Scheme::Rpm | Scheme::Apk, _) => ("", text),
            _ => ("", text.strip_prefix(['v', 'V']).unwrap_or(text)),
        };
        let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
        let numbers: Vec<_> = rest[..end].split('.').take_while(|number| !number.is_empty()).collect();
        Self { scheme, prefix, suffix: &rest[numbers.join(".").len()..], numbers }
    }

    /// The components after the numbers, if the first of them is a wildcard.
    fn wildcards(&self) -> Option<impl Iterator<Item = &str>> {
        let suffix = if self.numbers.is_empty() { self.suffix } else { self.suffix.strip_prefix('.')? };
        suffix.split('.').next().filter(|first| self.is_wildcard(first)).map(|_| suffix.split('.'))
    }

    fn is_wildcard(&self, component: &str) -> bool {
        match self.scheme {
            // `1.x` is a valid version in these ecosystems. Gradle writes `1.+`.
            Scheme::Maven => matches!(component, "*" | "+"),
            Scheme::Tag | Scheme::Gem | Scheme::Opam | Scheme::Deb | Scheme::Rpm => component == "*",
            _ => matches!(component, "*" | "x" | "X"),
        }
    }

    fn version(&self, numbers: &[&str], suffix: &str) -> Result<Version, RangeError> {
        let missing = if self.scheme.is_semver() { COMPLETE.saturating_sub(numbers.len()) } else { 0 };
        self.scheme.require(&format!("{}{}{}{suffix}", self.prefix, numbers.join("."), ".0".repeat(missing)))
    }

    /// The place before the release `numbers` and its prereleases.
    fn floor(&self, numbers: &[&str]) -> Result<Cut, RangeError> {
        self.version(numbers, self.scheme.earliest()).map(Cut::before)
    }

    /// The place after all versions that begin with the first `length` numbers.
    fn ceiling(&self, length: usize) -> Result<Cut, RangeError> {
        let numbers = self.numbers.get(..length).and_then(<[_]>::split_last);
        let (last, leading) = numbers.ok_or(RangeError::Ambiguous("write both bounds, as in '>=1.4,<2'"))?;
        self.floor(&[leading, &[&successor(last)]].concat())
    }
}

/// Adds 1 to a decimal number of any size. Leading zeros stay, because apk compares such a number as text.
fn successor(digits: &str) -> String {
    let head = digits.trim_end_matches('9');
    let (kept, last) = head.split_at(head.len().saturating_sub(1));
    format!("{kept}{}{}", last.parse().unwrap_or(0) + 1, "0".repeat(digits.len() - head.len()))
}

/// Whether `text` is a series such as `1.x`, and not a version.
fn has_wildcard(scheme: Scheme, text: &str) -> bool {
    Release::new(scheme, text).wildcards().is_some()
}

/// The versions that one typed comparator selects, including wildcards, partial versions, `^`, `~` and `~=`. For `!=`, these are
/// the versions that it excludes.
fn interval(scheme: Scheme, comparator: &str, text: &str) -> Result<Interval, RangeError> {
    let release = Release::new(scheme, text);
    let (numbers, length) = (&release.numbers, release.numbers.len());
    let is_wildcard = match release.wildcards() {
        Some(mut components) => components
            .all(|it| release.is_wildcard(it))
            .then_some(true)
            .ok_or_else(|| scheme.invalid(text))?,
        None => scheme.require(text).map(|_| false)?,
    };
    if is_wildcard && length == 0 {
        let is_all = matches!(comparator, "" | "=" | "==" | "!=" | ">=") && release.prefix.is_empty();
        return is_all.then(Interval::default).ok_or_else(|| scheme.invalid(text));
    }
    if matches!(release.suffix, ".x" | ".X" | ".x.x") && !is_wildcard && !matches!(comparator, "=" | "==") {
        return Err(RangeError::Ambiguous(
            "x is part of a version in this ecosystem, so write '1.*' for a series or '=1.x' for that version",
        ));
    }
    let is_partial = is_wildcard || (release.suffix.is_empty() && length < COMPLETE);
    // In SemVer, `1.2` is not a version and stands for `1.2.*`. Elsewhere, it is a release that precedes `1.2.1`.
    let is_series = is_wildcard || (is_partial && scheme.is_semver());
    let version = || match release.suffix {
        _ if is_wildcard => release.version(numbers, ""),
        suffix if scheme.is_semver() && suffix.is_empty() => release.version(numbers, suffix),
        _ => scheme.require(text),
    };
    // A lower bound that names a series includes its prereleases: `>=2.0` is meant to cover `2.0-beta9`.
    let start = || if is_partial { release.floor(numbers) } else { version().map(Cut::before) };
    let end = || if is_series { release.ceiling(length) } else { version().map(Cut::after) };
    let until = |length| Ok(Interval { lower: Some(start()?), upper: Some(release.ceiling(length)?) });
    match comparator {
        ">=" => start().map(Interval::above),
        ">" | ">>" => end().map(Interval::above),
        "<=" => end().map(Interval::below),
        "<" | "<<" => version().map(Cut::before).map(Interval::below),
        "" | "=" | "==" | "===" | "!=" if is_series => until(length),
        "" | "=" | "==" | "===" | "!=" => version().map(Interval::only),
        "^" => until(
            numbers
                .iter()
                .position(|number| !number.trim_matches('0').is_empty())
                .map_or(length, |it| it + 1),
        ),
        "~" if scheme == Scheme::Composer => until(length.saturating_sub(1).max(1)),
        "~" => until(length.min(2)),
        "~=" | "~>" => until(length.saturating_sub(1)),
        _ => Err(RangeError::UnknownComparator(excerpt(comparator))),
    }
}
