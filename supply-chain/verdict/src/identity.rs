//! The ways in which an artifact can be named.

use std::collections::BTreeSet;
use std::fmt;

use quorate_core::hash::Hash;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::allowance::Heap;
use crate::package::Package;

/// One identity of an artifact.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Identity {
    /// A SHA-256: of a file or a commit, or of an image's configuration, manifest or index.
    Digest(Hash),
    /// A package URL.
    Package(Package),
    /// The id of a git commit, in lowercase hex digits.
    Commit(String),
}

impl Identity {
    /// Returns `None` unless `id` is a complete commit id.
    pub fn commit(id: &str) -> Option<Self> {
        let is_id = matches!(id.len(), 40 | 64) && id.bytes().all(|digit| digit.is_ascii_hexdigit());
        is_id.then(|| Self::Commit(id.to_ascii_lowercase()))
    }

    /// The inverse of the `Display` implementation.
    pub fn parse(text: &str) -> Option<Self> {
        match text.split_once(':')? {
            ("hash", hex) => Hash::from_hex(hex).ok().map(Self::Digest),
            ("git", id) => Self::commit(id),
            _ => Package::parse(text).map(Self::Package),
        }
    }

    /// The key under which this identity can have a record. A commit id has none.
    pub fn key(&self) -> Option<Hash> {
        match self {
            Self::Digest(digest) => Some(*digest),
            Self::Package(package) => Some(package.key()),
            Self::Commit(_) => None,
        }
    }

    /// The identity as a ledger stores it.
    pub(crate) fn stored(&self) -> Self {
        match self {
            Self::Package(package) => Self::Package(package.stored()),
            _ => self.clone(),
        }
    }

    pub(crate) const fn is_digest(&self) -> bool {
        matches!(self, Self::Digest(_))
    }

    /// The identities that this one contains: the version in a package URL can be an image digest or a commit id.
    pub(crate) fn implied(&self) -> Vec<Self> {
        let Self::Package(package) = self else { return Vec::new() };
        package
            .digest()
            .map(Self::Digest)
            .into_iter()
            .chain(package.commit_id().and_then(Self::commit))
            .collect()
    }
}

impl Heap for Identity {
    fn heap(&self) -> usize {
        match self {
            Self::Digest(_) => 0,
            Self::Package(package) => package.heap(),
            Self::Commit(id) => id.heap(),
        }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Digest(digest) => write!(f, "hash:{digest}"),
            Self::Package(package) => package.fmt(f),
            Self::Commit(id) => write!(f, "git:{id}"),
        }
    }
}

impl Serialize for Identity {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Package(package) => serializer.serialize_str(&package.stored().qualified_url()),
            _ => serializer.collect_str(self),
        }
    }
}

impl<'de> Deserialize<'de> for Identity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let identity = Self::parse(&String::deserialize(deserializer)?);
        identity.map(|it| it.stored()).ok_or_else(|| de::Error::custom("not an identity"))
    }
}

/// Keeps the first of equal identities.
pub(crate) fn deduplicate(identities: &mut Vec<Identity>) {
    identities.dedup();
    if identities.len() > 2 {
        let are_first: Vec<bool> = {
            let mut seen = BTreeSet::new();
            identities.iter().map(|identity| seen.insert(identity)).collect()
        };
        let mut are_first = are_first.into_iter();
        identities.retain(|_| are_first.next() == Some(true));
    }
}
