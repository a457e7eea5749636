//! The key under which `immudb_wrapper` and the Python package record a commit.
//!
//! Contract: the SHA-256 of a JSON text as Python writes it, with the commit's fields and all its ancestors. It is only read
//! here, never written. `client/python/tests/test_git.py` compares it with what GitPython gives.

use chrono::{DateTime, FixedOffset};
use quorate_core::hash::{Hash, sha256};

/// `None` for a commit that git's own checks refuse.
pub(super) fn of_commit(id: &str, object: &[u8], ancestors: &str) -> Option<Hash> {
    // GitPython reads every commit as UTF-8, whatever encoding it declares.
    let text = String::from_utf8_lossy(object);
    let (head, message) = text.split_once("\n\n")?;
    let ancestors: Vec<String> = ancestors.lines().map(quote).collect();
    let json = format!(
        r#"{{"Author": {}, "Commit": "{id}", "Committer": {}, "Message": {}, "PGPSignature": {}, "Parents": [{}], "Tree": {}}}"#,
        person(&field(head, "author ")?)?,
        person(&field(head, "committer ")?)?,
        quote(message),
        quote(field(head, "gpgsig ").unwrap_or_default().trim_end_matches('\n')),
        ancestors.join(", "),
        quote(&field(head, "tree ")?),
    );
    Some(sha256(&[json.as_bytes()]))
}

/// A line that begins with a space continues the one before.
fn field(head: &str, name: &str) -> Option<String> {
    let mut lines = head.split('\n');
    let mut value = vec![lines.find_map(|line| line.strip_prefix(name))?];
    value.extend(lines.map_while(|line| line.strip_prefix(' ')));
    Some(value.join("\n"))
}

fn person(line: &str) -> Option<String> {
    let (name, rest) = line.split_once('<')?;
    let (email, when) = rest.split_once('>')?;
    let mut words = when.rsplit(' ');
    let (zone, seconds): (i32, i64) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
    // Old tools have written zones that no clock has.
    let east = if zone.unsigned_abs() < 2_400 { zone / 100 * 3_600 + zone % 100 * 60 } else { 0 };
    let time = DateTime::from_timestamp(seconds, 0)?.with_timezone(&FixedOffset::east_opt(east)?);
    let (email, name, time) = (quote(email), quote(name.trim_end()), time.format("%FT%T%z"));
    Some(format!(r#"{{"Email": {email}, "Name": {name}, "When": "{time}"}}"#))
}

/// Python escapes all that is not printable ASCII.
fn quote(text: &str) -> String {
    let mut quoted = String::new();
    for unit in serde_json::Value::from(text).to_string().encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ ..0x7f) => quoted.push(byte.into()),
            _ => quoted.push_str(&format!("\\u{unit:04x}")),
        }
    }
    quoted
}
