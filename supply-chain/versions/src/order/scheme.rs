//! Selects the order of an ecosystem, and compares parsed versions.

use std::cmp::Ordering;

use super::distribution::{self, Parts, deb_key, rpm_key};
use super::key::{Key, MAX_VERSION_BYTES};
use super::{apk, composer, gem, maven, pypi, semver};
use crate::error::{RangeError, excerpt};

/// Orders two versions of an ecosystem. A missing epoch is 0, and a missing revision is the lowest usual one.
///
/// Returns `None` if either version is invalid, or if the order of the ecosystem is not known.
pub fn compare(ecosystem: &str, a: &str, b: &str) -> Option<Ordering> {
    let scheme = Scheme::of(ecosystem)?;
    Some(scheme.parse(a)?.compare(&scheme.parse(b)?))
}

/// Whether `version` is the release that `named` names. PyPI's local versions and Bitnami's revisions are builds of one release.
pub fn is_same(ecosystem: &str, version: &str, named: &str) -> bool {
    let Some(scheme) = Scheme::of(ecosystem) else { return false };
    scheme.parse(version).zip(scheme.parse(named)).is_some_and(|(version, named)| {
        let order = if scheme.is_distribution() { Version::compare } else { Version::compare_with_bound };
        order(&version, &named).is_eq()
    })
}

/// The ecosystem whose order applies to the bounds of an advisory, which can ask for that of SemVer.
pub fn order_of(ecosystem: &str, is_semver: bool) -> &str {
    match Scheme::of(ecosystem) {
        _ if !is_semver => ecosystem,
        // These read a version as their own tools write it.
        Some(Scheme::Npm | Scheme::Cargo | Scheme::Go | Scheme::Tag | Scheme::Bitnami) => ecosystem,
        _ => "semver",
    }
}

/// An order of versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scheme {
    Npm,
    Cargo,
    Go,
    Semver,
    /// The tags of a repository, of which a partial one such as `v4` moves.
    Tag,
    Bitnami,
    Pub,
    Nuget,
    Composer,
    Gem,
    Pypi,
    Maven,
    Cran,
    Hackage,
    Opam,
    Deb,
    Rpm,
    Apk,
}

/// Each type of `vers` string that has an order, with an example of a version.
const SCHEMES: [(Scheme, &str, &str); 23] = [
    (Scheme::Npm, "npm", "1.2.3"),
    (Scheme::Cargo, "cargo", "1.2.3"),
    (Scheme::Go, "golang", "v1.2.3"),
    (Scheme::Semver, "semver", "1.2.3"),
    (Scheme::Semver, "hex", "1.2.3"),
    (Scheme::Semver, "julia", "1.2.3"),
    (Scheme::Semver, "swift", "1.2.3"),
    (Scheme::Semver, "vscode-extension", "1.2.3"),
    (Scheme::Tag, "github", "v1.2.3"),
    (Scheme::Bitnami, "bitnami", "1.2.3-4"),
    (Scheme::Pub, "pub", "1.2.3+4"),
    (Scheme::Nuget, "nuget", "1.2.3.4"),
    (Scheme::Composer, "composer", "1.2.3-beta1"),
    (Scheme::Gem, "gem", "1.2.3.rc1"),
    (Scheme::Pypi, "pypi", "1.2.3rc1"),
    (Scheme::Maven, "maven", "1.2.3-beta1"),
    (Scheme::Cran, "cran", "1.2-3"),
    (Scheme::Cran, "bioconductor", "1.2.3"),
    (Scheme::Hackage, "hackage", "1.2.3.4"),
    (Scheme::Opam, "opam", "1.2.3~rc1"),
    (Scheme::Deb, "deb", "1:1.2.3-4"),
    (Scheme::Rpm, "rpm", "1:1.2.3-4.el9"),
    (Scheme::Apk, "apk", "1.2.3-r4"),
];

impl Scheme {
    pub(crate) fn of(kind: &str) -> Option<Self> {
        SCHEMES.iter().find(|(_, name, _)| *name == kind).map(|(scheme, ..)| *scheme)
    }

    /// Whether a release has exactly three numbers.
    pub(crate) fn is_semver(self) -> bool {
        matches!(
            self,
            Self::Npm | Self::Cargo | Self::Go | Self::Semver | Self::Tag | Self::Bitnami | Self::Pub
        )
    }

    /// The suffix that makes a release precede all of its prereleases.
    pub(crate) fn earliest(self) -> &'static str {
        match self {
            Self::Npm | Self::Cargo | Self::Go | Self::Semver | Self::Tag | Self::Pub | Self::Nuget => "-0",
            Self::Bitnami => "-0.0",
            Self::Composer => "-dev",
            Self::Gem => ".A",
            Self::Pypi => ".dev0",
            Self::Maven => "-alpha",
            Self::Cran | Self::Hackage => "",
            Self::Opam | Self::Deb | Self::Rpm => "~",
            Self::Apk => "_alpha",
        }
    }

    /// Whether packagers add revisions to the versions.
    pub(crate) fn is_distribution(self) -> bool {
        matches!(self, Self::Deb | Self::Rpm | Self::Apk)
    }

    /// The suffix that states that a version has no revision. It does not change the version's place in the order.
    pub(crate) fn no_revision(self) -> &'static str {
        match self {
            Self::Deb => "-0",
            Self::Rpm => "-",
            Self::Apk => "-r0",
            _ => "",
        }
    }

    /// Like [`Scheme::parse`], for a version that must be valid.
    pub(crate) fn require(self, text: &str) -> Result<Version, RangeError> {
        self.parse(text).ok_or_else(|| self.invalid(text))
    }

    pub(crate) fn invalid(self, text: &str) -> RangeError {
        let (_, scheme, example) =
            SCHEMES.into_iter().find(|(scheme, ..)| *scheme == self).unwrap_or(SCHEMES[0]);
        RangeError::InvalidVersion { version: excerpt(text), scheme, example }
    }

    pub(crate) fn parse(self, text: &str) -> Option<Version> {
        if text.len() > MAX_VERSION_BYTES {
            return None;
        }
        let (mut epoch, mut released) = (None, None);
        let mut keys = |parts: Parts, key: fn(&str) -> Key| {
            epoch = parts.epoch;
            (key(parts.upstream), parts.revision.map(key))
        };
        let mut items = Vec::new();
        let (upstream, revision) = match self {
            Self::Npm | Self::Cargo | Self::Semver => (semver::key(text)?, None),
            Self::Go => (semver::go_key(text)?, None),
            Self::Tag => (semver::tag_key(text)?, None),
            Self::Bitnami => semver::bitnami_keys(text)?,
            Self::Pub => (semver::pub_key(text)?, None),
            Self::Nuget => (semver::nuget_key(text)?, None),
            Self::Composer => (composer::key(text)?, None),
            Self::Gem => (gem::key(text)?, None),
            Self::Cran => (Key::of_numbers(text, &['.', '-'])?, None),
            Self::Hackage => (Key::of_numbers(text, &['.'])?, None),
            Self::Opam => (distribution::opam_key(text)?, None),
            Self::Pypi => pypi::keys(text)?,
            Self::Apk => apk::keys(text)?,
            Self::Rpm => keys(distribution::split_rpm(text)?, rpm_key),
            Self::Deb => {
                let parts = distribution::split_deb(text)?;
                released = distribution::without_packager_suffix(parts.upstream).map(deb_key);
                keys(parts, deb_key)
            }
            Self::Maven => {
                items = maven::items(text)?;
                (Key::default(), None)
            }
        };
        let has_revision = revision.is_some();
        let revision = revision.unwrap_or_else(|| self.missing_revision());
        Some(Version { text: text.to_owned(), epoch, upstream, items, released, revision, has_revision })
    }

    fn missing_revision(self) -> Key {
        match self {
            Self::Deb => deb_key(""),
            Self::Rpm => rpm_key(""),
            Self::Apk | Self::Bitnami => apk::revision_key(""),
            _ => Key::default(),
        }
    }
}

/// A valid version. It can be compared only with versions of the same scheme.
#[derive(Debug, Clone)]
pub(crate) struct Version {
    pub(crate) text: String,
    /// The epoch of a deb or rpm version, if it states one.
    pub(crate) epoch: Option<u64>,
    /// Everything between the epoch and the revision. Maven has `items` instead.
    upstream: Key,
    items: Vec<maven::Item>,
    /// `upstream` without a suffix such as `+dfsg`, if it has one.
    released: Option<Key>,
    /// The packager's revision, or the local label of a Python package.
    revision: Key,
    pub(crate) has_revision: bool,
}

impl Version {
    /// The ecosystem's own order.
    pub(crate) fn compare(&self, other: &Self) -> Ordering {
        let epochs = self.epoch.unwrap_or(0).cmp(&other.epoch.unwrap_or(0));
        epochs.then_with(|| self.compare_upstream(other)).then_with(|| self.revision.cmp(&other.revision))
    }

    /// Compares without epochs. A bound that has no revision equals every revision of its version.
    pub(crate) fn compare_with_bound(&self, bound: &Self) -> Ordering {
        if bound.has_revision {
            self.compare_upstream(bound).then_with(|| self.revision.cmp(&bound.revision))
        } else if self.released.as_ref() == Some(&bound.upstream) {
            Ordering::Equal
        } else {
            self.compare_upstream(bound)
        }
    }

    pub(crate) fn compare_upstream(&self, other: &Self) -> Ordering {
        self.upstream.cmp(&other.upstream).then_with(|| maven::compare(&self.items, &other.items))
    }

    /// Whether the version begins with a digit after its epoch.
    pub(crate) fn is_numbered(&self) -> bool {
        self.text.rsplit(':').next().is_some_and(|text| text.starts_with(|c: char| c.is_ascii_digit()))
    }
}
