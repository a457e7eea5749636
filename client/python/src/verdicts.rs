//! The operations of `quorate-notary` that read or write a ledger.

use std::ffi::OsString;

use futures::FutureExt as _;
use pyo3::IntoPyObjectExt as _;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use quorate_client::Hash;
use quorate_notary::{Artifact, Artifacts, Error, Finding, Notary, Notice, Requirements, Source};

use crate::calls::{Answer, Call};
use crate::errors::notary_to_python;
use crate::ledger::Ledger;
use crate::notary::Commit;

/// Authenticates artifacts that are named as on the command line. The result is whether all passed, and the findings.
#[pyfunction]
pub(crate) fn authenticate(
    py: Python<'_>,
    ledger: &Ledger,
    names: Vec<OsString>,
    author: Option<String>,
    components: bool,
    allow: (bool, bool),
) -> PyResult<Call> {
    let notary = Notary::new(ledger.open(py)?);
    let (allow_unknown_components, allow_unsupported_components) = allow;
    let requirements = Requirements {
        author,
        components,
        allow_unknown_components,
        allow_unsupported_components,
        ..Requirements::default()
    };
    Ok(call(async move {
        let sources = names.iter().map(Source::parse).collect::<Result<Vec<_>, _>>()?;
        let result = notary.authenticate(&Artifacts::hash(sources).await?, &requirements).await?;
        let passed = result.passed();
        let checked = result.findings.into_iter().map(|Finding { artifact, assessment, .. }| {
            (artifact.name, Some(artifact.sha256.to_string()), assessment.verdict.word(), assessment.reason)
        });
        let unchecked = result
            .unchecked
            .into_iter()
            .map(|it| (it.path.display().to_string(), None, "unchecked", it.reason));
        Ok((passed, checked.chain(unchecked).collect::<Vec<_>>()))
    }))
}

/// Finds a withdrawal under another identity of the artifact with this key. The result is its status and the reason.
#[pyfunction]
pub(crate) fn withdrawal(
    py: Python<'_>,
    ledger: &Ledger,
    key: &str,
    commit: Option<&Commit>,
) -> PyResult<Call> {
    let (notary, artifact) = (Notary::new(ledger.open(py)?), artifact(key, commit)?);
    Ok(call(async move { Ok(notary.withdrawal(&artifact).await?.map(|it| (it.verdict.word(), it.reason))) }))
}

/// Writes values under the keys of artifacts. The result is the log index, revision and time of the last one, and warnings.
#[pyfunction]
pub(crate) fn notarize(
    py: Python<'_>,
    ledger: &Ledger,
    values: Vec<(String, Vec<u8>)>,
    commit: Option<&Commit>,
    retrust: bool,
    idempotency_key: Vec<u8>,
) -> PyResult<Call> {
    let notary = Notary::new(ledger.open(py)?);
    let records = values.into_iter().map(|(key, value)| Ok((artifact(&key, commit)?, value)));
    let records = records.collect::<PyResult<Vec<_>>>()?;
    Ok(call(async move {
        let recorded = notary.notarize_encoded(records, retrust, Some(&idempotency_key)).await?;
        let position = recorded.artifacts.all().last().and_then(|last| recorded.position(last));
        let ((index, revision), time) =
            position.zip(recorded.time).ok_or_else(|| Error::Internal("no record was written".to_owned()))?;
        let warnings: Vec<_> = recorded.artifacts.notices().iter().filter_map(warning).collect();
        Ok((index.get(), revision.get(), time.get(), warnings))
    }))
}

/// The artifact for a key, which is either of the keys of `commit` if that is given.
fn artifact(key: &str, commit: Option<&Commit>) -> PyResult<Artifact> {
    let sha256 = Hash::from_hex(key).map_err(|error| PyValueError::new_err(error.to_string()))?;
    Ok(commit.map_or_else(|| Artifact::from_hash(sha256), |it| Artifact { sha256, ..it.artifact.clone() }))
}

fn warning(notice: &Notice) -> Option<String> {
    match notice {
        Notice::UntrustLifted { name, was, .. } => Some(format!(
            "{name} was {}, and is now recorded as trusted; pass retrust=True if that is intended",
            was.word()
        )),
        Notice::StillWithdrawn { name, withdrawal } => {
            Some(format!("{name} stays {} as {}", withdrawal.verdict.word(), withdrawal.identity))
        }
        Notice::AliasDropped { name, withdrawal } => Some(format!(
            "{name} is no longer linked to {}, which stays {}",
            withdrawal.identity,
            withdrawal.verdict.word()
        )),
        Notice::WrittenUnchecked(_) => Some(
            "a record was replaced without checking for an untrust: that needs the role notary".to_owned(),
        ),
        _ => None,
    }
}

fn call<T>(work: impl Future<Output = Result<T, Error>> + Send + 'static) -> Call
where
    T: for<'py> IntoPyObject<'py> + Send + 'static,
{
    Call::of(work.map(|ended| -> Answer {
        Box::new(move |py| ended.map_err(|error| notary_to_python(py, error))?.into_py_any(py))
    }))
}
