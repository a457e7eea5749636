//! The clock of this package.

use std::time::Instant;

#[expect(clippy::disallowed_methods, reason = "the one clock of this package")]
pub(crate) fn now() -> Instant {
    Instant::now()
}
