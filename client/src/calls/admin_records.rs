//! The writes that an administrator signs for each request: the records of [`quorate_core::system::change`], or of a change of
//! access, at their next revisions in the proven state.

use prost::Message as _;
use quorate_core::name::{ClusterId, LedgerName};
use quorate_core::position::{Micros, NodeId};
use quorate_core::system::change::{ChangeError, Freezing, MemberPlan, node_write};
use quorate_core::system::epochs::COSIGNERS_KEY;
use quorate_core::system::frozen::{FreezeRecord, FreezeState, frozen_key};
use quorate_core::system::hardening::{RecordWrite, SystemRecords};
use quorate_core::system::nodes::NodeRecord;
use quorate_proto::convert::{ExpectedRevision, InvalidChange, PlannedRecord};
use quorate_proto::v1;

use super::system_records::unreadable;
use crate::error::Error;

type Writes = Result<Vec<RecordWrite>, Error>;

/// The full ID of a hardened cluster. The origin has only a part of it.
pub(super) fn cluster_id(records: &SystemRecords) -> Result<ClusterId, Error> {
    let hardening = records
        .view()
        .hardening
        .ok_or_else(|| unreadable("a node demands a signature, but the cluster is not hardened"))?;
    ClusterId::try_from(&*hardening.cluster_id).map_err(unreadable)
}

pub(super) fn promote(request: &v1::PromoteRequest, records: &SystemRecords, _: Micros) -> Writes {
    node_writes(records, plan(records, request.expected_epoch).promote(NodeId::new(request.node_id)))
}

pub(super) fn remove(request: &v1::RemoveRequest, records: &SystemRecords, _: Micros) -> Writes {
    let plan = plan(records, request.expected_epoch);
    node_writes(records, plan.remove(NodeId::new(request.node_id), Some(request.approval.clone())))
}

pub(super) fn replace(request: &v1::ReplaceRequest, records: &SystemRecords, _: Micros) -> Writes {
    let plan = plan(records, request.expected_epoch);
    node_writes(records, plan.replace(NodeId::new(request.old_node_id), NodeId::new(request.new_node_id)))
}

pub(super) fn move_nodes(request: &v1::MoveNodesRequest, records: &SystemRecords, now: Micros) -> Writes {
    let moves =
        request.nodes.iter().map(|to| (NodeId::new(to.node_id), &*to.client_address, &*to.peer_address));
    node_writes(records, plan(records, request.expected_epoch).move_nodes(moves, now))
}

pub(super) fn epoch(records: &SystemRecords) -> u64 {
    records.revision(COSIGNERS_KEY)
}

fn plan(records: &SystemRecords, expected_epoch: u64) -> MemberPlan<'_> {
    MemberPlan { nodes: records.view().nodes, epoch: epoch(records), expected_epoch }
}

fn node_writes(records: &SystemRecords, planned: Result<Vec<NodeRecord>, ChangeError>) -> Writes {
    let nodes = planned.map_err(refused)?;
    Ok(nodes.iter().map(node_write).map(|(key, value)| records.next_write(&key, value)).collect())
}

/// The error with which a leader would refuse the same change.
fn refused(error: ChangeError) -> Error {
    let message = error.to_string();
    let reason = match error {
        ChangeError::UnknownNode(_) => return Error::not_found("unknown_node", message),
        ChangeError::Removed { .. } => "node_removed",
        ChangeError::Leaving(_) | ChangeError::NoReplacement { .. } => "node_state",
        ChangeError::Epoch { .. } => "epoch_changed",
        ChangeError::Freeze { .. } => "freeze_changed",
    };
    Error::rejected(reason, "", message)
}

pub(super) fn freeze(request: &v1::FreezeRequest, records: &SystemRecords, _: Micros) -> Writes {
    set_frozen(records, &request.ledger, FreezeState::Frozen, &request.reason, request.expected_revision)
}

pub(super) fn thaw(request: &v1::ThawRequest, records: &SystemRecords, _: Micros) -> Writes {
    set_frozen(records, &request.ledger, FreezeState::Thawed, &request.reason, request.expected_revision)
}

fn set_frozen(
    records: &SystemRecords,
    ledger: &str,
    state: FreezeState,
    reason: &str,
    expected: Option<u64>,
) -> Writes {
    let Ok(ledger) = LedgerName::new(ledger) else { return Ok(Vec::new()) };
    let key = frozen_key(&ledger);
    let is_frozen = records.record::<FreezeRecord>(&key).map_err(unreadable)?.is_frozen();
    let record =
        Freezing { ledger: &ledger, state, reason, expected }.plan(is_frozen, records.revision(&key));
    Ok(record
        .map_err(refused)?
        .iter()
        .map(|record| records.next_write(&key, record.encode_to_vec()))
        .collect())
}

/// The writes of a change of access.
pub(super) fn planned(planned: Result<Vec<PlannedRecord>, InvalidChange>, records: &SystemRecords) -> Writes {
    let write = |record: PlannedRecord| {
        if let ExpectedRevision::Exactly(expected) = record.expected {
            check_revision(records, &record.key, expected)?;
        }
        Ok(records.next_write(&record.key, record.value))
    };
    planned
        .map_err(|invalid| Error::invalid(invalid.field, invalid.problem))?
        .into_iter()
        .map(write)
        .collect()
}

/// A dishonest leader would skip the caller's condition, so it is checked before anything is signed.
fn check_revision(records: &SystemRecords, key: &[u8], expected: u64) -> Result<(), Error> {
    let found = records.revision(key);
    if found == expected {
        return Ok(());
    }
    let message = format!(
        "the system record {} was changed concurrently (revision {found}, expected {expected}): review it, then repeat the change",
        key.escape_ascii()
    );
    Err(Error::rejected("access_changed", "", message))
}
