//! The names of a trail's ledgers, and the freeze reason that joins them. Pure.

use quorate_core::trail;
pub use quorate_core::trail::{
    MAX_LEN, MAX_STEP, control, control_for, later_ledgers, of_control, rotation_reason, split, successor,
};

use crate::error::Error;

/// Checks that a ledger of this name can start a trail.
///
/// # Errors
/// [`Error::Name`].
pub fn check(name: &str) -> Result<(), Error> {
    trail::is_name(name).then_some(()).ok_or_else(|| Error::Name { name: name.to_owned(), max: MAX_LEN })
}

/// The name of a trail's ledger. The first has the number 1, and the name of the trail.
///
/// # Errors
/// [`Error::Exhausted`].
pub fn member(trail: &str, number: u32) -> Result<String, Error> {
    trail::member(trail, number).ok_or_else(|| Error::Exhausted(trail.to_owned()))
}
