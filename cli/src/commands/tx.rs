//! `quorate tx`: a transaction, by its log index or its idempotency key.

use std::path::PathBuf;

use quorate_client::files::write_atomically;
use quorate_client::{Receipt, TransactionId, TransactionRecord, VerifiedReceipt};
use quorate_core::system::login::LoginMeta;
use quorate_notary::authorship::{is_declared_unsigned, signer_of};
use serde::Serialize;

use crate::args::{ArchiveArgs, Global, Position};
use crate::error::{CliError, Exit};
use crate::membership;
use crate::output::json::{Checkpoint, Operation, operation_word};
use crate::output::{Table, notary, text, time};
use crate::session::{Session, reading};

/// Show a transaction
#[derive(Debug, clap::Args)]
#[command(after_help = "  quorate tx 17                                 # by its log index
  quorate tx 2026-03-31T12:00Z                  # the last one at or before that time
  quorate tx --idempotency-key build-4711       # by the idempotency key of its request
  quorate tx 17 --receipt tx.tlog-proof         # saves a file that proves it offline")]
pub(crate) struct Args {
    /// Log index of the transaction, or a time for the last transaction at or before it
    #[arg(value_name = "INDEX|TIME", value_parser = Position::parse_last, required_unless_present = "request", conflicts_with = "request")]
    index: Option<Position>,

    /// Idempotency key of the request
    #[arg(long = "idempotency-key", value_name = "KEY")]
    request: Option<String>,

    /// Author of the request, if it was sent by another principal
    #[arg(long, value_name = "NAME", requires = "request")]
    author: Option<String>,

    /// Save a receipt, which proves the transaction offline, to this file
    #[arg(long, value_name = "FILE")]
    receipt: Option<PathBuf>,

    #[command(flatten)]
    archive: ArchiveArgs,
}

/// The document `transaction`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    index: String,
    time: String,
    not_after: String,
    /// As reported by the leader of that time, unless it is signed.
    author: Option<String>,
    /// The id of the key with which the author signed.
    signed_by: Option<String>,
    /// Present if the author's credential was declared unsigned.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    declared_unsigned: bool,
    /// The key ID of the author's login, if it logged in with a token.
    login: Option<String>,
    request_id: String,
    operations: Vec<Operation>,
    receipt: Option<String>,
    verified: bool,
    checkpoint: Option<Checkpoint>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    reading(global, &args.archive, async |session| {
        let id = match (args.index, &args.request) {
            (Some(Position::Index(index)), _) => TransactionId::Index(index),
            (Some(Position::Time(time)), _) => {
                TransactionId::Index(session.ledger.transaction_index_at(time).await?)
            }
            (None, request) => TransactionId::Request {
                author: args.author.clone(),
                idempotency_key: request.clone().unwrap_or_default().into_bytes(),
            },
        };
        let (record, receipt, verified) = read(session, id).await?;
        let login = LoginMeta::key_id_in(&receipt.extra().meta);
        if let Some(path) = &args.receipt {
            write_atomically(path, receipt.to_string().as_bytes())?;
            membership::save_beside(session, path).await;
        }
        let certified = verified.checkpoint();
        let document = Document {
            ledger: session.ledger_name.clone(),
            index: record.index.to_string(),
            time: time::rfc3339(record.time),
            not_after: time::rfc3339(record.not_after),
            author: record.author.clone(),
            signed_by: signer_of(&verified)?.map(|signer| signer.key_id().to_string()),
            declared_unsigned: is_declared_unsigned(&verified),
            login: login.map(|key| key.to_string()),
            request_id: record.request_id.to_string(),
            operations: record.operations.iter().map(Operation::of).collect(),
            receipt: args.receipt.as_ref().map(|path| path.display().to_string()),
            verified: true,
            checkpoint: Some(Checkpoint::of(certified)),
        };
        session.output.result("transaction", &document, |document| table(&record, document))?;
        if let Some(key) = login {
            session.output.hint(&format!(
                "the author logged in with a token: `quorate access logins --key {key}` shows who it was"
            ));
        }
        session.output.hint_proof(Some(certified));
        Ok(Exit::Done)
    })
}

/// Reads a transaction with its values, or without them if the caller may read only the log, as an auditor may.
async fn read(
    session: &Session,
    id: TransactionId,
) -> Result<(TransactionRecord, Receipt, VerifiedReceipt), CliError> {
    match session.ledger.transaction(id.clone()).await {
        Err(error) if error.denial() == Some("not_permitted") => {
            let (record, receipt) = session.ledger.transaction_without_values(id).await?;
            let verified = receipt.verify(&*session.ledger.policy().await?);
            let verified = verified.map_err(|error| {
                CliError::unverified(error, "compare `quorate checkpoint --single-node` of each endpoint")
            })?;
            session.output.hint("the values are not shown, because this role cannot read them");
            Ok((record, receipt, verified))
        }
        record => {
            let record = record?;
            // The receipt carries the checkpoint, which the record does not.
            let (receipt, verified) = session.notary().receipt(record.index).await?;
            Ok((record, receipt, verified))
        }
    }
}

fn table(record: &TransactionRecord, document: &Document) -> String {
    let author = notary::author(record.author.as_deref(), document.signed_by.as_deref());
    let declared = notary::declaration(document.declared_unsigned);
    let mut table = Table::new(["OPERATION", "KEY", "REVISION", "VALUE"]);
    for operation in &record.operations {
        table.row([
            operation_word(operation.kind),
            &text::key(&operation.key),
            &operation.revision.to_string(),
            &operation.value.as_ref().map(|value| text::value(&value.value)).unwrap_or_default(),
        ]);
    }
    format!(
        "index    {}\ntime     {}\nauthor   {author}{declared}\nrequest  {}\n\n{table}",
        record.index,
        time::rfc3339(record.time),
        record.request_id
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{CHECKPOINT, checkpoint, compact, some};
    use crate::output::json::Bytes;

    #[test]
    fn the_document_keeps_its_form() {
        let operation = Operation {
            operation: "put",
            key: Bytes::of(b"k"),
            revision: "1".into(),
            previous_index: None,
            expires_at: None,
            value_length: some("1"),
            value_digest: some("00"),
            value: Some(Bytes::of(b"v")),
        };
        let document = Document {
            ledger: "default".into(),
            index: "17".into(),
            time: "2026-11-23T00:35:45.000001Z".into(),
            not_after: "2026-11-23T00:36:45.000001Z".into(),
            author: some("anonymous"),
            signed_by: None,
            declared_unsigned: false,
            login: None,
            request_id: "cd".repeat(32),
            operations: vec![operation],
            receipt: None,
            verified: true,
            checkpoint: Some(checkpoint()),
        };
        let request = "cd".repeat(32);
        let expected = format!(
            r#"{{"schema": 1,"kind": "transaction","ledger": "default","index": "17","time": "2026-11-23T00:35:45.000001Z","not_after": "2026-11-23T00:36:45.000001Z","author": "anonymous","signed_by": null,"login": null,"request_id": "{request}","operations": [{{"operation": "put","key": {{"utf8": "k"}},"revision": "1","previous_index": null,"expires_at": null,"value_length": "1","value_digest": "00","value": {{"utf8": "v"}}}}],"receipt": null,"verified": true,"checkpoint": {{{CHECKPOINT}}}}}"#
        );
        assert_eq!(compact("transaction", &document), expected);
    }
}
