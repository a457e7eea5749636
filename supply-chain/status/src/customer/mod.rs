//! The input and output around the [check](crate::check): fetching a status, and remembering the latest one.

mod checker;
mod location;
mod memory;

pub use checker::{Checked, Customer, read_trust};
pub use location::Location;
pub(crate) use location::read_bounded;
