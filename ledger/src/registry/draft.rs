//! The registry while a request to `_system` changes it: the rules for every change of nodes, invitations and cosigners.

use std::{collections::BTreeSet, sync::Arc};

use quorate_core::{
    hash::Hash,
    key::VerifierKey,
    name::{ClusterId, ClusterOrigin},
    position::{Epoch, Micros, NodeId},
};

use super::{
    Cosigner, CosignerSet, InvitationRecord, LIFE_LEN, MAX_COSIGNERS, MAX_INVITATION_US, NodeError,
    NodeRecord, NodeState, Registry, SECRET_LEN, check_addresses, check_cosigner, secret_hash,
};
use crate::{block::MAX_ATTRIBUTES, view::ClusterState};

/// Takes the documents of a request one by one; [`Draft::finish`] checks that they fit together.
#[derive(Debug)]
pub(crate) struct Draft {
    before: Arc<Registry>,
    after: Option<Registry>,
    cluster: Option<(ClusterId, ClusterOrigin)>,
    /// The epoch in force before the block.
    epoch: Epoch,
    time: Micros,
    is_hardened: bool,
    /// Position of the last write that has to fit the others.
    last: usize,
    /// The nodes that the request removes: position of the write, node, and `removed_in_epoch`.
    removed: Vec<(usize, NodeId, u64)>,
}

impl Draft {
    pub(crate) fn new(cluster: &ClusterState, epoch: Epoch, time: Micros) -> Self {
        Self {
            before: Arc::clone(&cluster.registry),
            after: None,
            cluster: cluster.id.zip(cluster.origin.clone()),
            epoch,
            time,
            is_hardened: cluster.access.hardening().is_some(),
            last: 0,
            removed: Vec::new(),
        }
    }

    fn after(&mut self) -> &mut Registry {
        self.after.get_or_insert_with(|| (*self.before).clone())
    }

    fn cluster(&self) -> Result<(ClusterId, ClusterOrigin), RegistryError> {
        self.cluster.clone().ok_or(RegistryError::NoOrigin)
    }

    pub(crate) fn set(&mut self, set: CosignerSet, position: usize) -> Result<(), RegistryError> {
        let (_, origin) = self.cluster()?;
        let epoch = self.before.epoch();
        if epoch.next().map(Epoch::get) != Some(set.epoch) {
            return Err(RegistryError::WrongEpoch { found: set.epoch, epoch });
        }
        if epoch != self.epoch {
            return Err(RegistryError::SetAlreadyChanged);
        }
        check_set(&set, &origin)?;
        self.last = position;
        let after = self.after();
        (after.cosigners, after.earlier) = (Some(Arc::new(set)), 0);
        Ok(())
    }

    pub(crate) fn node(
        &mut self,
        id: NodeId,
        record: NodeRecord,
        position: usize,
    ) -> Result<(), RegistryError> {
        if record.node_id != id.get() {
            return Err(RegistryError::IdMismatch { found: record.node_id, id });
        }
        match self.before.node(id).cloned() {
            None => self.register(id, &record)?,
            Some(mut before) => {
                let starts_removal =
                    before.standing() == NodeState::Member && record.standing() == NodeState::Leaving;
                // A larger approval would not fit into the attributes of the next set.
                if self.is_hardened && starts_removal && record.approval.len() <= MAX_ATTRIBUTES {
                    before.approval = record.approval.clone();
                }
                check_step(&before, &record)?;
                if record.standing() == NodeState::Removed {
                    self.removed.push((position, id, record.removed_in_epoch));
                }
            }
        }
        self.last = position;
        self.after().nodes.insert(id, record);
        Ok(())
    }

    /// Checks the first record of a node.
    fn register(&mut self, id: NodeId, record: &NodeRecord) -> Result<(), RegistryError> {
        let (cluster, origin) = self.cluster()?;
        let keys = record.check(&cluster, &origin)?;
        for node in self.after().nodes.values() {
            if public_keys(node).iter().any(|key| keys.iter().any(|own| key.as_slice() == own.as_slice())) {
                return Err(RegistryError::KeyReused { owner: node.node_id });
            }
        }
        if record.removed_in_epoch != 0 {
            return Err(RegistryError::UnexpectedRemovalEpoch);
        }
        if !record.approval.is_empty() {
            return Err(RegistryError::UnexpectedApproval);
        }
        if record.moved_at != 0 {
            return Err(RegistryError::UnexpectedMove);
        }
        if self.before.cosigners.is_none() {
            let founder = record.standing() == NodeState::Member
                && record.invitation_secret.is_empty()
                && record.life.is_empty();
            return if founder { Ok(()) } else { Err(RegistryError::InvalidInitialMember) };
        }
        if record.standing() != NodeState::Joining {
            return Err(RegistryError::NotJoining);
        }
        if record.life.len() != LIFE_LEN {
            return Err(RegistryError::DirectoryIdLength { len: record.life.len() });
        }
        self.check_invitation(&cluster, id, record)
    }

    fn check_invitation(
        &self,
        cluster: &ClusterId,
        id: NodeId,
        record: &NodeRecord,
    ) -> Result<(), RegistryError> {
        let Some(invitation) = self.before.invitation(id) else {
            return Err(RegistryError::NotInvited { id });
        };
        // In a hardened cluster, the secret is a public key. Its signature follows, and has been verified.
        let public_key = record.invitation_secret.get(..SECRET_LEN).filter(|_| self.is_hardened);
        let secret = <[u8; SECRET_LEN]>::try_from(public_key.unwrap_or(&record.invitation_secret))
            .map_err(|_| RegistryError::SecretLength { len: record.invitation_secret.len() })?;
        if secret_hash(cluster, id, &secret).as_bytes().as_slice() != &*invitation.secret_hash {
            return Err(RegistryError::WrongSecret { id });
        }
        if self.time.get() > invitation.expires_at {
            let (end, time) = (Micros::new(invitation.expires_at), self.time);
            return Err(RegistryError::InvitationExpired { id, end, time });
        }
        Ok(())
    }

    pub(crate) fn invite(&mut self, id: NodeId, record: InvitationRecord) -> Result<(), RegistryError> {
        if record.node_id != id.get() {
            return Err(RegistryError::IdMismatch { found: record.node_id, id });
        }
        let highest = self.after().highest_id();
        if highest.get().checked_add(1) != Some(id.get()) {
            return Err(RegistryError::IdOutOfSequence { highest });
        }
        if self.before.cosigners.is_none() {
            return Err(RegistryError::NotBootstrapped);
        }
        if record.secret_hash.len() != Hash::LEN {
            return Err(RegistryError::SecretHashLength { len: record.secret_hash.len() });
        }
        let end = Micros::new(record.expires_at);
        if !end.since(self.time).is_some_and(|time| (1..=MAX_INVITATION_US).contains(&time)) {
            return Err(RegistryError::InvitationLifetime { end, time: self.time });
        }
        self.after().invitations.insert(id, record);
        Ok(())
    }

    /// The registry after the request; `None` if it is unchanged.
    ///
    /// # Errors
    /// The position of a write, and what is wrong with it.
    pub(crate) fn finish(self) -> Result<Option<Registry>, (usize, RegistryError)> {
        let Some(after) = self.after else {
            return Ok(None);
        };
        let wrong = |problem| Err((self.last, problem));
        let listed = after.cosigners.as_ref().map_or(&[][..], |set| &set.cosigners);
        let cosigning: Vec<Cosigner> =
            after.nodes.values().filter(|node| node.cosigns()).map(NodeRecord::cosigner).collect();
        if listed != cosigning {
            let names = |all: &[Cosigner]| {
                all.iter().map(|one| one.node_id.to_string()).collect::<Vec<_>>().join(", ")
            };
            let (listed, cosigning) = (names(listed), names(&cosigning));
            return wrong(RegistryError::SetMismatch { listed, cosigning });
        }
        if !cosigning.is_empty() && !after.nodes.values().any(|node| node.standing() == NodeState::Member) {
            return wrong(RegistryError::NoMembers);
        }
        for (position, id, said) in self.removed {
            let epoch = after.epoch();
            if said != epoch.get() {
                return Err((position, RegistryError::WrongRemovalEpoch { id, said, epoch }));
            }
        }
        Ok(Some(after))
    }
}

/// Checks that a record may follow another: the same node, in the next state or at other addresses.
fn check_step(before: &NodeRecord, after: &NodeRecord) -> Result<(), RegistryError> {
    if after.moved_at != before.moved_at {
        return check_move(before, after);
    }
    let (from, to) = (before.standing(), after.standing());
    let id = before.node_id;
    let unchanged = NodeRecord { removed_in_epoch: before.removed_in_epoch, ..after.in_state(from) };
    if unchanged != *before {
        return Err(RegistryError::RecordChanged { id });
    }
    let follows = match from {
        NodeState::Joining => matches!(to, NodeState::Member | NodeState::Removed),
        NodeState::Member => to == NodeState::Leaving,
        NodeState::Leaving => to == NodeState::Removed,
        NodeState::Removed | NodeState::Unspecified => false,
    };
    if !follows {
        return Err(match from {
            NodeState::Removed => RegistryError::Removed { id, to },
            _ => RegistryError::Transition { id, from, to },
        });
    }
    if to != NodeState::Removed && after.removed_in_epoch != 0 {
        return Err(RegistryError::UnexpectedRemovalEpoch);
    }
    Ok(())
}

fn check_move(before: &NodeRecord, after: &NodeRecord) -> Result<(), RegistryError> {
    let id = before.node_id;
    if before.moved(&after.client_address, &after.peer_address, after.moved_at) != *after {
        return Err(RegistryError::RecordChangedInMove { id });
    }
    if before.standing() == NodeState::Removed {
        return Err(RegistryError::MoveAfterRemoval { id });
    }
    if after.moved_at < before.moved_at {
        return Err(RegistryError::StaleMove { id, latest: before.moved_at });
    }
    Ok(check_addresses(&after.client_address, &after.peer_address)?)
}

fn check_set(set: &CosignerSet, origin: &ClusterOrigin) -> Result<(), RegistryError> {
    if !(1..=MAX_COSIGNERS).contains(&set.cosigners.len()) {
        return Err(RegistryError::CosignerCount { count: set.cosigners.len() });
    }
    if !set.cosigners.is_sorted_by(|a, b| a.node_id < b.node_id) {
        return Err(RegistryError::UnorderedCosigners);
    }
    let mut keys = BTreeSet::new();
    for (number, cosigner) in set.cosigners.iter().enumerate() {
        let public = check_cosigner(cosigner, origin);
        for key in public.map_err(|problem| RegistryError::Cosigner { number, problem })? {
            if !keys.insert(key) {
                return Err(RegistryError::DuplicateKey { number });
            }
        }
    }
    Ok(())
}

/// The public keys of a record that was checked when it was written.
fn public_keys(node: &NodeRecord) -> [Vec<u8>; 2] {
    let cosigner = VerifierKey::parse(&node.vkey).map(|key| key.public_key().to_vec());
    [cosigner.unwrap_or_default(), node.block_public_key.to_vec()]
}

/// The rule that a change of nodes, invitations or cosigners violates.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistryError {
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error("the cluster has no origin")]
    NoOrigin,
    #[error("the cluster is not founded yet")]
    NotBootstrapped,
    #[error("epoch is {found}, and must be one more than the present one, {epoch}")]
    WrongEpoch { found: u64, epoch: Epoch },
    #[error("the block changes the set already: send the request again")]
    SetAlreadyChanged,
    #[error("1 to {MAX_COSIGNERS} cosigners, not {count}")]
    CosignerCount { count: usize },
    #[error("cosigners must be in ascending order of distinct node ids")]
    UnorderedCosigners,
    #[error("cosigners[{number}].{problem}")]
    Cosigner { number: usize, problem: NodeError },
    #[error("cosigners[{number}]: one of its keys occurs twice in the set")]
    DuplicateKey { number: usize },
    #[error(
        "the set lists the nodes {listed}; members and leaving ones are {cosigning}: both change together, and \
                 agree in keys and addresses"
    )]
    SetMismatch { listed: String, cosigning: String },
    #[error("no node would stay a member")]
    NoMembers,
    #[error("node_id is {found}, and the key says {id}")]
    IdMismatch { found: u64, id: NodeId },
    #[error("one of its keys is or was one of node {owner}: keys are never used twice")]
    KeyReused { owner: u64 },
    #[error("removed_in_epoch must be 0 for a node that is not removed")]
    UnexpectedRemovalEpoch,
    #[error("removed_in_epoch of node {id} is {said}, and must be {epoch}")]
    WrongRemovalEpoch { id: NodeId, said: u64, epoch: Epoch },
    #[error("moved_at must be 0 for a node that registers")]
    UnexpectedMove,
    #[error("approval must be empty for a node that registers")]
    UnexpectedApproval,
    #[error("a founder is a member from the beginning, without invitation and life")]
    InvalidInitialMember,
    #[error("state must be joining for a node that registers")]
    NotJoining,
    #[error("life: {LIFE_LEN} bytes, not {len}")]
    DirectoryIdLength { len: usize },
    #[error("there is no invitation for node {id}: ids are taken by invitations")]
    NotInvited { id: NodeId },
    #[error("invitation_secret: {SECRET_LEN} bytes, not {len}")]
    SecretLength { len: usize },
    #[error("invitation_secret is not that of the invitation for node {id}")]
    WrongSecret { id: NodeId },
    #[error("the invitation for node {id} was valid until {end} µs, and it is {time} µs")]
    InvitationExpired { id: NodeId, end: Micros, time: Micros },
    #[error("the next id is the one after {highest}: ids are never used twice, and ascend")]
    IdOutOfSequence { highest: NodeId },
    #[error("expires_at {end} µs must be after the block's time {time} µs, and at most 7 days after it")]
    InvitationLifetime { end: Micros, time: Micros },
    #[error("node {id} exists: nothing but its state may change")]
    RecordChanged { id: u64 },
    #[error("node {id} moves: nothing but its addresses may change")]
    RecordChangedInMove { id: u64 },
    #[error("node {id} is removed, and is reached nowhere")]
    MoveAfterRemoval { id: u64 },
    #[error("node {id} moved again since: moved_at must be later than {latest}")]
    StaleMove { id: u64, latest: u64 },
    #[error("secret_hash: {} bytes, not {len}", Hash::LEN)]
    SecretHashLength { len: usize },
    #[error("node {id} is {}, and cannot be {} next", .from.name(), .to.name())]
    Transition { id: u64, from: NodeState, to: NodeState },
    #[error("node {id} is removed, and cannot be {} next: a removed node never comes back", .to.name())]
    Removed { id: u64, to: NodeState },
}
