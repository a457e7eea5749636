//! The operations of `quorate-notary` that read or write a ledger.

use std::ffi::OsString;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use quorate_client::Hash;
use quorate_notary::report::Authentication;
use quorate_notary::{
    Artifact, Artifacts, Claim, Error, Notary, Record, Requirements, Source, Verdict, awaits_acceptance,
};
use quorate_verdict::{GatePolicy, Support, evaluate};
use serde_json::json;

use crate::calls::Call;
use crate::errors::notary_to_python;
use crate::ledger::Ledger;
use crate::notary::Commit;

/// Authenticates artifacts that are named as on the command line. The result is the report, as JSON.
#[pyfunction]
pub(crate) fn authenticate(
    py: Python<'_>,
    ledger: &Ledger,
    names: Vec<OsString>,
    author: Option<String>,
    components: bool,
    allow: (bool, bool),
) -> PyResult<Call> {
    let ledger = ledger.open(py)?;
    let (allow_unknown_components, allow_unsupported_components) = allow;
    let requirements = Requirements {
        author,
        components,
        allow_unknown_components,
        allow_unsupported_components,
        ..Requirements::default()
    };
    let work = async move {
        let artifacts = hash(&names).await?;
        let result = Notary::new(ledger.clone()).authenticate(&artifacts, &requirements).await?;
        Ok(json!(Authentication::new(ledger.name(), &result, &artifacts, &requirements, None)).to_string())
    };
    Ok(Call::raising(work, notary_to_python))
}

/// Finds and hashes artifacts that are named as on the command line.
pub(crate) async fn hash(names: &[OsString]) -> Result<Artifacts, Error> {
    let sources = names.iter().map(Source::parse).collect::<Result<Vec<_>, _>>()?;
    Artifacts::hash(sources).await
}

/// Records artifacts as untrusted or as unsupported. The result is their names, the ids of the advisories that state their version
/// ranges, and warnings.
#[pyfunction]
pub(crate) fn withdraw(
    py: Python<'_>,
    ledger: &Ledger,
    names: Vec<OsString>,
    is_untrust: bool,
    reason: Option<String>,
    advisory: Option<String>,
) -> PyResult<Call> {
    let notary = Notary::new(ledger.open(py)?);
    let attributes = [(Record::REASON, reason), (Record::ADVISORY, advisory)];
    let attributes = attributes.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let claim = Claim { attributes: attributes.collect(), ..Claim::default() };
    let work = async move {
        let artifacts = hash(&names).await?;
        let recorded = if is_untrust {
            notary.untrust(&artifacts, &claim).await?
        } else {
            notary.unsupport(&artifacts, &claim).await?
        };
        let names: Vec<_> = recorded.artifacts.distinct().iter().map(|it| it.name.clone()).collect();
        let advisories: Vec<_> = recorded.ranges.into_iter().map(|it| it.advisory).collect();
        Ok((names, advisories, recorded.artifacts.warnings()))
    };
    Ok(Call::raising(work, notary_to_python))
}

/// Applies the rule to the artifact with this key, for `ImmudbWrapper`. The result is the transaction of the last write that
/// counts, why the artifact is not trusted, and the values other than records that the caller must still check.
#[pyfunction]
pub(crate) fn review(py: Python<'_>, ledger: &Ledger, key: &str, commit: Option<&Commit>) -> PyResult<Call> {
    let ledger = ledger.open(py)?;
    let artifact = artifact(key, commit)?;
    let work = async move {
        let profile = Notary::new(ledger.clone()).examine(&[artifact]).await?.pop();
        let mut profile =
            profile.ok_or_else(|| Error::Internal("the artifact was not examined".to_owned()))?;
        // As in `immudb_wrapper`, a value need not be a record.
        let free_form = std::mem::take(&mut profile.review.own.free_form_values);
        if !free_form.is_empty() {
            profile.review.own.verdict = Verdict::Trusted;
        }
        let mut decision = evaluate(&GatePolicy::default(), &profile, &Support::default());
        if awaits_acceptance(ledger.client()).await? {
            decision.await_acceptance();
        }
        let own = &profile.review.own;
        let problem = if own.verdict == Verdict::Invalid && own.recorded_as.is_none() {
            Some("its value is not a record, which does not lift the untrust before it".to_owned())
        } else {
            decision.refusals.into_iter().next().map(|refusal| refusal.reason)
        };
        Ok((own.written.map(|(index, _)| index.get()), problem, free_form))
    };
    Ok(Call::raising(work, notary_to_python))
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
    let work = async move {
        let recorded = notary.notarize_encoded(records, retrust, Some(&idempotency_key)).await?;
        let position = recorded.artifacts.all().last().and_then(|last| recorded.position(last));
        let ((index, revision), time) =
            position.zip(recorded.time).ok_or_else(|| Error::Internal("no record was written".to_owned()))?;
        Ok((index.get(), revision.get(), time.get(), recorded.artifacts.warnings()))
    };
    Ok(Call::raising(work, notary_to_python))
}

/// The artifact for a key, which is either of the keys of `commit` if that is given.
fn artifact(key: &str, commit: Option<&Commit>) -> PyResult<Artifact> {
    let sha256 = Hash::from_hex(key).map_err(|error| PyValueError::new_err(error.to_string()))?;
    Ok(commit.map_or_else(|| Artifact::from_hash(sha256), |it| Artifact { sha256, ..it.artifact.clone() }))
}
