//! The random salts that the leader draws.

use std::cell::RefCell;

use quorate_core::entry::Salt;

use crate::{api::errors::Problem, store::faults::StoreFault};

/// A random salt. Every request needs one, so they are fetched from the system in dozens.
pub(in crate::api) fn draw() -> Result<Salt, Problem> {
    thread_local!(static UNUSED: RefCell<Vec<Salt>> = const { RefCell::new(Vec::new()) });
    UNUSED.with_borrow_mut(|unused| {
        if let Some(salt) = unused.pop() {
            return Ok(salt);
        }
        let mut salts = [Salt::default(); 64];
        getrandom::fill(salts.as_flattened_mut())
            .map_err(|error| StoreFault::io("the system's random numbers", error))?;
        let [salt, others @ ..] = salts;
        unused.extend(others);
        Ok(salt)
    })
}
