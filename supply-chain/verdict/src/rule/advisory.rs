//! The stored form of advisories: their version ranges, the decisions that lift those, and exceptions (`docs/reference/notary-records.md`).
//!
//! Any writer can add a range, because that only refuses. Decisions and exceptions are stored under privileged keys, so nodes
//! accept them only from a principal that may lift a refusal.

use quorate_core::hash::{Hash, sha256};
use quorate_core::position::{LogIndex, Micros};
use quorate_keys::Key;
use quorate_keys::registry::{ADVISORY, EXCEPTION, RANGE};
use serde::{Deserialize, Serialize};

use super::justification::Justification;
use super::slot::name_hash;
use crate::package::{Package, PackageRange};
use crate::record::Status;

/// Versions of one package that an advisory withdraws.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdvisoryRange {
    /// The id of the advisory.
    pub advisory: String,
    /// The package and its versions.
    #[serde(flatten)]
    pub range: PackageRange,
    /// Untrusted or unsupported.
    pub status: Status,
    /// The date of the feed's record that listed it; `None` if it was typed by hand.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "micros")]
    pub modified: Option<Micros>,
    /// Whether the feed's record is known not to be about malware, so that a VEX statement can override the range.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub vulnerability: bool,
    /// Why; may be empty. It is the writer's text, so escape it before displaying it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A range, and what became of it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StatedRange {
    /// The range.
    pub stated: AdvisoryRange,
    /// The transaction that stated it.
    pub index: LogIndex,
    /// The transaction that lifted it; `None` if it is in force.
    pub lifted_at: Option<LogIndex>,
}

/// Exempts one artifact, and the components of its SBOMs, from one advisory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exception {
    /// The digest of the artifact.
    pub artifact: Hash,
    /// The product, if the artifact is exempt only as a part of it: see [`ProductException`](super::ProductException).
    pub product: Option<String>,
    /// The id of the advisory.
    pub advisory: String,
    /// When it ends.
    pub expires: Micros,
    /// Why it was granted. Escape it before displaying it.
    pub reason: String,
    /// Why the advisory does not affect the artifact; `None` if the exception only accepts the risk.
    pub justification: Option<Justification>,
    /// With a justification, the manifests of the image that its author hashed, in hex. Those in a record are only a builder's claim.
    pub manifests: Vec<String>,
    /// The transaction that granted it.
    pub index: LogIndex,
}

/// The stored form of an [`Exception`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredException {
    /// The id of the advisory.
    pub advisory: String,
    /// When it ends, in microseconds.
    pub expires: u64,
    /// Why it was granted.
    pub reason: String,
    /// See [`Exception::justification`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub justification: Option<Justification>,
    /// See [`Exception::manifests`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub manifests: Vec<String>,
}

/// One value in the history of an advisory's privileged key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Decision {
    /// The id of the advisory.
    pub advisory: String,
    /// These also lead from the id to the keys of its ranges.
    pub ranges: Vec<PackageRange>,
    /// The date of the feed's record, if it is an import.
    #[serde(skip_serializing_if = "Option::is_none", with = "micros")]
    pub modified: Option<Micros>,
    /// What it lifts.
    pub lifts: Lifts,
    /// Why; may be empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// The ecosystems and releases that the import selected; empty for all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ecosystems: Vec<String>,
    /// The other [names](super::Names) that the import found.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
}

/// Which of its advisory's earlier ranges a decision lifts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Lifts {
    /// None of them.
    #[default]
    Nothing,
    /// Those that came from a record that is not newer, and that the decision does not list.
    Imported,
    /// All below this log index, which is what its author had read. A leader that delays the decision cannot make it lift more.
    Before(u64),
}

impl AdvisoryRange {
    /// Writers cut a longer reason, because every range repeats it and every check of the package reads it.
    pub const MAX_REASON_CHARS: usize = 500;

    /// The ledger key that lists the ranges of a package, and of the others with its [index name](Package::index_name).
    pub fn key(package: &Package) -> Key {
        RANGE.key(name_hash(&package.index_name()).to_string())
    }

    /// Reads a stored value; `None` if it is malformed.
    pub fn read_all(value: &[u8]) -> Option<Vec<Self>> {
        let ranges: Vec<Self> = serde_json::from_slice(value).ok()?;
        ranges.iter().all(|range| range.status != Status::Trusted).then_some(ranges)
    }
}

impl Exception {
    /// The key that holds the exception of an artifact from an advisory.
    pub fn key(artifact: Hash, advisory: &str) -> Key {
        EXCEPTION.key(format!("{artifact}/{}", id_hash(advisory)))
    }

    /// Returns `None` unless the value is an exception that belongs under this key.
    pub(super) fn read(key: &str, value: &[u8], index: LogIndex) -> Option<Self> {
        let StoredException { advisory, expires, reason, justification, manifests } =
            serde_json::from_slice(value).ok()?;
        let artifact = Hash::from_hex(key.strip_prefix(EXCEPTION.prefix())?.split('/').next()?).ok()?;
        let is_own = Self::key(artifact, &advisory).to_string() == key;
        is_own.then_some(Self {
            artifact,
            product: None,
            advisory,
            expires: Micros::new(expires),
            reason,
            justification,
            manifests,
            index,
        })
    }
}

impl Decision {
    /// The key that holds an advisory's decisions.
    pub fn key(advisory: &str) -> Key {
        ADVISORY.key(id_hash(advisory).to_string())
    }

    pub(super) fn lifts(&self, stated: &AdvisoryRange, index: LogIndex) -> bool {
        match self.lifts {
            Lifts::Nothing => false,
            Lifts::Imported => {
                stated.modified.is_some()
                    && stated.modified <= self.modified
                    && !self.ranges.contains(&stated.range)
            }
            Lifts::Before(end) => index.get() < end,
        }
    }
}

fn id_hash(advisory: &str) -> Hash {
    sha256(&[b"quorate advisory v1\n", advisory.as_bytes()])
}

mod micros {
    use quorate_core::position::Micros;
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};

    #[expect(clippy::ref_option, reason = "serde dictates the signature")]
    pub(super) fn serialize<S: Serializer>(time: &Option<Micros>, serializer: S) -> Result<S::Ok, S::Error> {
        time.map(Micros::get).serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Micros>, D::Error> {
        Ok(Option::deserialize(deserializer)?.map(Micros::new))
    }
}
