//! The records that a change of members or a freeze writes, as a pure function of the request and the current records.
//!
//! The leader proposes these records. In a hardened cluster the client builds them too, from proven state, and signs them. Replicas
//! compare the two byte for byte, so the result for a given input must stay the same across releases.
//!
//! A request that is already fulfilled has no records. A request that cannot be executed, or whose condition does not hold, is an
//! error for the client too: a dishonest leader would skip the condition, and nothing could disprove its acknowledgement.
//!
//! The records of a change of access are built from its request message, in `quorate_proto::convert::access_records`.

use std::collections::BTreeMap;

use prost::{Message as _, bytes::Bytes};

use crate::{
    name::LedgerName,
    position::{Micros, NodeId},
    system::{
        frozen::{FreezeRecord, FreezeState},
        nodes::{NodeRecord, NodeState, node_key},
    },
};

/// Why a change cannot be made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ChangeError {
    #[error(
        "node {0} is not a node of this cluster and never was: `quorate member list` lists the nodes; `quorate member invite` \
         invites a new one"
    )]
    UnknownNode(NodeId),
    #[error(
        "node {node} was removed in epoch {epoch}: a removed node never comes back; let its machine join as a new node (`quorate member invite`)"
    )]
    Removed { node: NodeId, epoch: u64 },
    #[error("node {0} is being removed, and never comes back")]
    Leaving(NodeId),
    #[error("a joining node replaces a member: node {new} is {}, node {old} is {}", .new_state.name(), .old_state.name())]
    NoReplacement { new: NodeId, new_state: NodeState, old: NodeId, old_state: NodeState },
    #[error(
        "epoch {expected} was expected, but epoch {found} is in force: the membership was changed concurrently; check \
         `quorate member list` before you retry"
    )]
    Epoch { expected: u64, found: u64 },
    #[error(
        "the freeze of ledger {ledger} was expected at revision {expected}, but is at {found}: it was frozen or thawed \
         concurrently; check `quorate ledger show {ledger}` before you retry"
    )]
    Freeze { ledger: LedgerName, expected: u64, found: u64 },
}

/// Plans changes of members. Each returns the changed records in the order in which they are written.
#[derive(Debug, Clone, Copy)]
pub struct MemberPlan<'a> {
    /// All nodes that ever belonged to the cluster.
    pub nodes: &'a BTreeMap<NodeId, NodeRecord>,
    /// The epoch in force.
    pub epoch: u64,
    /// The epoch that the caller decided on; 0 stands for any.
    pub expected_epoch: u64,
}

type Planned = Result<Vec<NodeRecord>, ChangeError>;

impl<'a> MemberPlan<'a> {
    /// Makes a joining node a member.
    pub fn promote(self, node: NodeId) -> Planned {
        let record = self.present(node)?;
        match record.standing() {
            NodeState::Member => Ok(Vec::new()),
            NodeState::Joining => self.if_expected(vec![record.in_state(NodeState::Member)]),
            _ => Err(ChangeError::Leaving(node)),
        }
    }

    /// Starts to remove a node. In a hardened cluster, the record holds the administrator's `approval`.
    pub fn remove(self, node: NodeId, approval: Option<Bytes>) -> Planned {
        let Some(removal) = self.known(node)?.removal(self.epoch) else { return Ok(Vec::new()) };
        self.if_expected(vec![match approval {
            Some(approval) => removal.approved(approval),
            None => removal,
        }])
    }

    /// Makes a joining node a member, and starts to remove another.
    pub fn replace(self, old: NodeId, new: NodeId) -> Planned {
        let coming = self.present(new)?;
        let going = self.known(old)?;
        match (coming.standing(), going.standing()) {
            (NodeState::Member, NodeState::Leaving | NodeState::Removed) => Ok(Vec::new()),
            (NodeState::Joining, NodeState::Member) => {
                self.if_expected(vec![coming.in_state(NodeState::Member), going.in_state(NodeState::Leaving)])
            }
            (new_state, old_state) => Err(ChangeError::NoReplacement { new, new_state, old, old_state }),
        }
    }

    /// Gives each node a client address and a peer address.
    pub fn move_nodes<'m>(
        self,
        moves: impl IntoIterator<Item = (NodeId, &'m str, &'m str)>,
        now: Micros,
    ) -> Planned {
        let mut moved = Vec::new();
        for (node, client, peer) in moves {
            moved.extend(self.present(node)?.moved_to(client, peer, now));
        }
        self.if_expected(moved)
    }

    /// The record of a node that is not removed.
    pub fn present(self, node: NodeId) -> Result<&'a NodeRecord, ChangeError> {
        let record = self.known(node)?;
        match record.standing() {
            NodeState::Removed => Err(ChangeError::Removed { node, epoch: record.removed_in_epoch }),
            _ => Ok(record),
        }
    }

    fn known(self, node: NodeId) -> Result<&'a NodeRecord, ChangeError> {
        self.nodes.get(&node).ok_or(ChangeError::UnknownNode(node))
    }

    fn if_expected(self, records: Vec<NodeRecord>) -> Planned {
        if records.is_empty() || [0, self.epoch].contains(&self.expected_epoch) {
            return Ok(records);
        }
        Err(ChangeError::Epoch { expected: self.expected_epoch, found: self.epoch })
    }
}

/// The key and the value under which a node's record is stored.
pub fn node_write(record: &NodeRecord) -> (Vec<u8>, Vec<u8>) {
    (node_key(NodeId::new(record.node_id)), record.encode_to_vec())
}

/// A request to freeze or thaw a ledger.
#[derive(Debug, Clone, Copy)]
pub struct Freezing<'a> {
    /// The ledger.
    pub ledger: &'a LedgerName,
    /// The state that it should have.
    pub state: FreezeState,
    /// Why, for people to read.
    pub reason: &'a str,
    /// The revision that the ledger's freeze record must have; 0 if it was never frozen.
    pub expected: Option<u64>,
}

impl Freezing<'_> {
    /// The record to write, given the ledger's state and the revision of its freeze record.
    pub fn plan(self, is_frozen: bool, found: u64) -> Result<Option<FreezeRecord>, ChangeError> {
        if let Some(expected) = self.expected.filter(|expected| *expected != found) {
            return Err(ChangeError::Freeze { ledger: self.ledger.clone(), expected, found });
        }
        let record = FreezeRecord::new(self.ledger, self.state, self.reason);
        Ok((record.is_frozen() != is_frozen).then_some(record))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBER: NodeId = NodeId::new(1);
    const JOINING: NodeId = NodeId::new(2);
    const LEAVING: NodeId = NodeId::new(3);
    const REMOVED: NodeId = NodeId::new(4);

    fn nodes() -> BTreeMap<NodeId, NodeRecord> {
        let states = [NodeState::Member, NodeState::Joining, NodeState::Leaving, NodeState::Removed];
        let record = |(node_id, state): (u64, NodeState)| {
            (NodeId::new(node_id), NodeRecord { node_id, state: state.into(), ..NodeRecord::default() })
        };
        (1..).zip(states).map(record).collect()
    }

    fn values(planned: Planned) -> Vec<Vec<u8>> {
        planned.unwrap().iter().map(|record| node_write(record).1).collect()
    }

    #[test]
    fn the_signed_bytes_of_each_change_are_fixed() {
        let plan = MemberPlan { nodes: &nodes(), epoch: 7, expected_epoch: 7 };
        let approval = || Some(Bytes::from_static(b"A"));
        assert_eq!(values(plan.promote(JOINING)), [b"\x08\x02\x30\x02"]);
        assert_eq!(values(plan.replace(MEMBER, JOINING)), [b"\x08\x02\x30\x02", b"\x08\x01\x30\x03"]);
        assert_eq!(values(plan.remove(MEMBER, None)), [b"\x08\x01\x30\x03"]);
        assert_eq!(values(plan.remove(MEMBER, approval())), [b"\x08\x01\x30\x03\x6a\x01A"]);
        assert_eq!(values(plan.remove(JOINING, approval())), [b"\x08\x02\x30\x04\x58\x07"]);
        let moved = plan.move_nodes([(MEMBER, "c", "p")], Micros::new(9));
        assert_eq!(values(moved), [b"\x08\x01\x22\x01c\x2a\x01p\x30\x02\x60\x09"]);
    }

    #[test]
    fn only_a_change_with_records_needs_the_expected_epoch() {
        let plan = MemberPlan { nodes: &nodes(), epoch: 7, expected_epoch: 6 };
        assert_eq!(plan.promote(JOINING), Err(ChangeError::Epoch { expected: 6, found: 7 }));
        assert_eq!(plan.promote(MEMBER), Ok(Vec::new()));
        assert_eq!(plan.remove(REMOVED, None), Ok(Vec::new()));
        assert_eq!(plan.replace(LEAVING, MEMBER), Ok(Vec::new()));
        assert_eq!(plan.promote(LEAVING), Err(ChangeError::Leaving(LEAVING)));
        assert_eq!(plan.promote(REMOVED), Err(ChangeError::Removed { node: REMOVED, epoch: 0 }));
    }

    #[test]
    fn a_freeze_checks_its_revision_even_if_it_changes_nothing() {
        let ledger = &LedgerName::new("default").unwrap();
        let freezing = Freezing { ledger, state: FreezeState::Frozen, reason: "", expected: Some(1) };
        assert_eq!(freezing.plan(true, 1), Ok(None));
        assert!(freezing.plan(false, 1).unwrap().unwrap().is_frozen());
        assert!(matches!(freezing.plan(true, 3), Err(ChangeError::Freeze { found: 3, .. })));
    }
}
