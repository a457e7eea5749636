//! Decides whether a value is JSON that both databases can query.
//!
//! PostgreSQL rejects some valid JSON. One such value would fail the whole batch and stop a mirror permanently, so it is stored as
//! plain text instead.

use serde::de::IgnoredAny;

/// Well below the limits of both databases.
const MAX_DEPTH: usize = 200;
/// With these two limits, a number always fits PostgreSQL's `numeric`.
const MAX_NUMBER_LENGTH: usize = 1_000;
const MAX_EXPONENT_DIGITS: usize = 3;

pub(crate) fn is_queryable(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok() && within_limits(text.as_bytes()).is_some()
}

/// Scans JSON whose syntax is valid.
fn within_limits(mut rest: &[u8]) -> Option<()> {
    let mut depth = 0_usize;
    while let Some((first, after)) = rest.split_first() {
        rest = match first {
            b'"' => after_string(after)?,
            b'0'..=b'9' => after_number(rest)?,
            b'[' | b'{' => {
                depth = Some(depth + 1).filter(|depth| *depth <= MAX_DEPTH)?;
                after
            }
            b']' | b'}' => {
                depth = depth.checked_sub(1)?;
                after
            }
            _ => after,
        };
    }
    Some(())
}

/// Refuses U+0000 and unpaired surrogates.
fn after_string(mut rest: &[u8]) -> Option<&[u8]> {
    loop {
        let special = rest.iter().position(|byte| matches!(byte, b'"' | b'\\'))?;
        rest = match &rest[special..] {
            [b'"', after @ ..] => return Some(after),
            escape @ [_, b'u', ..] => match code_unit(escape)? {
                (0 | 0xdc00..=0xdfff, _) => return None,
                (0xd800..=0xdbff, after) => {
                    code_unit(after).filter(|(low, _)| matches!(low, 0xdc00..=0xdfff))?.1
                }
                (_, after) => after,
            },
            escape => escape.get(2..)?,
        };
    }
}

fn code_unit(escape: &[u8]) -> Option<(u16, &[u8])> {
    let (digits, after) = escape.strip_prefix(b"\\u")?.split_at_checked(4)?;
    Some((u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()?, after))
}

fn after_number(rest: &[u8]) -> Option<&[u8]> {
    let length = rest.iter().take_while(|byte| byte.is_ascii_digit() || b".eE+-".contains(byte)).count();
    let (number, after) = rest.split_at(length);
    let exponent = number.iter().skip_while(|byte| !b"eE".contains(byte));
    let digits = exponent.filter(|byte| byte.is_ascii_digit()).count();
    (length <= MAX_NUMBER_LENGTH && digits <= MAX_EXPONENT_DIGITS).then_some(after)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_that_postgresql_rejects_is_not_queryable() {
        for text in [r#"{"a": [1.5e-300, "\ud83d\ude00", "\\u0000", "\"1e9999"]}"#, "null", " 17 "] {
            assert!(is_queryable(text), "{text}");
        }
        let (deep, long) = (format!("{}{}", "[".repeat(201), "]".repeat(201)), "1".repeat(1_001));
        for text in
            ["", "{", "plain", r#""\u0000""#, r#"{"\ud83d": 1}"#, r#""\ude00""#, "[1e-99999]", &deep, &long]
        {
            assert!(!is_queryable(text), "{text}");
        }
    }
}
