//! The name of a release, and the stored form of its approval (`docs/releases.md`).
//!
//! A builder chooses the name, so it is only another identity of an artifact, and can only withdraw trust.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use quorate_core::hash::{Hash, sha256};
use quorate_core::position::LogIndex;
use quorate_keys::Key;
use quorate_keys::registry::RELEASE;
use serde::{Deserialize, Serialize, Serializer};

use crate::artifact::{Artifact, Kind};
use crate::identity::Identity;
use crate::package::Package;

/// The type of the package URL that stands for a release.
const TYPE: &str = "release/";
const MAX_PART: usize = 100;

/// One version of a product. An untrust ignores letter case and a leading `v`, so the name has neither.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    product: String,
    version: String,
}

/// A product, or one release of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReleaseFilter {
    product: String,
    version: Option<String>,
}

/// A text that names no release or product.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a release: write PRODUCT@VERSION, such as shop@2.4.1, each with up to {MAX_PART} letters, digits and the characters .-_+~"
)]
pub struct InvalidRelease(String);

/// The digests that a notary has fixed for a release.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ApprovedRelease {
    /// The release.
    pub release: Release,
    /// Its artifacts, in ascending order.
    pub digests: Vec<Hash>,
    /// What customers are told while it is withdrawn, which is empty if the notary gave no reason. Escape it before displaying it.
    pub public_reason: Option<String>,
    /// The transaction that fixed the digests.
    pub index: LogIndex,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredApproval {
    release: String,
    digests: Vec<String>,
}

impl Release {
    /// Reads `PRODUCT@VERSION`.
    pub fn parse(text: &str) -> Result<Self, InvalidRelease> {
        let invalid = || InvalidRelease(text.to_owned());
        let (product, version) = text.split_once('@').ok_or_else(invalid)?;
        let (product, version) = part(product).zip(part(version)).ok_or_else(invalid)?;
        let number = version.strip_prefix('v').filter(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
        Ok(Self { product, version: number.unwrap_or(&version).to_owned() })
    }

    /// Reads the name of a product, and returns it as [`Release::product`] does.
    pub fn parse_product(text: &str) -> Result<String, InvalidRelease> {
        part(text).ok_or_else(|| InvalidRelease(text.to_owned()))
    }

    /// The release for which an identity stands, if any.
    pub fn of(identity: &Identity) -> Option<Self> {
        let Identity::Package(package) = identity else { return None };
        Self::parse(&format!("{}@{}", package.path().strip_prefix(TYPE)?, package.version())).ok()
    }

    /// The name of the product.
    pub fn product(&self) -> &str {
        &self.product
    }

    /// The version.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// The package URL that each of its artifacts has as an alias.
    pub fn package(&self) -> Package {
        Package::parse(&format!("pkg:{TYPE}{self}")).expect("a release has a name and a version")
    }

    /// The artifact whose untrust withdraws the release.
    pub fn artifact(&self) -> Artifact {
        Artifact::from_package(self.package(), Kind::Package)
    }

    /// The key of its approval. A proof of absence shows the neighbouring keys, so they do not spell out names.
    pub fn key(&self) -> Key {
        Self::prefix(Some(&self.product)).join(name_hash(&self.to_string()).to_string())
    }

    /// The key of its [public reason](ApprovedRelease::public_reason).
    pub fn reason_key(&self) -> Key {
        self.key().join("/reason")
    }

    /// The prefix of those keys for one product, or for all.
    pub fn prefix(product: Option<&str>) -> Key {
        RELEASE.key(product.map(|name| format!("{}/", name_hash(name))).unwrap_or_default())
    }
}

impl ReleaseFilter {
    /// The name of the product.
    pub fn product(&self) -> &str {
        &self.product
    }

    /// Whether it stands for this release.
    pub fn selects(&self, release: &Release) -> bool {
        self.product == release.product && self.version.as_ref().is_none_or(|it| *it == release.version)
    }
}

impl From<Release> for ReleaseFilter {
    fn from(Release { product, version }: Release) -> Self {
        Self { product, version: Some(version) }
    }
}

/// Reads `PRODUCT` or `PRODUCT@VERSION`.
impl FromStr for ReleaseFilter {
    type Err = InvalidRelease;

    fn from_str(text: &str) -> Result<Self, InvalidRelease> {
        match part(text) {
            Some(product) => Ok(Self { product, version: None }),
            None => Release::parse(text).map(Self::from),
        }
    }
}

impl fmt::Display for ReleaseFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.product)?;
        self.version.iter().try_for_each(|version| write!(f, "@{version}"))
    }
}

pub(crate) fn name_hash(name: &str) -> Hash {
    sha256(&[b"quorate release v1\n", name.as_bytes()])
}

fn part(text: &str) -> Option<String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || ".-_+~".contains(c);
    let is_valid = text.len() <= MAX_PART && text.starts_with(|c: char| c.is_ascii_alphanumeric());
    (is_valid && text.chars().all(is_allowed)).then(|| text.to_ascii_lowercase())
}

/// Orders the leading numbers first, then a suffix such as `-rc1` before none, and one such as `+b7` after it.
fn sort_key(version: &str) -> impl Ord {
    fn runs(text: &str) -> Vec<(usize, &[u8])> {
        let runs = text.as_bytes().chunk_by(|one, next| one.is_ascii_digit() == next.is_ascii_digit());
        // Of two numbers without leading zeros, the longer one is larger.
        runs.map(|run| match run.iter().position(|byte| *byte != b'0') {
            Some(start) if run[0].is_ascii_digit() => (run.len() - start, &run[start..]),
            Some(_) => (0, run),
            None => (0, &run[..0]),
        })
        .collect()
    }
    let (numbers, suffix) =
        version.split_at(version.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(version.len()));
    let rank = match suffix.chars().next() {
        None => Ordering::Equal,
        Some('+' | '_') => Ordering::Greater,
        Some(_) => Ordering::Less,
    };
    (runs(numbers.trim_end_matches('.')), rank, runs(suffix), version)
}

/// By product, and then from the oldest version to the newest.
impl Ord for Release {
    fn cmp(&self, other: &Self) -> Ordering {
        (&self.product, sort_key(&self.version)).cmp(&(&other.product, sort_key(&other.version)))
    }
}

impl PartialOrd for Release {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl FromStr for Release {
    type Err = InvalidRelease;

    fn from_str(text: &str) -> Result<Self, InvalidRelease> {
        Self::parse(text)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.product, self.version)
    }
}

impl Serialize for Release {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl ApprovedRelease {
    /// The most digests in one approval, which is a single value.
    pub const MAX_DIGESTS: usize = 50_000;
    /// The longest public reason, in characters.
    pub const MAX_PUBLIC_REASON: usize = 500;

    /// The value that is stored under [`Release::key`].
    pub fn encode(release: &Release, digests: &[Hash]) -> Vec<u8> {
        let stored = StoredApproval {
            release: release.to_string(),
            digests: digests.iter().map(Hash::to_string).collect(),
        };
        serde_json::to_vec(&stored).expect("an approval contains only strings")
    }

    /// Returns `None` unless the value is an approval that belongs under this key. It lacks the public reason.
    pub(crate) fn read(key: &str, value: &[u8], index: LogIndex) -> Option<Self> {
        let StoredApproval { release, digests } = serde_json::from_slice(value).ok()?;
        let release = Release::parse(&release).ok().filter(|it| it.key().to_string() == key)?;
        let digests: BTreeSet<_> =
            digests.iter().map(|hex| Hash::from_hex(hex).ok()).collect::<Option<_>>()?;
        Some(Self { release, digests: Vec::from_iter(digests), public_reason: None, index })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn release(text: &str) -> Release {
        Release::parse(text).unwrap()
    }

    #[test]
    fn spellings_that_an_untrust_treats_alike_are_one_release() {
        assert_eq!(release("Shop@V2.4.1-RC1+b7").to_string(), "shop@2.4.1-rc1+b7");
        assert_eq!(release("shop@vanilla").version(), "vanilla");
        let shop = release("shop@2.4.1+b7");
        assert_eq!(Release::of(&shop.artifact().identity()), Some(shop));
        assert_eq!(Release::of(&Identity::parse("pkg:npm/shop@1").unwrap()), None);
    }

    #[test]
    fn a_name_cannot_be_a_range_or_leave_its_key() {
        let long = format!("shop@{}", "1".repeat(MAX_PART + 1));
        for text in [
            "shop", "shop@", "@1", "a/b@1", "shop@1/2", "shop@*", "shop@<2", "shop@1@2", "shop @1", "-s@1",
            &long,
        ] {
            assert!(Release::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn releases_are_ordered_by_product_and_version() {
        let ordered = [
            "a@9",
            "b@2.4.1",
            "b@2.5.0-dev",
            "b@2.5.0-rc2",
            "b@2.5.0-rc10",
            "b@2.5.0",
            "b@2.5.0+b1",
            "b@2.5.0.1",
            "b@2.9",
            "b@2.10",
            "b@2027.01.09",
        ]
        .map(release);
        assert!(ordered.is_sorted_by(|one, next| one < next));
    }
}
