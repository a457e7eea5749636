//! The qualifiers of a package URL that decide whether a range covers it. They are part of neither its spelling nor its key.

use percent_encoding::percent_decode_str;

use super::ecosystem::Ecosystem;
use super::release::Release;
use super::stream::Stream;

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
