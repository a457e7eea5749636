//! The interval that one typed comparator stands for, including wildcards, partial versions, `^`, `~` and `~=`.

use crate::error::{RangeError, excerpt};
use crate::interval::{Cut, Interval};
use crate::order::{Scheme, Version};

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
pub(crate) fn has_wildcard(scheme: Scheme, text: &str) -> bool {
    Release::new(scheme, text).wildcards().is_some()
}

/// The versions that `comparator` selects. For `!=`, these are the versions that it excludes.
pub(crate) fn interval(scheme: Scheme, comparator: &str, text: &str) -> Result<Interval, RangeError> {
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
