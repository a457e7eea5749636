//! The contents of a ledger as plain data.

mod attribution;
mod log;
mod read;

pub use attribution::Attribution;
pub use log::{
    CommitRecord, LogRecord, OperationRecord, TransactionId, TransactionRecord, author_from_meta, author_of,
    transaction_record,
};
pub use read::{Entry, HistoryEntry, KeyState, Value, Written, unverified_entry};
