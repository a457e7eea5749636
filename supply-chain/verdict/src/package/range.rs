//! A package together with a range of its versions. `quorate-versions` implements the syntax in `docs/incidents.md`.
//!
//! Contract: the package's URL and the `vers` string are stored, and they hold the whole meaning. The range's side is exact. If too
//! little is known about a package, it is never outside.

use std::cmp::Ordering;
use std::fmt;
use std::ops::Bound;

use percent_encoding::percent_decode_str;
use quorate_versions::{Range, compare, is_range, order_of};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::name::Major;
use super::qualifiers::{Qualifiers, Stream};
use super::release::Release;
use super::url::Package;
use super::version::{Version, is_placeholder};

pub use quorate_versions::{Coverage, Doubt, RangeError};

/// Some or all versions of a package.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackageRange {
    /// It has no version, and no qualifiers but the release and the stream to which the range is limited.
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

    /// The one version of `package`, in every release and stream.
    pub fn only(package: &Package) -> Result<Self, RangeError> {
        Self::new(&package.with_epoch_only(), package.version())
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
        let Qualifiers { release, stream, .. } = package.qualifiers.clone();
        let qualifiers = Qualifiers { release, stream, ..Qualifiers::default() };
        Self { package: Package { path, version: String::new(), subpath, qualifiers }, versions }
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
        let coverage = self.covers_name(&package);
        coverage
            .and(|| self.covers_version(&package))
            .and(|| self.covers_release(&package))
            .and(|| self.covers_stream(&package))
    }

    fn covers_name(&self, package: &Package) -> Coverage {
        package.normalized(|name, version| {
            let suffix = if version.is_incompatible() { String::new() } else { version.major_suffix() };
            // People and some feeds omit the `/v5` of a Go module, but their versions show that they mean it.
            let is_implied = name.ecosystem.kind == "golang"
                && !suffix.is_empty()
                && self
                    .versions
                    .mentioned()
                    .map(|it| Version::new("golang", &it, None))
                    .any(|it| !it.is_incompatible() && it.major_suffix() == suffix);
            self.package.normalized(|named, _| name.coverage(&named, Major { suffix: &suffix, is_implied }))
        })
    }

    fn covers_version(&self, package: &Package) -> Coverage {
        let (ecosystem, Qualifiers { epoch, lacks_epoch, .. }) = (package.ecosystem(), &package.qualifiers);
        let evaluate = if *lacks_epoch { Range::coverage_without_epoch } else { Range::coverage };
        let coverage = evaluate(&self.versions, &comparable(ecosystem, &package.version, *epoch));
        // A listed version covers every spelling that an untrust of that version would cover.
        let version = Version::new(ecosystem, &package.version, *epoch);
        let is_same = |listed: &str| version.matches(ecosystem, &Version::new(ecosystem, listed, None));
        if coverage != Coverage::Inside && self.versions.listed().any(|listed| is_same(&listed)) {
            return Coverage::Inside;
        }
        coverage
    }

    fn covers_release(&self, package: &Package) -> Coverage {
        let Some(named) = &self.package.qualifiers.release else { return Coverage::Inside };
        let release = package.qualifiers.release.clone();
        let release = release.or_else(|| Release::in_tag(&package.version, named.distribution()));
        release.map_or(Coverage::Doubtful(Doubt::Release), |release| release.coverage(named))
    }

    fn covers_stream(&self, package: &Package) -> Coverage {
        let Some(named) = &self.package.qualifiers.stream else { return Coverage::Inside };
        let version = comparable(package.ecosystem(), &package.version, None);
        let stream = package.qualifiers.stream.clone();
        let stream = stream.or_else(|| Stream::of_build(package.ecosystem(), package.name(), &version));
        stream.map_or(Coverage::Doubtful(Doubt::Stream), |stream| stream.coverage(named))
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
        f.pad(&Package { version: self.versions.short(), ..self.package.clone() }.qualified_url())
    }
}

#[derive(Serialize, Deserialize)]
struct Stored {
    package: String,
    versions: String,
}

impl Serialize for PackageRange {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Stored { package: self.package.qualified_url(), versions: self.versions() }.serialize(serializer)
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

    /// Orders two bounds of an advisory as [`PackageRange::interval`] does.
    ///
    /// Returns `None` if either version is invalid, or if the order of the ecosystem is not known.
    pub fn compare_bounds(&self, semver: bool, a: &str, b: &str) -> Option<Ordering> {
        let ecosystem = order_of(self.ecosystem(), semver);
        compare(ecosystem, &comparable(ecosystem, a, None), &comparable(ecosystem, b, None))
    }

    /// Reads a package that a user has typed or listed. Unlike in [`Package::parse`], a `vers` qualifier becomes the version, and a
    /// range must be valid.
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
