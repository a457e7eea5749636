//! The system records of nodes and invitations (`docs/reference/formats.md`, section 1.6).
//!
//! This module checks each record by itself. Replicas check how the records may change (`quorate_ledger::registry`).

use prost::bytes::Bytes;

use crate::{
    block::BlockPublicKey,
    hash::{Hash, sha256},
    key::{KeyError, SignatureType, VerifierKey},
    name::{ClusterId, ClusterOrigin},
    position::{Micros, NodeId},
    system::{
        epochs::Cosigner,
        possession::{NodeStatement, Possession, PossessionError},
    },
};

/// What the key of a [`NodeRecord`] begins with, before the node's id in decimal.
pub const NODE_PREFIX: &[u8] = b"nodes/";
/// What the key of an [`InvitationRecord`] begins with, before the node's id in decimal.
pub const INVITATION_PREFIX: &[u8] = b"invitations/";

const MAX_ADDRESS: usize = 255;
/// Bytes of an invitation's secret.
pub const SECRET_LEN: usize = 32;

/// The default lifetime of an invitation, in milliseconds.
const DEFAULT_INVITATION_MS: u64 = 60 * 60 * 1_000;

/// The stage of a node's membership.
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
    /// The name of the state in the API.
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
    /// The vkey of its cosigner key.
    #[prost(string, tag = "2")]
    pub vkey: String,
    /// The public key with which it signs blocks, 32 bytes.
    #[prost(bytes = "bytes", tag = "3")]
    pub block_public_key: Bytes,
    /// Its address for clients, `host:port`.
    #[prost(string, tag = "4")]
    pub client_address: String,
    /// Its address for other nodes, `host:port`.
    #[prost(string, tag = "5")]
    pub peer_address: String,
    /// A [`NodeState`].
    #[prost(enumeration = "NodeState", tag = "6")]
    pub state: i32,
    /// The statement of [`crate::system::possession`], signed with its cosigner key, 64 bytes.
    #[prost(bytes = "bytes", tag = "7")]
    pub cosigner_proof: Bytes,
    /// The same, signed with its block key.
    #[prost(bytes = "bytes", tag = "8")]
    pub block_proof: Bytes,
    /// The secret of its invitation, 32 bytes; empty for a founder. In a hardened cluster, a
    /// [public key and its signature](crate::system::hardening::InvitationKey), 96 bytes.
    #[prost(bytes = "bytes", tag = "9")]
    pub invitation_secret: Bytes,
    /// Identifies its data directory, 16 random bytes; empty for a founder.
    #[prost(bytes = "bytes", tag = "10")]
    pub life: Bytes,
    /// The first epoch without it, once it is removed; if it never cosigned, the epoch in force at that time.
    #[prost(uint64, tag = "11")]
    pub removed_in_epoch: u64,
    /// When it was last given other addresses, microseconds since the Unix epoch by the clock of whoever decided it; 0: it
    /// has those that it registered with.
    #[prost(uint64, tag = "12")]
    pub moved_at: u64,
    /// In a hardened cluster, the administrator's approval of its removal, which the cosigner set without it must carry.
    #[prost(bytes = "bytes", tag = "13")]
    pub approval: Bytes,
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

/// The key of a [`NodeRecord`].
#[must_use]
pub fn node_key(node: NodeId) -> Vec<u8> {
    [NODE_PREFIX, node.to_string().as_bytes()].concat()
}

/// The key of an [`InvitationRecord`].
#[must_use]
pub fn invitation_key(node: NodeId) -> Vec<u8> {
    [INVITATION_PREFIX, node.to_string().as_bytes()].concat()
}

/// What is stored of an invitation's secret: SHA-256("quorate-invitation/v1\n" ‖ cluster id (16) ‖ node id u64 ‖ secret (32)).
#[must_use]
pub fn secret_hash(cluster: &ClusterId, node: NodeId, secret: &[u8; SECRET_LEN]) -> Hash {
    sha256(&[b"quorate-invitation/v1\n", cluster.as_bytes(), &node.to_be_bytes(), secret])
}

impl InvitationRecord {
    /// An invitation that is valid for `valid_ms` milliseconds from `now`. Zero means one hour.
    #[must_use]
    pub fn new(
        cluster: &ClusterId,
        node: NodeId,
        secret: &[u8; SECRET_LEN],
        now: Micros,
        valid_ms: u64,
    ) -> Self {
        let valid_ms = if valid_ms == 0 { DEFAULT_INVITATION_MS } else { valid_ms };
        Self {
            node_id: node.get(),
            secret_hash: Bytes::copy_from_slice(secret_hash(cluster, node, secret).as_bytes()),
            expires_at: now.get().saturating_add(valid_ms.saturating_mul(1_000)),
        }
    }
}

impl NodeRecord {
    /// The state of the node.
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

    /// The record that moves the node to these addresses at `now`, or `None` if it has them already.
    #[must_use]
    pub fn moved_to(&self, client_address: &str, peer_address: &str, now: Micros) -> Option<Self> {
        let is_new = self.client_address != client_address || self.peer_address != peer_address;
        let moved_at = now.get().max(self.moved_at.saturating_add(1));
        is_new.then(|| self.moved(client_address, peer_address, moved_at))
    }

    /// The record that starts the node's removal in this epoch, or `None` if it has started already. A joining node never
    /// cosigned, so it is removed immediately.
    #[must_use]
    pub fn removal(&self, epoch: u64) -> Option<Self> {
        match self.standing() {
            NodeState::Removed | NodeState::Leaving => None,
            NodeState::Joining => Some(Self { removed_in_epoch: epoch, ..self.in_state(NodeState::Removed) }),
            NodeState::Member | NodeState::Unspecified => Some(self.in_state(NodeState::Leaving)),
        }
    }

    /// Adds an approval to the record of a leaving node. No other change needs one.
    #[must_use]
    pub fn approved(self, approval: Bytes) -> Self {
        if self.standing() == NodeState::Leaving { Self { approval, ..self } } else { self }
    }

    /// The same node in another state.
    #[must_use]
    pub fn in_state(&self, state: NodeState) -> Self {
        Self { state: state.into(), ..self.clone() }
    }
}

/// Checks a cosigner, and returns its two public keys.
///
/// # Errors
/// [`NodeError`].
pub fn check_cosigner(cosigner: &Cosigner, origin: &ClusterOrigin) -> Result<[[u8; 32]; 2], NodeError> {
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

/// Checks the lengths of a node's addresses.
///
/// # Errors
/// [`NodeError::AddressLength`].
pub fn check_addresses(client: &str, peer: &str) -> Result<(), NodeError> {
    for (field, address) in [("client_address", client), ("peer_address", peer)] {
        if !(1..=MAX_ADDRESS).contains(&address.len()) {
            return Err(NodeError::AddressLength { field, len: address.len() });
        }
    }
    Ok(())
}

/// Why the id, the keys or the addresses of a node are invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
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
