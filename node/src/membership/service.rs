//! The requests of operators and joining nodes.
//!
//! Contract: every change of the members is judged on the leader, one at a time, on a state that has
//! everything agreed on before ([`Consensus::read_barrier`]), and becomes one transaction that is conditional
//! on the epoch. So if two operators decide on the same state, one of them is refused. A request is answered
//! when its transaction is applied; the [driver](super::driver) does the rest. Repeating a request that is in
//! progress or done is no error, so a caller that was interrupted asks again.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    position::{Epoch, Micros, NodeId},
    precondition::Precondition,
    system::{
        change::{ChangeError, MemberPlan, node_write},
        hardening::{AdminSignature, HardeningError},
    },
};
use quorate_ledger::{
    outcome::{Rejection, RequestOutcome},
    registry::{
        COSIGNERS_KEY, InvitationRecord, NodeRecord, NodeState, Registry, SECRET_LEN, invitation_key,
    },
};
use quorate_proto::peer::v1 as pb;
use tokio::sync::{Mutex, MutexGuard, watch};
use zeroize::Zeroizing;

use super::{
    archive, certifiable,
    known_peers::is_removal_pending,
    plan::{Situation, Step, awaiting_certificate, list},
    proposer::Proposer,
    refusal::Refusal,
};
use crate::{
    consensus::{Consensus, Membership, Role, Status},
    context::NodeContext,
    peer::Joined,
    sequencer::{Sequencer, SubmitError},
    signer::Signer,
    store::faults::StoreFault,
};

/// How long a leadership transfer may take.
const HAND_OVER: Duration = Duration::from_secs(10);

/// How long a change waits for the signatures of the present epoch. After a start, nodes take a second or two to get them from
/// each other.
const SIGNATURES: Duration = Duration::from_secs(3);
const LOOK_FOR_SIGNATURES: Duration = Duration::from_millis(50);

/// Answers the requests of operators and joining nodes. Cheap to clone.
#[derive(Clone)]
pub struct MembershipService(Arc<Inner>, Option<Arc<AdminSignature>>);

struct Inner {
    node: NodeContext,
    consensus: Consensus,
    sequencer: Sequencer,
    signer: Signer,
    /// Held while a change is judged and committed.
    judging: Mutex<()>,
    /// What the driver is doing, or waiting for.
    doing: watch::Sender<String>,
    /// The newest epoch known to be certified.
    certified: AtomicU64,
    drained: AtomicBool,
}

/// A committed invitation.
#[derive(Debug, Clone)]
pub struct Invited {
    /// The id that is reserved for the node.
    pub node: NodeId,
    /// When it expires.
    pub expires_at: Micros,
}

impl MembershipService {
    #[must_use]
    pub fn new(node: &NodeContext, consensus: &Consensus, sequencer: &Sequencer, signer: &Signer) -> Self {
        Self(
            Arc::new(Inner {
                node: node.clone(),
                consensus: consensus.clone(),
                sequencer: sequencer.clone(),
                signer: signer.clone(),
                judging: Mutex::default(),
                doing: watch::Sender::new(String::new()),
                certified: AtomicU64::new(0),
                drained: AtomicBool::new(false),
            }),
            None,
        )
    }

    /// A handle that proposes its changes with an administrator's signature.
    pub(crate) fn signed_with(&self, signature: Option<Arc<AdminSignature>>) -> Self {
        Self(Arc::clone(&self.0), signature)
    }

    pub(crate) fn proposer(&self) -> Proposer<'_> {
        Proposer { sequencer: &self.0.sequencer, clock: &self.0.node.clock, signature: self.1.as_deref() }
    }

    pub(crate) fn node(&self) -> &NodeContext {
        &self.0.node
    }

    pub(crate) fn consensus(&self) -> &Consensus {
        &self.0.consensus
    }

    pub(crate) fn sequencer(&self) -> &Sequencer {
        &self.0.sequencer
    }

    pub(crate) fn signer(&self) -> &Signer {
        &self.0.signer
    }

    /// The registry as of the last applied block.
    #[must_use]
    pub fn registry(&self) -> Arc<Registry> {
        Arc::clone(&self.0.node.state.view().cluster().registry)
    }

    pub(crate) fn status(&self) -> Status {
        self.0.consensus.status().borrow().clone()
    }

    pub(crate) fn leads(&self) -> bool {
        self.0.consensus.status().borrow().role == Role::Leader
    }

    /// What the leader is doing about the members; empty if this node does not lead.
    #[must_use]
    pub fn doing(&self) -> String {
        // A new leader must not report a removal as done before its driver has run: the node may still have to sign.
        let (registry, certified) = (self.registry(), Epoch::new(self.0.certified.load(Ordering::Relaxed)));
        let is_pending = registry.nodes().values().any(|node| is_removal_pending(&registry, node, certified));
        match self.leads() {
            false => String::new(),
            true if is_pending => awaiting_certificate(&registry),
            true => self.0.doing.borrow().clone(),
        }
    }

    pub(crate) fn says(&self, words: String) {
        self.0.doing.send_if_modified(|doing| {
            let is_new = *doing != words;
            if is_new {
                if !words.is_empty() {
                    tracing::info!("members: {words}");
                }
                *doing = words;
            }
            is_new
        });
    }

    /// The founders' cluster file, for a node that joins.
    ///
    /// # Errors
    /// It cannot be written as TOML.
    pub fn cluster_file(&self) -> Result<String, toml::ser::Error> {
        toml::to_string(&self.0.node.cluster.founders_file())
    }

    /// Whether an operator drained this node: no new requests should be sent to it.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.0.drained.load(Ordering::Relaxed)
    }

    /// Whether the beginning of the current epoch is certified, as far as this node knows. If so, that is durable here.
    pub(crate) async fn is_certified(&self) -> Result<bool, StoreFault> {
        let view = self.0.node.state.view();
        let epoch = view.cluster().epoch;
        if self.0.certified.load(Ordering::Relaxed) >= epoch.get() {
            return Ok(true);
        }
        let (Some(size), Some(system)) = (view.epoch_size(epoch)?, view.system()) else {
            return Ok(epoch == Epoch::new(0));
        };
        let certified = self.0.signer.keep_epoch(system, size).await?;
        if certified {
            self.0.certified.fetch_max(epoch.get(), Ordering::Relaxed);
        }
        Ok(certified)
    }

    /// The next step, as this node sees it.
    pub(crate) async fn next_step(&self) -> Result<Step, StoreFault> {
        let certified = self.is_certified().await?;
        let registry = self.registry();
        Ok(match self.look(&registry, certified, |situation| situation.next()) {
            Step::Nothing if !self.unrecorded(&registry).is_empty() => Step::RecordMoves,
            step @ Step::Retire(_) => {
                self.obstacle(&registry).await.map_or(step, |why| Step::Wait(format!("waiting: {why}")))
            }
            step => step,
        })
    }

    async fn obstacle(&self, after: &Registry) -> Option<String> {
        certifiable::obstacle(&self.0.node, &self.0.signer, after).await
    }

    fn look<T>(&self, registry: &Registry, certified: bool, see: impl FnOnce(&Situation<'_>) -> T) -> T {
        let status = self.status();
        let progress = self.0.consensus.replication();
        see(&Situation {
            me: self.0.node.id,
            registry,
            membership: &status.membership,
            certified,
            progress: &progress,
            last: status.last_log_index.unwrap_or(0),
            purged: status.purged.map(|id| id.index),
        })
    }

    /// Held while a change is judged and committed.
    pub(crate) async fn alone(&self) -> MutexGuard<'_, ()> {
        self.0.judging.lock().await
    }

    /// Refuses if this node does not lead, and makes sure that it has seen everything agreed on before.
    pub(crate) async fn lead(&self) -> Result<Arc<Registry>, Refusal> {
        let status = self.status();
        if status.role != Role::Leader {
            return Err(SubmitError::NotLeader { leader: status.leader.map(NodeId::new) }.into());
        }
        self.0.consensus.read_barrier().await?;
        let registry = self.registry();
        if registry.cosigners().is_none() {
            return Err(SubmitError::NotFounded.into());
        }
        Ok(registry)
    }

    /// Reserves the next id for a node that will show this secret.
    ///
    /// # Errors
    /// [`Refusal`].
    pub async fn invite(&self, secret: &[u8; SECRET_LEN], valid_ms: u64) -> Result<Invited, Refusal> {
        let _one_at_a_time = self.0.judging.lock().await;
        let registry = self.lead().await?;
        let now = self.proposer().now();
        let record_for = |node| InvitationRecord::new(&self.0.node.cluster.id, node, secret, now, valid_ms);
        // A signed request fixes the time, so a repeat after a timeout is recognised by its record.
        if let Some((node, record)) =
            registry.invitations().iter().find(|(node, one)| **one == record_for(**node))
        {
            return Ok(Invited { node: *node, expires_at: Micros::new(record.expires_at) });
        }
        let node = NodeId::new(registry.highest_id().get().saturating_add(1));
        let record = record_for(node);
        self.write(&registry, vec![(invitation_key(node), record.encode_to_vec())]).await?;
        Ok(Invited { node, expires_at: Micros::new(record.expires_at) })
    }

    /// Registers an invited node and returns the log secret, also if it was registered before with this very
    /// record.
    ///
    /// # Errors
    /// [`Refusal`].
    pub async fn register(&self, record: &NodeRecord) -> Result<Zeroizing<[u8; 32]>, Refusal> {
        let _one_at_a_time = self.0.judging.lock().await;
        let registry = self.lead().await?;
        let id = NodeId::new(record.node_id);
        match registry.node(id) {
            Some(known) if known.standing() == NodeState::Removed => {
                return Err(ChangeError::Removed { node: id, epoch: known.removed_in_epoch }.into());
            }
            Some(known) if known.in_state(NodeState::Joining) == *record => {}
            Some(_) => {
                return Err(Refusal::State(format!(
                    "node {id} registered before with other keys or another data directory: an invitation is for one \
                     node, once; ask for a new one"
                )));
            }
            None => match self.write(&registry, vec![node_write(record)]).await {
                // The key of the invitation signs in an administrator's place.
                Err(Refusal::Hardening(HardeningError::SignatureRequired { .. })) => {
                    return Err(Refusal::Rules(format!(
                        "the secret is not that of the invitation for node {id}, or the invitation is older than the \
                         cluster's hardening: ask for a new one"
                    )));
                }
                written => written?,
            },
        }
        Ok(self.0.signer.log_secret())
    }

    /// Makes a node that has caught up a member. Returns the epoch that is then in force.
    ///
    /// # Errors
    /// [`Refusal`].
    pub async fn promote(&self, node: NodeId, expected: u64) -> Result<Epoch, Refusal> {
        let _one_at_a_time = self.0.judging.lock().await;
        let registry = self.lead().await?;
        self.admit(&registry, node, &planning(&registry, expected).promote(node)?).await
    }

    /// Makes one node a member and removes another, in one step. Returns the epoch that is then in force.
    ///
    /// # Errors
    /// [`Refusal`].
    pub async fn replace(&self, old: NodeId, new: NodeId, expected: u64) -> Result<Epoch, Refusal> {
        let _one_at_a_time = self.0.judging.lock().await;
        let registry = self.lead().await?;
        self.admit(&registry, new, &planning(&registry, expected).replace(old, new)?).await
    }

    /// Commits the records that make `node` a member, if it has caught up and the voters would then have a quorum.
    async fn admit(
        &self,
        registry: &Registry,
        node: NodeId,
        records: &[NodeRecord],
    ) -> Result<Epoch, Refusal> {
        if records.is_empty() {
            return Ok(registry.epoch());
        }
        self.may_change().await?;
        self.has_caught_up(registry, node)?;
        self.keeps_quorum(&with_records(registry, records)).await?;
        self.change(registry, records).await
    }

    /// Transfers leadership, to the voter that has got furthest if none is named. Returns the new leader.
    ///
    /// # Errors
    /// [`Refusal`].
    pub async fn hand_over(&self, to: Option<NodeId>) -> Result<NodeId, Refusal> {
        let registry = self.lead().await?;
        let status = self.status();
        let me = self.0.node.id;
        let heirs: BTreeSet<u64> = match to {
            Some(to) if to == me => return Ok(me),
            Some(to) if status.membership.is_voter(to.get()) => BTreeSet::from([to.get()]),
            Some(to) => {
                planning(&registry, 0).present(to)?;
                return Err(Refusal::State(format!("node {to} does not vote, and cannot lead")));
            }
            None => voters(&status.membership).into_iter().filter(|id| *id != me.get()).collect(),
        };
        let heir = self.look(&registry, true, |situation| {
            let close = heirs.iter().copied().filter(|id| situation.is_close(*id));
            close.filter(|id| !self.0.consensus.is_deposed(*id)).max_by_key(|id| situation.reached(*id))
        });
        let Some(heir) = heir else {
            return Err(Refusal::State(format!(
                "no voter among {} answers and has caught up: nobody can take over",
                list(heirs)
            )));
        };
        let failed = |error: crate::consensus::MembershipError| Refusal::System(error.to_string());
        self.0.consensus.transfer_leadership(heir).await.map_err(failed)?;
        let mut status = self.0.consensus.status();
        let led = status.wait_for(|status| status.leader == Some(heir));
        match tokio::time::timeout(HAND_OVER, led).await {
            Ok(Ok(_)) => Ok(NodeId::new(heir)),
            _ => Err(Refusal::Timeout(format!(
                "node {heir} does not lead after {HAND_OVER:?}: `quorate status` shows who does"
            ))),
        }
    }

    /// Marks this node as not ready for new requests, or as ready again. If it leads, draining it transfers
    /// leadership.
    ///
    /// # Errors
    /// [`Refusal`] if leadership could not be transferred: the node is drained nevertheless.
    pub async fn drain(&self, drain: bool) -> Result<(), Refusal> {
        self.0.drained.store(drain, Ordering::Relaxed);
        self.0.consensus.stand_for_election(!drain);
        if drain && self.leads() {
            let handed = self.hand_over(None).await;
            // Another node may have been elected meanwhile.
            if self.leads() {
                handed?;
            }
        }
        Ok(())
    }

    /// Refuses a change while another one is under way.
    pub(super) async fn may_change(&self) -> Result<(), Refusal> {
        let is_free = |certified| match self.look(&self.registry(), certified, |situation| situation.next()) {
            // These do not change who votes or cosigns.
            Step::Nothing | Step::AddLearner(_) | Step::Readdress(_) | Step::Forget(_) => Ok(()),
            step => Err(Refusal::UnderWay(step.words())),
        };
        // If nothing but signatures can be missing, nobody else is changing anything.
        let patience = if is_free(true).is_ok() { SIGNATURES } else { Duration::ZERO };
        is_free(self.is_certified_within(patience).await?)
    }

    async fn is_certified_within(&self, patience: Duration) -> Result<bool, StoreFault> {
        for _ in 0..patience.as_millis() / LOOK_FOR_SIGNATURES.as_millis() {
            if self.is_certified().await? {
                return Ok(true);
            }
            tokio::time::sleep(LOOK_FOR_SIGNATURES).await;
        }
        self.is_certified().await
    }

    fn has_caught_up(&self, registry: &Registry, node: NodeId) -> Result<(), Refusal> {
        let behind = self.look(registry, true, |situation| {
            if situation.is_close(node.get()) {
                return None;
            }
            let progress = situation.progress.get(&node.get()).copied().unwrap_or_default();
            let lacks = situation.last.saturating_sub(progress.reached());
            Some(match progress.silence {
                None => "it has not answered yet".to_owned(),
                Some(silence) => {
                    format!(
                        "it has yet to apply {lacks} entries, and last answered {} ms ago",
                        silence.as_millis()
                    )
                }
            })
        });
        behind.map_or(Ok(()), |why| Err(Refusal::Behind { node, why }))
    }

    /// Refuses if the remaining voters could not commit anything, or if a removal could not be certified.
    pub(super) async fn keeps_quorum(&self, after: &Registry) -> Result<(), Refusal> {
        let mut problem = self.look(after, true, |situation| {
            let voters: BTreeSet<u64> = situation.in_state(NodeState::Member).collect();
            if voters.is_empty() {
                return Some("no voter would be left".to_owned());
            }
            situation.lost_quorum(&voters)
        });
        if problem.is_none() && after.nodes().values().any(|node| node.standing() == NodeState::Leaving) {
            problem = self.obstacle(after).await;
        }
        problem.map_or(Ok(()), |problem| Err(Refusal::Quorum(problem)))
    }

    /// Commits these records and the cosigner set that follows from them.
    pub(super) async fn change(&self, registry: &Registry, records: &[NodeRecord]) -> Result<Epoch, Refusal> {
        self.write(registry, set_change(registry, records)).await?;
        Ok(Epoch::new(registry.epoch().get().saturating_add(1)))
    }

    /// Commits documents if the epoch is still the one of this registry.
    pub(super) async fn write(
        &self,
        registry: &Registry,
        documents: Vec<(Vec<u8>, Vec<u8>)>,
    ) -> Result<(), Refusal> {
        self.write_with_attributes(registry, documents, Bytes::new()).await
    }

    /// The same, with attributes for the first document.
    pub(super) async fn write_with_attributes(
        &self,
        registry: &Registry,
        documents: Vec<(Vec<u8>, Vec<u8>)>,
        attributes: Bytes,
    ) -> Result<(), Refusal> {
        let expected = registry.epoch().get();
        let unchanged = vec![Precondition::at_revision(COSIGNERS_KEY, expected)];
        match self.proposer().submit_with_attributes(documents, attributes, unchanged).await? {
            RequestOutcome::Committed(_) | RequestOutcome::Known { .. } => Ok(()),
            RequestOutcome::Rejected(Rejection::Precondition { .. }) => {
                Err(ChangeError::Epoch { expected, found: self.registry().epoch().get() }.into())
            }
            RequestOutcome::Rejected(Rejection::Malformed { problem, .. }) => Err(Refusal::Rules(problem)),
            RequestOutcome::Rejected(rejection) => Err(Refusal::Rules(rejection.to_string())),
        }
    }

    /// `peer` was invited and asks to be registered with this record, which is not checked yet.
    pub(crate) async fn join(&self, peer: NodeId, record: Bytes) -> Joined {
        let record = match NodeRecord::decode(record) {
            Ok(record) if record.node_id == peer.get() => record,
            Ok(record) => {
                return Joined::Refused(format!("node_id is {}, and node {peer} is calling", record.node_id));
            }
            Err(error) => return Joined::Refused(format!("record: {error}")),
        };
        if let Some(why) = self.0.sequencer.too_old(peer) {
            return Joined::Refused(why);
        }
        match self.register(&record).await {
            Ok(secret) => Joined::Registered(secret),
            Err(Refusal::Submit(SubmitError::NotLeader { leader })) => {
                Joined::NotLeader(leader.map_or(0, NodeId::get))
            }
            // It may have been registered: asking again finds out.
            Err(Refusal::Submit(_) | Refusal::Read(_)) => Joined::NotLeader(0),
            Err(refusal) => Joined::Refused(refusal.to_string()),
        }
    }

    /// What this node has of the proof of an epoch: the state proof, and cosignatures.
    pub(crate) async fn epoch(&self, epoch: u64) -> (Bytes, Vec<pb::NodeCosignature>) {
        archive::kept(&self.0.node.state.view(), Epoch::new(epoch)).unwrap_or_else(|fault| {
            tracing::error!(%fault, "the proof of an epoch cannot be read");
            (Bytes::new(), Vec::new())
        })
    }
}

/// The writes of the cosigner set that follows from these records, and then of the records.
pub(super) fn set_change(registry: &Registry, records: &[NodeRecord]) -> Vec<(Vec<u8>, Vec<u8>)> {
    let set = (COSIGNERS_KEY.to_vec(), with_records(registry, records).next_set().encode_to_vec());
    std::iter::once(set).chain(records.iter().map(node_write)).collect()
}

pub(super) fn with_records(registry: &Registry, records: &[NodeRecord]) -> Registry {
    records.iter().fold(registry.clone(), |registry, record| registry.with(record.clone()))
}

pub(super) fn planning(registry: &Registry, expected_epoch: u64) -> MemberPlan<'_> {
    MemberPlan { nodes: registry.nodes(), epoch: registry.epoch().get(), expected_epoch }
}

/// The ids of all voters.
fn voters(membership: &Membership) -> BTreeSet<u64> {
    membership.configs.iter().flatten().copied().collect()
}
