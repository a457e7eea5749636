//! The name of a package without the differences that its [ecosystem](super::ecosystem) ignores.
//!
//! Contract: [`Name::index`] is hashed into ledger keys, so its result must never change for any URL. It depends on
//! [`Ecosystem::of`], [`Name::new`] and [`go_root`]. The rules in [`Name::coverage`] are not stored and may be refined.

use percent_encoding::percent_decode_str;
use quorate_versions::{Coverage, Doubt};

use super::ecosystem::{Ecosystem, alphanumeric, are_related, distribution};

/// The type, namespace, name and subpath of a URL, in lowercase.
pub(super) struct Name<'a> {
    pub(super) ecosystem: Ecosystem<'a>,
    /// Whether the type is `oci`, which keeps the namespace in a qualifier.
    is_oci: bool,
    namespace: Vec<String>,
    name: String,
    subpath: Vec<String>,
    /// The namespace and the name as they were written, if case matters.
    cased: Vec<String>,
    /// Whether the subpath is known to be the end of a Go module's path.
    is_module: bool,
}

/// How the major version of a Go module counts.
#[derive(Clone, Copy)]
pub(super) struct Major<'a> {
    /// The last segment of the module's path, such as `v5`, if its version calls for one.
    pub(super) suffix: &'a str,
    /// Whether the other name means this major version even without that suffix.
    pub(super) is_implied: bool,
}

impl<'a> Name<'a> {
    /// `path` is the type, the namespace and the name, with slashes between them.
    pub(super) fn new(path: &'a str, subpath: &str, is_module: bool) -> Self {
        let (ecosystem, is_oci) = (Ecosystem::of(path), path.starts_with("oci/"));
        let path = path.split_once('/').map_or("", |(_, path)| path);
        let path = match ecosystem.kind {
            "maven" => path.replace(':', "/"),
            // The module proxy writes an uppercase letter as `!` and the lowercase letter.
            "golang" => path.replace('!', ""),
            _ => path.to_owned(),
        };
        let cased = if ecosystem.has_case { segments(&decode(&path).replace('@', "")) } else { Vec::new() };
        let mut path = segments(&fold(&path));
        if matches!(ecosystem.kind, "swift" | "git" | "github" | "gitlab" | "bitbucket") {
            for segment in &mut path {
                segment.truncate(segment.trim_end_matches(".git").len());
            }
        }
        // Some tools append to the name what others write as the subpath.
        let length = match ecosystem.kind {
            "cocoapods" => 1,
            "github" => 2,
            _ => path.len(),
        };
        let subpath = path.drain(length.min(path.len())..).chain(segments(&fold(subpath))).collect();
        let name = path.pop().unwrap_or_default();
        Self { ecosystem, is_oci, namespace: path, name, subpath, cased, is_module }
    }

    /// The ecosystem and the letters and digits of the name, without the namespace. For Go, see [`go_root`].
    pub(super) fn index(&self) -> String {
        let name = match self.ecosystem.kind {
            "golang" => go_root(&self.module().chain(&self.subpath).map(String::as_str).collect::<Vec<_>>()),
            _ => alphanumeric(&self.name),
        };
        format!("{}/{name}", self.ecosystem.kind)
    }

    /// Every package for which a scanner could have written this name. Trivy writes npm's names in lowercase, and Syft repeats
    /// the name of a jar that does not state its group.
    pub(super) fn loosened_for_scanners(mut self) -> Self {
        self.cased.clear();
        if self.ecosystem.kind == "maven" && self.namespace == [self.name.as_str()] {
            self.namespace.clear();
        }
        self
    }

    /// Whether `named` is this package or one that contains it.
    pub(super) fn coverage(&self, named: &Self, major: Major<'_>) -> Coverage {
        if self.index() != named.index() {
            return Coverage::Outside;
        }
        if self.ecosystem.kind == "golang" {
            return self.in_go_module(named, major);
        }
        let has_same_case = self.cased.iter().rev().zip(named.cased.iter().rev()).all(|(a, b)| a == b);
        Coverage::of(
            has_same_case && self.words().eq(named.words()) && self.subpath.starts_with(&named.subpath),
        )
        .and(|| self.in_namespace(named))
    }

    fn module(&self) -> impl Iterator<Item = &String> {
        self.namespace.iter().chain([&self.name])
    }

    /// A longer path is another module, with its own versions. But a URL does not always show where the path ends: some tools
    /// move its tail into the subpath, which otherwise names a package, and some omit the major version.
    fn in_go_module(&self, named: &Self, Major { suffix, is_implied }: Major<'_>) -> Coverage {
        let has_suffix = self.module().chain(&self.subpath).any(|segment| segment == suffix);
        let is_significant = |segment: &&String| *segment != suffix || (has_suffix && !is_implied);
        // The first segment is part of the index, where its aliases are resolved.
        let [path, named] = [self, named].map(|name| {
            name.module().chain(&name.subpath).skip(1).filter(is_significant).collect::<Vec<_>>()
        });
        let may_end_there = !self.is_module
            && self.module().skip(1).filter(is_significant).count() <= named.len()
            && path.iter().skip(named.len()).all(|segment| *segment != suffix);
        match path.starts_with(&named) {
            true if path.len() == named.len() => Coverage::Inside,
            true if may_end_there => Coverage::Doubtful(Doubt::Module),
            _ => Coverage::Outside,
        }
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        self.name.split(self.ecosystem.separators).filter(|word| !word.is_empty())
    }

    /// The namespace if it must be equal for two names to match, and otherwise nothing.
    pub(super) fn scope(&self) -> String {
        if self.ecosystem.has_empty_namespace { self.plain_namespace() } else { String::new() }
    }

    fn in_namespace(&self, named: &Self) -> Coverage {
        let [ours, theirs] = [self, named].map(Self::plain_namespace);
        match self.ecosystem.kind {
            _ if ours == theirs => Coverage::Inside,
            _ if self.ecosystem.has_empty_namespace => Coverage::Outside,
            "oci" => Coverage::of((self.is_oci && ours.is_empty()) || (named.is_oci && theirs.is_empty())),
            _ if theirs.is_empty() => Coverage::Inside,
            _ if ours.is_empty() => Coverage::Doubtful(Doubt::Namespace),
            kind => Coverage::of(kind == "deb" && are_related(&ours, &theirs)),
        }
    }

    /// The namespace in one spelling.
    pub(super) fn plain_namespace(&self) -> String {
        let all = self.namespace.join("/");
        match (self.ecosystem.kind, self.namespace.as_slice()) {
            _ if self.ecosystem.has_distributions() => distribution(&all),
            ("npm", _) => all.trim_start_matches('@').to_owned(),
            // Syft appends the name to the URL of the repository, which already ends with it.
            ("swift", namespace) => {
                let kept = namespace.iter().rposition(|segment| *segment != self.name);
                namespace[..kept.map_or(0, |last| last + 1)].join("/")
            }
            ("oci", namespace) => {
                let is_default = |segment: &&String| segment.contains(['.', ':']) || *segment == "library";
                namespace.iter().skip_while(is_default).cloned().collect::<Vec<_>>().join("/")
            }
            _ => all,
        }
    }
}

/// Decodes a part of a URL once more, because some tools encode twice.
fn decode(part: &str) -> String {
    percent_decode_str(part).decode_utf8_lossy().trim().to_owned()
}

/// Like [`decode`], and removes differences of case.
pub(super) fn fold(part: &str) -> String {
    decode(part).to_lowercase()
}

fn segments(path: &str) -> Vec<String> {
    path.split('/').filter(|segment| !matches!(*segment, "" | "." | "..")).map(str::to_owned).collect()
}

/// The longest prefix of an import path that is certain to be part of the module's path: the repository on hosts with a fixed
/// layout, and otherwise the host.
fn go_root(path: &[&str]) -> String {
    match path {
        ["std", ..] => "stdlib".to_owned(),
        [host @ ("github.com" | "bitbucket.org" | "golang.org"), owner, repository, ..] => {
            format!("{host}/{owner}/{repository}")
        }
        _ => path.first().copied().unwrap_or_default().to_owned(),
    }
}
