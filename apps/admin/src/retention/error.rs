//! Why values cannot be selected for erasure.

use std::io;

use quorate_client::Revision;
use quorate_core::display::{key, thousands};

/// The most values in one plan, which is held in memory.
pub(super) const MAX_VALUES: usize = 5_000_000;

/// A plan cannot be made. Nothing was erased.
#[derive(Debug, thiserror::Error)]
pub enum RetentionError {
    /// A call to the cluster failed.
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    /// The selection needs the log, which the caller may not read.
    #[error(
        "selecting values by age or by prefix, or keeping current ones, requires permission to read the log"
    )]
    CannotReadLog,
    /// The list cannot be read.
    #[error("cannot read the list: {0}")]
    Read(#[from] io::Error),
    /// The list is malformed.
    #[error("row {row} of the list: {problem}")]
    List {
        /// The row, from 1. The header of a CSV file counts.
        row: u64,
        /// What is wrong, safe to print.
        problem: String,
    },
    /// The list names a write that the ledger does not have.
    #[error("the list names revision {revision} of the key {}, which this ledger does not have", key(.name))]
    NotWritten {
        /// The key.
        name: Vec<u8>,
        /// The revision.
        revision: Revision,
    },
    /// The selection exceeds the limit of one plan.
    #[error("more than {} values are selected, which is the limit for one run", thousands(MAX_VALUES))]
    TooMany,
}
