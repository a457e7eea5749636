//! The one place where this package looks at a clock.
//!
//! This machine's clock only dates signatures. The age of a lock is always measured by the clock of the store.

use std::time::{SystemTime, UNIX_EPOCH};

/// Seconds since the Unix epoch; 0 before it.
#[expect(clippy::disallowed_methods, reason = "the one clock of this package")]
pub(crate) fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
