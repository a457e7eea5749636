//! The ledger keys that a verdict can depend on. Their format is frozen (`docs/reference/notary-records.md`).

use std::fmt;

use quorate_core::hash::{Hash, sha256};
use quorate_keys::registry::{DIGEST_ALIAS, NAME_ALIAS, RECORD};
use quorate_keys::{Family, Key};

use crate::identity::Identity;

/// A key in a ledger. `Display` writes the key itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Slot {
    /// The record of an artifact.
    Record(Hash),
    /// The alias entry of a digest.
    Digest(Hash),
    /// The alias entry of a package name or a commit id. Only a withdrawal writes one, so there are few.
    Name(Hash),
}

impl Slot {
    /// The key of the alias entry that lists the records to which an identity refers.
    pub fn aliases_of(identity: &Identity) -> Self {
        let name = |name: &str| Self::Name(name_hash(name));
        match identity {
            Identity::Digest(digest) => Self::Digest(*digest),
            Identity::Package(package) => name(&package.index_name()),
            Identity::Commit(_) => name(&identity.to_string()),
        }
    }

    /// The inverse of the `Display` implementation.
    pub fn parse(key: &str) -> Option<Self> {
        let (prefix, hex) = key.split_at_checked(key.len().checked_sub(64)?)?;
        let hash = Hash::from_hex(hex).ok().filter(|hash| hash.to_string() == hex)?;
        [Self::Record(hash), Self::Digest(hash), Self::Name(hash)]
            .into_iter()
            .find(|it| it.prefix() == prefix)
    }

    /// The prefix that all keys of this type share.
    pub const fn prefix(self) -> &'static str {
        self.family().prefix()
    }

    /// The key itself.
    pub fn key(self) -> Key {
        let (Self::Record(hash) | Self::Digest(hash) | Self::Name(hash)) = self;
        self.family().key(hash.to_string())
    }

    const fn family(self) -> Family {
        match self {
            Self::Record(_) => RECORD,
            Self::Digest(_) => DIGEST_ALIAS,
            Self::Name(_) => NAME_ALIAS,
        }
    }
}

pub(super) fn name_hash(name: &str) -> Hash {
    sha256(&[b"quorate name v1\n", name.as_bytes()])
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Record(hash) | Self::Digest(hash) | Self::Name(hash)) = self;
        write!(f, "{}{hash}", self.prefix())
    }
}
