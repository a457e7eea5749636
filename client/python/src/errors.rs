//! Errors of the libraries as the exceptions of `quorate._errors`, with their fields.

use std::time::Duration;

use pyo3::exceptions::{PyOSError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyTuple};
use quorate_client::failure::{Diagnose, Kind};
use quorate_client::files::FileError;
use quorate_client::{Error, FailedPrecondition, LogIndex, Outcome, Revision, UnknownSigners};
use quorate_context::ContextError;
use quorate_notary::Error as NotaryError;

/// The exception for an error.
pub(crate) fn to_python(py: Python<'_>, error: &impl Diagnose) -> PyErr {
    exception(py, error).unwrap_or_else(|failed| failed)
}

/// The exception for an error of the notary. What is wrong with an artifact is a `ValueError`, whatever its kind.
pub(crate) fn notary_to_python(py: Python<'_>, error: NotaryError) -> PyErr {
    match error {
        NotaryError::FeatureDisabled("repositories") => {
            PyValueError::new_err("this package does not read package repositories: use the command line")
        }
        NotaryError::FeatureDisabled(_) => PyValueError::new_err(
            "this package does not read container images: name one by its digest, as hash:HEX",
        ),
        NotaryError::Git(_)
        | NotaryError::Image(_)
        | NotaryError::Repository { .. }
        | NotaryError::RepositorySignature { .. } => PyValueError::new_err(error.to_string()),
        error => to_python(py, &error),
    }
}

/// The class for each kind. An error of the client has a class with fields of its own, however it is wrapped.
fn exception(py: Python<'_>, error: &dyn Diagnose) -> PyResult<PyErr> {
    let diagnosis = error.diagnose();
    let message = error.to_string();
    let fields = PyDict::new(py);
    let class = match (diagnosis.kind, diagnosis.reason) {
        _ if let Some(error) = diagnosis.cause::<Error>() => describe(error, &fields)?,
        _ if diagnosis.cause::<FileError>().is_some() => return Ok(file_error(message)),
        (_, "retrust_required") => "RetrustRequiredError",
        (Kind::Denied, reason) | (_, reason @ "lift_denied") => {
            fields.set_item("reason", reason)?;
            "DeniedError"
        }
        (Kind::Unverified, _) => return offline("UntrustedError", &message, &fields),
        (Kind::File, _) => return Ok(file_error(message)),
        (Kind::Invalid | Kind::NotFound, _) => return Ok(PyValueError::new_err(message)),
        (Kind::Config, _) => "ConfigError",
        (Kind::Conflict | Kind::Refused | Kind::Frozen | Kind::Unavailable | Kind::Failed, _) => {
            "QuorateError"
        }
    };
    raise(py, class, &message, &fields)
}

/// Names the class and sets its fields.
fn describe(error: &Error, fields: &Bound<'_, PyDict>) -> PyResult<&'static str> {
    Ok(match error {
        Error::Unavailable { outcome, attempts, last, .. } => {
            fields.set_item("outcome_unknown", *outcome == Outcome::Unknown)?;
            fields.set_item("attempts", attempts)?;
            fields.set_item("last", last)?;
            "UnavailableError"
        }
        Error::Rejected(rejection) => {
            fields.set_item("reason", &rejection.reason)?;
            fields.set_item("field", &rejection.field)?;
            let precondition = rejection.precondition.as_ref();
            fields.set_item("precondition", precondition.map(|failed| failed.number))?;
            let revision =
                precondition.map(|failed: &FailedPrecondition| failed.revision.map_or(0, Revision::get));
            fields.set_item("revision", revision)?;
            "RejectedError"
        }
        Error::Frozen { .. } => "FrozenError",
        Error::IdempotencyKeyReused { index } => {
            fields.set_item("index", LogIndex::get(*index))?;
            "IdempotencyKeyReusedError"
        }
        Error::InvalidArgument { field, .. } => {
            fields.set_item("field", field)?;
            "InvalidArgumentError"
        }
        Error::NotFound { reason, .. } => {
            fields.set_item("reason", reason)?;
            "NotFoundError"
        }
        Error::Denied { reason, .. } => {
            fields.set_item("reason", reason)?;
            "DeniedError"
        }
        Error::Server { endpoint, code, .. } => {
            fields.set_item("endpoint", endpoint.as_ref())?;
            fields.set_item("code", code)?;
            "ServerError"
        }
        Error::Untrusted { endpoint, evidence, .. } => {
            fields.set_item("endpoint", endpoint.as_ref())?;
            fields.set_item("evidence", evidence.as_ref().map(|evidence| evidence.to_json()))?;
            "UntrustedError"
        }
        Error::NotAgreed { .. } => "NotAgreedError",
        Error::TrustStore(_) => "TrustStoreError",
        Error::Config(_) => "ConfigError",
    })
}

/// The exception for a receipt that does not prove what it should.
pub(crate) fn untrusted(py: Python<'_>, message: &str) -> PyErr {
    offline("UntrustedError", message, &PyDict::new(py)).unwrap_or_else(|failed| failed)
}

/// The exception for a receipt in which only the cosignatures could not be verified.
pub(crate) fn unknown_signers(py: Python<'_>, message: &str, unknown: &UnknownSigners) -> PyErr {
    let fields = PyDict::new(py);
    let set = PyTuple::new(py, &unknown.names).and_then(|names| fields.set_item("signers", names));
    set.and_then(|()| offline("UnknownSignersError", message, &fields)).unwrap_or_else(|failed| failed)
}

/// An `UntrustedError` that no node caused.
fn offline(class: &str, message: &str, fields: &Bound<'_, PyDict>) -> PyResult<PyErr> {
    let py = fields.py();
    ["endpoint", "evidence"].iter().try_for_each(|field| fields.set_item(field, py.None()))?;
    raise(py, class, message, fields)
}

/// The exception for a file that cannot be read or written.
pub(crate) fn file_error(error: impl ToString) -> PyErr {
    PyOSError::new_err(error.to_string())
}

/// The exception for settings that cannot be used.
pub(crate) fn config_error(py: Python<'_>, error: ContextError) -> PyErr {
    match error {
        ContextError::Client(error) => to_python(py, &error),
        error => without_fields(py, "ConfigError", &error.to_string()),
    }
}

/// The exception for a client or an iterator that can no longer be used.
pub(crate) fn closed(py: Python<'_>, message: &str) -> PyErr {
    without_fields(py, "ClosedError", message)
}

fn without_fields(py: Python<'_>, class: &str, message: &str) -> PyErr {
    raise(py, class, message, &PyDict::new(py)).unwrap_or_else(|failed| failed)
}

/// Makes an exception of `quorate._errors`.
fn raise(py: Python<'_>, class: &str, message: &str, fields: &Bound<'_, PyDict>) -> PyResult<PyErr> {
    let class = py.import("quorate._errors")?.getattr(class)?;
    Ok(PyErr::from_value(class.call((message,), Some(fields))?))
}

/// Seconds as Python gives them.
pub(crate) fn seconds(seconds: f64) -> PyResult<Duration> {
    Duration::try_from_secs_f64(seconds)
        .map_err(|error| PyValueError::new_err(format!("{seconds} s is not a valid duration: {error}")))
}
