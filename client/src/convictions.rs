//! The nodes that are proven to have lied, whose cosignatures no longer count.
//!
//! The client verifies all evidence itself, whether it found the evidence or a replica sent it. The policy does not change:
//! a response must satisfy it without the convicted keys. Receipts, stored checkpoints and membership changes are not affected.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use quorate_base::time::clock::Stopwatch;
use quorate_core::block::BlockPublicKey;
use quorate_core::evidence::{Evidence, NodeKeys};
use quorate_core::name::ClusterOrigin;
use quorate_core::note::NoteSignature;
use quorate_core::policy::{Policy, PolicyError};
use quorate_core::position::NodeId;
use quorate_core::system::epochs::Member;
use quorate_proto::v1;
use tokio::task::JoinHandle;

use crate::error::TrustError;
use crate::routing::Replicas;
use crate::transport::{Replica, Rpc as _};
use crate::trust::TrustStore;

/// How long a replica may take to accept or to list evidence.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How often all replicas are asked for evidence. The one that the client usually asks may be the culprit.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct Convictions {
    cluster: ClusterOrigin,
    store: Arc<dyn TrustStore>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The keys of the current replicas.
    keys: Vec<NodeKeys>,
    /// Their proven client addresses.
    addresses: Vec<(NodeId, String)>,
    /// The evidence against each convicted node. Node ids are never reused.
    convicted: BTreeMap<NodeId, String>,
    /// The last submission against each node.
    submissions: BTreeMap<NodeId, JoinHandle<()>>,
    polled: Stopwatch,
}

impl Convictions {
    pub(crate) fn new(policy: &Policy, cluster: &ClusterOrigin, store: Arc<dyn TrustStore>) -> Arc<Self> {
        let keys =
            policy.replicas(cluster).map(|replica| NodeKeys { cosigner: replica.key().clone(), block: None });
        let state = State {
            keys: keys.collect(),
            addresses: Vec::new(),
            convicted: BTreeMap::new(),
            submissions: BTreeMap::new(),
            polled: Stopwatch::start(),
        };
        Arc::new(Self { cluster: cluster.clone(), store, state: Mutex::new(state) })
    }

    /// Reads the stored convictions of a policy's replicas.
    pub(crate) fn load(&self, policy: &Policy) -> Result<(), TrustError> {
        for name in policy.replicas(&self.cluster).map(|replica| replica.key().name()) {
            let stored = self.cluster.node_of(name).zip(self.store.load_conviction(name)?);
            self.state().convicted.extend(stored);
        }
        Ok(())
    }

    /// Returns a note without the signature lines of convicted nodes. It is borrowed if it has no such line.
    pub(crate) fn strip<'a>(&self, note: &'a str) -> Cow<'a, str> {
        let convicted: Vec<NodeId> = self.state().convicted.keys().copied().collect();
        let is_convicted = |line: &str| {
            let signer =
                NoteSignature::parse(line.trim_end()).and_then(|line| self.cluster.node_of(line.name()));
            signer.is_some_and(|node| convicted.contains(&node))
        };
        if convicted.is_empty() || !note.lines().any(is_convicted) {
            return Cow::Borrowed(note);
        }
        note.split_inclusive('\n').filter(|line| !is_convicted(line)).collect()
    }

    /// Marks the convicted nodes among the signers that an error reports as missing.
    pub(crate) fn explain(&self, policy: &Policy, mut error: PolicyError) -> PolicyError {
        let PolicyError::NotMet { missing, .. } = &mut error else { return error };
        for name in missing {
            let replica =
                policy.replicas(&self.cluster).find(|replica| replica.name().as_bytes() == name.as_bytes());
            let node = replica.and_then(|replica| self.cluster.node_of(replica.key().name()));
            if node.is_some_and(|node| self.state().convicted.contains_key(&node)) {
                name.push_str(" (convicted)");
            }
        }
        error
    }

    /// Acts on evidence that this client found, and submits it in the background.
    pub(crate) fn report(&self, evidence: &Evidence, replicas: &Replicas) {
        for node in self.convict(evidence) {
            self.submit(node, evidence.to_json(), replicas);
        }
    }

    /// Takes in the proven members, and the evidence that a replica listed with them.
    pub(crate) fn update(self: &Arc<Self>, members: &[Member], listed: &[String], replicas: &Replicas) {
        if !members.is_empty() {
            let keys = |member: &Member| NodeKeys {
                cosigner: member.key().clone(),
                block: BlockPublicKey::from_bytes(member.block_key()).ok(),
            };
            let mut state = self.state();
            state.keys = members.iter().map(keys).collect();
            state.addresses = members.iter().map(|it| (it.node(), it.client_address().to_owned())).collect();
        }
        let confirmed = self.convict_listed(listed);
        for node in members.iter().map(Member::node) {
            let Some(evidence) = self.state().convicted.get(&node).cloned() else { continue };
            replicas.all().iter().filter(|it| it.node() == Some(node)).for_each(|it| replicas.avoid(it));
            if !confirmed.contains(&node) {
                self.submit(node, evidence, replicas);
            }
        }
        let mut state = self.state();
        if state.polled.elapsed() >= POLL_INTERVAL {
            state.polled = Stopwatch::start();
            for replica in replicas.all() {
                tokio::spawn(Arc::clone(self).poll(replica));
            }
        }
    }

    /// The replicas to submit evidence to. The user may have named only the culprit, so the proven members are added.
    pub(crate) fn recipients(&self, replicas: &Replicas) -> Vec<Arc<Replica>> {
        let addresses = self.state().addresses.clone();
        for (node, address) in addresses {
            replicas.add_member(node, &address);
        }
        replicas.all()
    }

    /// Waits for the submissions that are in progress.
    pub(crate) async fn flush(&self) {
        let submissions = std::mem::take(&mut self.state().submissions);
        join_all(submissions.into_values()).await;
    }

    async fn poll(self: Arc<Self>, replica: Arc<Replica>) {
        let request = v1::ListEpochsRequest { from_epoch: u64::MAX, limit: 0 };
        if let Ok(response) = request.probe(&replica, TIMEOUT).await {
            self.convict_listed(&response.evidence);
        }
    }

    /// Evidence that cannot be verified is ignored, because it may concern a node that is not a member yet.
    fn convict_listed(&self, listed: &[String]) -> Vec<NodeId> {
        let limit = self.state().keys.len();
        let parsed = listed.iter().take(limit).filter_map(|json| Evidence::parse_submitted(json).ok());
        parsed.flat_map(|evidence| self.convict(&evidence)).collect()
    }

    /// Verifies evidence, and returns the nodes that it convicts.
    pub(crate) fn convict(&self, evidence: &Evidence) -> Vec<NodeId> {
        let keys = self.state().keys.clone();
        let culprits = evidence.convicts(&self.cluster, &keys).unwrap_or_default();
        for node in &culprits {
            let json = evidence.to_json();
            let is_new = self.state().convicted.insert(*node, json.clone()).is_none();
            if is_new {
                // If this fails, the next process learns of the conviction from the replicas.
                self.store.store_conviction(&self.cluster.node(*node), &json).ok();
            }
        }
        culprits
    }

    fn submit(&self, node: NodeId, evidence: String, replicas: &Replicas) {
        let recipients = self.recipients(replicas);
        let mut state = self.state();
        if state.submissions.get(&node).is_none_or(JoinHandle::is_finished) {
            let request = v1::SubmitEvidenceRequest { evidence };
            let submission = tokio::spawn(async move {
                join_all(recipients.iter().map(|replica| request.clone().probe(replica, TIMEOUT))).await;
            });
            state.submissions.insert(node, submission);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
