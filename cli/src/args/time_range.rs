//! `--since` and `--until`: a span of the ledger's time.

use std::ops::Range;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime};
use quorate_base::time::clock;
use quorate_core::position::Micros;

use super::parse_duration;
use crate::error::CliError;

const DAY_US: i64 = 86_400_000_000;

#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct TimeRangeArgs {
    /// Include only writes at or after this time: 2026-12-01, 2026-12-01T09:30:00+01:00, or 7d for seven days ago; UTC unless a
    /// time zone is given
    #[arg(long, value_name = "TIME", value_parser = parse_since, conflicts_with = "no_verify")]
    pub(crate) since: Option<Micros>,

    /// Include only writes before this time; a date without a time includes that whole day
    #[arg(long, value_name = "TIME", value_parser = parse_until, conflicts_with = "no_verify")]
    pub(crate) until: Option<Micros>,
}

impl TimeRangeArgs {
    pub(crate) fn range(self) -> Result<Range<Micros>, CliError> {
        let range = self.since.unwrap_or(Micros::new(0))..self.until.unwrap_or(Micros::new(u64::MAX));
        if range.is_empty() {
            return Err(CliError::usage(
                "--until is not later than --since, so there is nothing between them",
                "durations count back from now: --since 7d --until 1d",
            ));
        }
        Ok(range)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("expected 2026-12-01, 2026-12-01T09:30:00+01:00, or a duration such as 7d for seven days ago")]
pub(crate) struct TimeError;

pub(crate) fn parse_since(text: &str) -> Result<Micros, TimeError> {
    parse(text, 0)
}

/// A time that is excluded. A date alone stands for the beginning of the next day.
pub(crate) fn parse_until(text: &str) -> Result<Micros, TimeError> {
    parse(text, DAY_US)
}

/// A time that is included. A date alone stands for the last microsecond of that day.
pub(crate) fn parse_at(text: &str) -> Result<Micros, TimeError> {
    parse(text, DAY_US - 1)
}

/// A date alone stands for the time `into_day_us` after its beginning.
fn parse(text: &str, into_day_us: i64) -> Result<Micros, TimeError> {
    if let Ok(ago) = parse_duration(text) {
        let ago = u64::try_from(ago.as_micros()).unwrap_or(u64::MAX);
        return Ok(Micros::new(clock::now().get().saturating_sub(ago)));
    }
    let text = text.trim().replacen(' ', "T", 1);
    let day = NaiveDate::parse_from_str(&text, "%F").ok();
    let day = day.map(|day| day.and_time(NaiveTime::MIN).and_utc().timestamp_micros() + into_day_us);
    let time = ["%FT%T%.f", "%FT%R"].iter().find_map(|format| {
        let zoned = DateTime::parse_from_str(&text, &format!("{format} %#z")).map(|time| time.naive_utc());
        Some(
            zoned
                .or_else(|_| NaiveDateTime::parse_from_str(&text, format))
                .ok()?
                .and_utc()
                .timestamp_micros(),
        )
    });
    // A time before 1970 is a year with two digits, or the day in its place.
    let micros = day.or(time).and_then(|micros| u64::try_from(micros).ok());
    micros.map(Micros::new).ok_or(TimeError)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::time::rfc3339;

    #[test]
    fn times_are_read_as_people_and_programs_write_them() {
        for (text, time) in [
            ("2026-12-31", "2027-01-01T00:00:00.000000Z"),
            ("2026-12-01 09:30", "2026-12-01T09:30:00.000000Z"),
            ("2026-12-01T09:30:00+01:00", "2026-12-01T08:30:00.000000Z"),
            ("2026-12-01 09:30:00 -0130", "2026-12-01T11:00:00.000000Z"),
            ("2026-12-01T09:30:00.000001Z", "2026-12-01T09:30:00.000001Z"),
        ] {
            assert_eq!(rfc3339(parse(text, DAY_US).unwrap()), time);
        }
        for text in ["", "7", "01/02/2026", "01-02-26", "2026-02-30", "yesterday"] {
            assert!(parse(text, 0).is_err(), "{text}");
        }
    }
}
