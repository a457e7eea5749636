//! Turns any valid JSON into JSON that both databases can query.
//!
//! PostgreSQL rejects some valid JSON. Leaving such a value out would let its author hide it from every query on a field, so only
//! the offending parts are replaced, in the same way for both databases.

use std::borrow::Cow;

use serde::de::IgnoredAny;

/// Well below the limits of both databases.
const MAX_DEPTH: usize = 200;
/// With these two limits, a number always fits PostgreSQL's `numeric`.
const MAX_NUMBER_LENGTH: usize = 1_000;
const MAX_EXPONENT_DIGITS: usize = 3;
/// The length of `\uXXXX`.
const UNICODE_ESCAPE: usize = 6;

/// Returns `None` if the text is not JSON, and borrows it if it needs no change. U+0000 and unpaired surrogates become U+FFFD.
/// A number or a nested value beyond the limits becomes a string that holds its text.
pub(crate) fn normalise(text: &str) -> Option<Cow<'_, str>> {
    serde_json::from_str::<IgnoredAny>(text).ok()?;
    let (mut normalised, mut copied) = (String::new(), 0);
    let (mut at, mut depth, mut in_string) = (0, 0, false);
    while let rest @ [first, ..] = &text.as_bytes()[at..] {
        let (length, is_accepted) = match first {
            b'\\' => escape(rest),
            b'"' => {
                in_string = !in_string;
                (1, true)
            }
            _ if in_string => (1, true),
            b'-' | b'0'..=b'9' => number(rest),
            b'[' | b'{' if depth == MAX_DEPTH => (container_length(rest), false),
            b'[' | b'{' => {
                depth += 1;
                (1, true)
            }
            b']' | b'}' => {
                depth -= 1;
                (1, true)
            }
            _ => (1, true),
        };
        if !is_accepted {
            normalised.push_str(&text[copied..at]);
            copied = at + length;
            match in_string {
                true => normalised.push(char::REPLACEMENT_CHARACTER),
                false => normalised.push_str(&serde_json::Value::from(&text[at..copied]).to_string()),
            }
        }
        at += length;
    }
    Some(if copied == 0 { text.into() } else { (normalised + &text[copied..]).into() })
}

/// The length of an escape, and whether both databases accept it.
fn escape(rest: &[u8]) -> (usize, bool) {
    match code_unit(rest) {
        None => (2, true),
        Some(0xd800..=0xdbff) if matches!(code_unit(&rest[UNICODE_ESCAPE..]), Some(0xdc00..=0xdfff)) => {
            (2 * UNICODE_ESCAPE, true)
        }
        Some(unit) => (UNICODE_ESCAPE, !matches!(unit, 0 | 0xd800..=0xdfff)),
    }
}

fn code_unit(escape: &[u8]) -> Option<u16> {
    let digits = escape.get(..UNICODE_ESCAPE)?.strip_prefix(b"\\u")?;
    u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
}

/// The length of a number, and whether both databases accept it.
fn number(rest: &[u8]) -> (usize, bool) {
    let length = rest.iter().take_while(|byte| byte.is_ascii_digit() || b".eE+-".contains(byte)).count();
    let unsigned = rest[..length].strip_prefix(b"-").unwrap_or(&rest[..length]);
    let exponent = unsigned.iter().skip_while(|byte| !b"eE".contains(byte));
    let digits = exponent.filter(|byte| byte.is_ascii_digit()).count();
    (length, unsigned.len() <= MAX_NUMBER_LENGTH && digits <= MAX_EXPONENT_DIGITS)
}

/// The length of the valid array or object at the start.
fn container_length(rest: &[u8]) -> usize {
    let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
    values.next();
    values.byte_offset().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_postgresql_rejects_is_replaced() {
        for text in [r#"{"a": [1.5e-300, "\ud83d\ude00", "\\u0000", "\"1e9999"]}"#, "null", " 17 "] {
            assert!(matches!(normalise(text), Some(Cow::Borrowed(_))), "{text}");
        }
        for text in ["", "{", "plain", r#""\u00""#] {
            assert_eq!(normalise(text), None, "{text}");
        }
        let nested = |inner: &str| format!("{}{inner}{}", "[".repeat(MAX_DEPTH), "]".repeat(MAX_DEPTH));
        for (text, expected) in [
            (r#"{"\ud83d": "é\u0000\ude00\ud83d\ud83d\ude00"}"#, r#"{"�": "é���\ud83d\ude00"}"#),
            ("[-1e-9999, 2]", r#"["-1e-9999", 2]"#),
            (&nested(r#"{"]": ["\u0000"]}, 1"#), &nested(r#""{\"]\": [\"\\u0000\"]}", 1"#)),
        ] {
            assert_eq!(normalise(text).as_deref(), Some(expected));
        }
    }
}
