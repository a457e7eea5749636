//! Erases many values at once, in a ledger or in a trail.
//!
//! [`plan_trail`] reads the logs without values and finds the revisions that a [`Selection`] matches and that are not erased yet.
//! [`TrailPlan::execute`] erases exactly those, so a value that is written after the plan was confirmed is never affected. The logs
//! are the only state: after an interruption, a new plan contains what is left.
//!
//! A rotated ledger takes no transactions, so its erasures are recorded in the trail's control ledger. The values are destroyed when the
//! ledger is archived and dropped ([`retire()`]), or when its archive is rewritten ([`apply_erasures`]).

mod archives;
mod error;
mod execute;
mod list;
mod plan;
mod report;
mod select;

pub(crate) use archives::Destruction;
pub use archives::{
    ArchiveErasures, HeldOnNodes, RewrittenArchive, UnchangedArchive, apply_erasures, retire,
};
pub use error::RetentionError;
pub use execute::Executed;
pub(crate) use execute::record_erasures;
pub use list::{List, ListForm, Row, read_rows, write_list, write_rows};
pub use plan::{LedgerPlan, Scope, TrailPlan, plan_trail};
pub use report::{Report, SAMPLE, Sampled};
pub use select::{Place, Selected, Selection, Target};
