//! The clock of this package.

use std::time::SystemTime;

#[expect(clippy::disallowed_methods, reason = "the one clock of this package")]
pub(crate) fn now() -> SystemTime {
    SystemTime::now()
}
