//! Imports advisories in the OSV format into a Quorate ledger, as ranges of untrusted package versions.
//!
//! Contract: malware reports are imported by default, and a vulnerability only if it is named or the ledger already follows it. A
//! record that cannot be read is reported and does not stop the others. One that is only partly understood adds what it can, and
//! lifts nothing. [`quorate_notary::Notary::import`] decides what is written.

#![deny(missing_docs)]

mod affected;
mod candidates;
mod ecosystem;
mod events;
#[cfg(test)]
mod feeds;
mod files;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod import;
mod record;
mod report;
mod severity;
mod values;
mod wanted;

pub use ecosystem::check_ecosystem;
pub use import::{Progress, import};
pub use report::{Problem, Problems, Report};
pub use wanted::Selection;
