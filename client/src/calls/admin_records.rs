//! The system records that each administrative request writes, built from proven state.
//!
//! A request that is already fulfilled has no records, and its signature authorises nothing. A request that cannot be executed
//! fails here, because without records there would be nothing to disprove a leader that acknowledges it.

use prost::Message as _;
use quorate_core::name::{ClusterId, LedgerName};
use quorate_core::position::{Micros, NodeId};
use quorate_core::system::epochs::COSIGNERS_KEY;
use quorate_core::system::frozen::{FreezeRecord, FreezeState, frozen_key};
use quorate_core::system::hardening::{RecordWrite, SystemRecords};
use quorate_core::system::nodes::{NodeRecord, NodeState, node_key};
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
    let node = present_node(records, request.node_id)?;
    match node.standing() {
        NodeState::Member => Ok(Vec::new()),
        NodeState::Joining => {
            node_writes(records, request.expected_epoch, [node.in_state(NodeState::Member)])
        }
        _ => Err(wrong_state(format!("node {} is being removed, and never comes back", node.node_id))),
    }
}

pub(super) fn remove(request: &v1::RemoveRequest, records: &SystemRecords, _: Micros) -> Writes {
    let removal = node(records, request.node_id)?.removal(epoch(records));
    node_writes(
        records,
        request.expected_epoch,
        removal.map(|record| record.approved(request.approval.clone())),
    )
}

pub(super) fn replace(request: &v1::ReplaceRequest, records: &SystemRecords, _: Micros) -> Writes {
    let new = present_node(records, request.new_node_id)?;
    let old = node(records, request.old_node_id)?;
    match (new.standing(), old.standing()) {
        (NodeState::Member, NodeState::Leaving | NodeState::Removed) => Ok(Vec::new()),
        (NodeState::Joining, NodeState::Member) => {
            let changed = [new.in_state(NodeState::Member), old.in_state(NodeState::Leaving)];
            node_writes(records, request.expected_epoch, changed)
        }
        (coming, going) => Err(wrong_state(format!(
            "a joining node replaces a member: node {} is {}, node {} is {}",
            new.node_id,
            coming.name(),
            old.node_id,
            going.name()
        ))),
    }
}

pub(super) fn move_nodes(request: &v1::MoveNodesRequest, records: &SystemRecords, now: Micros) -> Writes {
    let mut moved = Vec::new();
    for to in &request.nodes {
        moved.extend(present_node(records, to.node_id)?.moved_to(&to.client_address, &to.peer_address, now));
    }
    node_writes(records, request.expected_epoch, moved)
}

pub(super) fn epoch(records: &SystemRecords) -> u64 {
    records.revision(COSIGNERS_KEY)
}

fn node(records: &SystemRecords, id: u64) -> Result<&NodeRecord, Error> {
    records.view().nodes.get(&NodeId::new(id)).ok_or_else(|| Error::NotFound {
        reason: "unknown_node".to_owned(),
        message: format!("node {id} is not a node of this cluster: `quorate member list` lists the nodes"),
    })
}

fn present_node(records: &SystemRecords, id: u64) -> Result<&NodeRecord, Error> {
    let node = node(records, id)?;
    if node.standing() == NodeState::Removed {
        let message = format!(
            "node {id} was removed, and never comes back: let its machine join as a new node (`quorate member invite`)"
        );
        return Err(Error::rejected("node_removed", "", message));
    }
    Ok(node)
}

fn wrong_state(message: String) -> Error {
    Error::rejected("node_state", "", message)
}

fn node_writes(
    records: &SystemRecords,
    expected_epoch: u64,
    nodes: impl IntoIterator<Item = NodeRecord>,
) -> Writes {
    let write =
        |node: NodeRecord| records.next_write(&node_key(NodeId::new(node.node_id)), node.encode_to_vec());
    let writes: Vec<_> = nodes.into_iter().map(write).collect();
    let found = epoch(records);
    // A dishonest leader would skip this condition.
    if !writes.is_empty() && ![0, found].contains(&expected_epoch) {
        let message = format!(
            "epoch {expected_epoch} was expected, but epoch {found} is in force: the membership was changed concurrently; check \
             `quorate member list` before you retry"
        );
        return Err(Error::rejected("epoch_changed", "", message));
    }
    Ok(writes)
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
    if let Some(expected) = expected {
        check_revision(records, &key, expected, "freeze_changed")?;
    }
    let record = FreezeRecord::new(&ledger, state, reason);
    if records.record::<FreezeRecord>(&key).map_err(unreadable)?.is_frozen() == record.is_frozen() {
        return Ok(Vec::new());
    }
    Ok(vec![records.next_write(&key, record.encode_to_vec())])
}

/// The writes of a change of access.
pub(super) fn planned(planned: Result<Vec<PlannedRecord>, InvalidChange>, records: &SystemRecords) -> Writes {
    let write = |record: PlannedRecord| {
        if let ExpectedRevision::Exactly(expected) = record.expected {
            check_revision(records, &record.key, expected, "access_changed")?;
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
fn check_revision(records: &SystemRecords, key: &[u8], expected: u64, reason: &str) -> Result<(), Error> {
    let found = records.revision(key);
    if found == expected {
        return Ok(());
    }
    let message = format!(
        "the system record {} was changed concurrently (revision {found}, expected {expected}): review it, then repeat the change",
        key.escape_ascii()
    );
    Err(Error::rejected(reason, "", message))
}
