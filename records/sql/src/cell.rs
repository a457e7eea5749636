//! The values of columns, in a form that both databases can store.

use quorate_base::time::{rfc3339, rfc3339_signed};
use quorate_client::{LogIndex, Micros};

use crate::error::Error;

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

    /// A number if `text` is exactly how that number is written, and otherwise text, so that `007` stays an identifier. SQLite
    /// orders every number before every text, so binding `100` as text would make `price < ?` true for all prices.
    ///
    /// # Errors
    /// [`Error::Statement`] for a decimal such as `1.10`, which can be a price or a version.
    pub fn parameter(text: &str) -> Result<Self, Error> {
        if let Some(number) = text.parse::<i64>().ok().filter(|number| number.to_string() == text) {
            return Ok(Self::Integer(number));
        }
        let is_decimal = text.contains('.') && !text.contains(['e', 'E', ' ']);
        match serde_json::from_str::<f64>(text).ok().filter(|_| is_decimal) {
            None => Ok(Self::text(text)),
            Some(number) if [format!("{number}"), format!("{number:?}")].iter().any(|it| it == text) => {
                Ok(Self::Real(number))
            }
            Some(number) => Err(Error::Statement(format!(
                "the parameter {text} can be a number or text; write {number} for the number, or bind all parameters as text with --text-params"
            ))),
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

    #[test]
    fn only_the_usual_spelling_of_a_number_is_one() {
        assert_eq!(Cell::parameter("-100").unwrap(), Cell::Integer(-100));
        assert_eq!(Cell::parameter("9.5").unwrap(), Cell::Real(9.5));
        assert_eq!(Cell::parameter("2.0").unwrap(), Cell::Real(2.0));
        for text in ["007", "+1", "-0", "12e45", "1.2.3", "01.5", "99999999999999999999", "", "alice"] {
            assert_eq!(Cell::parameter(text).unwrap(), Cell::text(text));
        }
        assert!(Cell::parameter("1.10").unwrap_err().to_string().contains("write 1.1 "));
    }
}
