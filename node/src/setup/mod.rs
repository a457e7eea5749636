//! Creates the files of a cluster: a new one ([`quorate_config::provision`]), or one that continues the history of another,
//! restored from a backup ([`restore()`]) or recovered after the loss of a quorum ([`recover()`]).
//!
//! Contract of a continued cluster: it has its own id, origin, keys and certificates, and every leaf of the
//! old one. Each node's data directory contains that history before the node is started, as if it were a
//! snapshot at the Raft entry 0 of term 0. To Raft this is an initialised group, so a node without the
//! history gets a snapshot and never replays the log on an empty state. The cluster file names the sizes and
//! roots that are continued ([`quorate_config::ContinuedFile`]); every start compares them. The first transaction of the new
//! cluster writes the lineage into `_system`, permanently.
//!
//! Everything is created beside its final place and renamed at the end: **if we crash** before that, there is
//! no cluster.

mod recover;
mod restore;
mod successor;
mod survivor_backup;

pub use recover::{Recovered, Survivor, recover};
pub use restore::{Restored, restore};
pub use successor::ContinueError;
pub(crate) use successor::check_history;
pub use survivor_backup::SurvivorBackup;
