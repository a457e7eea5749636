//! Times as text: RFC 3339 in UTC with microseconds, and seconds for people.

use std::time::Duration;

use chrono::{DateTime, Datelike as _};
use quorate_core::position::Micros;

/// The Gregorian calendar repeats every 400 years.
const CYCLE_US: u64 = 146_097 * 86_400 * 1_000_000;

/// `2026-11-23T00:35:45.000001Z`. Loses nothing: the six digits are the microseconds.
pub(crate) fn rfc3339(time: Micros) -> String {
    // An expiry time can be any `u64`, which exceeds the range of chrono, so whole cycles are added to the year afterwards.
    let date = DateTime::UNIX_EPOCH + Duration::from_micros(time.get() % CYCLE_US);
    let year = u64::from(date.year_ce().1) + time.get() / CYCLE_US * 400;
    format!("{year}-{}", date.format("%m-%dT%T%.6fZ"))
}

/// The same for whole seconds, as cosignatures are dated: `2026-11-23T00:35:45Z`.
pub(crate) fn rfc3339_secs(secs: u64) -> String {
    let text = rfc3339(Micros::new(secs.saturating_mul(1_000_000)));
    text.split_once('.').map_or(text.clone(), |(whole, _)| format!("{whole}Z"))
}

/// `4.2 s`, or `34 ms` below a second.
pub(crate) fn seconds(duration: Duration) -> String {
    let millis = duration.as_millis();
    if millis < 1_000 {
        return format!("{millis} ms");
    }
    format!("{}.{} s", millis / 1_000, millis % 1_000 / 100)
}

/// Seconds with milliseconds, as a JSON document gives them: `4.213`.
pub(crate) fn seconds_exact(duration: Duration) -> String {
    format!("{}.{:03}", duration.as_secs(), duration.subsec_millis())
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
    fn seconds_are_for_people() {
        assert_eq!(seconds(Duration::from_millis(34)), "34 ms");
        assert_eq!(seconds(Duration::from_millis(4_249)), "4.2 s");
        assert_eq!(seconds_exact(Duration::from_millis(4_049)), "4.049");
    }
}
