//! The documents of [`json`](super::json) as YAML 1.2: the same fields in the same order.
//!
//! Contract: what a YAML parser makes of this is what a JSON parser makes of the JSON. Every string is double-quoted, so
//! that none is taken for a number, a date or a `no`, and escaped as in JSON, with escapes also for what YAML does not let stand
//! in a quoted string. The name of a field is quoted only where YAML needs it, as for the column `n` of a query.

use indexmap::IndexMap;
use serde::ser::Error as _;
use serde::{Deserialize, Serialize};
use serde_saphyr::{DoubleQuoted, SerializeError, ser_options};

/// A value as YAML, with a newline at the end.
pub(super) fn text<T: Serialize>(value: &T) -> Result<String, SerializeError> {
    let node = serde_json::to_vec(value).and_then(|json| serde_json::from_slice::<Node>(&json));
    let options = ser_options! { compact_list_indent: false };
    let yaml = serde_saphyr::to_string_with_options(&node.map_err(SerializeError::custom)?, options)?;
    Ok(yaml.split_inclusive('\n').map(with_json_escapes).collect())
}

/// A JSON value whose strings are marked for double quotes.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Node {
    String(DoubleQuoted<String>),
    List(Vec<Node>),
    /// In the original order, which `serde_json::Value` does not preserve.
    Object(IndexMap<String, Node>),
    Scalar(serde_json::Value),
}

/// Replaces the escapes that only YAML has, so that every quoted string is also a JSON string.
fn with_json_escapes(line: &str) -> String {
    // A name without quotes ends at the first colon, and a backslash in it is no escape.
    let first = line.split(' ').find(|word| !["", "-", "?"].contains(word)).unwrap_or_default();
    let plain = if first.starts_with('"') { 0 } else { line.find(':').unwrap_or(line.len()) };
    let mut text = line[..plain].to_owned();
    let mut chars = line[plain..].chars();
    while let Some(character) = chars.next() {
        text.push(character);
        if character != '\\' {
            continue;
        }
        match chars.next() {
            Some('0') => text.push_str("u0000"),
            Some('a') => text.push_str("u0007"),
            Some('v') => text.push_str("u000b"),
            Some('e') => text.push_str("u001b"),
            Some('N') => text.push_str("u0085"),
            Some('L') => text.push_str("u2028"),
            Some('P') => text.push_str("u2029"),
            Some('x') => {
                text.push_str("u00");
                // JSON output escapes these too, in lower case.
                if chars.as_str().starts_with(['0', '1']) {
                    text.extend(chars.by_ref().take(2).map(|digit| digit.to_ascii_lowercase()));
                }
            }
            other => text.extend(other),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use saphyr::{LoadableYamlNode, Scalar, Yaml as Parsed};
    use serde_json::{Value, json};

    use super::*;

    /// What a YAML parser makes of a text, as JSON.
    fn parsed(text: &str) -> Value {
        let documents = Parsed::load_from_str(text).unwrap_or_else(|error| panic!("{error}:\n{text}"));
        assert_eq!(documents.len(), 1, "{text}");
        value(&documents[0])
    }

    fn value(node: &Parsed<'_>) -> Value {
        match node {
            Parsed::Value(Scalar::Null) => Value::Null,
            Parsed::Value(Scalar::Boolean(it)) => json!(it),
            Parsed::Value(Scalar::Integer(it)) => json!(it),
            Parsed::Value(Scalar::FloatingPoint(it)) => json!(it.into_inner()),
            Parsed::Value(Scalar::String(it)) => json!(it),
            Parsed::Sequence(items) => items.iter().map(value).collect(),
            Parsed::Mapping(fields) => {
                fields.iter().map(|(name, it)| (name.as_str().unwrap().to_owned(), value(it))).collect()
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn every_shape_comes_back_as_it_was() {
        for document in [
            json!({"schema": 1, "kind": "x", "a": [], "b": {}, "c": null, "d": [1, "1", true, "true", null, "null"]}),
            json!({"items": [{"key": {"utf8": "a: b # c"}, "tags": ["-", "x"]}, {"key": {"base64": "//8="}, "tags": []}]}),
            json!([[1, 2], [], [[]], {"a": {"b": {"c": [{}]}}}]),
            json!({"numbers": [0, 18_446_744_073_709_551_615_u64 / 2, -5, 1.5, 0.001]}),
            json!({"n1": "no", "n2": "12", "n3": "0x1f", "n4": "2026-11-23", "n5": "", "n6": " ", "n7": "~"}),
            json!("alone"),
            json!([]),
        ] {
            assert_eq!(parsed(&text(&document).unwrap()), document);
        }
    }

    #[test]
    fn no_character_is_lost() {
        let planes = (0..=0xffff).chain([0x1_0000, 0x1_f600, 0x10_ffff]);
        let all: String = planes.filter_map(char::from_u32).collect();
        assert_eq!(parsed(&text(&json!({ "all": all })).unwrap())["all"], json!(all));
        for line_end in ["a\nb\r\n", "\u{85}", "\u{2028}x\u{2029}", "\u{feff}bom", "tab\tquote\"back\\slash"]
        {
            assert_eq!(parsed(&text(&json!([line_end])).unwrap()), json!([line_end]));
        }
    }

    #[test]
    fn strings_are_quoted_and_escaped_as_in_json() {
        let controls: String = ('\0'..=' ').collect();
        for string in ["no", "1e3", "2026-01-01", "1:30", r"\0\x1F", &controls, &"long ".repeat(100)] {
            assert_eq!(text(&json!({ "a": string })).unwrap(), format!("a: {}\n", json!(string)));
        }
    }

    #[test]
    fn it_is_indented_for_people() {
        let document = json!({"kind": "x", "list": [{"a": 1, "b": [2]}], "none": []});
        assert_eq!(text(&document).unwrap(), "kind: \"x\"\nlist:\n  - a: 1\n    b:\n      - 2\nnone: []\n");
    }

    #[test]
    fn a_column_of_a_query_may_have_any_name() {
        let long = "long ".repeat(300);
        let names = [
            "count(*)", "n", "no", "1", "", "a b", "a: b", "key:2", "é", "'a'", "a\"b", "a\n\0", r"a\0",
            r#"-"a\e"#, &long,
        ];
        for name in names {
            let document = json!({"rows": [{name: "x", "z": 1}]});
            assert_eq!(parsed(&text(&document).unwrap()), document, "{name:?}");
        }
        // A parser of YAML 1.1 would read a boolean.
        assert_eq!(text(&json!({"n": 1})).unwrap(), "\"n\": 1\n");
    }
}
