//! What calls return: plain values. Each of them was proven, unless the call says otherwise.
//!
//! A [`Read`] is what a key holds. Its `state` says why there is no value, if there is none. Its `checkpoint` is the
//! one that everything in it was proven under. Without a checkpoint, it is whatever one replica says
//! ([`ReadOptions::unverified`](crate::ReadOptions::unverified)).

mod comparison;
mod log;
mod read;

pub use comparison::{Comparison, ReplicaCheckpoint, Standing};
pub use log::{Committed, Delivery, LogLeaf, ProvenInclusion, Segment};
pub use quorate_verifier::{
    CommitRecord, Entry, HistoryEntry, KeyState, LogRecord, OperationRecord, TransactionId,
    TransactionRecord, Value, Written,
};
pub use read::Read;
