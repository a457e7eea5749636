//! A position in the log, given as a log index or as a commit time.

use quorate_base::time::clock;
use quorate_client::{Ledger, LogIndex, Micros};

use super::time_range::{TimeError, parse_at, parse_since};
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
}
