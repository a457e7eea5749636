//! The cluster file: the founding members of a cluster. It is the same on every node.
//!
//! It founds the cluster and nothing more: the first leader writes its members (as the first cosigner set,
//! with the records of its nodes) and settings into the ledger `_system`. From then on the applied state says
//! who the nodes are, whose keys count, and what their addresses are (`quorate_node::membership`). Until that is
//! applied, blocks and cosignatures are checked against the file: a node whose file names other keys refuses
//! the first blocks of the others.
//!
//! A node that joined later has the founders' file with a section `[joined]`: its own id, and the nodes that
//! it may ask first.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use quorate_core::{
    block::BlockPublicKey,
    key::{SignatureType, VerifierKey},
    name::{ClusterId, ClusterOrigin, LedgerName},
    policy::Policy,
    position::NodeId,
    system::possession::{NodeStatement, Possession},
    text,
};
use quorate_ledger::{
    registry::{CosignerSet, NodeRecord, NodeState},
    view::Settings,
};
use serde::{Deserialize, Serialize};

use super::addresses::{self, AddressFileError, NewAddress, check_address};
use crate::ValidationError;
use crate::{Continued, ContinuedFile, HardeningFile, InitialKeys};

/// Maximum number of founding nodes.
pub const MAX_NODES: usize = 9;

/// A valid cluster file.
#[derive(Debug, Clone)]
pub struct Cluster {
    pub id: ClusterId,
    /// The first part of every origin: name and id.
    pub origin: ClusterOrigin,
    /// Its founding members, by id.
    pub members: BTreeMap<NodeId, Member>,
    /// The replicated settings that it starts with.
    pub settings: Settings,
    /// The history that it continues, if it was restored or recovered.
    pub continues: Option<Continued>,
    /// The public key of the first client; `None` if the cluster is founded open to everybody.
    pub first_client: Option<Bytes>,
    /// `None` unless the cluster was created hardened. Only `_system` shows whether it was hardened later.
    pub hardening: Option<InitialKeys>,
    /// On a node that joined later: its id, and the nodes that it may ask first.
    pub joined: Option<Joined>,
    /// Where nodes are reached that moved while no leader could record it.
    pub moved: BTreeMap<NodeId, NewAddress>,
}

/// What a node that joined later knows before it has any state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Joined {
    pub id: NodeId,
    /// Addresses of the cluster's nodes when it was invited, by id.
    pub peers: BTreeMap<NodeId, String>,
}

#[derive(Debug, Clone)]
pub struct Member {
    pub id: NodeId,
    /// Its address for clients, `host:port`.
    pub client: String,
    /// Its address for other nodes, `host:port`.
    pub peer: String,
    /// The key it cosigns checkpoints with.
    pub cosigner: VerifierKey,
    /// The key it signs blocks with.
    pub block_key: BlockPublicKey,
    /// The proof that it has both keys.
    pub possession: Possession,
}

/// The cluster file as it is written.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterFile {
    /// Name of the cluster, such as `ledger.example/prod`.
    pub name: String,
    /// Its id, 32 hex digits.
    pub id: String,
    /// Replicated settings.
    #[serde(default)]
    pub settings: SettingsFile,
    /// The history that it continues; absent in a new cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continues: Option<ContinuedFile>,
    /// Who may use the cluster at first; absent if everybody may.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<AccessFile>,
    /// The first administrator keys; absent unless the cluster was created hardened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hardening: Option<HardeningFile>,
    #[serde(rename = "node")]
    pub nodes: Vec<MemberFile>,
    /// Only on a node that joined later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joined: Option<JoinedFile>,
}

/// The section `[access]`: the cluster asks who is calling, and knows one client.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessFile {
    /// The public key in the certificate of the folder `client`: a `SubjectPublicKeyInfo`, hex digits.
    pub client_key: String,
}

/// The section `[joined]` of a node that joined later.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JoinedFile {
    pub id: u64,
    /// The nodes that it may ask first.
    #[serde(rename = "peer")]
    pub peers: Vec<PeerFile>,
}

/// A node that may be asked.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeerFile {
    pub id: u64,
    /// Its address for other nodes, `host:port`.
    pub address: String,
}

/// The replicated settings.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SettingsFile {
    /// How far a request's `not_after` may be after the time of a block, seconds.
    pub max_not_after_s: u64,
    /// Largest value, bytes; at most 32 MiB.
    pub max_value_bytes: u32,
}

impl Default for SettingsFile {
    fn default() -> Self {
        Self { max_not_after_s: 15 * 60, max_value_bytes: 4 << 20 }
    }
}

/// A founding member.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MemberFile {
    /// Its id, from 1.
    pub id: u64,
    /// Its address for clients, `host:port`.
    pub client: String,
    /// Its address for other nodes, `host:port`.
    pub peer: String,
    /// Its cosigner key as a vkey.
    pub cosigner: String,
    /// Its block key, 64 hex digits.
    pub block_key: String,
    /// Proof that it has the cosigner key: the statement of docs/reference/formats.md, section 3.4, signed with it, 128
    /// hex digits.
    pub cosigner_proof: String,
    /// The same, signed with the block key.
    pub block_proof: String,
}

/// Why a cluster file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    #[error("cannot read the cluster file {path}: {source}")]
    Unreadable { path: PathBuf, source: std::io::Error },
    #[error("cluster file {path}: {problem}")]
    Invalid {
        path: PathBuf,
        /// What is wrong, with the key.
        problem: String,
    },
    #[error(transparent)]
    Addresses(#[from] AddressFileError),
}

impl Cluster {
    /// Reads and checks a cluster file, and the addresses beside it.
    pub fn load(path: &Path) -> Result<Self, ClusterError> {
        let file = std::fs::read(path)
            .map_err(|source| ClusterError::Unreadable { path: path.to_owned(), source })?;
        let invalid = |problem| ClusterError::Invalid { path: path.to_owned(), problem };
        let text = text::read(&file).map_err(|error| invalid(error.to_string()))?;
        let cluster = Self::parse(&text).map_err(invalid)?;
        Ok(Self { moved: addresses::load(path)?, ..cluster })
    }

    /// Validates the text of a cluster file. The error describes the problem.
    pub fn parse(text: &str) -> Result<Self, String> {
        let file: ClusterFile = toml::from_str(text).map_err(|error| error.to_string())?;
        Self::from_file(&file).map_err(|error| error.to_string())
    }

    /// Validates a cluster file; the error names the key.
    pub fn from_file(file: &ClusterFile) -> Result<Self, ValidationError> {
        let id = ClusterId::from_hex(&file.id).map_err(|error| ValidationError::value("id", error))?;
        let origin =
            ClusterOrigin::new(&file.name, &id).map_err(|error| ValidationError::value("name", error))?;
        if file.nodes.is_empty() || file.nodes.len() > MAX_NODES {
            return Err(ValidationError::value(
                "[[node]]",
                format!("{} nodes; a cluster has 1 to {MAX_NODES}", file.nodes.len()),
            ));
        }
        if file.settings.max_value_bytes == 0 || file.settings.max_value_bytes > 32 << 20 {
            return Err(ValidationError::rule("settings.max_value_bytes must be 1 to 33554432"));
        }
        let mut members: BTreeMap<NodeId, Member> = BTreeMap::new();
        for node in &file.nodes {
            let member = member(node, &id, &origin)
                .map_err(|problem| ValidationError::value(format!("node {}", node.id), problem))?;
            if let Some(other) = members.values().find(|other| shares_key(other, &member)) {
                return Err(ValidationError::rule(format!(
                    "nodes {} and {} share a key: all keys must be different",
                    other.id, node.id
                )));
            }
            if members.insert(member.id, member).is_some() {
                return Err(ValidationError::rule(format!("two nodes have the id {}", node.id)));
            }
        }
        let settings = Settings {
            max_not_after_us: file.settings.max_not_after_s.saturating_mul(1_000_000),
            max_value_len: file.settings.max_value_bytes,
        };
        let continues = file.continues.as_ref().map(Continued::from_file).transpose();
        let continues = continues.map_err(|problem| ValidationError::rule(format!("continues.{problem}")))?;
        let client_key = file.access.as_ref().map(|access| hex::decode(&access.client_key));
        let first_client = client_key
            .transpose()
            .map_err(|error| ValidationError::value("access.client_key", error))?
            .map(Bytes::from);
        let joined = file.joined.as_ref().map(|file| joined(file, &members)).transpose()?;
        let hardening = file.hardening.as_ref().map(InitialKeys::from_file).transpose()?;
        Ok(Self {
            id,
            origin,
            members,
            settings,
            continues,
            first_client,
            hardening,
            joined,
            moved: BTreeMap::new(),
        })
    }

    /// The founders' file, which is the same on every node.
    pub fn founders_file(&self) -> ClusterFile {
        let node = |member: &Member| MemberFile {
            id: member.id.get(),
            client: member.client.clone(),
            peer: member.peer.clone(),
            cosigner: member.cosigner.to_string(),
            block_key: hex::encode(member.block_key.as_bytes()),
            cosigner_proof: hex::encode(member.possession.cosigner),
            block_proof: hex::encode(member.possession.block),
        };
        let settings = SettingsFile {
            max_not_after_s: self.settings.max_not_after_us / 1_000_000,
            max_value_bytes: self.settings.max_value_len,
        };
        ClusterFile {
            name: self.origin.name().to_owned(),
            id: self.id.to_string(),
            settings,
            continues: self.continues.as_ref().map(Continued::to_file),
            access: self.first_client.as_ref().map(|key| AccessFile { client_key: hex::encode(key) }),
            hardening: self.hardening.as_ref().map(InitialKeys::to_file),
            nodes: self.members.values().map(node).collect(),
            joined: None,
        }
    }

    /// Addresses of the nodes that this file names.
    pub fn peers(&self) -> BTreeMap<NodeId, String> {
        match &self.joined {
            Some(joined) => joined.peers.clone(),
            None => self.members.values().map(|member| (member.id, member.peer.clone())).collect(),
        }
    }

    /// The records of the founders.
    pub fn node_records(&self) -> Vec<NodeRecord> {
        let record = |member: &Member| NodeRecord {
            node_id: member.id.get(),
            vkey: member.cosigner.to_string(),
            block_public_key: member.block_key.as_bytes().to_vec().into(),
            client_address: member.client.clone(),
            peer_address: member.peer.clone(),
            state: NodeState::Member.into(),
            cosigner_proof: member.possession.cosigner.to_vec().into(),
            block_proof: member.possession.block.to_vec().into(),
            ..NodeRecord::default()
        };
        self.members.values().map(record).collect()
    }

    /// The first cosigner set, epoch 1.
    pub fn cosigner_set(&self) -> CosignerSet {
        let cosigners = self.node_records().iter().map(NodeRecord::cosigner).collect();
        CosignerSet { epoch: 1, cosigners }
    }

    /// The number of cosignatures that make a majority of the members.
    pub fn majority(&self) -> usize {
        self.members.len() / 2 + 1
    }

    /// The policy file for a ledger: its log key, every member as a witness, a majority as the quorum.
    pub fn policy(&self, ledger: &LedgerName, log_key: &VerifierKey) -> Result<Policy, ValidationError> {
        if log_key.name() != self.origin.ledger(ledger).as_str() {
            return Err(ValidationError::rule(format!(
                "the log key is named {}, not {}",
                log_key.name(),
                self.origin.ledger(ledger)
            )));
        }
        let cosigners: Vec<VerifierKey> =
            self.members.values().map(|member| member.cosigner.clone()).collect();
        Policy::majority(log_key, &cosigners).map_err(ValidationError::rule)
    }
}

fn member(file: &MemberFile, cluster: &ClusterId, origin: &ClusterOrigin) -> Result<Member, ValidationError> {
    if file.id == 0 {
        return Err(ValidationError::rule("ids start at 1"));
    }
    let id = NodeId::new(file.id);
    let cosigner =
        VerifierKey::parse(&file.cosigner).map_err(|error| ValidationError::value("cosigner", error))?;
    if cosigner.kind() != SignatureType::Cosignature {
        return Err(ValidationError::value("cosigner", "not a cosigner key (type 0x04)"));
    }
    if cosigner.name() != origin.node(id) {
        return Err(ValidationError::value(
            "cosigner",
            format!("the key is named {:?}, expected {:?}", cosigner.name(), origin.node(id)),
        ));
    }
    let block_key = hex::decode(&file.block_key)
        .ok()
        .and_then(|bytes| <[u8; 32]>::try_from(bytes).ok())
        .ok_or_else(|| ValidationError::value("block_key", "expected 64 hex digits"))?;
    let block_key =
        BlockPublicKey::from_bytes(&block_key).map_err(|error| ValidationError::value("block_key", error))?;
    for (name, address) in [("client", &file.client), ("peer", &file.peer)] {
        check_address(address).map_err(|problem| ValidationError::value(name, problem))?;
    }
    let possession = Possession {
        cosigner: signature("cosigner_proof", &file.cosigner_proof)?,
        block: signature("block_proof", &file.block_proof)?,
    };
    let statement = NodeStatement {
        cluster: *cluster,
        node: id,
        cosigner: *cosigner.public_key(),
        block: *block_key.as_bytes(),
    };
    statement.verify(&possession).map_err(ValidationError::rule)?;
    let (client, peer) = (file.client.clone(), file.peer.clone());
    Ok(Member { id, client, peer, cosigner, block_key, possession })
}

fn signature(field: &str, text: &str) -> Result<[u8; 64], ValidationError> {
    let mut signature = [0; 64];
    match hex::decode_to_slice(text, &mut signature) {
        Ok(()) => Ok(signature),
        Err(_) => Err(ValidationError::value(field, "expected 128 hex digits")),
    }
}

fn joined(file: &JoinedFile, founders: &BTreeMap<NodeId, Member>) -> Result<Joined, ValidationError> {
    let id = NodeId::new(file.id);
    if file.id == 0 || founders.contains_key(&id) {
        return Err(ValidationError::value(
            "joined.id",
            format!("{} is not the id of a node that joined later", file.id),
        ));
    }
    let mut peers = BTreeMap::new();
    for peer in &file.peers {
        check_address(&peer.address)
            .map_err(|problem| ValidationError::value(format!("joined.peer {}", peer.id), problem))?;
        if peer.id == 0
            || peer.id == file.id
            || peers.insert(NodeId::new(peer.id), peer.address.clone()).is_some()
        {
            return Err(ValidationError::value(
                format!("joined.peer {}", peer.id),
                "expected each other node once",
            ));
        }
    }
    match peers.is_empty() {
        true => Err(ValidationError::value("joined.peer", "at least one node of the cluster")),
        false => Ok(Joined { id, peers }),
    }
}

fn shares_key(a: &Member, b: &Member) -> bool {
    let keys = |m: &Member| [*m.cosigner.public_key(), *m.block_key.as_bytes()];
    keys(a).iter().any(|key| keys(b).contains(key))
}
