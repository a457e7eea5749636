//! Gate policies, which `quorate-gate` evaluates. No result is kept for an outage, and a failure to evaluate is an exception.

use std::ffi::OsString;
use std::path::PathBuf;

use pyo3::exceptions::{PyOSError, PyValueError};
use pyo3::prelude::*;
use quorate_gate::{ConfigError, Decision, Enforcement, Error, Gate};

use crate::calls::Call;
use crate::errors::gate_to_python;
use crate::ledger::Ledger;
use crate::verdicts::{RefusalRow, hash, refusal};

/// The name, the digest, whether the artifact is allowed, and its refusals.
type DecisionRow = (String, Option<String>, bool, Vec<RefusalRow>);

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

/// Evaluates a policy for artifacts that are named as on the command line. The result is the mode and the decisions.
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
    let enforcement = policy.enforcement(false);
    let gate = Gate::new(&ledger.client(py)?, policy.clone(), ledger.name(), None);
    let work = async move {
        let artifacts = hash(&names).await.map_err(Error::from)?;
        let report = gate.check(&artifacts).await;
        if let Some(error) = report.failure {
            return Err(error);
        }
        let decisions: Vec<_> = report.decisions.into_iter().map(|it| decision(it, enforcement)).collect();
        Ok((enforcement.word(), decisions))
    };
    Ok(Call::raising(work, gate_to_python))
}

fn decision(decision: Decision, enforcement: Enforcement) -> DecisionRow {
    let is_allowed = decision.passes(enforcement);
    let sha256 = decision.sha256.map(|digest| digest.to_string());
    (decision.name, sha256, is_allowed, decision.refusals.into_iter().map(refusal).collect())
}
