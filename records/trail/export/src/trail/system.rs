//! Decides whose checkpoints of `_system` a verifier accepts.

use quorate_core::key::VerifierKey;
use quorate_core::name::LedgerName;
use quorate_core::policy::PolicyError;
use quorate_trail::names;
use quorate_verifier::{Signers, cluster_of};

use crate::error::VerifyError;
use crate::proof_file::Records;

/// Returns signers that list the log of `_system`, for a range of `ledger` or its trail.
///
/// A policy that was written before the first rotation lists only the ledger. The log key then comes from the untrusted proof, and
/// the cosignatures alone carry the trust. As for a membership file, that gives up little, because every node holds the log keys.
pub(crate) fn system_signers(
    proof: &Records<'_>,
    signers: &Signers,
    ledger: &LedgerName,
    claimed: Option<&VerifierKey>,
) -> Result<Signers, VerifyError> {
    let no_system = || VerifyError::NoSystem(names::split(ledger.as_str()).0.to_owned());
    let logs = signers.logs_only();
    let cluster = cluster_of(logs).map_err(|_| no_system())?;
    let system = cluster.ledger(&LedgerName::system());
    let other_key = || {
        proof.problem(format_args!(
            "the proof does not have the log key of {system}; a restored cluster has a new policy"
        ))
    };
    if let Some(listed) = logs.log(system.as_str()) {
        return if claimed.is_none_or(|key| key == listed.key()) {
            Ok(signers.clone())
        } else {
            Err(other_key())
        };
    }
    let origin = cluster.ledger(ledger).to_string();
    if logs.log(&origin).is_none() {
        let logs = logs.logs().iter().map(|log| log.key().name()).collect::<Vec<_>>().join(", ");
        return Err(PolicyError::UnknownOrigin { origin, logs }.into());
    }
    // An outside witness may cosign any log that it is introduced to under this name, but a node cosigns only its own.
    let is_node = |witness: &quorate_core::policy::Witness| cluster.node_of(witness.key().name()).is_some();
    let needs_nodes = signers.policy_for_all(&[]).is_some_and(|policy| policy.least_of(is_node) > 0);
    match claimed.filter(|_| needs_nodes).ok_or_else(no_system)? {
        key if key.name() == system.as_str() => signers.for_log(key).map_err(|_| other_key()),
        _ => Err(other_key()),
    }
}
