//! The writes of one key, as a caller has verified them.

use bytes::Bytes;
use quorate_core::mark::Authority;
use quorate_core::position::{LogIndex, Micros, Revision};

/// One write in the history of a key. A history is a list of them, oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write {
    /// Its transaction.
    pub index: LogIndex,
    /// The revision that it created.
    pub revision: Revision,
    /// The time of its transaction, if that was read.
    pub time: Option<Micros>,
    /// What it wrote.
    pub content: Content,
}

/// What a write did.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    /// It set a value.
    Put {
        /// The value.
        value: Bytes,
        /// Whether it is an [amendment](quorate_core::seal), which lifts nothing.
        is_amendment: bool,
        /// Whether it has an expiry time, and has expired or was replaced.
        has_lapsed: bool,
        /// What its author was entitled to. It is `None` for a put without a mark until its transaction has been read, which
        /// [`Facts`](super::Facts) asks for if it matters.
        authority: Option<Authority>,
    },
    /// It set a value that is now erased.
    Erased {
        /// The transaction that erased it.
        at: LogIndex,
    },
    /// It deleted the key.
    Delete,
}

/// An erasure through a trail follows every transaction of the rotated ledger, whatever its log index in the control ledger.
pub(super) const AFTER_ROTATION: LogIndex = LogIndex::new(u64::MAX);

impl Content {
    /// It set a value that was erased after its ledger was rotated.
    pub const ERASED_IN_TRAIL: Self = Self::Erased { at: AFTER_ROTATION };
}

impl Write {
    /// The value that it set, unless that is erased.
    pub const fn value(&self) -> Option<&Bytes> {
        match &self.content {
            Content::Put { value, .. } => Some(value),
            Content::Erased { .. } | Content::Delete => None,
        }
    }

    /// An estimate of the memory that it takes, in bytes.
    pub fn footprint(&self) -> usize {
        128 + self.value().map_or(0, Bytes::len)
    }

    /// Whether it is a put with at least this authority.
    pub(super) fn has(&self, needed: Authority) -> bool {
        matches!(self.content, Content::Put { authority: Some(own), .. } if own >= needed)
    }

    /// Whether it replaces the previous value, with at least this authority.
    pub(super) fn replaces_with(&self, needed: Authority) -> bool {
        self.has(needed) && matches!(self.content, Content::Put { is_amendment: false, .. })
    }
}

/// Whether a value was still the last one when it was erased, given the writes that follow it.
pub(super) fn was_last_value(erased_at: LogIndex, later: &[&Write]) -> bool {
    !later.iter().any(|write| write.content != Content::Delete && write.index < erased_at)
}

/// Whether one of these writes replaced the value deliberately after an erasure, and thereby accepted the loss.
pub(super) fn is_loss_accepted(erased_at: LogIndex, later: &[&Write]) -> bool {
    was_last_value(erased_at, later) && later.iter().any(|write| write.replaces_with(Authority::Lift))
}
