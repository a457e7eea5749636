//! Runs a gate's reads and evaluation on a transcript, to record it and to verify it.

use std::io::Read;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_base::time::rfc3339_secs;
use quorate_client::report::Checkpoint;
use quorate_client::{Client, Policy, Signers, Transcript};
use quorate_notary::{Artifact, Artifacts, Notary, awaits_acceptance};
use quorate_verdict::gate::{Decision, Enforcement, GatePolicy};
use serde::{Serialize, Serializer};

use super::error::OfflineError;
use super::file;
use super::policy::WrittenPolicy;
use crate::deadline::Deadline;
use crate::error::Error;
use crate::failover::on_any_node;
use crate::gate::{Head, refuse_unchecked};
use crate::gathering::Gathering;
use crate::summary::Summary;

const ARTIFACTS_IN_FLIGHT: usize = 8;

/// What a verifier knows without the file.
#[derive(Debug, Clone, Copy)]
pub struct Expectation<'a> {
    /// The cluster's policy, which must list the log of `_system`.
    pub trust: &'a Policy,
    /// The signers of that policy, with any membership files.
    pub signers: &'a Signers,
    /// The gate policy. It is enforced whatever its `mode`, and its `max_age` does not apply.
    pub gate: &'a WrittenPolicy,
    /// The ledger, unless the gate policy names one.
    pub default_ledger: &'a str,
    /// How old the proofs may be. Without a limit, a file from before an untrust passes for ever.
    pub max_age: Option<Duration>,
}

/// The document `verdict`: what a saved file proves.
#[derive(Debug, Serialize)]
#[must_use = "a refusal is not an error: check `summary.allowed`"]
#[non_exhaustive]
pub struct ProvenVerdict {
    /// When a quorum signed the ledger's state as its newest, in seconds since the Unix epoch.
    #[serde(serialize_with = "time")]
    pub held_at: u64,
    /// The decisions at that time.
    #[serde(flatten)]
    pub summary: Summary,
}

fn time<S: Serializer>(seconds: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&rfc3339_secs(*seconds))
}

/// Decides on each artifact, and returns the file that proves it, whether or not the artifacts pass. The verdict is what [`verify`]
/// makes of that file.
pub async fn save(
    client: &Client,
    gate: &WrittenPolicy,
    default_ledger: &str,
    artifacts: &Artifacts,
) -> Result<(Vec<u8>, ProvenVerdict), OfflineError> {
    let policy = gate.policy();
    let ledgers = ledgers(policy, default_ledger);
    for name in &ledgers {
        // The client refuses any later checkpoint that is older, so a node cannot hide a write before this one.
        Head::read(client, &client.ledger(*name).with_max_age(policy.max_age), Deadline::NEVER).await?;
    }
    let recorded = on_any_node(client, || async {
        let transcript = Transcript::record(client, &ledgers).await?;
        Ok(decide(&transcript, policy, ledgers[0], artifacts).await?.map(|_| transcript))
    });
    let transcript = recorded.await?.ok_or_else(|| OfflineError::NotIndexed(ledgers[0].to_owned()))?;
    client.flush().await?;
    let file = file::write(gate, &transcript.to_bytes())?;
    drop(transcript);
    let trust = client.policy();
    let signers = &Signers::new(&trust);
    let expected =
        Expectation { trust: &trust, signers, gate, default_ledger, max_age: Some(policy.max_age) };
    let verdict = verify(&file[..], expected, artifacts).await?;
    Ok((file, verdict))
}

/// Decides on each artifact from a saved file alone. The artifacts may be any of those for which it was saved.
pub async fn verify(
    file: impl Read,
    expected: Expectation<'_>,
    artifacts: &Artifacts,
) -> Result<ProvenVerdict, OfflineError> {
    let policy = expected.gate.policy();
    let ledgers = ledgers(policy, expected.default_ledger);
    let bytes = file::read(file, expected.gate)?;
    let verified = async {
        let transcript = Transcript::open(bytes, expected.trust, expected.signers, &ledgers).await?;
        if let Some(limit) = expected.max_age {
            transcript.check_age(limit).map_err(OfflineError::Stale)?;
        }
        let decisions = decide(&transcript, policy, ledgers[0], artifacts).await?;
        let decisions = decisions.ok_or_else(|| OfflineError::NotIndexed(ledgers[0].to_owned()))?;
        let mut summary = Summary::new(None);
        summary.checkpoints.extend(transcript.checkpoints().map(Checkpoint::of));
        for decision in decisions.into_iter().chain(refuse_unchecked(artifacts)) {
            summary.push(decision, Some(ledgers[0]), Enforcement::Enforce);
        }
        Ok(ProvenVerdict { held_at: transcript.signed_at(ledgers[0])?, summary })
    };
    verified.await.map_err(OfflineError::blaming_the_file)
}

/// The ledger with the records, followed by that of the Sigstore log if the policy needs it.
fn ledgers<'a>(policy: &'a GatePolicy, default_ledger: &'a str) -> Vec<&'a str> {
    let log = policy.needs_log().then_some(policy.log.as_str());
    [policy.ledger().unwrap_or(default_ledger)].into_iter().chain(log).collect()
}

/// Returns `None` if the ledger is not indexed.
async fn decide(
    transcript: &Transcript,
    policy: &GatePolicy,
    ledger: &str,
    artifacts: &Artifacts,
) -> Result<Option<Vec<Decision>>, Error> {
    let client = transcript.client();
    let ledger = client.ledger(ledger);
    // Any lookup scans all records of a ledger that is not indexed. A transcript refuses scans through this handle.
    match Notary::new(ledger.unrecorded()).lookup(&[]).review(&[]).await.map_err(Error::from) {
        Err(Error::Client(error)) if error.is_too_large() => return Ok(None),
        reviews => drop(reviews?),
    }
    let is_pending = awaits_acceptance(client).await?;
    let log = policy.needs_log().then(|| client.ledger(&policy.log));
    let gathering = &Gathering { policy, ledger: &ledger, log: log.as_ref() };
    // What is read for several artifacts together differs from what is read for each, and a verifier may have only one of them.
    let decide_one = |artifact: Artifact| async move {
        let mut decision = Decision::new(&artifact);
        gathering.run(std::slice::from_ref(&artifact), std::slice::from_mut(&mut decision)).await?;
        if is_pending {
            decision.await_acceptance();
        }
        Ok::<_, Error>(decision)
    };
    let all = [artifacts.all(), artifacts.subjects()].concat();
    futures::stream::iter(all).map(decide_one).buffered(ARTIFACTS_IN_FLIGHT).try_collect().await.map(Some)
}
