//! The rules of `quorate-notary` that `quorate.notary` uses: commit keys, records and verdicts.

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use quorate_notary::{Artifact, Kind, Record, commit, wrapper};

/// A git commit, with both of its keys.
#[pyclass(frozen, module = "quorate._native")]
pub(crate) struct Commit {
    pub(crate) artifact: Artifact,
    #[pyo3(get)]
    id: String,
    /// The JSON text that `key` is the hash of.
    #[pyo3(get)]
    description: String,
}

#[pymethods]
impl Commit {
    #[new]
    fn new(id: String, content: &[u8], ancestors: &str) -> PyResult<Self> {
        if commit::object_id(content, id.len()) != id {
            return Err(PyValueError::new_err(format!("what it gives as commit {id} is another object")));
        }
        let description = wrapper::describe_commit(&id, content, ancestors)
            .ok_or_else(|| PyValueError::new_err(format!("commit {id} is malformed")))?;
        Ok(Self { artifact: commit::artifact(&id, content), id, description })
    }

    /// The key that `immudb_wrapper` uses.
    #[getter]
    fn key(&self) -> String {
        wrapper::commit_key(&self.description).to_string()
    }

    /// The key that the command line uses.
    #[getter]
    fn object_key(&self) -> String {
        self.artifact.key()
    }

    /// The record to store under `key`, as JSON.
    fn record(&self, name: &str, size: &str, signer: &str) -> String {
        wrapper::record(name, Kind::Git, size, &self.key(), signer)
    }

    /// The record to store under `object_key`, as JSON.
    fn linking_record(&self, signer: &str) -> Vec<u8> {
        wrapper::linking_record(&self.artifact, wrapper::commit_key(&self.description), signer).to_bytes()
    }

    /// The key that the value under `object_key` links to. Raises `ValueError` if the value is not a record of this commit.
    fn link(&self, value: &[u8]) -> PyResult<Option<String>> {
        let record = Record::read(self.object_key().as_bytes(), value)
            .ok_or_else(|| PyValueError::new_err("its record is invalid"))?;
        Ok(record.wrapper_key().map(|key| key.to_string()))
    }
}

/// The record of a file, as JSON.
#[pyfunction]
pub(crate) fn file_record(name: &str, size: &str, key: &str, signer: &str) -> String {
    wrapper::record(name, Kind::File, size, key, signer)
}

/// The status and the claimed signer, if the value is a complete record for this key.
#[pyfunction]
pub(crate) fn record_status(key: &[u8], value: &[u8]) -> Option<(&'static str, String)> {
    Record::read(key, value).map(|record| (record.status.word(), record.signer))
}

/// Returns the reason why a value with these fields is not trusted, if there is one.
#[pyfunction]
pub(crate) fn check_record(
    key: &str,
    hash: Option<String>,
    status: Option<String>,
    signer: &str,
) -> Option<String> {
    wrapper::check(key, hash.as_deref(), status.as_deref(), Some(signer)).err().map(|error| error.to_string())
}
