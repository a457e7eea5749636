//! Gate policies, which `quorate-gate` evaluates. No result is kept for an outage, and a failure to evaluate is an exception.

use std::ffi::OsString;
use std::path::PathBuf;

use pyo3::exceptions::{PyOSError, PyValueError};
use pyo3::prelude::*;
use quorate_gate::{ConfigError, Error, Gate};
use serde_json::json;

use crate::calls::Call;
use crate::errors::to_python;
use crate::ledger::Ledger;
use crate::verdicts::hash;

/// A valid gate policy.
#[pyclass(frozen, module = "quorate._native")]
pub(crate) struct GatePolicy(quorate_gate::GatePolicy);

#[pymethods]
impl GatePolicy {
    #[staticmethod]
    fn parse(text: &str) -> PyResult<Self> {
        let invalid = |problem: String| {
            PyValueError::new_err(format!("the gate policy is invalid: {}", problem.trim_end()))
        };
        quorate_gate::parse_policy(text).map(Self).map_err(invalid)
    }

    #[staticmethod]
    fn read(path: PathBuf) -> PyResult<Self> {
        quorate_gate::read_policy(&path).map(Self).map_err(|error| match error {
            ConfigError::File(_) => PyOSError::new_err(error.to_string()),
            ConfigError::Invalid { .. } => PyValueError::new_err(error.to_string()),
        })
    }
}

/// Evaluates a policy for artifacts that are named as on the command line. The result is the report, as JSON.
#[pyfunction]
pub(crate) fn check_gate(
    py: Python<'_>,
    ledger: &Ledger,
    policy: &GatePolicy,
    names: Vec<OsString>,
) -> PyResult<Call> {
    let GatePolicy(policy) = policy;
    if let Some(named) = policy.ledger().filter(|named| *named != ledger.name()) {
        let message = format!("the gate policy names the ledger {named}, but this is {}", ledger.name());
        return Err(PyValueError::new_err(message));
    }
    let gate = Gate::new(&ledger.client(py)?, policy.clone(), ledger.name(), None);
    let work = async move {
        let artifacts = hash(&names).await.map_err(Error::from)?;
        gate.summarize(&artifacts).await.map(|summary| json!(summary).to_string())
    };
    Ok(Call::raising(work, |py, error: quorate_gate::Error| to_python(py, &error)))
}
