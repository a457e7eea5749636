//! A cluster, with the calls that are about no single ledger.

use std::path::PathBuf;
use std::sync::Arc;

use pyo3::IntoPyObjectExt as _;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

use crate::calls::{Answer, Call};
use crate::connection::{Connection, Settings};
use crate::errors::to_python;
use crate::ledger::Ledger;
use crate::receipts;

#[pyclass(frozen)]
pub(crate) struct Client(Arc<Connection>);

#[pymethods]
impl Client {
    #[new]
    fn new(py: Python<'_>, settings: Settings) -> PyResult<Self> {
        Ok(Self(Arc::new(Connection::new(py, settings)?)))
    }

    fn ledger(&self, name: String, single_ledger: bool) -> Ledger {
        Ledger::new(Arc::clone(&self.0), name, single_ledger)
    }

    /// The origin of the cluster.
    fn cluster(&self, py: Python<'_>) -> PyResult<String> {
        Ok(self.0.client(py)?.cluster().to_string())
    }

    /// Waits until every answer is proven consistent with what was trusted before.
    fn flush(&self, py: Python<'_>) -> PyResult<Call> {
        let client = self.0.client(py)?;
        Ok(Call::new(async move { client.flush().await }))
    }

    /// What to tell the user if the trust store is read-only.
    fn warning(&self) -> Option<&str> {
        self.0.warning.as_deref()
    }

    /// Releases the connections; the next call makes new ones. They end when the returned flush is done or dropped.
    fn disconnect(&self) -> Call {
        let client = self.0.disconnect();
        Call::new(async move {
            match client {
                Some(client) => client.finish().await,
                None => Ok(()),
            }
        })
    }

    /// The same, but permanently.
    fn close(&self) -> Call {
        self.0.close();
        self.disconnect()
    }

    fn create_ledger(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        let client = self.0.client(py)?;
        Ok(Call::new(async move { Ok(client.create_ledger(&name).await?.name) }))
    }

    fn membership_file(&self, py: Python<'_>) -> PyResult<Call> {
        let client = self.0.client(py)?;
        Ok(Call::of(async move {
            let file = client.membership_file().await;
            Box::new(move |py: Python<'_>| {
                let bytes = file.map_err(|error| to_python(py, &error))?.to_bytes();
                bytes.map_err(|error| PyValueError::new_err(error.to_string()))?.into_py_any(py)
            }) as Answer
        }))
    }

    fn save_receipt(&self, py: Python<'_>, receipt: &str, path: PathBuf) -> PyResult<Call> {
        receipts::save(self.0.client(py)?, receipt, path)
    }

    fn list_ledgers(&self, py: Python<'_>) -> PyResult<Call> {
        let client = self.0.client(py)?;
        let names = async move {
            let ledgers = client.list_ledgers().await?;
            Ok(ledgers.into_iter().map(|ledger| ledger.name).collect::<Vec<_>>())
        };
        Ok(Call::new(names))
    }
}
