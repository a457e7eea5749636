//! Following the chain, link by link.
//!
//! An administrator's approval of a removal is an [`AdminSignature`] in the attributes of the cosigner set without the node.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;

use super::document::{COSIGNERS_KEY, CosignerSet, Member};
use super::error::EpochError;
use crate::answer::{Bundle, Proven, Reading};
use crate::hash::{Hash, sha256};
use crate::key::VerifierKey;
use crate::name::{ClusterOrigin, LedgerName};
use crate::note::SignedNote;
use crate::policy::{Policy, ReplaceError};
use crate::position::{Epoch, NodeId};
use crate::system::hardening::AdminSignature;

/// What proves the step from one set to the next. Unverified.
#[derive(Debug, Clone)]
pub struct EpochLink {
    /// A checkpoint of `_system`, signed by quorums of both sets.
    pub note: SignedNote,
    /// The commit leaf there, the state proof of the key `cosigners`, and the document.
    pub bundle: Bundle,
}

/// The name under which the links of a cluster are stored beside receipts, ranges and archives.
#[must_use]
pub fn membership_file_name(cluster: &ClusterOrigin) -> String {
    let id = cluster.as_str().rsplit('/').next().unwrap_or_default();
    format!("quorate-{id}.membership")
}

/// The newest set of replicas that is proven, and the policy for it.
///
/// Invariant: `policy` has exactly the replicas of `members`, once the epoch is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EpochChain {
    cluster: ClusterOrigin,
    /// The policy that it began with. Each later one is made from this: two of two no longer says that it was a majority.
    first: Policy,
    policy: Policy,
    /// `policy` without a raised threshold. Links are verified with it, because nodes guarantee only a majority's signatures on them.
    link_policy: Policy,
    /// What a set must tolerate unless it is approved: as much as `first`, or less after an approved removal.
    required: Tolerance,
    administrators: BTreeSet<Hash>,
    accepts_weaker_sets: bool,
    epoch: Option<Epoch>,
    members: Vec<Member>,
    /// The public keys of all sets so far, including this one, and the node each belongs to.
    keys: BTreeMap<[u8; 32], NodeId>,
    nodes: BTreeSet<NodeId>,
    /// Cosigner keys of earlier sets, with which notes from their time are signed.
    earlier: Vec<VerifierKey>,
}

impl EpochChain {
    /// Begins with the replicas of a policy. Their epoch is not known yet.
    ///
    /// # Errors
    /// [`EpochError::NoReplicas`]; [`EpochError::Rule`] if the policy says nothing about other replicas.
    pub fn begin(policy: Policy, cluster: ClusterOrigin) -> Result<Self, EpochError> {
        let keys: Vec<VerifierKey> = policy.replicas(&cluster).map(|witness| witness.key().clone()).collect();
        if keys.is_empty() {
            return Err(EpochError::NoReplicas { cluster });
        }
        policy.with_replicas(&cluster, &keys)?;
        let node = |key: &VerifierKey| cluster.node_of(key.name());
        Ok(Self {
            keys: keys.iter().filter_map(|key| Some((*key.public_key(), node(key)?))).collect(),
            nodes: keys.iter().filter_map(node).collect(),
            required: Tolerance::of(&policy, &cluster)?,
            administrators: policy.administrators().clone(),
            accepts_weaker_sets: false,
            cluster,
            first: policy.clone(),
            link_policy: policy.clone(),
            policy,
            epoch: None,
            members: Vec::new(),
            earlier: Vec::new(),
        })
    }

    /// Accepts approvals by this key too, without naming it in the policy.
    pub fn trust_administrator(&mut self, key_id: Hash) {
        self.administrators.insert(key_id);
    }

    /// Sets whether the following links count as approved, whoever signed them.
    pub const fn accept_weaker_sets(&mut self, accept: bool) {
        self.accepts_weaker_sets = accept;
    }

    /// The policy for the newest set, for every log of the first policy.
    #[must_use]
    pub const fn policy(&self) -> &Policy {
        &self.policy
    }

    /// The epoch of the newest set; `None` before the first link.
    #[must_use]
    pub const fn epoch(&self) -> Option<Epoch> {
        self.epoch
    }

    /// The replicas of the newest set; none before the first link.
    #[must_use]
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// Cosigner keys of earlier sets: notes from their time are signed with them.
    #[must_use]
    pub fn earlier_keys(&self) -> &[VerifierKey] {
        &self.earlier
    }

    /// Verifies a link and moves on to its set. The very first link must lead to the set that the policy names;
    /// it tells the epoch of that set. After an error nothing has changed.
    ///
    /// # Errors
    /// [`EpochError`] says which check failed.
    pub fn follow(&mut self, link: EpochLink) -> Result<Epoch, EpochError> {
        let next = self.epoch.and_then(Epoch::next).unwrap_or_default();
        // Only a checkpoint of `_system` counts, because any writer can store a key `cosigners` in another ledger.
        let by_old = self.link_policy.certify_system(&self.cluster, link.note.clone());
        let by_old = by_old.map_err(|source| EpochError::NotByOld { epoch: next, source })?;
        let proven = Proven::open(by_old, link.bundle)?;
        let Reading::Value(document) = proven.get(COSIGNERS_KEY)? else {
            return Err(EpochError::NoDocument);
        };
        let (epoch, members) = CosignerSet::read(document.bytes(), &self.cluster)?;
        if let Some(trusted) = self.epoch {
            if epoch != next {
                return Err(EpochError::NotNext { trusted, got: epoch });
            }
            self.check_unused(epoch, &members)?;
        } else {
            self.check_is_the_policys(epoch, &members)?;
        }
        let keys: Vec<VerifierKey> = members.iter().map(|member| member.key.clone()).collect();
        let link_policy = self.first.with_replicas(&self.cluster, &keys)?;
        link_policy
            .certify_system(&self.cluster, link.note)
            .map_err(|source| EpochError::NotByNew { epoch, source })?;
        let offered = Tolerance::of(&link_policy, &self.cluster)?;
        let required = self.required_of(&members, offered, document.attributes())?;
        if offered.to_forge < required.to_forge {
            return Err(EpochError::WeakerSet {
                epoch,
                threshold: offered.to_forge,
                required: required.to_forge,
            });
        }
        let policy = link_policy.with_overlap(&self.cluster, required.to_fork)?;
        self.link_policy = link_policy;
        self.required = required;
        self.accept(epoch, members, policy);
        Ok(epoch)
    }

    /// What the next set, and the unapproved ones after it, must tolerate.
    fn required_of(
        &self,
        next: &[Member],
        offered: Tolerance,
        attributes: &[u8],
    ) -> Result<Tolerance, EpochError> {
        let approver =
            self.epoch.and_then(|epoch| approver(attributes, &self.cluster, epoch, &self.members, next));
        let required =
            if self.accepts_weaker_sets || approver.is_some_and(|key| self.administrators.contains(&key)) {
                offered
            } else if next.len() > self.members.len() {
                // An approval wears off as the cluster grows again. The larger set does not count yet: it may be half of a replacement.
                Tolerance::of(&self.policy, &self.cluster)?
            } else {
                self.required
            };
        Ok(required.at_most(Tolerance::of(&self.first, &self.cluster)?))
    }

    fn accept(&mut self, epoch: Epoch, members: Vec<Member>, policy: Policy) {
        for member in &members {
            self.nodes.insert(member.node);
            for key in member.public_keys() {
                self.keys.insert(*key, member.node);
            }
        }
        let gone = self.members.iter().filter(|old| members.iter().all(|new| new.key != old.key));
        self.earlier.extend(gone.map(|member| member.key.clone()));
        (self.epoch, self.members, self.policy) = (Some(epoch), members, policy);
    }

    fn check_is_the_policys(&self, epoch: Epoch, members: &[Member]) -> Result<(), EpochError> {
        let named: BTreeSet<_> =
            self.policy.replicas(&self.cluster).map(|one| one.key().to_string()).collect();
        let listed: BTreeSet<_> = members.iter().map(|member| member.key.to_string()).collect();
        if named == listed { Ok(()) } else { Err(EpochError::NotThePolicys { got: epoch }) }
    }

    /// A node that stays keeps both keys and its id. A new node has none that was ever used.
    fn check_unused(&self, epoch: Epoch, members: &[Member]) -> Result<(), EpochError> {
        for member in members {
            let stays = self.members.iter().any(|old| {
                (old.node, &old.key, old.block_key) == (member.node, &member.key, member.block_key)
            });
            let reused = |what| EpochError::Reused { node: member.node, epoch, what };
            if stays {
                continue;
            }
            if member.public_keys().iter().any(|key| self.keys.contains_key(*key)) {
                return Err(reused("a key"));
            }
            if self.nodes.contains(&member.node) {
                return Err(reused("a node id"));
            }
        }
        Ok(())
    }
}

/// How many members of the replicas' group must lie to defeat a rule of k of n.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Tolerance {
    /// To certify a false checkpoint by themselves: k.
    to_forge: usize,
    /// To get two histories certified: 2k − n.
    to_fork: usize,
}

impl Tolerance {
    fn of(policy: &Policy, cluster: &ClusterOrigin) -> Result<Self, ReplaceError> {
        let (threshold, size) = policy.replica_rule(cluster)?;
        Ok(Self { to_forge: threshold, to_fork: threshold.saturating_mul(2).saturating_sub(size) })
    }

    fn at_most(self, limit: Self) -> Self {
        Self { to_forge: self.to_forge.min(limit.to_forge), to_fork: self.to_fork.min(limit.to_fork) }
    }
}

/// What an administrator signs, for the origin of `_system`, to approve that the set after that of `epoch` lacks `node`.
///
/// ```text
/// H("removal\n" ‖ epoch u64 ‖ node id u64)
/// ```
#[must_use]
pub fn removal_subject(epoch: Epoch, node: NodeId) -> Hash {
    sha256(&[b"removal\n", &epoch.get().to_be_bytes(), &node.to_be_bytes()])
}

/// The ID of the key that approved the change from `old`, the set of `epoch`, to `new`. An approval covers one removal, and no
/// other change of the members.
fn approver(
    attributes: &[u8],
    cluster: &ClusterOrigin,
    epoch: Epoch,
    old: &[Member],
    new: &[Member],
) -> Option<Hash> {
    let removed = old.iter().find(|member| !new.contains(member))?;
    if !old.iter().filter(|member| *member != removed).eq(new) {
        return None;
    }
    let signature = AdminSignature::decode(attributes).ok()?;
    signature.verify(&cluster.ledger(&LedgerName::system()), &removal_subject(epoch, removed.node)).ok()
}
