//! What a put wrote: verified by its digest, or erased.

use std::collections::BTreeMap;

use crate::entry::{OpKind, Operation, Salt, value_digest};
use crate::hash::Hash;
use crate::position::LogIndex;

/// Value, attributes and salt of a put. They are stored beside the log, which holds only their digest.
///
/// They prove nothing until they match a digest in the log ([`Operation::wrote`]).
#[derive(Clone, PartialEq, Eq, Default, derive_more::Debug)]
// Lengths only: values do not belong in a log file.
#[debug("Contents {{ attributes_len: {}, value_len: {}, .. }}", attributes.len(), value.len())]
pub struct Contents {
    /// 16 random bytes, so that nobody can guess the contents from the digest.
    pub salt: Salt,
    /// Bytes of `ValueAttributes` (content type and the like), may be empty.
    pub attributes: Vec<u8>,
    /// The value.
    pub value: Vec<u8>,
}

impl Contents {
    /// The digest that the operation of these contents has.
    #[must_use]
    pub fn digest(&self) -> Hash {
        value_digest(&self.salt, &self.attributes, &self.value)
    }

    /// Whether the operation wrote this: a put of this length and digest.
    #[must_use]
    pub fn opens(&self, operation: &Operation) -> bool {
        operation.wrote(&self.salt, &self.attributes, &self.value)
    }
}

/// What is known about the contents of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content<'a> {
    /// The contents of a put, verified by the digest.
    Value(&'a Contents),
    /// A delete has no contents.
    Deleted,
    /// A put whose contents were destroyed, by a proven erase operation.
    Erased {
        /// The transaction with the erase operation.
        at: LogIndex,
    },
    /// A put in a rotated ledger whose contents were destroyed, by a proven erasure of its [stand-in](crate::trail::StandIn).
    ErasedInTrail {
        /// The transaction of the trail's control ledger with the erase operation.
        at: LogIndex,
    },
}

/// Puts whose stand-ins were erased, by log index, key and value digest, each with the log index of that erasure in the control ledger.
pub type TrailErasures = BTreeMap<(LogIndex, Vec<u8>, Hash), LogIndex>;

/// The contents that came with an answer, by their digests.
///
/// The digest covers salt, attributes and value, so the server need not say which write each belongs to, and
/// cannot get it wrong. Contents that no proven operation asks for are ignored.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pool(BTreeMap<Hash, Contents>);

impl Pool {
    pub(crate) fn new(contents: Vec<Contents>) -> Self {
        Self(contents.into_iter().map(|item| (item.digest(), item)).collect())
    }

    /// The contents of a put, if they were sent along.
    pub(crate) fn open(&self, operation: &Operation) -> Option<&Contents> {
        if operation.kind != OpKind::Put {
            return None;
        }
        let found = self.0.get(&operation.value_digest)?;
        // The map's key is the digest. The length is a separate claim of the operation, so it is checked, too.
        (u32::try_from(found.value.len()) == Ok(operation.value_len)).then_some(found)
    }
}
