//! Durations as people write them: `500ms`, `10s`, `5m`, `12h`, `30d`, and sums like `1h30m`.

use std::time::Duration;

/// A text is not a usable duration.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum DurationError {
    #[error("{0:?} is not a duration: write 500ms, 10s, 5m, 12h, 30d or 1h30m")]
    Invalid(String),
    #[error("the duration must be greater than zero")]
    Zero,
}

/// Reads a duration. A number without a unit is refused: nobody should have to guess it.
pub fn parse_duration(text: &str) -> Result<Duration, DurationError> {
    // The terms are added here because humantime can panic when a sum overflows.
    let mut terms = text.as_bytes().chunk_by(|left, right| left.is_ascii_digit() || !right.is_ascii_digit());
    let total = terms.try_fold(0_u64, |total, term| total.checked_add(term_ms(str::from_utf8(term).ok()?)?));
    total
        .filter(|_| !text.is_empty())
        .map(Duration::from_millis)
        .ok_or_else(|| DurationError::Invalid(text.to_owned()))
}

/// Accepts only the documented units: humantime would read the typo `5M` as five months.
fn term_ms(term: &str) -> Option<u64> {
    match term.split_at(term.find(|c: char| !c.is_ascii_digit())?) {
        (number, "ms") => number.parse().ok(),
        (_, "s" | "m" | "h" | "d") => humantime::parse_duration(term).ok()?.as_millis().try_into().ok(),
        _ => None,
    }
}

/// Reads a duration that is longer than 0: a time to wait.
pub fn parse_nonzero_duration(text: &str) -> Result<Duration, DurationError> {
    match parse_duration(text)? {
        Duration::ZERO => Err(DurationError::Zero),
        duration => Ok(duration),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_and_sums_are_read() {
        for (text, millis) in [
            ("500ms", 500),
            ("10s", 10_000),
            ("5m", 300_000),
            ("2h", 7_200_000),
            ("1h30m", 5_400_000),
            ("0s", 0),
        ] {
            assert_eq!(parse_duration(text).unwrap(), Duration::from_millis(millis), "{text}");
        }
    }

    #[test]
    fn what_is_no_duration_is_refused_with_examples() {
        for text in [
            "",
            "10",
            "s",
            "10 s",
            "-1s",
            "1.5h",
            "10x",
            "0",
            "5M",
            "1h 30m",
            "18446744073709551615s1000ms",
            "99999999999999999999s",
            "999999999999999999d",
        ] {
            assert!(parse_duration(text).unwrap_err().to_string().contains("1h30m"), "{text}");
        }
        assert!(parse_nonzero_duration("0ms").is_err());
    }
}
