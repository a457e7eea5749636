//! Seals and amendments: which writes only add to a ledger, and which need more authority (`docs/reference/formats.md`, "Seals").
//!
//! * A write *adds* if it is a put without an expiry, and its key was never written or the put is an [amendment](is_amendment).
//! * A key is *sealed* if it has been written, and the newest write of its [seal key](seal_key) is a put. The expiry of a seal is
//!   ignored, so that the passage of time never unseals a key.
//!
//! The rules never read a stored value, so they hold for any application.

use crate::{
    name::LedgerName,
    system::access::{Grant, Right},
};

/// The prefix of a seal's key. The key that it seals follows.
pub const SEAL_PREFIX: &str = "_seal/";
/// The prefix of the keys for which every write, including the first, needs [`Right::Lift`].
pub const PRIVILEGED_PREFIX: &str = "_privileged/";
/// The end of an amendment's encoded attributes: Protocol Buffers field 15 with the value `true`.
pub const AMENDMENT: [u8; 2] = [0x78, 0x01];

/// Whether a put with these encoded attributes is an amendment. This tests only the suffix, so that the result does not depend on
/// a Protocol Buffers library.
#[must_use]
pub fn is_amendment(attributes: &[u8]) -> bool {
    attributes.ends_with(&AMENDMENT)
}

/// The key of the seal of `key`. If the result exceeds [`MAX_KEY_LEN`](crate::entry::MAX_KEY_LEN), the key cannot be sealed.
#[must_use]
pub fn seal_key(key: &[u8]) -> Vec<u8> {
    [SEAL_PREFIX.as_bytes(), key].concat()
}

/// Whether a key is a seal or is privileged.
#[must_use]
pub fn is_reserved(key: &[u8]) -> bool {
    key.starts_with(SEAL_PREFIX.as_bytes()) || key.starts_with(PRIVILEGED_PREFIX.as_bytes())
}

/// Whether a grant's key prefix covers a put or delete of `key`. A prefix that covers a key also covers its seal.
#[must_use]
pub fn prefix_covers(key_prefix: &[u8], key: &[u8]) -> bool {
    let sealed_key = key.strip_prefix(SEAL_PREFIX.as_bytes());
    key.starts_with(key_prefix) || sealed_key.is_some_and(|sealed_key| sealed_key.starts_with(key_prefix))
}

/// Whether one of these grants gives [`Right::Replace`] on a key.
#[must_use]
pub fn may_replace(grants: &[Grant], ledger: &LedgerName, key: &[u8]) -> bool {
    grants.iter().any(|grant| grant.allows(Right::Replace, ledger) && prefix_covers(&grant.key_prefix, key))
}

/// What a put or delete does to its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// A put without an expiry, to a key that was never written.
    Create,
    /// An amendment without an expiry, to a key that has been written.
    Amend,
    /// Any other put without an expiry.
    Replace,
    /// A delete, or a put with an expiry.
    Remove,
}

impl Change {
    /// Classifies a put. `was_written` is true if the key has any earlier write, even if that is a delete.
    #[must_use]
    pub fn of_put(attributes: &[u8], expires: bool, was_written: bool) -> Self {
        if expires {
            Self::Remove
        } else if !was_written {
            Self::Create
        } else if is_amendment(attributes) {
            Self::Amend
        } else {
            Self::Replace
        }
    }

    /// Whether the write only adds.
    #[must_use]
    pub const fn adds(self) -> bool {
        matches!(self, Self::Create | Self::Amend)
    }

    /// Whether a hardened cluster accepts this write only with a signature. Adding a seal needs none.
    #[must_use]
    pub fn needs_signature(self, key: &[u8], is_sealed: bool) -> bool {
        key.starts_with(PRIVILEGED_PREFIX.as_bytes())
            || (key.starts_with(SEAL_PREFIX.as_bytes()) && self == Self::Remove)
            || (is_sealed && !self.adds())
    }

    /// Checks that an author who may write to `key`, but lacks [`Right::Replace`] on it, may make this change.
    ///
    /// # Errors
    /// [`SealError::AmendmentRequired`] if the same put would be allowed as an amendment, and otherwise another [`SealError`].
    pub fn check_without_replace(self, key: &[u8], is_sealed: bool) -> Result<(), SealError> {
        let shown = || key.escape_ascii().to_string();
        match self {
            _ if is_reserved(key) => Err(SealError::Reserved { key: shown() }),
            _ if is_sealed => Err(SealError::Sealed { key: shown() }),
            Self::Remove => Err(SealError::Removal { key: shown() }),
            Self::Replace => Err(SealError::AmendmentRequired { key: shown() }),
            Self::Create | Self::Amend => Ok(()),
        }
    }
}

/// Why a write needs [`Right::Replace`], [`Right::Approve`] or [`Right::Lift`], which its author lacks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum SealError {
    #[error(
        "key \"{key}\" is sealed, for example because its artifact is untrusted: changing it requires the role notary"
    )]
    Sealed { key: String },
    #[error("key \"{key}\" is a seal or a privileged key: changing it requires the role notary")]
    Reserved { key: String },
    #[error("deleting key \"{key}\" or giving it an expiry requires the role notary or writer")]
    Removal { key: String },
    #[error(
        "key \"{key}\" has already been written, and the role builder cannot replace values, only amend them. To record an \
         artifact again, upgrade the client to the release of the cluster; other applications must mark the put as an amendment"
    )]
    AmendmentRequired { key: String },
    #[error("the put of key \"{key}\" is marked as an approval, which requires the role builder or notary")]
    ApprovalMark { key: String },
    #[error("the put of key \"{key}\" lifts a refusal, which requires the role notary")]
    LiftMark { key: String },
    #[error("key \"{key}\" is privileged: changing it requires the role notary")]
    Privileged { key: String },
    #[error("key \"{key}\" is a seal: deleting it or giving it an expiry requires the role notary")]
    Unsealing { key: String },
}
