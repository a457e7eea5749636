//! The clock of this package, and its format for times.

use std::time::SystemTime;

use chrono::{DateTime, SecondsFormat};
use quorate_client::{Micros, to_micros};

#[expect(clippy::disallowed_methods, reason = "the one clock of this package")]
pub(crate) fn now() -> Micros {
    to_micros(SystemTime::now())
}

/// Formats a time in UTC, to the microsecond.
pub fn rfc3339(time: Micros) -> String {
    let time = i64::try_from(time.get()).ok().and_then(DateTime::from_timestamp_micros);
    time.unwrap_or(DateTime::<chrono::Utc>::MAX_UTC).to_rfc3339_opts(SecondsFormat::Micros, true)
}
