//! The qualifiers of a package URL that decide whether a range covers it. They are part of neither its spelling nor its key.

use percent_encoding::percent_decode_str;
use quorate_versions::{Coverage, Doubt};

use super::ecosystem::Ecosystem;
use super::release::Release;

/// The value of `epoch` for a source RPM, whose epoch its binary packages do not record.
const UNRECORDED: &str = "unknown";

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Qualifiers {
    pub(super) epoch: Option<u64>,
    /// Whether the epoch can be any. Otherwise, a missing one is usually 0.
    pub(super) lacks_epoch: bool,
    pub(super) release: Option<Release>,
    pub(super) stream: Option<Stream>,
    /// Whether the subpath is the end of a Go module's path, and not a package within the module.
    pub(super) is_module: bool,
}

impl Qualifiers {
    /// `path` is the type, the namespace and the name in `url`.
    pub(super) fn read(url: &str, path: &str, has_subpath: bool) -> Self {
        let value = |keys: &[&str]| {
            let (_, value) = list(url).find(|(key, _)| keys.iter().any(|it| key.eq_ignore_ascii_case(it)))?;
            Some(percent_decode_str(value).decode_utf8_lossy())
        };
        let ecosystem = Ecosystem::of(path);
        if !ecosystem.has_distributions() {
            let is_module = has_subpath
                && ecosystem.kind == "golang"
                && value(&["type"]).is_some_and(|it| it == "module");
            return Self { is_module, ..Self::default() };
        }
        let epoch = value(&["epoch"]).filter(|_| ecosystem.kind != "apk");
        let stream = value(&["stream", "rpmmod", "modularitylabel"]);
        Self {
            epoch: epoch.as_ref().and_then(|epoch| epoch.parse().ok()),
            lacks_epoch: epoch.is_some_and(|epoch| epoch == UNRECORDED),
            release: value(&["distro", "os_version"]).and_then(|text| release_of(path, &text)),
            stream: stream.and_then(|text| Stream::parse(&text)),
            is_module: false,
        }
    }

    /// The text that [`Qualifiers::read`] reads back, with its question mark. It is empty if nothing is stated.
    pub(super) fn query(&self) -> String {
        let epoch =
            self.epoch.map(|it| it.to_string()).or_else(|| self.lacks_epoch.then(|| UNRECORDED.into()));
        let pairs = [
            self.release.as_ref().map(|release| format!("distro={release}")),
            epoch.map(|epoch| format!("epoch={epoch}")),
            self.stream.as_ref().map(|stream| format!("stream={}", stream.as_str())),
            self.is_module.then(|| "type=module".to_owned()),
        ];
        let pairs: Vec<_> = pairs.into_iter().flatten().collect();
        if pairs.is_empty() { String::new() } else { format!("?{}", pairs.join("&")) }
    }
}

/// Reads the release of the package at `path`.
pub(super) fn release_of(path: &str, text: &str) -> Option<Release> {
    let mut segments = path.split('/').skip(1);
    let namespace = segments.next().filter(|_| segments.any(|name| !name.is_empty()));
    Release::parse(text, Ecosystem::of(path).kind, namespace.unwrap_or_default())
}

/// The keys and the encoded values of the qualifiers of `url`.
pub(super) fn list(url: &str) -> impl Iterator<Item = (&str, &str)> {
    let list = url.split_once('?').filter(|(before, _)| !before.contains('#')).map_or("", |(_, list)| list);
    let list = list.split_once('#').map_or(list, |(list, _)| list);
    list.trim_end().split_terminator('&').filter_map(|pair| pair.split_once('='))
}

/// The packages outside of any stream.
const NONE: &str = "none";
/// Some stream, whose name is not known.
const ANY: &str = "any";
const FIPS: &str = "fips";

/// A line of builds within one release that gets its own fixes: a module stream of RPMs, or Ubuntu's FIPS packages.
///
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
