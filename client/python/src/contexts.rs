//! The saved contexts of the command line, read by `quorate-context`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyDict;
use quorate_context::{Context, Contexts};

type ByName<'py> = BTreeMap<String, Bound<'py, PyDict>>;

/// Returns the name of the default context, and the settings of every context.
#[pyfunction]
pub(crate) fn load_contexts(py: Python<'_>, path: PathBuf) -> PyResult<(Option<String>, ByName<'_>)> {
    let saved = Contexts::load(&path).map_err(|error| PyValueError::new_err(error.to_string()))?;
    let contexts = saved.contexts.into_iter().map(|(name, context)| Ok((name, to_dict(py, context)?)));
    Ok((saved.default, contexts.collect::<PyResult<_>>()?))
}

fn to_dict(py: Python<'_>, context: Context) -> PyResult<Bound<'_, PyDict>> {
    // Exhaustive, so that a new setting does not compile until Python receives it too.
    let Context { endpoints, policy, cacert, cert, cert_key, api_key_file, trust_dir, plaintext } = context;
    let settings = PyDict::new(py);
    settings.set_item("endpoints", endpoints)?;
    settings.set_item("policy", policy)?;
    settings.set_item("plaintext", plaintext)?;
    let paths = [
        ("cacert", cacert),
        ("cert", cert),
        ("cert_key", cert_key),
        ("api_key_file", api_key_file),
        ("trust_dir", trust_dir),
    ];
    for (name, path) in paths {
        // As a string: `pathlib` would turn an empty path into the current directory.
        settings.set_item(name, path.map(PathBuf::into_os_string))?;
    }
    Ok(settings)
}

/// Splits lists of endpoints and removes duplicates.
#[pyfunction]
pub(crate) fn endpoint_list(written: Vec<String>) -> Vec<String> {
    quorate_context::endpoint_list(&written)
}
