//! What `put` and `delete` have in common: conditions, the idempotency key, the receipt.

use std::path::PathBuf;

use quorate_client::files::{check_room, write_atomically};
use quorate_client::{Committed, LogIndex, Precondition, Revision, Transaction, Wait};
use serde::Serialize;

use super::position::Position;
use crate::error::{CliError, Exit};
use crate::membership;
use crate::output::json::{Bytes, Checkpoint};
use crate::output::text;
use crate::process::key_or_random;
use crate::session::Session;

/// When a write is answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub(crate) enum WaitFor {
    // When the cosignatures that the policy requires cover it.
    #[default]
    Certified,
    // When it is on the disks of a majority, according to the leader.
    Committed,
}

impl From<WaitFor> for Wait {
    fn from(wait: WaitFor) -> Self {
        match wait {
            WaitFor::Certified => Self::Certified,
            WaitFor::Committed => Self::Committed,
        }
    }
}

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct WriteArgs {
    #[command(flatten)]
    condition: Condition,

    /// Save a receipt, which proves the write offline, to this file
    #[arg(long, value_name = "FILE")]
    receipt: Option<PathBuf>,

    /// Wait until the write is cosigned as the trust policy requires (certified), or only until a majority of the nodes has
    /// stored it (committed)
    #[arg(long, value_name = "WHEN", default_value = "certified")]
    wait: WaitFor,

    /// Idempotency key, 1 to 64 bytes; a request repeated with the same key within minutes is executed only once [default:
    /// random]
    #[arg(long, value_name = "KEY")]
    idempotency_key: Option<String>,
}

/// What must hold for the write to be done; at most one of them.
#[derive(Debug, Clone, clap::Args)]
#[group(multiple = false)]
struct Condition {
    /// Write only if the key has no value
    #[arg(long)]
    if_absent: bool,
    /// Write only if the key has a value
    #[arg(long)]
    if_exists: bool,
    /// Write only if this is the key's latest revision; 0 means that the key has never been written
    #[arg(long, value_name = "REVISION")]
    if_revision: Option<u64>,
    /// Write only if the key has not been modified after this log index or commit time
    #[arg(long, value_name = "INDEX|TIME", value_parser = Position::parse_last)]
    if_unmodified_after: Option<Position>,
}

impl Condition {
    /// The precondition, and the option as it was given.
    fn on(&self, key: &[u8], unmodified_after: Option<LogIndex>) -> Option<(Precondition, String)> {
        let key = key.to_vec().into();
        if self.if_absent {
            return Some((Precondition::Absent(key), "--if-absent".to_owned()));
        }
        if self.if_exists {
            return Some((Precondition::Exists(key), "--if-exists".to_owned()));
        }
        if let Some(number) = self.if_revision {
            let revision = (number != 0).then_some(Revision::new(number));
            return Some((Precondition::RevisionEquals(key, revision), format!("--if-revision {number}")));
        }
        let at = unmodified_after?;
        let precondition = Precondition::NotModifiedAfter(key, at);
        Some((precondition, format!("--if-unmodified-after {at}")))
    }
}

/// The document `commit`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    key: Bytes,
    index: String,
    revision: Option<String>,
    size: String,
    /// Whether the request had been executed before: this is the answer of that time.
    known: bool,
    certified: bool,
    idempotency_key: Bytes,
    receipt: Option<String>,
    checkpoint: Option<Checkpoint>,
}

impl WriteArgs {
    /// Checks what clap cannot.
    pub(crate) fn check(&self) -> Result<(), CliError> {
        if self.receipt.is_some() && self.wait == WaitFor::Committed {
            return Err(CliError::usage(
                "--receipt needs a certified write, and --wait committed does not wait for that",
                "leave out --wait, or save the receipt later with `quorate tx --idempotency-key KEY --receipt FILE`",
            ));
        }
        Ok(())
    }

    /// Whether an option applies only to a transaction in the key's own ledger.
    pub(crate) const fn has_condition_or_receipt(&self) -> bool {
        let Condition { if_absent, if_exists, if_revision, if_unmodified_after } = &self.condition;
        *if_absent
            || *if_exists
            || if_revision.is_some()
            || if_unmodified_after.is_some()
            || self.receipt.is_some()
    }

    /// Commits a transaction about one key, and reports it.
    pub(crate) async fn commit(
        &self,
        session: &Session,
        key: &[u8],
        transaction: Transaction,
        done: &str,
    ) -> Result<Exit, CliError> {
        let name = key_or_random(self.idempotency_key.as_deref())?;
        let mut transaction = transaction.idempotency_key(name.as_bytes()).wait(self.wait.into());
        let unmodified_after = match self.condition.if_unmodified_after {
            Some(position) => Some(position.last_index(&session.ledger).await?),
            None => None,
        };
        let (precondition, condition) = self.condition.on(key, unmodified_after).unzip();
        if let Some(precondition) = precondition {
            transaction = transaction.precondition(precondition);
        }
        if let Some(path) = &self.receipt {
            check_room(path)?;
        }
        let committed = session.ledger.commit(transaction).await;
        let committed = committed.map_err(|error| explain(error, &name, condition, key))?;
        if let Some(path) = &self.receipt
            && let Some(receipt) = committed.receipt()
        {
            let saved = write_atomically(path, receipt.to_string().as_bytes());
            saved.map_err(|source| CliError::Partly {
                done: format!("the write itself is done, at index {}", committed.index),
                next: format!("`quorate tx {} --receipt FILE` saves the receipt", committed.index),
                source: Box::new(source.into()),
            })?;
            membership::save_beside(session, path).await;
        }
        self.report(session, key, &name, &committed, done)
    }

    fn report(
        &self,
        session: &Session,
        key: &[u8],
        name: &str,
        committed: &Committed,
        done: &str,
    ) -> Result<Exit, CliError> {
        let checkpoint = committed.checkpoint.as_deref();
        let document = Document {
            ledger: session.ledger_name.clone(),
            key: Bytes::of(key),
            index: committed.index.to_string(),
            revision: committed.revisions.first().map(ToString::to_string),
            size: committed.size.to_string(),
            known: committed.known,
            certified: checkpoint.is_some(),
            idempotency_key: Bytes::of(name.as_bytes()),
            receipt: self.receipt.as_ref().map(|path| path.display().to_string()),
            checkpoint: checkpoint.map(Checkpoint::of),
        };
        session.output.result("commit", &document, |document| {
            let known =
                if document.known { " (already written by an earlier request with this key)" } else { "" };
            let proof = checkpoint.map_or_else(
                || "committed by a majority, not certified yet".to_owned(),
                |it| session.output.proof(Some(it)),
            );
            let revision = document.revision.as_deref().unwrap_or("?");
            format!(
                "{done} {}: index {}, revision {revision}{known}; {proof}\n",
                text::key(key),
                document.index
            )
        })
    }
}

/// Adds to an error what only this program knows: the condition that was not met, which the server knows by number only, or
/// the idempotency key, which makes it safe to repeat a request of unknown outcome.
fn explain(error: quorate_client::Error, name: &str, condition: Option<String>, key: &[u8]) -> CliError {
    use quorate_client::{Error, Outcome};
    let (done, next) = match (&error, condition) {
        (Error::Unavailable { outcome: Outcome::Unknown, .. }, _) => (
            "it is unknown whether the write was done".to_owned(),
            format!("repeat the command with --idempotency-key {name}: it is executed at most once"),
        ),
        (Error::Rejected(why), Some(option)) if why.precondition.is_some() => (
            format!("nothing was written, because of {option}"),
            format!(
                "`quorate history {}` shows what was written; review it before you retry",
                text::shell_word(&text::key(key))
            ),
        ),
        _ => return error.into(),
    };
    CliError::Partly { done, next, source: Box::new(error.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{CHECKPOINT, checkpoint, compact, some};
    use crate::output::json;

    fn document(key: &[u8], revision: Option<String>) -> Document {
        Document {
            ledger: "default".into(),
            key: Bytes::of(key),
            index: "17".into(),
            revision,
            size: "26".into(),
            known: false,
            certified: true,
            idempotency_key: Bytes::of(b"build-4711"),
            receipt: None,
            checkpoint: Some(checkpoint()),
        }
    }

    #[test]
    fn the_document_keeps_its_form() {
        let expected = format!(
            r#"{{"schema": 1,"kind": "commit","ledger": "default","key": {{"base64": "/w=="}},"index": "17","revision": "2","size": "26","known": false,"certified": true,"idempotency_key": {{"utf8": "build-4711"}},"receipt": null,"checkpoint": {{{CHECKPOINT}}}}}"#
        );
        assert_eq!(compact("commit", &document(&[0xff], some("2"))), expected);
    }

    #[test]
    fn yaml_has_the_same_fields_in_the_same_order() {
        let root = "ab".repeat(32);
        let expected = format!(
            "schema: 1\nkind: \"commit\"\nledger: \"default\"\nkey:\n  utf8: \"no\"\nindex: \"17\"\nrevision: null\n\
             size: \"26\"\nknown: false\ncertified: true\nidempotency_key:\n  utf8: \"build-4711\"\nreceipt: null\n\
             checkpoint:\n  origin: \"acme/0a1b2c3d/default\"\n  size: \"26\"\n  log_root: \"{root}\"\n  cosigners:\n    \
             - name: \"acme/0a1b2c3d/node/1\"\n      time: \"2026-11-23T00:35:45Z\"\n    \
             - name: \"acme/0a1b2c3d/node/3\"\n      time: \"2026-11-23T00:35:46Z\"\n"
        );
        assert_eq!(json::yaml_document("commit", &document(b"no", None)).unwrap_or_default(), expected);
    }
}
