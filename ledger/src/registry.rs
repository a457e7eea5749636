//! The nodes of a cluster: who ever was one, with which keys, and who cosigns.
//!
//! Contract: the registry is what the documents `cosigners`, `nodes/<id>` and `invitations/<id>` of `_system` say together.
//! Every replica judges a change of it alike, when a block is applied ([`draft`]):
//!
//! * *ids ascend and are never used twice*: an invitation takes the id after the highest one that was ever taken;
//! * *keys are never used twice*: a node that registers shows keys that no node ever had, and proves that it has them;
//! * *an invitation is used once*: who registers under its id shows its secret before it expires, by the time of the log;
//! * *a node's states follow each other*: joining → member → leaving → removed, or joining → removed. A removed node never
//!   comes back;
//! * *a node may move*: its addresses change with the time of the move, which only rises. Nothing else of a record ever
//!   changes;
//! * *the set is the members*: it lists exactly the nodes that are members or leaving, and its epoch is one more than the
//!   previous one. A block has at most one set, so every epoch has a checkpoint of its own.
//!
//! Who votes follows from these records, and not the other way round: members vote, leaving nodes stop voting.

use std::{collections::BTreeMap, sync::Arc};

use getter_methods::Getters;
use prost::Message as _;
use quorate_core::{
    name::{ClusterOrigin, LedgerName},
    position::{Epoch, NodeId},
    system::nodes::{check_addresses, check_cosigner},
};

use crate::block::{Put, Request};

pub(crate) mod draft;

pub use quorate_core::system::{
    epochs::{COSIGNERS_KEY, Cosigner, CosignerSet},
    nodes::{
        INVITATION_PREFIX, InvitationRecord, NODE_PREFIX, NodeError, NodeRecord, NodeState, SECRET_LEN,
        invitation_key, node_key, secret_hash,
    },
};

pub const MAX_COSIGNERS: usize = 15;
/// How long an invitation may be valid, microseconds.
pub const MAX_INVITATION_US: u64 = 7 * 24 * 60 * 60 * 1_000_000;

/// Length of [`NodeRecord::life`].
const LIFE_LEN: usize = 16;

/// Whether a request writes the record of a node that has moved.
pub(crate) fn has_moved_node(request: &Request) -> bool {
    let is_moved = |put: &Put| NodeRecord::decode(put.value.clone()).is_ok_and(|node| node.moved_at != 0);
    let nodes = request.writes.iter().filter(|write| write.key.starts_with(NODE_PREFIX));
    request.ledger == LedgerName::system().as_str()
        && nodes.filter_map(|write| write.put.as_ref()).any(is_moved)
}

/// The node id in a key. Each id has one spelling.
pub(crate) fn id_of(prefix: &[u8], key: &[u8]) -> Result<NodeId, NodeError> {
    let text = key.strip_prefix(prefix).and_then(|id| str::from_utf8(id).ok()).unwrap_or_default();
    match text.parse::<u64>() {
        Ok(id) if id > 0 && id.to_string() == text => Ok(NodeId::new(id)),
        _ => Err(NodeError::Id { text: text.to_owned() }),
    }
}

/// The nodes of a cluster, as the documents say. Empty before it is founded.
#[derive(Debug, Clone, PartialEq, Eq, Default, Getters)]
pub struct Registry {
    /// By id, removed ones included.
    nodes: BTreeMap<NodeId, NodeRecord>,
    /// By id, used ones included.
    invitations: BTreeMap<NodeId, InvitationRecord>,
    /// The cosigner set in force; `None` before the first.
    cosigners: Option<Arc<CosignerSet>>,
    /// In a cluster that continues another, until it has a set of its own: the last epoch of the previous cluster.
    #[getters(skip)]
    earlier: u64,
}

impl Registry {
    /// From the stored documents, which were judged when they were written. Records and sets of a previous cluster, which this
    /// one continues, name another origin and do not count.
    #[must_use]
    pub fn from_documents(
        origin: &ClusterOrigin,
        nodes: impl IntoIterator<Item = NodeRecord>,
        invitations: impl IntoIterator<Item = InvitationRecord>,
        cosigners: Option<CosignerSet>,
    ) -> Self {
        let own = |node: &NodeRecord| node.cosigner().is_of(origin);
        let (cosigners, earlier) = match cosigners {
            Some(set) if set.is_of(origin) => (Some(Arc::new(set)), 0),
            Some(set) => (None, set.epoch),
            None => (None, 0),
        };
        let nodes = nodes.into_iter().filter(own).map(|node| (NodeId::new(node.node_id), node)).collect();
        let invitations = invitations.into_iter().map(|one| (NodeId::new(one.node_id), one)).collect();
        Self { nodes, invitations, cosigners, earlier }
    }

    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&NodeRecord> {
        self.nodes.get(&id)
    }

    #[must_use]
    pub fn invitation(&self, id: NodeId) -> Option<&InvitationRecord> {
        self.invitations.get(&id)
    }

    /// The epoch of the set in force; before the first set, the last epoch of the previous cluster, or 0.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        Epoch::new(self.cosigners.as_ref().map_or(self.earlier, |set| set.epoch))
    }

    /// The highest id that was ever taken; 0 if none was.
    #[must_use]
    pub fn highest_id(&self) -> NodeId {
        let last = |id: Option<&NodeId>| id.map_or(0, |id| id.get());
        NodeId::new(
            last(self.nodes.last_key_value().map(|(id, _)| id))
                .max(last(self.invitations.last_key_value().map(|(id, _)| id))),
        )
    }

    /// The cosigner set that the records ask for, with the next epoch.
    #[must_use]
    pub fn next_set(&self) -> CosignerSet {
        let cosigners = self.nodes.values().filter(|node| node.cosigns()).map(NodeRecord::cosigner);
        CosignerSet { epoch: self.epoch().get().saturating_add(1), cosigners: cosigners.collect() }
    }

    /// The registry with one record changed: to compute [`Registry::next_set`] before the change is proposed.
    #[must_use]
    pub fn with(&self, record: NodeRecord) -> Self {
        let mut changed = self.clone();
        changed.nodes.insert(NodeId::new(record.node_id), record);
        changed
    }
}
