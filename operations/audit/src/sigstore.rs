//! Audits a Sigstore log: its tree and index against its entries, and the checkpoints that gateways serve against the ledger.

use std::time::Duration;

use quorate_client::{Ledger, LogIndex};
use quorate_core::name::LedgerName;
use quorate_core::note::MAX_NOTE_BYTES;
use quorate_sigstore::{Error, Log, Replay};
use reqwest::Url;

use crate::auditor::AuditError;
use crate::finding::Finding;
use crate::follow::FollowError;
use crate::transactions::check_transactions;

const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// The Sigstore log to audit. This needs the role `reader`, because the log is stored in values.
#[derive(Debug, Clone)]
pub struct SigstoreConfig {
    /// The ledger that holds it, which must be among the audited ones.
    pub ledger: LedgerName,
    /// The base URLs of gateways whose checkpoints are compared with the ledger.
    pub gateways: Vec<Url>,
}

/// A gateway did not serve a checkpoint of the log. That proves nothing about the log.
#[derive(Debug, thiserror::Error)]
#[error("cannot check the checkpoint at {url}: {cause}")]
pub struct GatewayError {
    url: String,
    cause: String,
}

pub(crate) async fn check_entries(
    ledger: &Ledger,
    from: LogIndex,
    once: bool,
    reached: impl Fn(LogIndex),
) -> Result<(), FollowError> {
    let mut replay = Replay::resume(ledger, from).await.map_err(|error| finding(ledger, from, error))?;
    check_transactions(ledger, from, once, reached, |transaction| {
        std::future::ready(
            replay.apply(&transaction).map_err(|error| finding(ledger, transaction.index, error)),
        )
    })
    .await
}

/// Compares one gateway's checkpoint with the ledger. The outer error ends the audit.
pub(crate) async fn check_gateway(
    ledger: &Ledger,
    log: &Log,
    gateway: &Url,
) -> Result<Result<(), GatewayError>, FollowError> {
    let url = format!("{}/api/v2/checkpoint", gateway.as_str().trim_end_matches('/'));
    let cause = match fetch(&url).await {
        Err(error) => quorate_base::http::root_cause(&error),
        Ok(None) => format!("the checkpoint is larger than {MAX_NOTE_BYTES} bytes"),
        Ok(Some(note)) => match log.verify_checkpoint(&String::from_utf8_lossy(&note)).await {
            Ok(_) => return Ok(Ok(())),
            Err(
                error @ (Error::Invalid { .. }
                | Error::Unverified(_)
                | Error::Client(quorate_client::Error::Unavailable { .. })),
            ) => error.to_string(),
            Err(error) => return Err(finding(ledger, LogIndex::default(), error)),
        },
    };
    Ok(Err(GatewayError { url, cause }))
}

async fn fetch(url: &str) -> reqwest::Result<Option<Vec<u8>>> {
    let client = quorate_base::http::client().timeout(FETCH_TIMEOUT).build()?;
    let response = client.get(url).send().await?.error_for_status()?;
    quorate_base::http::read_body(response, MAX_NOTE_BYTES).await
}

fn finding(ledger: &Ledger, index: LogIndex, error: Error) -> FollowError {
    let note = match &error {
        Error::Client(error) => return error.clone().into(),
        Error::ForeignCheckpoint(note) => Some(note.to_string()),
        _ => None,
    };
    let finding = Finding { ledger: ledger.name().to_owned(), index, what: error.to_string() };
    FollowError::Audit { source: Box::new(AuditError::from(finding)), note }
}
