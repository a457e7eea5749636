//! The wall clock, and timestamps as text.

use std::time::{SystemTime, UNIX_EPOCH};

use chrono::{DateTime, SecondsFormat, Utc};

/// Seconds since the Unix epoch.
#[expect(clippy::disallowed_methods, reason = "the only clock of this crate")]
pub(crate) fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// Formats seconds since the Unix epoch as `2026-11-23T00:35:45Z`. Saturates at the last date that can be represented.
pub(crate) fn rfc3339(time_s: u64) -> String {
    let time = i64::try_from(time_s).ok().and_then(|time_s| DateTime::from_timestamp(time_s, 0));
    time.unwrap_or(DateTime::<Utc>::MAX_UTC).to_rfc3339_opts(SecondsFormat::Secs, true)
}
