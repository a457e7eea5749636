//! Proves whether the cluster was restored, and whether that was accepted.
//!
//! The proof needs no age limit, because [only a pending restore can change](quorate_core::system::restore). It needs neither a role on
//! `_system` nor that log's key in the policy.

use std::error::Error;
use std::sync::Arc;

use prost::Message as _;
use quorate_core::name::{ClusterOrigin, LedgerName};
use quorate_core::note::SignedNote;
use quorate_core::policy::{CertifiedCheckpoint, Policy};
use quorate_core::system::epochs::{COSIGNERS_KEY, CosignerSet};
use quorate_core::system::restore::{RESTORE_KEY, RestoreRecord};
use quorate_proto::convert::CheckpointParts;
use quorate_proto::v1::{self, read_options::Consistency};

use crate::answer::AnswerCheckpoint;
use crate::get::get_many;
use crate::values::Entry;

/// The cosigner set shows that a state is not the inherited one, which the nodes of a restored cluster sign too.
const KEYS: [&[u8]; 2] = [RESTORE_KEY, COSIGNERS_KEY];

/// The request whose response [`restore`] verifies. Every client may send it.
#[must_use]
pub fn restore_request() -> v1::GetManyRequest {
    v1::GetManyRequest {
        ledger: LedgerName::SYSTEM.to_owned(),
        keys: KEYS.map(Into::into).to_vec(),
        options: Some(v1::ReadOptions {
            prove: true,
            consistency: Some(Consistency::MaxStalenessMs(u64::MAX)),
            ..v1::ReadOptions::default()
        }),
    }
}

/// The state of the restore or recovery that created the cluster. `None` if there was none, or if an earlier release made it.
/// `parse_note` must leave out the signatures of convicted nodes.
///
/// # Errors
/// If the response proves nothing. An honest node can send such a response, for example while a restored cluster starts.
pub fn restore<E: Error + 'static>(
    policy: &Policy,
    cluster: &ClusterOrigin,
    response: v1::GetManyResponse,
    parse_note: impl FnOnce(&str) -> Result<SignedNote, E>,
) -> Result<Option<RestoreRecord>, Box<dyn Error>> {
    let parts = CheckpointParts::try_from(&response.checkpoint.ok_or("the response has no checkpoint")?)?;
    let certified = Arc::new(certify(policy, cluster, parse_note(&parts.note)?)?);
    let checkpoint = AnswerCheckpoint::new(certified, parts.commit);
    let readings = get_many(&checkpoint, None, &KEYS, response.answers)?;
    let mut values = readings.into_iter().map(|reading| Entry::from(reading).value);
    let record = values.next().flatten().map(|value| RestoreRecord::decode(value.value)).transpose()?;
    let cosigners =
        CosignerSet::decode(values.next().flatten().ok_or("the cluster has no members yet")?.value)?;
    if !cosigners.is_of(cluster) {
        return Err("the restored cluster has not recorded its members yet".into());
    }
    // An earlier release, which writes no record, may have restored this cluster.
    Ok(record.filter(|record| record.is_of(cluster)))
}

/// Outside witnesses need not follow `_system`, so the nodes alone are enough too: as many as the policy requires, and a majority.
fn certify(
    policy: &Policy,
    cluster: &ClusterOrigin,
    note: SignedNote,
) -> Result<CertifiedCheckpoint, Box<dyn Error>> {
    let refusal = match policy.certify_system(cluster, note.clone()) {
        Ok(certified) => return Ok(certified),
        Err(refusal) => refusal,
    };
    let nodes: Vec<_> = policy.replicas(cluster).map(|node| node.key().clone()).collect();
    match policy.logs().first() {
        Some(log) if !nodes.is_empty() => {
            let required = policy.least_of(|witness| nodes.contains(witness.key())).max(nodes.len() / 2 + 1);
            Ok(Policy::k_of_n(log.key(), &nodes, required)?.certify_system(cluster, note)?)
        }
        _ => Err(refusal.into()),
    }
}
