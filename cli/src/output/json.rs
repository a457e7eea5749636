//! Documents for programs: what they begin with, and the parts that several of them share.
//!
//! Contract: one document per call. Its first fields are `schema` (1; another number if a field ever changes its
//! meaning or goes away; new fields may come within a schema) and `kind`. A field without a value is `null`, not left out.
//! Ids, indexes, sizes, revisions, terms and hashes are strings (hashes in hex): readers whose numbers are floats lose nothing.
//! Keys and values are `{"utf8": …}` or, if they are not UTF-8, `{"base64": …}`. Times are RFC 3339, UTC, with
//! microseconds for what the ledger dated and without for cosignatures. `verified` says whether the proofs were checked,
//! which is so unless `--no-verify` was given.
//!
//! What a command prints is a type beside its `run`. Golden tests there hold each document to the byte.

pub(crate) use quorate_client::report::Checkpoint;
use quorate_client::{Entry, HistoryEntry, KeyState, LogIndex, Micros, OperationRecord, Read, Value};
use quorate_core::answer::{Absent, Contents, IncludedOperation, Reading};
use quorate_core::entry::{OpKind, Operation as CoreOperation};
pub(crate) use quorate_core::report::Bytes;
pub(crate) use quorate_notary::report::Artifact;
use serde::Serialize;

use super::{time, yaml};
use crate::error::CliError;

const SCHEMA: u32 = 1;

#[derive(Serialize)]
struct Document<'a, T> {
    schema: u32,
    kind: &'static str,
    #[serde(flatten)]
    body: &'a T,
}

/// An indented document, with a newline at the end.
pub(crate) fn document<T: Serialize>(kind: &'static str, body: &T) -> Result<String, CliError> {
    let text = serde_json::to_string_pretty(&Document { schema: SCHEMA, kind, body });
    text.map(|text| text + "\n").map_err(|error| unwritable(kind, error))
}

/// One of a stream of documents, on a line of its own.
pub(crate) fn line<T: Serialize>(kind: &'static str, body: &T) -> Result<String, CliError> {
    let text = serde_json::to_string(&Document { schema: SCHEMA, kind, body });
    text.map(|text| text + "\n").map_err(|error| unwritable(kind, error))
}

/// The same document as YAML.
pub(crate) fn yaml_document<T: Serialize>(kind: &'static str, body: &T) -> Result<String, CliError> {
    yaml::text(&Document { schema: SCHEMA, kind, body }).map_err(|error| unwritable(kind, error))
}

fn unwritable(kind: &str, error: impl std::fmt::Display) -> CliError {
    CliError::other(format!("the {kind} document cannot be written: {error}"))
}

/// The document `error`.
#[derive(Serialize)]
pub(crate) struct Failure<'a> {
    pub(crate) exit: u8,
    pub(crate) error: &'a str,
    pub(crate) next: Option<&'a str>,
    /// A word that stays, whatever the text says (`docs/programs.md`).
    pub(crate) reason: &'a str,
    /// Present if this machine failed after the cluster had applied a change.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) changed: bool,
}

impl Failure<'_> {
    /// A document of one line.
    pub(super) fn line(&self) -> String {
        line("error", self).map_or_else(|_| self.error.to_owned(), |text| text.trim_end().to_owned())
    }

    pub(super) fn yaml(&self) -> String {
        yaml_document("error", self).map_or_else(|_| self.error.to_owned(), |text| text.trim_end().to_owned())
    }
}

/// The document `remark`: what a person would read beside the result.
#[derive(Serialize)]
struct Remark<'a> {
    warning: bool,
    message: &'a str,
}

/// A remark as a document of one line.
pub(super) fn remark_line(warning: bool, message: &str) -> String {
    line("remark", &Remark { warning, message })
        .map_or_else(|_| message.to_owned(), |text| text.trim_end().to_owned())
}

/// A free attribute of a value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Attribute {
    pub(crate) name: String,
    pub(crate) value: String,
}

/// What a key holds or held: the body of `value`, and the items of `scan`, `history`, `receipt` and `inspection`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Item {
    pub(crate) key: Bytes,
    /// Of what a key holds: `present`, `never_written`, `deleted`, `expired` or `erased`. Of a write in its history:
    /// `written`, `deleted` or `erased`.
    pub(crate) state: &'static str,
    pub(crate) value: Option<Bytes>,
    pub(crate) content_type: Option<String>,
    pub(crate) attributes: Vec<Attribute>,
    pub(crate) index: Option<String>,
    pub(crate) revision: Option<String>,
    pub(crate) time: Option<String>,
    pub(crate) expires_at: Option<String>,
}

impl Item {
    fn new(key: &[u8], state: &'static str, value: Option<&Value>) -> Self {
        let described = value.and_then(Value::described).map(|described| described.attributes);
        let attributes = described.unwrap_or_default().into_iter();
        Self {
            key: Bytes::of(key),
            state,
            value: value.map(|value| Bytes::of(&value.value)),
            content_type: value.and_then(Value::content_type),
            attributes: attributes.map(|one| Attribute { name: one.name, value: one.value }).collect(),
            index: None,
            revision: None,
            time: None,
            expires_at: None,
        }
    }

    fn written(mut self, index: impl ToString, revision: impl ToString, expires_at: Option<Micros>) -> Self {
        self.index = Some(index.to_string());
        self.revision = Some(revision.to_string());
        self.expires_at = expires_at.map(time::rfc3339);
        self
    }

    /// What `get` found.
    pub(crate) fn of_read(key: &[u8], read: &Read<Option<Value>>) -> Self {
        let item = Self::new(key, state_word(read.state), read.value.as_ref());
        match &read.written {
            Some(written) => item.written(written.index, written.revision, written.expires_at),
            None => item,
        }
    }

    /// A key of a scan.
    pub(crate) fn of_entry(entry: &Entry) -> Self {
        let item = Self::new(&entry.key, state_word(entry.state), entry.value.as_ref());
        match &entry.written {
            Some(written) => item.written(written.index, written.revision, written.expires_at),
            None => item,
        }
    }

    /// A write in a key's history.
    pub(crate) fn of_history(key: &[u8], entry: &HistoryEntry) -> Self {
        let state = match (entry.kind, entry.erased_at) {
            (OpKind::Put, None) => "written",
            (OpKind::Put, Some(_)) => "erased",
            (OpKind::Delete | OpKind::Erase, _) => "deleted",
        };
        let item = Self::new(key, state, entry.value.as_ref());
        let item = item.written(entry.index, entry.revision, entry.expires_at);
        Self { time: entry.time.map(time::rfc3339), ..item }
    }

    /// An operation that the receipt of a transaction shows.
    pub(crate) fn of_included(index: LogIndex, at: Micros, shown: &IncludedOperation) -> Self {
        let operation = shown.operation();
        let state = match (operation.kind, shown.contents()) {
            (OpKind::Put, Some(_)) => "written",
            (OpKind::Put, None) => "not_shown",
            (OpKind::Delete, _) => "deleted",
            (OpKind::Erase, _) => "erased",
        };
        let value = shown.contents().map(|contents| value_of(index, operation, contents));
        let item = Self::new(&operation.key, state, value.as_ref());
        let item = item.written(index, operation.revision, operation.expires_at);
        Self { time: Some(time::rfc3339(at)), ..item }
    }

    /// What a receipt of state says about a key.
    pub(crate) fn of_reading(reading: &Reading) -> Self {
        let state = match reading {
            Reading::Value(_) => "present",
            Reading::Absent(Absent::NeverWritten { .. }) => "never_written",
            Reading::Absent(Absent::Deleted(_)) => "deleted",
            Reading::Absent(Absent::Expired(_)) => "expired",
            Reading::Erased(_) => "erased",
        };
        let value = reading.value().map(|value| {
            let write = value.write();
            value_of(write.index(), write.operation(), value.contents())
        });
        let item = Self::new(reading.key(), state, value.as_ref());
        match reading.write() {
            Some(write) => {
                item.written(write.index(), write.operation().revision, write.operation().expires_at)
            }
            None => item,
        }
    }
}

/// A value with the operation that wrote it, in the type that knows its attributes.
fn value_of(index: LogIndex, operation: &CoreOperation, contents: &Contents) -> Value {
    Value {
        value: contents.value.clone().into(),
        attributes: contents.attributes.clone().into(),
        index,
        revision: operation.revision,
        expires_at: operation.expires_at,
    }
}

/// The state of a key in one word.
pub(crate) const fn state_word(state: KeyState) -> &'static str {
    match state {
        KeyState::Present => "present",
        KeyState::NeverWritten => "never_written",
        KeyState::Deleted => "deleted",
        KeyState::Expired => "expired",
        KeyState::Erased { .. } => "erased",
    }
}

pub(crate) const fn operation_word(kind: OpKind) -> &'static str {
    match kind {
        OpKind::Put => "put",
        OpKind::Delete => "delete",
        OpKind::Erase => "erase",
    }
}

/// An operation of a transaction, for `tx` and `watch`.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Operation {
    /// `put`, `delete` or `erase`.
    pub(crate) operation: &'static str,
    pub(crate) key: Bytes,
    pub(crate) revision: String,
    pub(crate) previous_index: Option<String>,
    pub(crate) expires_at: Option<String>,
    pub(crate) value_length: Option<String>,
    pub(crate) value_digest: Option<String>,
    pub(crate) value: Option<Bytes>,
}

impl Operation {
    pub(crate) fn of(operation: &OperationRecord) -> Self {
        let is_put = operation.kind == OpKind::Put;
        Self {
            operation: operation_word(operation.kind),
            key: Bytes::of(&operation.key),
            revision: operation.revision.to_string(),
            previous_index: operation.prev_index.map(|index| index.to_string()),
            expires_at: operation.expires_at.map(time::rfc3339),
            value_length: is_put.then(|| operation.value_len.to_string()),
            value_digest: is_put.then(|| operation.value_digest.to_string()),
            value: operation.value.as_ref().map(|value| Bytes::of(&value.value)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_text_where_they_can_be() {
        assert_eq!(Bytes::of(b""), Bytes::Utf8(String::new()));
        assert_eq!(Bytes::of(&[0xff, 0]), Bytes::Base64("/wA=".into()));
    }

    #[test]
    fn an_error_is_one_line() {
        let error = "a \"bad\"\nanswer";
        let failure = Failure { exit: 10, error, next: Some("stop"), reason: "unverified", changed: false };
        assert_eq!(
            failure.line(),
            r#"{"schema":1,"kind":"error","exit":10,"error":"a \"bad\"\nanswer","next":"stop","reason":"unverified"}"#
        );
        let failure = Failure { exit: 1, error: "x", next: None, reason: "failed", changed: false };
        assert_eq!(
            failure.line(),
            r#"{"schema":1,"kind":"error","exit":1,"error":"x","next":null,"reason":"failed"}"#
        );
        assert_eq!(
            Failure { error, ..failure }.yaml(),
            "schema: 1\nkind: \"error\"\nexit: 1\nerror: \"a \\\"bad\\\"\\nanswer\"\nnext: null\nreason: \"failed\""
        );
    }

    #[test]
    fn a_remark_is_one_line() {
        let expected = r#"{"schema":1,"kind":"remark","warning":true,"message":"a\nb"}"#;
        assert_eq!(remark_line(true, "a\nb"), expected);
    }
}
