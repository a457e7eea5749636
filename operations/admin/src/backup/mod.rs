//! Copies ledgers from a running cluster: all of them into a backup, once or continuously, or a frozen one into an archive in open formats.
//! Drops an archived ledger from the cluster, reads it from its archive afterwards, and rebuilds that archive from a backup.

mod archives;
mod copy;
mod create;
mod drop;
mod erased;
mod error;
mod follow;
mod frozen;
mod report;
mod round;

pub use archives::Archives;
pub(crate) use archives::below;
pub use copy::{LedgerCopy, Progress};
pub use create::{Backup, create, epoch_proofs};
pub(crate) use drop::verify_for_drop;
pub use drop::{DropPlan, plan_drop};
pub(crate) use erased::remove_erased;
pub use erased::{ProvenErasures, proven_erasures};
pub use error::{BackupError, COMPLETE_IT, Unreached};
pub use follow::{Event, Follower, METRICS, Metrics};
pub use frozen::{RestoredArchive, archive_ledger, archive_ledger_to_store, restore_archives};
pub use report::{ArchivedLedger, ArchivedValue, BackedUpLedger, VerifiedBackup};
