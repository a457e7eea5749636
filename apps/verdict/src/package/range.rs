//! A package together with a range of its versions. `quorate-versions` implements the syntax in `docs/version-ranges.md`.
//!
//! Contract: the package's spelling and the `vers` string are stored, and they hold the whole meaning. A version that cannot be
//! compared is never outside a range.

use std::cmp::Ordering;
use std::fmt;
use std::ops::Bound;

use percent_encoding::percent_decode_str;
pub use quorate_versions::{Coverage, RangeError};
use quorate_versions::{Range, compare, is_range};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::name::ecosystem;
use super::url::Package;
use super::version::{Version, is_placeholder};

/// Some or all versions of a package.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackageRange {
    /// It has neither a version nor an epoch.
    package: Package,
    versions: Range,
}

impl PackageRange {
    /// Reads a package URL that has a range as its version or as its `vers` qualifier.
    ///
    /// Returns `None` if `url` has one exact version, has no version, or is not a package URL.
    pub fn parse(url: &str) -> Result<Option<Self>, RangeError> {
        Package::parse_with_range(url)?.map_or(Ok(None), |package| package.range())
    }

    /// `versions` is a `vers` string, comparators, a list, one version or `*`. The version of `package` is ignored.
    pub fn new(package: &Package, versions: &str) -> Result<Self, RangeError> {
        Ok(Self::of(package, Range::parse(package.ecosystem(), versions)?))
    }

    /// The versions between two bounds of an advisory, exactly as the ecosystem orders them, or by SemVer if `semver` is set.
    ///
    /// A missing epoch is 0. As in OSV, the inclusive lower bound `0` precedes every version.
    pub fn interval(
        package: &Package,
        semver: bool,
        lower: Bound<&str>,
        upper: Bound<&str>,
    ) -> Result<Self, RangeError> {
        Ok(Self::of(package, Range::interval(package.ecosystem(), semver, lower, upper)?))
    }

    /// The versions that an advisory lists. They are taken literally, need not be valid and may be in any order.
    pub fn list(package: &Package, versions: &[&str]) -> Result<Self, RangeError> {
        Ok(Self::of(package, Range::list(package.ecosystem(), versions)?))
    }

    fn of(package: &Package, versions: Range) -> Self {
        let path = package.path_and_version().0.to_owned();
        let subpath = package.subpath.clone();
        Self { package: Package { path, version: String::new(), subpath, epoch: None }, versions }
    }

    /// The package, without a version.
    pub fn package(&self) -> &Package {
        &self.package
    }

    /// The versions as the `vers` string that is stored.
    pub fn versions(&self) -> String {
        self.versions.as_vers().to_owned()
    }

    /// Whether the range covers `package`. A package with another name is outside it.
    pub fn coverage(&self, package: &Package) -> Coverage {
        let (path, version) = package.path_and_version();
        let package = Package { path: path.to_owned(), version: version.to_owned(), ..package.clone() };
        if !package.matches_any_version(&self.package) {
            return Coverage::Outside;
        }
        let ecosystem = package.ecosystem();
        let coverage = self.versions.coverage(&comparable(ecosystem, version, package.epoch));
        // A listed version covers every spelling that an untrust of that version would cover.
        let version = Version::new(ecosystem, version, package.epoch);
        let is_same = |listed: &str| Version::new(ecosystem, listed, None).matches(&version);
        if coverage != Coverage::Inside && self.versions.listed().any(|listed| is_same(&listed)) {
            return Coverage::Inside;
        }
        coverage
    }
}

/// Undoes what tools do to a version in a URL. The result is empty if the tool did not know the version.
fn comparable(ecosystem: &str, version: &str, epoch: Option<u64>) -> String {
    // Some tools encode twice. The case is kept, because it affects the order.
    let version = percent_decode_str(version).decode_utf8_lossy();
    let version = version.trim();
    if is_placeholder(version) || is_range(ecosystem, version) {
        return String::new();
    }
    // A plus sign becomes a space when a URL is decoded as a form.
    let version = version.replace(' ', "+");
    match epoch {
        Some(epoch) if !version.contains(':') => format!("{epoch}:{version}"),
        _ => version,
    }
}

/// A URL for people to read, such as `pkg:npm/x@>=1.0.0|<1.2.0`. [`PackageRange::parse`] reads it back.
impl fmt::Display for PackageRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&Package { version: self.versions.short(), ..self.package.clone() }.to_string())
    }
}

#[derive(Serialize, Deserialize)]
struct Stored {
    package: String,
    versions: String,
}

impl Serialize for PackageRange {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Stored { package: self.package.to_string(), versions: self.versions() }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for PackageRange {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let stored = Stored::deserialize(deserializer)?;
        let package = Package::parse(&stored.package)
            .ok_or_else(|| de::Error::custom("the package of a range is not a package URL"))?;
        let versions = Range::from_vers(package.ecosystem(), &stored.versions).map_err(de::Error::custom)?;
        Ok(Self::of(&package, versions))
    }
}

impl Package {
    /// Whether its version can only be meant as a range. A comma alone does not count, because some ecosystems, such as Homebrew,
    /// have versions that contain one.
    pub fn is_range(&self) -> bool {
        !matches!(Self { version: self.version.replace(',', "."), ..self.clone() }.range(), Ok(None))
    }

    /// The range that this URL has in place of a version, or `None` if it has one exact version or none.
    pub fn range(&self) -> Result<Option<PackageRange>, RangeError> {
        let version = self.path_and_version().1;
        is_range(self.ecosystem(), version).then(|| PackageRange::new(self, version)).transpose()
    }

    /// Orders two versions by the rules of this package's ecosystem, where a missing epoch is 0.
    ///
    /// Returns `None` if either version is invalid, or if the order of the ecosystem is not known.
    pub fn compare_versions(&self, a: &str, b: &str) -> Option<Ordering> {
        let ecosystem = self.ecosystem();
        compare(ecosystem, &comparable(ecosystem, a, None), &comparable(ecosystem, b, None))
    }

    /// Like [`Package::parse`], but a `vers` qualifier becomes the version, and a range must be valid.
    pub fn parse_with_range(url: &str) -> Result<Option<Self>, RangeError> {
        let Some(mut package) = Self::parse(url) else {
            return Ok(None);
        };
        for (_, versions) in Self::qualifiers(url).filter(|(key, _)| key.eq_ignore_ascii_case("vers")) {
            if !package.path_and_version().1.is_empty() {
                return Err(RangeError::VersionAndRange);
            }
            let range = PackageRange::new(&package, &percent_decode_str(versions).decode_utf8_lossy())?;
            package = Self { version: range.versions.short(), ..range.package };
        }
        package.range()?;
        Ok(Some(package))
    }

    fn ecosystem(&self) -> &str {
        ecosystem(self.path.split('/').next().unwrap_or_default())
    }

    /// The parser leaves the version in the path if the name ends with a slash, as in `pkg:deb/debian/xz/@5.6`.
    fn path_and_version(&self) -> (&str, &str) {
        let (path, version) = match self.path.rsplit_once("/@") {
            Some((path, tail)) if self.version.is_empty() && path.contains('/') && !tail.contains('/') => {
                (path, tail)
            }
            _ => (self.path.as_str(), self.version.as_str()),
        };
        (Some(path.trim_end_matches('/')).filter(|path| path.contains('/')).unwrap_or(path), version)
    }
}
