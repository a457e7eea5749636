//! The outcome of each request of a block: part of the answer, and the same on every replica.

use std::sync::Arc;

use prost::bytes::Bytes;
use quorate_core::{
    hash::Hash,
    name::LedgerName,
    position::{BlockHeight, LogIndex, Micros, Revision, TreeSize},
    system::dropped::DroppedLedger,
    trail,
};

use crate::{access::Denial, registry::CosignerSet};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockOutcome {
    pub height: BlockHeight,
    /// One for each request, in order.
    pub requests: Vec<RequestOutcome>,
    /// One for each ledger that grew.
    pub checkpoints: Vec<NewCheckpoint>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewCheckpoint {
    pub ledger: LedgerName,
    /// The ledger's size after the block.
    pub size: TreeSize,
    /// The log root at that size.
    pub root: Hash,
    pub state_root: Hash,
    /// The time of the commit leaf.
    pub time: Micros,
    /// The checkpoint is certified when a majority of each of these has signed it: the set in force, and in `_system` also the
    /// new one if the block changes it. Empty before the first set.
    pub sets: Vec<Arc<CosignerSet>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestOutcome {
    Committed(Committed),
    /// The same request was committed before, at this index; nothing was done.
    Known {
        /// Log index of the transaction that answers it.
        index: LogIndex,
    },
    /// It was rejected, and left nothing in the log.
    Rejected(Rejection),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// Log index of its leaf.
    pub index: LogIndex,
    /// 118 bytes.
    pub leaf: Vec<u8>,
    /// Encoded, in order.
    pub operations: Vec<Bytes>,
    /// Size of the first checkpoint that covers it.
    pub size: TreeSize,
}

/// Why a request was rejected. Rejections leave no proof, and a request that is sent again is judged again.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("ledger {ledger:?} does not exist: create it first")]
    UnknownLedger { ledger: String },
    /// The block's time is later than the request's `not_after`.
    #[error(
        "the request was valid until {not_after} µs and reached the log at {time} µs: send it again with a later not_after"
    )]
    TooLate { not_after: Micros, time: Micros },
    /// `not_after` is further ahead of the block's time than the cluster's settings allow.
    #[error(
        "not_after {not_after} µs is more than {limit_us} µs after the block's time {time} µs: choose an earlier one"
    )]
    TooFarAhead { not_after: Micros, time: Micros, limit_us: u64 },
    #[error("precondition {position} does not hold: {state}")]
    Precondition { position: u32, state: KeyState },
    /// A delete of a key that was never written or is already deleted.
    #[error("writes[{position}].delete.key does not exist: {state}")]
    DeleteOfAbsent { position: u32, state: KeyState },
    /// An erase of a revision that the key does not have.
    #[error("writes[{position}].erase: there is no revision {revision}: {state}")]
    EraseOfUnknown { position: u32, revision: Revision, state: KeyState },
    /// A correct proposer refuses such a request before it reaches the log.
    #[error("{field}: {problem}")]
    Malformed { field: String, problem: String },
    /// The cluster continues another one, and the first transaction, which must say so, is not in the log yet.
    #[error("the cluster was restored or recovered and is being founded: send the request again in a moment")]
    NotContinued,
    #[error(
        "ledger {ledger} is frozen and takes no writes{}; {}",
        because(.reason),
        remedy(.ledger, .reason)
    )]
    Frozen {
        ledger: LedgerName,
        /// May be empty.
        reason: String,
    },
    /// This applies to retries too, because the ledger's requests are no longer known.
    #[error("{0}; it accepts no writes or erasures")]
    Dropped(Arc<DroppedLedger>),
    /// The author may not do this.
    #[error(transparent)]
    Denied(#[from] Denial),
    /// The block already touches as many ledgers as a block may
    /// ([`MAX_LEDGERS_PER_BLOCK`](quorate_core::entry::MAX_LEDGERS_PER_BLOCK)).
    #[error("the block touches more than 64 ledgers: send the request again")]
    TooManyLedgers,
}

fn because(reason: &str) -> String {
    if reason.is_empty() { String::new() } else { format!(" (\"{}\")", reason.escape_debug()) }
}

fn remedy(ledger: &LedgerName, reason: &str) -> String {
    match trail::successor(ledger.as_str(), reason) {
        Some(_) => "a rotation is final, so write to the current ledger of the trail".to_owned(),
        None => format!("an operator thaws it (`quorate ledger thaw {ledger}`)"),
    }
}

/// The state of a key when it was the request's turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyState {
    /// Index and revision of the newest write, put or delete.
    pub newest: Option<(LogIndex, Revision)>,
    /// Put, not deleted, and not expired at the block's time.
    pub exists: bool,
}

impl std::fmt::Display for KeyState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.newest, self.exists) {
            (None, _) => f.write_str("the key was never written"),
            (Some((index, revision)), true) => {
                write!(f, "the key exists at revision {revision}, written at index {index}")
            }
            (Some((index, revision)), false) => {
                write!(f, "the key is deleted or expired at revision {revision}, written at index {index}")
            }
        }
    }
}
