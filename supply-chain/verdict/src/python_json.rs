//! Python's `json` module writes two things that are not JSON, and records of `immudb_wrapper` contain both: `NaN` and
//! `Infinity` in metadata, and unpaired surrogates in file names that are not UTF-8.

/// Replaces those numbers with `null` and unpaired surrogates with U+FFFD. Returns `None` if there are none.
pub(crate) fn repair(value: &[u8]) -> Option<String> {
    let text = str::from_utf8(value).ok()?;
    let (mut rest, mut repaired, mut in_string) = (text, String::new(), false);
    while let Some(first) = rest.chars().next() {
        let number =
            ["NaN", "Infinity", "-Infinity"].into_iter().find(|it| !in_string && rest.starts_with(it));
        let (length, replacement) = match (number, first, escaped_unit(rest)) {
            (Some(number), ..) => (number.len(), Some("null")),
            (_, _, Some(0xd800..0xdc00)) if matches!(escaped_unit(&rest[6..]), Some(0xdc00..0xe000)) => {
                (12, None)
            }
            (_, _, Some(0xd800..0xe000)) => (6, Some("\\ufffd")),
            (_, '\\', _) => (rest.chars().take(2).map(char::len_utf8).sum(), None),
            _ => (first.len_utf8(), None),
        };
        in_string ^= first == '"';
        repaired.push_str(replacement.unwrap_or(&rest[..length]));
        rest = &rest[length..];
    }
    (repaired != text).then_some(repaired)
}

/// The code unit of a `\uXXXX` escape at the start of the text.
fn escaped_unit(text: &str) -> Option<u16> {
    u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_json_forbids_is_replaced() {
        let written = br#"{"a\"NaN": [NaN, -Infinity], "b": "\udcff \ud83d\ude00 \\udcff \ud83d"}"#;
        let expected = r#"{"a\"NaN": [null, null], "b": "\ufffd \ud83d\ude00 \\udcff \ufffd"}"#;
        assert_eq!(repair(written).unwrap(), expected);
        for unchanged in [expected, "\\", "\\u12", "\\u00é0", ""] {
            assert_eq!(repair(unchanged.as_bytes()), None, "{unchanged}");
        }
    }
}
