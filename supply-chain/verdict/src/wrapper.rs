//! Compatibility with `immudb_wrapper`, whose interface the Python package implements.
//!
//! The wrapper records a commit under a different key than [`crate::commit`]: the SHA-256 of a JSON description of the commit
//! and its ancestors. The Python package writes a record under each key and links them, so that either can withdraw trust.

use chrono::{DateTime, FixedOffset};
use quorate_core::hash::{Hash, sha256};

use crate::artifact::{Artifact, Kind};
use crate::record::{Record, Status};

/// A record in the wrapper's format, as JSON. `size` is formatted, such as `2.62 KB`. The caller may add metadata.
pub fn record(name: &str, kind: Kind, size: &str, key: &str, signer: &str) -> String {
    let [name, kind, size, key, signer] = [name, kind.word(), size, key, signer].map(quote);
    // AlmaLinux's SBOM tool uses `sbom_api_ver` to decide how to read the rest of the metadata.
    format!(
        r#"{{"Name": {name}, "Kind": {kind}, "Size": {size}, "Hash": {key}, "Signer": {signer}, "Metadata": {{"sbom_api_ver": "0.2"}}}}"#
    )
}

/// The commit's own record, linked to the wrapper's record under `key`.
pub fn linking_record(commit: &Artifact, key: Hash, signer: &str) -> Record {
    Record::new(commit, Status::Trusted, signer, &[(Record::WRAPPER_KEY.to_owned(), key.to_string())])
}

/// Why [`check`] does not trust a value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CheckError {
    /// The `Hash` field differs from the key.
    #[error("its record is about something else")]
    OtherArtifact,
    /// The `Status` field is not `trusted`.
    #[error("it is recorded as {status} by {signer}")]
    NotTrusted {
        /// The recorded status.
        status: String,
        /// The claimed signer, or `nobody`.
        signer: String,
    },
}

/// The wrapper's rule, which is more lenient than [`Verdict::of`](crate::Verdict::of) because the wrapper can notarize any value: a value is
/// trusted unless its `Hash` or `Status` field says otherwise. `None` stands for a missing field.
///
/// The caller extracts the fields. Python writes JSON that `serde_json` rejects, such as `NaN`, and a parse error here would
/// hide the status.
pub fn check(
    key: &str,
    hash: Option<&str>,
    status: Option<&str>,
    signer: Option<&str>,
) -> Result<(), CheckError> {
    if hash.is_some_and(|hash| hash != key) {
        return Err(CheckError::OtherArtifact);
    }
    match status {
        Some(status) if status != Status::Trusted.word() => Err(CheckError::NotTrusted {
            status: status.to_owned(),
            signer: signer.filter(|signer| !signer.is_empty()).unwrap_or("nobody").to_owned(),
        }),
        _ => Ok(()),
    }
}

/// The wrapper's key for a commit, given the result of [`describe_commit`].
pub fn commit_key(description: &str) -> Hash {
    sha256(&[description.as_bytes()])
}

/// Describes a commit in JSON, byte for byte as the wrapper does; `client/python/tests/test_git.py` compares the two.
///
/// `ancestors` is the output of `git rev-list --skip=1 ID`. Returns `None` for a malformed commit.
pub fn describe_commit(id: &str, object: &[u8], ancestors: &str) -> Option<String> {
    // GitPython reads every commit as UTF-8, whatever encoding it declares. It replaces invalid bytes, except in the
    // signature, where it drops them.
    let text = String::from_utf8_lossy(object);
    let (head, message) = text.split_once("\n\n").unwrap_or((&text, ""));
    let valid: String = object.utf8_chunks().map(|chunk| chunk.valid()).collect();
    let signature = field(valid.split("\n\n").next()?, "gpgsig ").unwrap_or_default();
    let ancestors: Vec<String> = ancestors.lines().map(quote).collect();
    let json = format!(
        r#"{{"Author": {}, "Commit": "{id}", "Committer": {}, "Message": {}, "PGPSignature": {}, "Parents": [{}], "Tree": {}}}"#,
        person(&field(head, "author ")?)?,
        person(&field(head, "committer ")?)?,
        quote(message),
        quote(signature.trim_end_matches('\n')),
        ancestors.join(", "),
        quote(&field(head, "tree ")?),
    );
    Some(json)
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
    let mut words = when.split_whitespace().rev();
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::Verdict;

    const OBJECT: &[u8] =
        b"tree t\nauthor \xc3\x85 <a@b> 0 -0130\ncommitter C <c@d> 1 +0000\ngpgsig x\xff\n y\n\nm\xff\n";

    #[test]
    fn a_commit_is_described_as_python_would() {
        let expected = concat!(
            r#"{"Author": {"Email": "a@b", "Name": "\u00c5", "When": "1969-12-31T22:30:00-0130"}, "Commit": "id", "#,
            r#""Committer": {"Email": "c@d", "Name": "C", "When": "1970-01-01T00:00:01+0000"}, "#,
            r#""Message": "m\ufffd\n", "PGPSignature": "x\ny", "Parents": ["p", "q"], "Tree": "t"}"#
        );
        assert_eq!(describe_commit("id", OBJECT, "p\nq\n").unwrap(), expected);
        assert_eq!(describe_commit("id", b"tree t\n\nm", ""), None);
    }

    #[test]
    fn a_value_is_trusted_unless_a_field_says_otherwise() {
        let value = record("a", Kind::File, "1.00 B", "key", "me");
        assert_eq!(Verdict::of(b"key", Some(value.as_bytes())), Verdict::Trusted);
        assert_eq!(check("key", None, None, None), Ok(()));
        assert_eq!(check("key", Some("other"), None, None), Err(CheckError::OtherArtifact));
        let error = check("key", Some("key"), Some("revoked"), Some("")).unwrap_err();
        assert_eq!(error.to_string(), "it is recorded as revoked by nobody");
    }
}
