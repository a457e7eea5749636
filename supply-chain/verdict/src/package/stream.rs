//! A line of builds within one release that gets its own fixes: a module stream of RPMs, or Ubuntu's FIPS packages.

use quorate_versions::{Coverage, Doubt};

/// The packages outside of any stream.
const NONE: &str = "none";
/// Some stream, whose name is not known.
const ANY: &str = "any";
const FIPS: &str = "fips";

/// Names such as `nodejs:20`, in lowercase, with commas between them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Stream(String);

impl Stream {
    /// Also reads a modularity label, which has a version and a context after the name and the stream.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let text = text.trim().to_ascii_lowercase();
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "+,-.:_".contains(c);
        if text.is_empty() || !text.chars().all(is_plain) {
            return None;
        }
        if matches!(text.as_str(), NONE | FIPS) {
            return Some(Self(text));
        }
        let name = |label: &str| {
            let (module, rest) = label.split_once(':')?;
            Some(format!("{module}:{}", rest.split(':').next()?))
        };
        let names: Option<Vec<_>> = text.split(',').map(name).collect();
        Some(Self(names.map_or_else(|| ANY.to_owned(), |names| names.join(","))))
    }

    /// What a package's own name and version show. Every modular RPM has `.module` in its release.
    pub(super) fn of_build(kind: &str, name: &str, version: &str) -> Option<Self> {
        let stream = match (kind, version.rsplit_once('-')) {
            ("rpm", Some((_, release))) if release.contains("module") => ANY,
            ("rpm", Some(_)) => NONE,
            ("deb", _) if name.contains(FIPS) || version.to_ascii_lowercase().contains(FIPS) => FIPS,
            ("deb", _) if !version.is_empty() => NONE,
            _ => return None,
        };
        Some(Self(stream.to_owned()))
    }

    /// Whether a package of this stream is in one of the streams `named`.
    pub(super) fn coverage(&self, named: &Self) -> Coverage {
        match (self.0.as_str(), named.0.as_str()) {
            (NONE, theirs) => Coverage::of(theirs == NONE),
            (_, NONE) => Coverage::Outside,
            (_, ANY) => Coverage::Inside,
            (ANY, _) => Coverage::Doubtful(Doubt::Stream),
            (ours, theirs) => {
                Coverage::of(ours.split(',').any(|it| theirs.split(',').any(|name| name == it)))
            }
        }
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}
