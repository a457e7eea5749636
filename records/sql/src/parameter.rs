//! Decides whether a parameter of a query is a number or text. SQLite orders every number before every text, so binding `100` as text
//! would make `price < ?` true for all prices.

use crate::cell::Cell;
use crate::error::Error;

impl Cell {
    /// A number if `text` is exactly how that number is written, and otherwise text, so that `007` stays an identifier.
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

#[cfg(test)]
mod tests {
    use super::*;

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
