//! Verifies checkpoints offline across membership changes (`docs/design/recovery.md`).
//!
//! A checkpoint is accepted if it satisfies the policy, or the same rule for one later cosigner set that an [`EpochChain`] reaches
//! from the policy. The chain is never followed backwards, so keys that were retired before the policy count for nothing. A
//! checkpoint that they signed is accepted only through an [`Anchor`]: an accepted checkpoint that extends it.
//!
//! [`follow_epoch`] verifies a change of the cosigner set. [`one_policy`] makes one policy of one cluster from those that a client is given.

use std::collections::BTreeSet;

use quorate_core::answer::Bundle;
use quorate_core::key::VerifierKey;
use quorate_core::name::{ClusterOrigin, NameError, Origin};
use quorate_core::note::SignedNote;
use quorate_core::policy::{CertifiedCheckpoint, Policy, PolicyError, PolicyFileError, Stale};
use quorate_core::position::Epoch;
use quorate_core::receipt::{Receipt, ReceiptError, VerifiedReceipt};
use quorate_core::system::epochs::{EpochChain, EpochError, EpochLink};
use quorate_proto::convert::{CheckpointParts, ItemParts};
use quorate_proto::v1;

use crate::error::Distrust;
use crate::membership_file::{Anchor, MembershipFile};

/// A checkpoint is cosigned by nodes that neither the policy nor a proven membership change names. It is **not** verified: the
/// nodes may be earlier or later members, or an attacker's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("this policy does not know these signers: {}", names.join(", "))]
#[non_exhaustive]
pub struct UnknownSigners {
    /// The names on their signatures.
    pub names: Vec<String>,
}

/// Why [`Signers::verify_receipt`] refuses a receipt.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptRefusal {
    /// Only the cosignatures could not be verified.
    #[error(transparent)]
    UnknownSigners(#[from] UnknownSigners),
    /// The receipt was altered, or is of another ledger.
    #[error(transparent)]
    Invalid(#[from] ReceiptError),
}

/// A policy, and the later cosigner sets and anchors that membership files add to it.
#[derive(Debug, Clone)]
pub struct Signers {
    given: Policy,
    later: Vec<(Epoch, Policy)>,
    anchors: Vec<Anchor>,
    /// Requires the log's signature and no cosignature.
    logs_only: Policy,
}

impl Signers {
    /// Accepts exactly what the policy accepts, until a file is [added](Self::add).
    #[must_use]
    pub fn new(policy: &Policy) -> Self {
        let logs: String = policy.logs().iter().map(|log| format!("log {}\n", log.key())).collect();
        // The lines of a valid policy parse. If they did not, the policy itself would be the stricter choice.
        let logs_only = Policy::parse(logs + "quorum none\n").unwrap_or_else(|_| policy.clone());
        Self { given: policy.clone(), later: Vec::new(), anchors: Vec::new(), logs_only }
    }

    /// Follows the changes in an untrusted file, from the replicas of the policy on. A file never makes a checkpoint fail that was
    /// accepted without it. Returns whether the file proves the policy's own set, without which it proves no later one.
    ///
    /// # Errors
    /// The first change that is refused. The changes before it, and the anchors, still count.
    pub fn add(&mut self, file: &MembershipFile) -> Result<bool, Distrust> {
        self.anchors.extend_from_slice(file.anchors());
        let Ok(cluster) = cluster_of(&self.given) else { return Ok(false) };
        let mut chain = EpochChain::begin(self.given.clone(), cluster)?;
        for proof in file.epochs() {
            if follow_epoch(&mut chain, proof)?
                && let Some(epoch) = chain.epoch()
                && self.policies().all(|known| known != chain.policy())
            {
                self.later.push((epoch, chain.policy().clone()));
            }
        }
        Ok(chain.epoch().is_some())
    }

    /// The same cosigner sets and anchors for this log alone. The caller must have proven its key.
    ///
    /// # Errors
    /// [`PolicyFileError`] if the key is also that of a cosigner.
    pub fn for_log(&self, log: &VerifierKey) -> Result<Self, PolicyFileError> {
        let later = self.later.iter().map(|(epoch, policy)| Ok((*epoch, policy.with_logs([log])?)));
        Ok(Self {
            later: later.collect::<Result<_, PolicyFileError>>()?,
            anchors: self.anchors.clone(),
            ..Self::new(&self.given.with_logs([log])?)
        })
    }

    /// The policy for the cosigner set that certifies a note. Anchors are not considered.
    fn policy_for(&self, note: &SignedNote) -> Result<&Policy, PolicyError> {
        let not_met = match self.given.certify(note.clone()) {
            Ok(_) => return Ok(&self.given),
            Err(error @ PolicyError::NotMet { .. }) => error,
            Err(error) => return Err(error),
        };
        for (_, policy) in &self.later {
            match policy.certify(note.clone()) {
                Ok(_) => return Ok(policy),
                Err(PolicyError::NotMet { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Err(not_met)
    }

    /// The policy for a cosigner set that certifies all of these notes.
    #[must_use]
    pub fn policy_for_all(&self, notes: &[SignedNote]) -> Option<&Policy> {
        self.policies().find(|policy| notes.iter().all(|note| policy.certify(note.clone()).is_ok()))
    }

    /// The earliest later epoch whose set certifies a note, with its policy. `None` if the given policy does, or if no set does.
    #[must_use]
    pub fn epoch_of(&self, note: &SignedNote) -> Option<(Epoch, &Policy)> {
        let policy = self.policy_for(note).ok()?;
        self.later.iter().find(|(_, later)| later == policy).map(|(epoch, _)| (*epoch, policy))
    }

    /// The later checkpoint through which a note is accepted, if its own cosignatures do not suffice.
    #[must_use]
    pub fn anchor_of(&self, note: &SignedNote) -> Option<CertifiedCheckpoint> {
        if !matches!(self.policy_for(note), Err(PolicyError::NotMet { .. })) {
            return None;
        }
        let later = self.anchors.iter().filter_map(|anchor| anchor.extending(note.checkpoint()));
        // An honest file has one anchor for a checkpoint. The limit bounds the signatures that a hostile one has checked.
        later.take(8).find_map(|later| self.policy_for(later).ok()?.certify(later.clone()).ok())
    }

    /// Verifies a note. If it is accepted through an [anchor](Self::anchor_of), the result has no cosigners and no
    /// time: the anchor's time would claim that the ledger had not grown by then.
    ///
    /// # Errors
    /// [`PolicyError::NotMet`] if no single set has a quorum; another error if the note is invalid.
    pub fn certify(&self, note: SignedNote) -> Result<CertifiedCheckpoint, PolicyError> {
        self.accepting(&note)?.certify(note)
    }

    /// Verifies a receipt.
    ///
    /// # Errors
    /// [`ReceiptRefusal`].
    pub fn verify_receipt(&self, receipt: &Receipt) -> Result<VerifiedReceipt, ReceiptRefusal> {
        let error = match self.accepting(receipt.note()) {
            Ok(policy) => return Ok(receipt.verify(policy)?),
            Err(error) => error,
        };
        let unknown = self.unknown(receipt.note()).ok_or(ReceiptError::Policy(error))?;
        receipt.verify(&self.logs_only)?;
        Err(unknown.into())
    }

    /// Applies [`Policy::check_age`] with the cosigner set that certifies a checkpoint. One that is accepted only through an
    /// anchor is undated.
    pub fn check_age(&self, certified: &CertifiedCheckpoint, now: u64, limit_secs: u64) -> Result<(), Stale> {
        self.policy_for(certified.note()).or(Err(Stale::Undated))?.check_age(certified, now, limit_secs)
    }

    /// The unknown nodes that cosigned a note, if it lacks nothing but a quorum.
    #[must_use]
    pub fn unknown(&self, note: &SignedNote) -> Option<UnknownSigners> {
        if !matches!(self.accepting(note), Err(PolicyError::NotMet { .. })) {
            return None;
        }
        let origin = Origin::parse(&note.checkpoint().origin).ok()?;
        let lines = note.signatures().iter().map(|line| line.name());
        let nodes: BTreeSet<&str> = lines.filter(|name| origin.cluster().node_of(name).is_some()).collect();
        // Once a file has proven later sets, a note with too few signatures for any of them is not explained by a change.
        let cosignatures = note.signatures().len().saturating_sub(1);
        if !self.later.is_empty() && self.policies().all(|policy| cosignatures < policy.threshold()) {
            return None;
        }
        // By name: node ids are never reused, so another key under a known name is not a change of membership.
        let is_unknown = |name: &&str| self.policies().flat_map(Policy::keys).all(|key| key.name() != *name);
        let names: Vec<String> = nodes.into_iter().filter(is_unknown).map(str::to_owned).collect();
        (!names.is_empty()).then_some(UnknownSigners { names })
    }

    /// A policy with the same logs that requires no cosignature. It tells an altered proof from one with unknown signers, but
    /// **proves nothing**, because every node that ever was a member holds the log keys.
    #[must_use]
    pub const fn logs_only(&self) -> &Policy {
        &self.logs_only
    }

    fn policies(&self) -> impl Iterator<Item = &Policy> {
        [&self.given].into_iter().chain(self.later.iter().map(|(_, policy)| policy))
    }

    fn accepting(&self, note: &SignedNote) -> Result<&Policy, PolicyError> {
        self.policy_for(note).or_else(|error| self.anchor_of(note).map(|_| &self.logs_only).ok_or(error))
    }
}

/// Moves the chain on, and returns whether it did: changes before the set that the policy names are skipped.
pub fn follow_epoch(chain: &mut EpochChain, proof: &v1::EpochProof) -> Result<bool, Distrust> {
    let has_begun = chain.epoch().is_some();
    match chain.follow(link(proof)?) {
        Ok(_) => Ok(true),
        Err(EpochError::NotByOld { .. } | EpochError::NotThePolicys { .. } | EpochError::NotByNew { .. })
            if !has_begun =>
        {
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

/// Reads a change from the wire; it is not verified yet.
fn link(proof: &v1::EpochProof) -> Result<EpochLink, Distrust> {
    let missing = |part| Distrust::Missing { part };
    let checkpoint = proof.checkpoint.clone().ok_or_else(|| missing("the checkpoint of an epoch"))?;
    let parts = CheckpointParts::try_from(checkpoint).map_err(|error| error.within("checkpoint"))?;
    let item = proof.item.clone().ok_or_else(|| missing("the cosigner set of an epoch"))?;
    let item = ItemParts::try_from(item).map_err(|error| error.within("item"))?;
    let note = SignedNote::parse(&parts.note).map_err(|error| Distrust::Policy(error.into()))?;
    let bundle = Bundle {
        commit: Some(parts.commit),
        state_proofs: vec![proof.state_proof.to_vec()],
        contents: item.contents.into_iter().collect(),
        ..Bundle::default()
    };
    Ok(EpochLink { note, bundle })
}

/// Why policies cannot be used as the policy of one cluster.
#[derive(Debug, thiserror::Error)]
pub enum ClusterPolicyError {
    /// The policies differ in more than their logs.
    #[error("the policies do not have the same cosigners and quorum")]
    DifferentQuorums,
    /// The combined policy is invalid.
    #[error(transparent)]
    Invalid(#[from] PolicyFileError),
    /// The name of a log is not the origin of a ledger.
    #[error(transparent)]
    Origin(#[from] NameError),
    /// The policy lists no log.
    #[error("it lists no log")]
    NoLog,
    /// The logs belong to different clusters.
    #[error("its logs belong to two clusters, {0} and {1}")]
    TwoClusters(ClusterOrigin, ClusterOrigin),
}

/// One policy for the logs and administrators of all of these.
pub fn one_policy(policies: &[Policy]) -> Result<Option<Policy>, ClusterPolicyError> {
    let Some((first, others)) = policies.split_first() else { return Ok(None) };
    if others.is_empty() {
        return Ok(Some(first.clone()));
    }
    if !others.iter().all(|other| first.has_same_rules(other)) {
        return Err(ClusterPolicyError::DifferentQuorums);
    }
    Ok(Some(first.merge(others)?))
}

/// The cluster that the logs of a policy belong to. All of them must belong to the same one.
pub fn cluster_of(policy: &Policy) -> Result<ClusterOrigin, ClusterPolicyError> {
    let mut clusters = policy.logs().iter().map(|log| {
        let origin = Origin::parse(log.key().name());
        origin.map(|origin| origin.cluster().clone())
    });
    let first = clusters.next().ok_or(ClusterPolicyError::NoLog)??;
    for cluster in clusters {
        let cluster = cluster?;
        if cluster != first {
            return Err(ClusterPolicyError::TwoClusters(first, cluster));
        }
    }
    Ok(first)
}
