//! The clock of this package.

use std::time::{Instant, SystemTime};

use quorate_client::{Micros, to_micros};

#[expect(clippy::disallowed_methods, reason = "the one clock of this package")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

#[expect(clippy::disallowed_methods, reason = "the one clock of this package")]
pub(crate) fn time_of_day() -> Micros {
    to_micros(SystemTime::now())
}
