//! Receipts: saved with their membership file, and verified offline.

use std::convert::Infallible;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use quorate_client::files::{self, write_atomically};
use quorate_client::quorate_core::answer::{AnswerError, IncludedTransaction, Reading};
use quorate_client::quorate_core::receipt::StateReceipt;
use quorate_client::{Client, Error, LogIndex, Receipt, ReceiptRefusal, VerifiedReceipt};
use quorate_context::membership::{Found, SaveError, directory_of, save_if_needed};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

use crate::calls::Call;
use crate::connection::policy;
use crate::errors::{file_error, to_python, unknown_signers, untrusted};
use crate::fork::PerProcess;

/// Keys and values; `None` for a key that is proven to have none.
type Values = Vec<(Vec<u8>, Option<Vec<u8>>)>;

/// Why a valid receipt proves nothing about the requested key.
#[derive(Debug, thiserror::Error)]
enum KeyError {
    #[error("the receipt shows no write of this key")]
    NotWritten,
    #[error("the receipt is not about this key: {0}")]
    NotCovered(#[from] AnswerError),
}

/// Where the membership changes come from.
#[derive(FromPyObject)]
pub(crate) enum Membership {
    Contents(PyBackedBytes),
    File(PathBuf),
    /// The directories of these files.
    Beside(Vec<PathBuf>),
}

#[derive(Debug, thiserror::Error)]
enum NotSaved {
    #[error(transparent)]
    Fetching(#[from] Error),
    #[error(transparent)]
    Writing(#[from] SaveError),
}

/// Writes the receipt first, so that it is kept even if the cluster does not respond.
pub(crate) fn save(client: Client, receipt: &str, path: PathBuf) -> PyResult<Call> {
    static WRITING: PerProcess<Arc<Mutex<()>>> = PerProcess::new();
    Receipt::parse(receipt).map_err(|error| PyValueError::new_err(error.to_string()))?;
    let receipt = receipt.to_owned();
    let Ok(turn) = WRITING.get(|| Ok::<_, Infallible>(Arc::default()));
    let work = async move {
        let write = move || {
            write_atomically(&path, receipt.as_bytes())?;
            Ok(directory_of(&path).map(Path::to_owned))
        };
        let Some(directory) = writing(write, &turn).await? else { return Ok(()) };
        let file = client.membership_file().await?;
        writing(move || save_if_needed(client.cluster(), &directory, &file).map(drop), &turn).await
    };
    Ok(Call::raising(work, |py, error| match error {
        NotSaved::Fetching(error) => to_python(py, &error),
        NotSaved::Writing(error) => file_error(error),
    }))
}

/// Threads of one process would use the same temporary file, and could undo each other's update of the membership file.
async fn writing<T: Send + 'static>(
    write: impl FnOnce() -> Result<T, SaveError> + Send + 'static,
    turn: &Mutex<()>,
) -> Result<T, NotSaved> {
    let _turn = turn.lock().await;
    Ok(spawn_blocking(write).await.unwrap_or_else(|error| resume_unwind(error.into_panic()))?)
}

/// Reads a receipt as the command line does, in any of the encodings that editors and shells produce.
#[pyfunction]
pub(crate) fn read_receipt(path: PathBuf) -> PyResult<String> {
    files::read_receipt(&path).map_err(|error| match error {
        files::FileError::Io { .. } => file_error(error),
        error => PyValueError::new_err(error.to_string()),
    })
}

/// Verifies a receipt by the policy among these that knows its log. Returns log index, time, author, and what it proves:
/// about `key`, or about all keys that it shows a value of.
#[pyfunction]
pub(crate) fn verify_receipt(
    py: Python<'_>,
    receipt: &str,
    policies: Vec<Vec<u8>>,
    key: Option<Vec<u8>>,
    membership: Membership,
) -> PyResult<(u64, u64, Option<String>, Values)> {
    let receipt = Receipt::parse(receipt).map_err(|error| PyValueError::new_err(error.to_string()))?;
    let policies = policies.into_iter().map(policy).collect::<PyResult<Vec<_>>>()?;
    let origin = &receipt.note().checkpoint().origin;
    let policy = policies.iter().find(|policy| policy.log(origin).is_some()).or(policies.first());
    let policy = policy.ok_or_else(|| PyValueError::new_err("no trust policy was given"))?;
    let found = match membership {
        Membership::Contents(file) => {
            let mut found = Found::none(policy);
            found.add("the membership file", &*file);
            found
        }
        Membership::File(path) => Found::at(policy, &path).map_err(file_error)?,
        Membership::Beside(files) => Found::beside(policy, &files),
    };
    let verified = found.signers().verify_receipt(&receipt).map_err(|refusal| match refusal {
        ReceiptRefusal::UnknownSigners(unknown) => {
            let message = found.explain_unknown("the receipt", &unknown);
            let next = "if nodes were replaced, ask the sender for the membership file (`quorate policy membership`)";
            unknown_signers(py, &format!("{message}; {next}"), &unknown)
        }
        ReceiptRefusal::Invalid(error) => untrusted(py, &error.to_string()),
    })?;
    let (index, time, author, values) = match &verified {
        VerifiedReceipt::Transaction(proven) => {
            let transaction = proven.transaction();
            let values = of_transaction(transaction, key.as_deref());
            (transaction.index(), transaction.leaf().time, proven.author(), values)
        }
        VerifiedReceipt::State(proven) => {
            let last = verified.checkpoint().checkpoint().size.last_index();
            (last.unwrap_or_default(), proven.state().time(), None, of_state(proven, key))
        }
    };
    let values = values.map_err(|problem| untrusted(py, &problem.to_string()))?;
    Ok((LogIndex::get(index), time.get(), author, values))
}

fn of_transaction(transaction: &IncludedTransaction, key: Option<&[u8]>) -> Result<Values, KeyError> {
    let values = transaction.operations().iter().map(|shown| {
        (shown.operation().key.clone(), shown.contents().map(|contents| contents.value.clone()))
    });
    let values: Values = values.filter(|(shown, _)| key.is_none_or(|key| key == shown)).collect();
    if values.is_empty() && key.is_some() {
        return Err(KeyError::NotWritten);
    }
    Ok(values)
}

fn of_state(proven: &StateReceipt, key: Option<Vec<u8>>) -> Result<Values, KeyError> {
    let value = |reading: &Reading| match reading {
        Reading::Value(value) => Some(value.contents().value.clone()),
        Reading::Absent(_) | Reading::Erased(_) => None,
    };
    let Some(key) = key else {
        return Ok(proven
            .readings()
            .iter()
            .map(|reading| (reading.key().to_vec(), value(reading)))
            .collect());
    };
    let reading = proven.get(&key)?;
    Ok(vec![(key, value(&reading))])
}
