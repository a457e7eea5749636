//! Parses package URLs and derives the keys of their records.
//!
//! Contract: the digest is the SHA-256 of `quorate package v1\n` and the URL in one spelling, `pkg:type/name@version#subpath`.
//! Qualifiers are left out: each tool writes others, and a version that is untrusted must be found whichever wrote the SBOM.

use std::borrow::Cow;
use std::fmt;

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use quorate_core::hash::{Hash, sha256};

use super::ecosystem::Ecosystem;
use super::qualifiers::{self, Qualifiers, Stream};
use super::release::Release;
use crate::allowance::{Heap, allocation};

/// A normalized package URL.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Package {
    /// Type, namespace and name, with slashes between them.
    pub(super) path: String,
    pub(crate) version: String,
    pub(super) subpath: String,
    pub(super) qualifiers: Qualifiers,
}

impl Package {
    /// Returns `None` if `url` is not a package URL with a type and a name.
    pub fn parse(url: &str) -> Option<Self> {
        let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let (_, rest) =
            url.trim().split_once(':').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("pkg"))?;
        let rest = rest.trim_start_matches('/');
        let (rest, subpath) = rest.split_once('#').unwrap_or((rest, ""));
        let rest = rest.split_once('?').map_or(rest, |(rest, _)| rest);
        // After a slash, an @ begins a scope of npm.
        let (path, version) =
            rest.rsplit_once('@').filter(|(path, _)| !path.ends_with('/')).unwrap_or((rest, ""));
        let (kind, name) = path.split_once('/').filter(|(_, name)| !name.is_empty())?;
        let (kind, name) = (kind.to_ascii_lowercase(), decode(name));
        let name = match kind.as_str() {
            "pypi" => name.to_lowercase().replace(['_', '.'], "-"),
            "alpm" | "apk" | "bitbucket" | "composer" | "deb" | "github" | "golang" | "hex" | "nuget" => {
                name.to_lowercase()
            }
            _ => name,
        };
        let path = format!("{kind}/{name}");
        let qualifiers = Qualifiers::read(url, &path, !subpath.is_empty());
        Some(Self { path, version: decode(version), subpath: decode(subpath), qualifiers })
    }

    /// The keys and the encoded values of the qualifiers of `url`.
    pub(crate) fn qualifiers(url: &str) -> impl Iterator<Item = (&str, &str)> {
        qualifiers::list(url)
    }

    /// Everything that distinguishes it from another package. Its spelling leaves out the qualifiers.
    pub(crate) fn fields(&self) -> [Cow<'_, str>; 4] {
        let qualifiers = Some(&self.qualifiers).filter(|it| **it != Qualifiers::default());
        let qualifiers = qualifiers.map(|it| format!("{it:?}")).unwrap_or_default();
        [(&self.path).into(), (&self.version).into(), (&self.subpath).into(), qualifiers.into()]
    }

    pub(crate) fn text_len(&self) -> usize {
        self.fields().iter().map(|field| field.len()).sum()
    }

    /// A package of no known ecosystem.
    pub fn generic(name: &str, version: &str) -> Self {
        Self {
            path: format!("generic/{name}"),
            version: version.to_owned(),
            subpath: String::new(),
            qualifiers: Qualifiers::default(),
        }
    }

    /// A package of the type `kind`, and of any distribution unless `name` has a namespace. Returns `None` if the name or the version is empty.
    pub fn of_distribution(kind: &str, name: &str, version: &str) -> Option<Self> {
        let [name, encoded] = [name, version].map(|part| utf8_percent_encode(part, NON_ALPHANUMERIC));
        Self::parse(&format!("pkg:{kind}/{name}@{encoded}")).filter(|it| !it.version.is_empty())
    }

    /// The name, without the type and the namespace.
    pub fn name(&self) -> &str {
        self.path.trim_end_matches('/').rsplit(['/', ':']).next().unwrap_or_default()
    }

    /// The version; empty if the URL has none.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// The type, the namespace and the name, with slashes between them.
    pub(crate) fn path(&self) -> &str {
        &self.path
    }

    /// The type, in one spelling for types that are synonyms.
    pub fn ecosystem(&self) -> &str {
        Ecosystem::of(&self.path).kind
    }

    /// Adds the release of its distribution, such as `debian-12`, unless it states one or belongs to no distribution.
    #[must_use]
    pub fn in_release(mut self, release: &str) -> Self {
        if self.qualifiers.release.is_none() && self.is_of_distribution() {
            self.qualifiers.release = qualifiers::release_of(&self.path, release);
        }
        self
    }

    /// Adds its module stream, such as `nodejs:20`, unless it states one or belongs to no distribution.
    #[must_use]
    pub fn in_stream(mut self, stream: &str) -> Self {
        if self.qualifiers.stream.is_none() && self.is_of_distribution() {
            self.qualifiers.stream = Stream::parse(stream);
        }
        self
    }

    /// The same package in another version.
    #[must_use]
    pub fn with_version(&self, version: &str) -> Self {
        Self { version: version.to_owned(), ..self.clone() }
    }

    /// Whether packages of its type belong to distributions.
    pub fn is_of_distribution(&self) -> bool {
        Ecosystem::of(&self.path).has_distributions()
    }

    /// Whether it states the release of its distribution.
    pub const fn has_release(&self) -> bool {
        self.qualifiers.release.is_some()
    }

    /// Takes the subpath of a Go package for the end of its module's path if `name` is the whole path, as Syft writes it.
    pub(crate) fn with_module_name(mut self, name: &str) -> Self {
        if let Some(path) = self.path.strip_prefix("golang/").filter(|_| !self.subpath.is_empty()) {
            self.qualifiers.is_module |= name.eq_ignore_ascii_case(&format!("{path}/{}", self.subpath));
        }
        self
    }

    /// The package with no qualifier but its epoch.
    pub(crate) fn with_epoch_only(&self) -> Self {
        Self {
            qualifiers: Qualifiers { epoch: self.qualifiers.epoch, ..Qualifiers::default() },
            ..self.clone()
        }
    }

    /// The package as a ledger stores it. Any writer can store an alias, so it keeps no release and no stream.
    pub(crate) fn stored(&self) -> Self {
        let qualifiers = Qualifiers { lacks_epoch: self.qualifiers.lacks_epoch, ..Qualifiers::default() };
        Self { qualifiers, ..self.clone() }
    }

    /// The spelling with the qualifiers that decide whether a range covers it, which `Display` omits.
    pub fn qualified_url(&self) -> String {
        let mut url = self.to_string();
        url.insert_str(url.find('#').unwrap_or(url.len()), &self.qualifiers.query());
        url
    }

    /// The key of the package's record.
    pub fn key(&self) -> Hash {
        sha256(&[b"quorate package v1\n", self.to_string().as_bytes()])
    }
}

/// The spelling that is hashed. [`Package::parse`] reads it back.
impl fmt::Display for Package {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (mark, part) in [("pkg:", &self.path), ("@", &self.version), ("#", &self.subpath)] {
            if !part.is_empty() {
                // Only what would be read as something else is escaped.
                f.write_str(mark)?;
                if part.bytes().any(|byte| matches!(byte, b'%' | b'?' | b'#' | b'@')) {
                    f.write_str(
                        &part.replace('%', "%25").replace('?', "%3F").replace('#', "%23").replace('@', "%40"),
                    )?;
                } else {
                    f.write_str(part)?;
                }
            }
        }
        Ok(())
    }
}

impl Heap for Package {
    fn heap(&self) -> usize {
        let release = self.qualifiers.release.as_ref().map_or(0, Release::heap);
        let stream = self.qualifiers.stream.as_ref().map_or(0, |stream| allocation(stream.as_str().len()));
        self.path.heap() + self.version.heap() + self.subpath.heap() + release + stream
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::artifact::{Artifact, Kind};

    fn artifact(url: &str) -> Artifact {
        Artifact::from_package(Package::parse(url).unwrap(), Kind::Package)
    }

    #[test]
    fn a_package_has_one_spelling_and_that_can_be_typed() {
        for (written, spelling) in [
            ("pkg:deb/debian/xz@1%3A5.6%2Bb1?arch=amd64&upstream=x@1", "pkg:deb/debian/xz@1:5.6+b1"),
            ("pkg://PyPI/Zope.Interface_x@1.0RC", "pkg:pypi/zope-interface-x@1.0RC"),
            ("pkg:npm/@babel/core@7.0.0", "pkg:npm/%40babel/core@7.0.0"),
            ("pkg:npm/@babel/core", "pkg:npm/%40babel/core"),
            ("pkg:golang/a.org/b@v1?type=package#c/d", "pkg:golang/a.org/b@v1#c/d"),
            ("PKG:npm/a@1", "pkg:npm/a@1"),
            ("pkg:generic/C%23%2541@1", "pkg:generic/C%23%2541@1"),
        ] {
            assert_eq!(artifact(written).name, spelling);
            assert_eq!(artifact(written), artifact(spelling));
        }
        for wrong in ["pkg:", "pkg:npm", "pkg:npm/", "npm/a@1"] {
            assert_eq!(Package::parse(wrong), None, "{wrong}");
        }
    }
}
