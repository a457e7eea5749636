//! Receipts, verified offline.

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use quorate_client::quorate_core::answer::{AnswerError, IncludedTransaction, Reading};
use quorate_client::quorate_core::receipt::StateReceipt;
use quorate_client::{LogIndex, Receipt, VerifiedReceipt};

use crate::connection::policy;
use crate::errors::untrusted;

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

/// Verifies a receipt by the policy among these that knows its log. Returns log index, time, author, and what it proves:
/// about `key`, or about all keys that it shows a value of.
#[pyfunction]
pub(crate) fn verify_receipt(
    py: Python<'_>,
    receipt: &str,
    policies: Vec<Vec<u8>>,
    key: Option<Vec<u8>>,
) -> PyResult<(u64, u64, Option<String>, Values)> {
    let receipt = Receipt::parse(receipt).map_err(|error| PyValueError::new_err(error.to_string()))?;
    let policies = policies.into_iter().map(policy).collect::<PyResult<Vec<_>>>()?;
    let origin = &receipt.note().checkpoint().origin;
    let policy = policies.iter().find(|policy| policy.log(origin).is_some()).or(policies.first());
    let policy = policy.ok_or_else(|| PyValueError::new_err("no trust policy was given"))?;
    let verified = receipt.verify(policy).map_err(|error| untrusted(py, &error.to_string()))?;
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
