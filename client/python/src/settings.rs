//! Environment variables and saved contexts, read by the same code as in the command line.

use std::ffi::OsString;
use std::path::PathBuf;

use pyo3::exceptions::PyKeyError;
use pyo3::prelude::*;
use quorate_context::variables::{self, DEFAULT_LEDGER, Variable};
use quorate_context::{Context, Contexts, Overrides};

use crate::errors::config_error;

/// The value of a variable, or `None` if it is unset or counts as unset.
#[pyfunction]
pub(crate) fn variable(py: Python<'_>, name: &str) -> PyResult<Option<OsString>> {
    let variable = Variable::named(name).ok_or_else(|| PyKeyError::new_err(name.to_owned()))?;
    variable.read().map_err(|error| config_error(py, error))
}

/// Raises an error if the variables leave in doubt who is calling.
#[pyfunction]
pub(crate) fn check_identity_variables(py: Python<'_>) -> PyResult<()> {
    variables::check_identity().map_err(|error| config_error(py, error))
}

/// The ledger of callers that name none. `saved` is that of the context.
#[pyfunction]
pub(crate) fn default_ledger(py: Python<'_>, saved: Option<String>) -> PyResult<String> {
    let named = variables::ledger().map_err(|error| config_error(py, error))?;
    Ok(named.map(|name| name.to_string()).or(saved).unwrap_or_else(|| DEFAULT_LEDGER.to_owned()))
}

/// The fields of a [`Context`], as a dictionary.
#[derive(IntoPyObject)]
pub(crate) struct Saved {
    endpoints: Vec<String>,
    policy: Vec<PathBuf>,
    cacert: Option<PathBuf>,
    cert: Option<PathBuf>,
    cert_key: Option<PathBuf>,
    api_key_file: Option<PathBuf>,
    trust_dir: Option<PathBuf>,
    plaintext: bool,
    ledger: Option<String>,
}

/// The context with this name in `file`, or the default one. The other arguments are the settings that override it: if they
/// belong to another cluster, the identity and the policy of the context are left out.
#[pyfunction]
pub(crate) fn saved_context(
    py: Python<'_>,
    file: Option<PathBuf>,
    context: Option<String>,
    endpoints: Vec<String>,
    policy: Vec<PathBuf>,
    cacert: Option<PathBuf>,
) -> PyResult<Saved> {
    let overrides = Overrides { context, endpoints, policy, cacert, ..Overrides::default() };
    let contexts = file.map_or_else(|| Ok(Contexts::default()), |file| Contexts::load(&file));
    let base = contexts.and_then(|contexts| overrides.base(&contexts));
    // Without `..`, so that a new field cannot be forgotten here.
    let (
        Context { endpoints, policy, cacert, cert, cert_key, api_key_file, trust_dir, plaintext, ledger },
        _,
    ) = base.map_err(|error| config_error(py, error))?;
    let ledger = ledger.map(|name| name.to_string());
    Ok(Saved { endpoints, policy, cacert, cert, cert_key, api_key_file, trust_dir, plaintext, ledger })
}
