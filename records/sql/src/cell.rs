//! The values of columns, in a form that both databases can store.

use quorate_base::time::{rfc3339, rfc3339_signed};
use quorate_client::{LogIndex, Micros};

/// The last microsecond of the year 9999. A later time would not sort correctly as text.
const LATEST_TIME: i64 = 253_402_300_799_999_999;

/// The value of one column in one row.
#[derive(Debug, Clone, PartialEq, Default)]
pub enum Cell {
    /// SQL's `NULL`.
    #[default]
    Null,
    /// An integer.
    Integer(i64),
    /// A floating-point number. Only queries produce them.
    Real(f64),
    /// Text, or a time in RFC 3339.
    Text(String),
    /// Bytes.
    Blob(Vec<u8>),
}

impl Cell {
    pub(crate) fn number(number: impl TryInto<i64>) -> Self {
        Self::Integer(number.try_into().unwrap_or(i64::MAX))
    }

    pub(crate) fn index(index: LogIndex) -> Self {
        Self::number(index.get())
    }

    pub(crate) fn time(time: Micros) -> Self {
        Self::unix_micros(i64::try_from(time.get()).unwrap_or(i64::MAX).min(LATEST_TIME))
    }

    pub(crate) fn unix_micros(micros: i64) -> Self {
        Self::Text(rfc3339_signed(micros).unwrap_or_else(|| rfc3339(Micros::new(0))))
    }

    pub(crate) fn text(text: &str) -> Self {
        Self::Text(without_nul(text))
    }

    /// A text column and a binary column, of which exactly one holds the bytes.
    pub(crate) fn text_or_blob(bytes: Vec<u8>) -> [Self; 2] {
        match String::from_utf8(bytes) {
            Ok(text) if !text.contains('\0') => [Self::Text(text), Self::Null],
            Ok(text) => [Self::Null, Self::Blob(text.into_bytes())],
            Err(error) => [Self::Null, Self::Blob(error.into_bytes())],
        }
    }

    pub(crate) fn as_u64(&self) -> Option<u64> {
        match self {
            Self::Integer(number) => u64::try_from(*number).ok(),
            _ => None,
        }
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }

    pub(crate) fn as_bytes(&self) -> Option<&[u8]> {
        match self {
            Self::Text(text) => Some(text.as_bytes()),
            Self::Blob(bytes) => Some(bytes),
            _ => None,
        }
    }
}

impl From<Option<Self>> for Cell {
    fn from(cell: Option<Self>) -> Self {
        cell.unwrap_or_default()
    }
}

/// PostgreSQL cannot store U+0000 in text.
pub(crate) fn without_nul(text: &str) -> String {
    text.replace('\0', "\u{fffd}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_sort_as_text_and_end_with_the_year_9999() {
        assert_eq!(Cell::time(Micros::new(1)), Cell::text("1970-01-01T00:00:00.000001Z"));
        assert_eq!(Cell::time(Micros::new(u64::MAX)), Cell::text("9999-12-31T23:59:59.999999Z"));
    }
}
