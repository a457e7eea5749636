//! Copies ledgers from a running cluster: all of them into a backup, or a frozen one into an archive in open formats.

mod copy;
mod create;
mod error;
mod frozen;

pub use copy::{LedgerCopy, Progress};
pub use create::{Backup, create, epoch_proofs};
pub use error::BackupError;
pub use frozen::archive_ledger;
