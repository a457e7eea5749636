//! When a trail is due for rotation. Pure.

use std::str::FromStr;
use std::time::Duration;

use chrono::{DateTime, Datelike as _, Days, Months, NaiveDate, NaiveTime};
use quorate_client::Micros;
use quorate_context::parse_nonzero_duration;

/// How long a ledger stays current. Calendar periods are in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Period {
    /// Until midnight.
    Day,
    /// Until Monday.
    Week,
    /// Until the first of the next month.
    Month,
    /// Until 1 January, April, July or October.
    Quarter,
    /// Until 1 January.
    Year,
    /// For this long.
    Elapsed(Duration),
}

/// A text is not a [`Period`].
#[derive(Debug, thiserror::Error)]
#[error("expected day, week, month, quarter, year, or a duration such as 12h or 30d")]
pub struct PeriodError;

impl FromStr for Period {
    type Err = PeriodError;

    fn from_str(text: &str) -> Result<Self, PeriodError> {
        Ok(match text {
            "day" => Self::Day,
            "week" => Self::Week,
            "month" => Self::Month,
            "quarter" => Self::Quarter,
            "year" => Self::Year,
            _ => Self::Elapsed(parse_nonzero_duration(text).map_err(|_| PeriodError)?),
        })
    }
}

impl Period {
    /// When a ledger that became current at `start` is due for rotation.
    pub fn end(self, start: Micros) -> Micros {
        self.checked_end(start).unwrap_or(Micros::new(u64::MAX))
    }

    fn checked_end(self, start: Micros) -> Option<Micros> {
        let day = DateTime::from_timestamp_micros(start.get().try_into().ok()?)?.date_naive();
        let months = |count: u32| {
            let first = NaiveDate::from_ymd_opt(day.year(), day.month0() / count * count + 1, 1)?;
            first.checked_add_months(Months::new(count))
        };
        let next = match self {
            Self::Elapsed(duration) => return start.checked_add(duration.as_micros().try_into().ok()?),
            Self::Day => day.succ_opt(),
            Self::Week => day.checked_add_days(Days::new((7 - day.weekday().num_days_from_monday()).into())),
            Self::Month => months(1),
            Self::Quarter => months(3),
            Self::Year => months(12),
        };
        next?.and_time(NaiveTime::MIN).and_utc().timestamp_micros().try_into().ok().map(Micros::new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(text: &str) -> Micros {
        let time = DateTime::parse_from_rfc3339(&format!("{text}Z")).unwrap();
        Micros::new(time.timestamp_micros().try_into().unwrap())
    }

    #[test]
    fn a_period_ends_at_the_next_boundary() {
        for (period, start, end) in [
            ("day", "2028-02-28T23:59:59", "2028-02-29T00:00:00"),
            ("week", "2027-01-03T12:00:00", "2027-01-04T00:00:00"),
            ("week", "2027-01-04T00:00:00", "2027-01-11T00:00:00"),
            ("month", "2027-01-31T23:59:59", "2027-02-01T00:00:00"),
            ("month", "2027-12-01T00:00:00", "2028-01-01T00:00:00"),
            ("quarter", "2027-06-30T00:00:00", "2027-07-01T00:00:00"),
            ("year", "2027-01-01T00:00:00", "2028-01-01T00:00:00"),
            ("36h", "2027-01-01T06:00:00", "2027-01-02T18:00:00"),
        ] {
            assert_eq!(period.parse::<Period>().unwrap().end(time(start)), time(end), "{period} {start}");
        }
        assert_eq!(Period::Elapsed(Duration::MAX).end(Micros::new(1)), Micros::new(u64::MAX));
        for text in ["", "0s", "monthly", "1M", "30"] {
            assert!(text.parse::<Period>().is_err(), "{text}");
        }
    }
}
