//! Describes a trust policy, and derives the policies that are exported for a ledger or a trail.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::PathBuf;

use quorate_base::time::clock;
use quorate_client::{Client, Error, Hash, Policy};
use quorate_context::policy_files;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::name::LedgerName;
use quorate_core::policy::PolicyFileError;
use quorate_core::system::access::{OPERATOR, Right};
use quorate_trail::{Trail, names};
use serde::Serialize;

use crate::access::ClientKey;

/// A policy cannot be exported.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum PolicyError {
    #[error(transparent)]
    Client(#[from] Error),
    #[error(transparent)]
    Trail(#[from] quorate_trail::Error),
    #[error(transparent)]
    Invalid(#[from] PolicyFileError),
    #[error("the policy of the ledger does not list its log")]
    Unlisted,
}

impl Diagnose for PolicyError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Trail(error) => error.diagnose(),
            Self::Invalid(_) | Self::Unlisted => Kind::Failed.diagnosis(),
        }
    }
}

#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Key {
    pub name: String,
    pub vkey: String,
}

/// The document `policy`.
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Report {
    pub files: Vec<String>,
    pub fingerprint: String,
    pub logs: Vec<Key>,
    pub witnesses: Vec<Key>,
    pub counted_witnesses: String,
    pub threshold: String,
    /// With how many lying witnesses a fork is still impossible; `null` if not even with none.
    pub fork_impossible_up_to: Option<String>,
    pub may_be_down: String,
    pub provably_guilty: String,
    /// The IDs of their keys.
    pub administrators: Vec<String>,
}

impl Report {
    /// What a policy guarantees. `files` are those that it was read from.
    pub fn of(policy: &Policy, files: &[PathBuf]) -> Self {
        let promise = policy.promise();
        let key =
            |name: &dyn Display, key: &dyn Display| Key { name: name.to_string(), vkey: key.to_string() };
        let logs = policy.logs().iter().map(|log| key(&log.key().name(), log.key()));
        let witnesses = policy.witnesses().iter().map(|witness| key(witness.name(), witness.key()));
        let others = policy.other_witnesses().iter().map(|witness| key(witness.name(), witness.key()));
        Self {
            files: files.iter().map(|file| file.display().to_string()).collect(),
            fingerprint: policy.fingerprint().to_string(),
            logs: logs.collect(),
            witnesses: witnesses.chain(others).collect(),
            counted_witnesses: promise.witnesses.to_string(),
            threshold: promise.threshold.to_string(),
            fork_impossible_up_to: promise.fork_impossible_up_to.map(|liars| liars.to_string()),
            may_be_down: promise.may_be_down.to_string(),
            provably_guilty: promise.provably_guilty.to_string(),
            administrators: policy.administrators().iter().map(Hash::to_string).collect(),
        }
    }
}

/// The cosigners of `policy`, for the log of this ledger alone.
pub fn of_ledger(policy: &Policy, ledger: &str) -> Result<Policy, PolicyError> {
    Ok(policy_files::for_ledger(policy, ledger).ok_or(PolicyError::Unlisted)??)
}

/// The cosigners of `rules`, for the trail's first ledger and for `_system`, which has the keys of the later ones. Once the trail has been
/// rotated, the policy lists its control ledger too, which makes `verify --range` refuse a proof that ignores rotations.
pub async fn of_trail(client: &Client, ledger: &str, rules: &Policy) -> Result<Policy, PolicyError> {
    let name = names::split(ledger).0;
    names::check(name)?;
    let trail = Box::pin(Trail::open(&client.ledger(name))).await?;
    let mut ledgers = vec![name.to_owned(), LedgerName::SYSTEM.to_owned()];
    if trail.is_rotated() {
        ledgers.push(names::control(name));
    }
    let mut keys = Vec::new();
    for ledger in ledgers {
        let policy = client.ledger(&ledger).policy().await?;
        let log = policy.log(&format!("{}/{ledger}", client.cluster())).ok_or(PolicyError::Unlisted)?;
        keys.push(log.key().clone());
    }
    Ok(rules.with_logs(&keys)?)
}

/// The administrators that an exported policy names. `certificate` is the client's own. If the cluster does not say who they are
/// now, they are those that the client knows, and `warn` is told why.
pub async fn administrators(
    client: &Client,
    certificate: Option<&ClientKey>,
    warn: impl FnOnce(&str),
) -> Result<BTreeSet<Hash>, Error> {
    let own = certificate.filter(|key| key.is_operator_of(client.cluster())).map(ClientKey::id);
    let known = client.policy().administrators().iter().copied().chain(own).collect();
    match current_administrators(client, &known).await {
        Err(error @ (Error::Denied { .. } | Error::Config(_) | Error::Unavailable { .. })) => {
            warn(&format!("the administrators in this policy may be out of date: {error}"));
            Ok(known)
        }
        current => current,
    }
}

/// The keys that can remove members of a hardened cluster. In any other cluster, a leader can register keys of its own, so the result
/// is `known` without the revoked keys.
async fn current_administrators(client: &Client, known: &BTreeSet<Hash>) -> Result<BTreeSet<Hash>, Error> {
    let records = client.system_records().await?;
    let view = records.view();
    let Some(hardening) = view.hardening else {
        return Ok(known.iter().filter(|key| !view.is_revoked(key)).copied().collect());
    };
    let can_remove = |principal: &str| {
        principal == OPERATOR
            || view.grants(principal).iter().any(|grant| grant.role().allows(Right::Operate))
    };
    let listed = hardening.keys.iter().map(|key| key.id()).chain([hardening.recovery_key_id()]);
    Ok(listed.filter(|key| view.administrator(key, clock::now()).is_ok_and(can_remove)).collect())
}
