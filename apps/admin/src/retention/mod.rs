//! Erases many values at once.
//!
//! [`plan`] reads the log without values and finds the revisions that a [`Selection`] matches and that are not erased yet.
//! [`Plan::execute`] erases exactly those, so a value that is written after the plan was confirmed is never affected. The log
//! is the only state: after an interruption, a new plan contains what is left.

mod error;
mod execute;
mod list;
mod select;

pub use error::RetentionError;
pub use list::{read_list, write_list};
pub use select::{Plan, Selection, Target, plan};
