//! Creates, rotates, archives and verifies trails (`docs/trails.md`). [`quorate_trail`] has what their readers and writers need.

mod checks;
mod create;
mod error;
mod maintain;
mod rotate;
mod schedule;
mod show;
mod verify;

pub(crate) use checks::find;
pub use checks::open;
pub use create::{Created, Granted, create};
pub(crate) use create::{create_ledger, create_ledgers, inspect};
pub use error::TrailError;
pub use maintain::{Archiving, Dropped, Maintained, Schedule, Step, maintain};
pub use rotate::{NotaryRecords, Rotation, rotate};
pub use schedule::{Period, PeriodError};
pub use show::{Listed, Overview, Tenure, show};
pub use verify::{Problem, Verification, VerifiedLedger, verify};
