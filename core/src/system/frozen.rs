//! Frozen ledgers, which take no transactions: the documents `frozen/<name>` of `_system` (`docs/reference/formats.md`).
//!
//! A ledger is frozen while the newest document under its key says so. Each freeze and each thaw is a revision
//! of that key and is kept permanently. It takes effect with the next block, like every change of `_system`.

use prost::Message;

use crate::name::LedgerName;

/// The prefix of the keys of all [`FreezeRecord`]s; the ledger's name follows.
pub const FROZEN_PREFIX: &[u8] = b"frozen/";

/// Longest reason, bytes.
pub const MAX_FREEZE_REASON: usize = 1_024;

/// Whether a ledger takes transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum FreezeState {
    /// Not a state; never written.
    Unspecified = 0,
    /// It takes no transactions.
    Frozen = 1,
    /// It takes transactions again.
    Thawed = 2,
}

/// The document that freezes or thaws a ledger.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FreezeRecord {
    /// Name of the ledger, as in the key.
    #[prost(string, tag = "1")]
    pub ledger: String,
    /// Its state from the next block on.
    #[prost(enumeration = "FreezeState", tag = "2")]
    pub state: i32,
    /// Why, for people to read; at most [`MAX_FREEZE_REASON`] bytes; may be empty.
    #[prost(string, tag = "3")]
    pub reason: String,
}

impl FreezeRecord {
    /// The document that puts a ledger into a state.
    #[must_use]
    pub fn new(ledger: &LedgerName, state: FreezeState, reason: impl Into<String>) -> Self {
        Self { ledger: ledger.as_str().to_owned(), state: state.into(), reason: reason.into() }
    }

    /// Whether the ledger takes no transactions.
    #[must_use]
    pub fn is_frozen(&self) -> bool {
        self.state == i32::from(FreezeState::Frozen)
    }

    /// Whether this freeze rotates its ledger to the next one of a [trail](crate::trail).
    #[must_use]
    pub fn is_rotation(&self) -> bool {
        self.is_frozen() && crate::trail::successor(&self.ledger, &self.reason).is_some()
    }
}

/// The key of a ledger's document.
#[must_use]
pub fn frozen_key(ledger: &LedgerName) -> Vec<u8> {
    [FROZEN_PREFIX, ledger.as_str().as_bytes()].concat()
}
