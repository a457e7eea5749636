//! The operations of `quorate-notary` that read or write a ledger.

use std::ffi::OsString;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use quorate_client::Hash;
use quorate_notary::rule::Concern;
use quorate_notary::{
    Artifact, Artifacts, Claim, Error, Finding, Notary, Notice, Record, Requirements, Source, Verdict,
    awaits_acceptance,
};
use quorate_verdict::{GatePolicy, Outcome, Refusal, Support, evaluate};

use crate::calls::Call;
use crate::errors::notary_to_python;
use crate::ledger::Ledger;
use crate::notary::Commit;

/// The rule, the reason, what to do next, and the verdict.
pub(crate) type RefusalRow = (&'static str, String, String, &'static str);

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
    let work = async move {
        let result = notary.authenticate(&hash(&names).await?, &requirements).await?;
        let passed = result.passed();
        let checked = result.findings.into_iter().map(
            |Finding { artifact, assessment, concerns, refusals, .. }| {
                let concerns: Vec<_> = concerns.into_iter().map(concern).collect();
                let sha256 = Some(artifact.key());
                (
                    artifact.name,
                    sha256,
                    assessment.verdict.word(),
                    assessment.reason,
                    concerns,
                    assessment.advisory,
                    refusals.into_iter().map(refusal).collect::<Vec<_>>(),
                )
            },
        );
        let unchecked = result.unchecked.into_iter().map(|it| {
            (it.path.display().to_string(), None, "unchecked", it.reason, Vec::new(), None, Vec::new())
        });
        Ok((passed, checked.chain(unchecked).collect::<Vec<_>>()))
    };
    Ok(Call::raising(work, notary_to_python))
}

/// Finds and hashes artifacts that are named as on the command line.
pub(crate) async fn hash(names: &[OsString]) -> Result<Artifacts, Error> {
    let sources = names.iter().map(Source::parse).collect::<Result<Vec<_>, _>>()?;
    Artifacts::hash(sources).await
}

pub(crate) fn refusal(Refusal { rule, reason, next, outcome, .. }: Refusal) -> RefusalRow {
    let verdict = match outcome {
        Outcome::Untrusted => "untrusted",
        Outcome::Unsupported => "unsupported",
        Outcome::Unknown | Outcome::Passed => "unknown",
    };
    (rule.word(), reason, next, verdict)
}

fn concern(concern: Concern) -> (Option<String>, Option<String>, &'static str, String, Option<String>) {
    let Concern { component, key, verdict, description, advisory, .. } = concern;
    (component, key.map(|key| key.to_string()), verdict.word(), description, advisory)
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
        let warnings: Vec<_> = recorded.artifacts.notices().iter().filter_map(warning).collect();
        Ok((names, advisories, warnings))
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
        let warnings: Vec<_> = recorded.artifacts.notices().iter().filter_map(warning).collect();
        Ok((index.get(), revision.get(), time.get(), warnings))
    };
    Ok(Call::raising(work, notary_to_python))
}

/// The artifact for a key, which is either of the keys of `commit` if that is given.
fn artifact(key: &str, commit: Option<&Commit>) -> PyResult<Artifact> {
    let sha256 = Hash::from_hex(key).map_err(|error| PyValueError::new_err(error.to_string()))?;
    Ok(commit.map_or_else(|| Artifact::from_hash(sha256), |it| Artifact { sha256, ..it.artifact.clone() }))
}

fn warning(notice: &Notice) -> Option<String> {
    match notice {
        Notice::StillWithdrawn { name, withdrawal } => {
            Some(format!("{name} stays {} as {}", withdrawal.verdict.word(), withdrawal.identity))
        }
        Notice::AliasDropped { name, withdrawal } => Some(format!(
            "{name} is no longer linked to {}, which stays {}",
            withdrawal.identity,
            withdrawal.verdict.word()
        )),
        Notice::UnversionedPackage(name) => {
            Some(format!("{name} has no version, so it covers no numbered version; write {name}@* for all of them"))
        }
        Notice::AliasesUnread(name) => Some(format!(
            "the history of {name} is too large to be read, so a check under another of its names may miss the untrust"
        )),
        Notice::FirstRange => Some(
            "this is the ledger's first version range, and clients of earlier releases do not see ranges: add \
             requires = [\"ranges\"] to each gate policy, which makes their gates refuse everything"
                .to_owned(),
        ),
        _ => None,
    }
}
