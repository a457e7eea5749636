//! Timestamps in RFC 3339 format. They are always in UTC, and have a fixed number of fractional digits so that they sort as text.
//! Durations are rounded for people.

use std::time::Duration;

use chrono::{DateTime, Datelike as _, SecondsFormat};
use quorate_core::position::Micros;

/// The Gregorian calendar repeats every 400 years.
const CYCLE_US: u64 = 146_097 * 86_400 * Micros::PER_SECOND;

/// Formats a ledger's time without loss: `2026-11-23T00:35:45.000001Z`. Years after 9999 have more digits than RFC 3339 allows.
pub fn rfc3339(time: Micros) -> String {
    format(time, "%m-%dT%T%.6fZ")
}

/// Formats seconds since the Unix epoch, the unit of cosignatures: `2026-11-23T00:35:45Z`.
pub fn rfc3339_secs(secs: u64) -> String {
    format(Micros::new(secs.saturating_mul(Micros::PER_SECOND)), "%m-%dT%TZ")
}

/// Formats nanoseconds since the Unix epoch, the unit of OpenTelemetry: `2026-11-23T00:35:45.000000001Z`.
pub fn rfc3339_nanos(nanos: u64) -> String {
    (DateTime::UNIX_EPOCH + Duration::from_nanos(nanos)).to_rfc3339_opts(SecondsFormat::Nanos, true)
}

/// Like [`rfc3339`], for microseconds that can precede the Unix epoch, as in SQL. Returns `None` beyond the year ±262,000.
pub fn rfc3339_signed(micros: i64) -> Option<String> {
    Some(DateTime::from_timestamp_micros(micros)?.to_rfc3339_opts(SecondsFormat::Micros, true))
}

fn format(time: Micros, after_year: &str) -> String {
    // An expiry time can be any `u64`, which exceeds the range of chrono, so whole cycles are added to the year afterwards.
    let date = DateTime::UNIX_EPOCH + Duration::from_micros(time.get() % CYCLE_US);
    let year = u64::from(date.year_ce().1) + time.get() / CYCLE_US * 400;
    format!("{year}-{}", date.format(after_year))
}

/// `4.2 s`, or `34 ms` below a second.
pub fn seconds(duration: Duration) -> String {
    let millis = duration.as_millis();
    if millis < 1_000 {
        return format!("{millis} ms");
    }
    format!("{}.{} s", millis / 1_000, millis % 1_000 / 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_days_are_right() {
        for (secs, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (951_868_800, "2000-03-01T00:00:00Z"),
            (1_700_000_000, "2023-11-14T22:13:20Z"),
            (4_102_444_799, "2099-12-31T23:59:59Z"),
            (4_107_542_400, "2100-03-01T00:00:00Z"),
        ] {
            assert_eq!(rfc3339_secs(secs), text);
        }
    }

    #[test]
    fn microseconds_are_kept_and_no_time_is_too_late() {
        assert_eq!(rfc3339(Micros::new(1_700_000_000_000_001)), "2023-11-14T22:13:20.000001Z");
        assert_eq!(rfc3339(Micros::new(u64::MAX)), "586524-01-19T08:01:49.551615Z");
        assert!(rfc3339_secs(u64::MAX).ends_with('Z'));
    }

    #[test]
    fn other_units_keep_their_precision() {
        assert_eq!(rfc3339_nanos(1_700_000_000_000_000_001), "2023-11-14T22:13:20.000000001Z");
        assert_eq!(rfc3339_signed(-1).unwrap(), "1969-12-31T23:59:59.999999Z");
        assert_eq!(rfc3339_signed(i64::MAX), None);
    }
}
