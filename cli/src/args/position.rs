//! Positions in the log, given as a log index or as a commit time, and spans of the ledger's time (`--since`, `--until`).

use std::ops::Range;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime};
use quorate_base::time::clock;
use quorate_client::{Ledger, LogIndex, Micros};

use super::parse_duration;
use crate::error::CliError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Position {
    Index(LogIndex),
    Time(Micros),
}

#[derive(Debug, thiserror::Error)]
#[error("expected a log index, or a time: 2026-12-01, 2026-12-01T09:30:00+01:00, or 7d for seven days ago")]
pub(crate) struct PositionError;

impl Position {
    /// Parses the last position to include. A date without a time includes that whole day.
    pub(crate) fn parse_last(text: &str) -> Result<Self, PositionError> {
        Self::parse(text, parse_at)
    }

    /// Parses the first position to include.
    pub(crate) fn parse_first(text: &str) -> Result<Self, PositionError> {
        Self::parse(text, parse_since)
    }

    fn parse(text: &str, time: fn(&str) -> Result<Micros, TimeError>) -> Result<Self, PositionError> {
        let index = text.parse().map(|index| Self::Index(LogIndex::new(index)));
        index.or_else(|_| time(text).map(Self::Time)).map_err(|_| PositionError)
    }

    /// The last leaf at or before this position.
    pub(crate) async fn last_index(self, ledger: &Ledger) -> Result<LogIndex, CliError> {
        match self {
            Self::Index(index) => Ok(index),
            Self::Time(time) => Ok(ledger.index_at(time).await?),
        }
    }

    /// The first leaf at or after this position.
    pub(crate) async fn first_index(self, ledger: &Ledger) -> Result<LogIndex, CliError> {
        match self {
            Self::Index(index) => Ok(index),
            Self::Time(time) => Ok(ledger.first_index_since(time).await?),
        }
    }

    pub(crate) const fn time(self) -> Option<Micros> {
        match self {
            Self::Index(_) => None,
            Self::Time(time) => Some(time),
        }
    }
}

#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct AtArgs {
    /// Read as of this log index or commit time: 17, 2026-12-01T09:30:00+01:00, 2026-12-01 for the end of that day in UTC, or 7d
    /// for seven days ago
    #[arg(long, value_name = "INDEX|TIME", value_parser = Position::parse_last)]
    at: Option<Position>,
}

impl AtArgs {
    /// The log index as of which to read; `None` for the present.
    pub(crate) async fn index(self, ledger: &Ledger) -> Result<Option<u64>, CliError> {
        match self.at {
            Some(position) => Ok(Some(position.last_index(ledger).await?.get())),
            None => Ok(None),
        }
    }

    /// The time by which values have expired, if a time was given. Today's date stands for a time that is still to come.
    pub(crate) fn expiry_time(self) -> Option<Micros> {
        self.at?.time().map(|time| time.min(clock::now()))
    }
}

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
    fn a_number_is_an_index_and_a_date_includes_its_day() {
        assert_eq!(Position::parse_last("20261201").unwrap(), Position::Index(LogIndex::new(20_261_201)));
        let time = |position: Result<Position, _>| rfc3339(position.unwrap().time().unwrap());
        assert_eq!(time(Position::parse_last("2026-12-01")), "2026-12-01T23:59:59.999999Z");
        assert_eq!(time(Position::parse_first("2026-12-01")), "2026-12-01T00:00:00.000000Z");
        assert!(Position::parse_last("-1").is_err() && Position::parse_last("March").is_err());
    }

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
