//! The whole life of a cluster, from its first key to its export, while clients write without a pause: [`live`] runs it.
//!
//! Every acknowledged write is found again, once and with its value: in the cluster, in its backup, and in the cluster that is
//! restored from the backup. The run ends at the first thing that is wrong, and says what it is. Speed is reported ([`Report`]), never
//! judged. [`costs`] measures a part of it with many more keys. All processes end with the run.
//!
//! ```text
//! plan        how many keys, and what is in them
//! run         the cluster, its writers, and what is reported so far
//! scenarios   the steps in their order
//! load        the keys: written, read again, found in the log
//! members     nodes join by snapshot, are replaced, lead, and go
//! backups     backup, a flipped byte, restore, old receipts, export
//! writers     write without a pause, verify every answer, keep each receipt, and note how long they waited
//! memory      memory of processes, sampled while something goes on
//! report      what was done, and what was measured
//! ```

mod backups;
mod load;
mod members;
pub(crate) mod memory;
mod plan;
mod report;
mod run;
mod scenarios;
mod writers;

pub(crate) use memory::anonymous_memory;
pub use plan::Plan;
pub use report::{Fact, Report, Step};
pub use scenarios::{costs, live};
