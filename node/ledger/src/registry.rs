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

use prost::{Message as _, bytes::Bytes};
use quorate_core::{
    block::BlockPublicKey,
    hash::{Hash, sha256},
    key::{KeyError, SignatureType, VerifierKey},
    name::{ClusterId, ClusterOrigin, LedgerName},
    position::{Epoch, NodeId},
    possession::{NodeStatement, Possession, PossessionError},
};

use crate::block::{Put, Request};

pub(crate) mod draft;

pub use quorate_core::epochs::{COSIGNERS_KEY, Cosigner, CosignerSet};

/// What the key of a [`NodeRecord`] begins with, before the node's id in decimal.
pub const NODE_PREFIX: &[u8] = b"nodes/";
/// What the key of an [`InvitationRecord`] begins with, before the node's id in decimal.
pub const INVITATION_PREFIX: &[u8] = b"invitations/";

pub const MAX_COSIGNERS: usize = 15;
/// How long an invitation may be valid, microseconds.
pub const MAX_INVITATION_US: u64 = 7 * 24 * 60 * 60 * 1_000_000;

const MAX_ADDRESS: usize = 255;
/// Bytes of an invitation's secret.
pub const SECRET_LEN: usize = 32;
/// Length of [`NodeRecord::life`].
const LIFE_LEN: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum NodeState {
    /// Not a state; never written.
    Unspecified = 0,
    /// It receives the log, and neither votes nor cosigns.
    Joining = 1,
    /// It votes and cosigns.
    Member = 2,
    /// It is being removed: it still cosigns, and votes until Raft's voters no longer include it.
    Leaving = 3,
    /// It is no longer a node of the cluster, and never will be again.
    Removed = 4,
}

impl NodeState {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unspecified => "unknown",
            Self::Joining => "joining",
            Self::Member => "member",
            Self::Leaving => "leaving",
            Self::Removed => "removed",
        }
    }
}

/// A node that is or was one of the cluster.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct NodeRecord {
    /// Its id, as in the key.
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    #[prost(string, tag = "2")]
    pub vkey: String,
    #[prost(bytes = "bytes", tag = "3")]
    pub block_public_key: Bytes,
    #[prost(string, tag = "4")]
    pub client_address: String,
    #[prost(string, tag = "5")]
    pub peer_address: String,
    /// A [`NodeState`].
    #[prost(enumeration = "NodeState", tag = "6")]
    pub state: i32,
    /// The statement of [`quorate_core::possession`], signed with its cosigner key, 64 bytes.
    #[prost(bytes = "bytes", tag = "7")]
    pub cosigner_proof: Bytes,
    /// The same, signed with its block key.
    #[prost(bytes = "bytes", tag = "8")]
    pub block_proof: Bytes,
    /// The secret of its invitation, 32 bytes; empty for a founder.
    #[prost(bytes = "bytes", tag = "9")]
    pub invitation_secret: Bytes,
    /// Identifies its data directory, 16 random bytes; empty for a founder.
    #[prost(bytes = "bytes", tag = "10")]
    pub life: Bytes,
    /// The first epoch without it, once it is removed; if it never cosigned, the epoch in force at that time.
    #[prost(uint64, tag = "11")]
    pub removed_in_epoch: u64,
    /// When it was last given other addresses, microseconds since the Unix epoch by the clock of whoever decided it; 0: it
    /// has those that it registered with. A [feature](crate::features).
    #[prost(uint64, tag = "12")]
    pub moved_at: u64,
}

/// An id that is reserved for a node that does not exist yet.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct InvitationRecord {
    /// The id, as in the key.
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    /// What [`secret_hash`] gives for its secret, 32 bytes.
    #[prost(bytes = "bytes", tag = "2")]
    pub secret_hash: Bytes,
    /// Microseconds since the Unix epoch: refused in a block whose time is later.
    #[prost(uint64, tag = "3")]
    pub expires_at: u64,
}

#[must_use]
pub fn node_key(node: NodeId) -> Vec<u8> {
    [NODE_PREFIX, node.to_string().as_bytes()].concat()
}

#[must_use]
pub fn invitation_key(node: NodeId) -> Vec<u8> {
    [INVITATION_PREFIX, node.to_string().as_bytes()].concat()
}

/// What is stored of an invitation's secret: SHA-256("quorate-invitation/v1\n" ‖ cluster id (16) ‖ node id u64 ‖ secret (32)).
#[must_use]
pub fn secret_hash(cluster: &ClusterId, node: NodeId, secret: &[u8; SECRET_LEN]) -> Hash {
    sha256(&[b"quorate-invitation/v1\n", cluster.as_bytes(), &node.to_be_bytes(), secret])
}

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

impl NodeRecord {
    #[must_use]
    pub fn standing(&self) -> NodeState {
        NodeState::try_from(self.state).unwrap_or(NodeState::Unspecified)
    }

    /// Whether the cosigner set lists it.
    #[must_use]
    pub fn cosigns(&self) -> bool {
        matches!(self.standing(), NodeState::Member | NodeState::Leaving)
    }

    /// As the cosigner set lists it.
    #[must_use]
    pub fn cosigner(&self) -> Cosigner {
        Cosigner {
            node_id: self.node_id,
            vkey: self.vkey.clone(),
            block_public_key: self.block_public_key.clone(),
            client_address: self.client_address.clone(),
            peer_address: self.peer_address.clone(),
        }
    }

    /// Checks everything that does not depend on other records: names, keys, addresses, and that the node has its keys. Returns
    /// the public keys.
    ///
    /// # Errors
    /// The field, and what is wrong with it.
    pub fn check(&self, cluster: &ClusterId, origin: &ClusterOrigin) -> Result<[[u8; 32]; 2], NodeError> {
        let keys = check_cosigner(&self.cosigner(), origin)?;
        let signature = |field: &'static str, bytes: &Bytes| {
            <[u8; 64]>::try_from(&**bytes).map_err(|_| NodeError::ProofLength { field, len: bytes.len() })
        };
        let proof = Possession {
            cosigner: signature("cosigner_proof", &self.cosigner_proof)?,
            block: signature("block_proof", &self.block_proof)?,
        };
        let [cosigner, block] = keys;
        let statement = NodeStatement { cluster: *cluster, node: NodeId::new(self.node_id), cosigner, block };
        statement.verify(&proof)?;
        Ok(keys)
    }

    /// The same node, reached elsewhere.
    #[must_use]
    pub fn moved(&self, client_address: &str, peer_address: &str, moved_at: u64) -> Self {
        let (client_address, peer_address) = (client_address.to_owned(), peer_address.to_owned());
        Self { client_address, peer_address, moved_at, ..self.clone() }
    }

    /// The same node in another state.
    #[must_use]
    pub fn in_state(&self, state: NodeState) -> Self {
        Self { state: state.into(), ..self.clone() }
    }
}

/// The nodes of a cluster, as the documents say. Empty before it is founded.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Registry {
    nodes: BTreeMap<NodeId, NodeRecord>,
    invitations: BTreeMap<NodeId, InvitationRecord>,
    cosigners: Option<Arc<CosignerSet>>,
    /// In a cluster that continues another, until it has a set of its own: the last epoch of the previous cluster.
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

    /// By id, removed ones included.
    #[must_use]
    pub const fn nodes(&self) -> &BTreeMap<NodeId, NodeRecord> {
        &self.nodes
    }

    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&NodeRecord> {
        self.nodes.get(&id)
    }

    /// By id, used ones included.
    #[must_use]
    pub const fn invitations(&self) -> &BTreeMap<NodeId, InvitationRecord> {
        &self.invitations
    }

    #[must_use]
    pub fn invitation(&self, id: NodeId) -> Option<&InvitationRecord> {
        self.invitations.get(&id)
    }

    /// The cosigner set in force; `None` before the first.
    #[must_use]
    pub const fn cosigners(&self) -> Option<&Arc<CosignerSet>> {
        self.cosigners.as_ref()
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

/// Checks a cosigner, and returns its two public keys.
fn check_cosigner(cosigner: &Cosigner, origin: &ClusterOrigin) -> Result<[[u8; 32]; 2], NodeError> {
    if cosigner.node_id == 0 {
        return Err(NodeError::ZeroId);
    }
    let vkey = VerifierKey::parse(&cosigner.vkey).map_err(|error| NodeError::CosignerKey { error })?;
    let name = origin.node(NodeId::new(cosigner.node_id));
    if vkey.kind() != SignatureType::Cosignature || vkey.name() != name {
        return Err(NodeError::WrongCosignerKey { name });
    }
    let block_key = BlockPublicKey::try_from(&*cosigner.block_public_key);
    let block_key = block_key.map_err(|error| NodeError::BlockKey { error })?;
    check_addresses(&cosigner.client_address, &cosigner.peer_address)?;
    Ok([*vkey.public_key(), *block_key.as_bytes()])
}

fn check_addresses(client: &str, peer: &str) -> Result<(), NodeError> {
    for (field, address) in [("client_address", client), ("peer_address", peer)] {
        if !(1..=MAX_ADDRESS).contains(&address.len()) {
            return Err(NodeError::AddressLength { field, len: address.len() });
        }
    }
    Ok(())
}

/// Why the id, the keys or the addresses of a node are invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    #[error("{text:?} is no node id: ids are decimal numbers from 1, without leading zeros")]
    Id { text: String },
    #[error("node_id must be at least 1")]
    ZeroId,
    #[error("vkey: {error}")]
    CosignerKey { error: KeyError },
    #[error("vkey: it must be a cosigner's (type 0x04), named {name}")]
    WrongCosignerKey { name: String },
    #[error("block_public_key: {error}")]
    BlockKey { error: KeyError },
    #[error("{field}: 1 to {MAX_ADDRESS} bytes, not {len}")]
    AddressLength { field: &'static str, len: usize },
    #[error("{field}: 64 bytes, not {len}")]
    ProofLength { field: &'static str, len: usize },
    #[error(transparent)]
    Possession(#[from] PossessionError),
}
