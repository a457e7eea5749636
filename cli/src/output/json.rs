//! Documents for programs: what they begin with, and the parts that several of them share.
//!
//! Contract: one document per call. Its first fields are `schema` (1; another number if a field ever changes its
//! meaning or goes away; new fields may come within a schema) and `kind`. A field without a value is `null`, not left out.
//! Ids, indexes, sizes, revisions, terms and hashes are strings (hashes in hex): readers whose numbers are floats lose nothing.
//! Keys and values are `{"utf8": …}` or, if they are not UTF-8, `{"base64": …}`. Times are RFC 3339, UTC, with
//! microseconds for what the ledger dated and without for cosignatures. `verified` says whether the proofs were checked,
//! which is so unless `--no-verify` was given.
//!
//! A command prints the report of its library. Golden tests beside the command hold each document to the byte.

use std::collections::BTreeMap;

pub(crate) use quorate_client::report::{Checkpoint, Item, Operation, operation_word, state_word};
pub(crate) use quorate_core::report::Bytes;
pub(crate) use quorate_notary::report::Artifact;
use serde::Serialize;

use super::yaml;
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
    /// A word that stays, whatever the text says (`docs/reference/messages.md`).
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

/// A document with a single field.
pub(crate) fn field<T: Serialize>(name: &'static str, value: T) -> impl Serialize {
    BTreeMap::from([(name, value)])
}

/// A report behind one more field, which names its subject as the user gave it.
#[derive(Serialize)]
pub(crate) struct About<T> {
    #[serde(flatten)]
    subject: BTreeMap<&'static str, String>,
    #[serde(flatten)]
    report: T,
}

pub(crate) fn about<T: Serialize>(field: &'static str, subject: impl ToString, report: T) -> About<T> {
    About { subject: [(field, subject.to_string())].into(), report }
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
