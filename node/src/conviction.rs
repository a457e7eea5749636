//! Convicts the nodes that evidence proves guilty, and isolates them (docs/security.md, "Convictions").
//!
//! A convicted node is treated as if it had crashed: [`crate::peer`] stops communicating with it, and no quorum changes. Each
//! node verifies the evidence itself, against the keys in its applied state. Raft is not involved, because the leader may be
//! the culprit. A conviction is permanent.
//!
//! The evidence against each node is a record of the log store, which is read before Raft starts. *After a crash* before the
//! record is durable, the node has not confirmed the conviction, so its peers forward the evidence again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use quorate_core::{
    block::BlockPublicKey,
    evidence::{Evidence, EvidenceError, NodeKeys},
    key::VerifierKey,
    position::NodeId,
};
use quorate_ledger::registry::{NodeRecord, NodeState};
use tokio::sync::{
    Mutex,
    broadcast::{self, error::RecvError},
};

use crate::{context::NodeContext, evidence::EvidenceFiles, host, peer::Peers, store::log::LogStore};

/// The key of a record is this prefix and the node id, in big-endian order.
const PREFIX: &[u8] = b"convicted/";

/// How often evidence is sent to a peer that has not confirmed the conviction.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The convictions that a log store holds, with their evidence.
pub(crate) fn recorded(log: &LogStore) -> BTreeMap<NodeId, String> {
    let decode = |(key, evidence): (Vec<u8>, Bytes)| {
        let node = NodeId::new(u64::from_be_bytes(*key.last_chunk()?));
        Some((node, String::from_utf8_lossy(&evidence).into_owned()))
    };
    log.records_with_prefix(PREFIX).into_iter().filter_map(decode).collect()
}

/// The convictions of one node. Clones share them.
#[derive(Clone)]
pub struct Convictions {
    node: NodeContext,
    log: LogStore,
    peers: Peers,
    files: EvidenceFiles,
    /// Held until a new conviction is durable, so that a concurrent submission does not confirm it earlier.
    recording: Arc<Mutex<()>>,
    /// Clients take turns, so that they can occupy only one CPU with verification and cannot delay peers.
    client_turn: Arc<Mutex<()>>,
}

impl Convictions {
    /// Enforces the recorded convictions, and from now on acts on the evidence that this node finds.
    pub(crate) fn start(node: &NodeContext, log: &LogStore, peers: &Peers, files: &EvidenceFiles) -> Self {
        let this = Self {
            node: node.clone(),
            log: log.clone(),
            peers: peers.clone(),
            files: files.clone(),
            recording: Arc::default(),
            client_turn: Arc::default(),
        };
        for (culprit, evidence) in recorded(log) {
            this.isolate(culprit, evidence);
        }
        tokio::spawn(this.clone().submit_found(files.subscribe()));
        this
    }

    /// The convicted nodes that have not been removed, with the evidence against each.
    pub(crate) fn current(&self) -> BTreeMap<NodeId, String> {
        let mut convicted = recorded(&self.log);
        convicted.retain(|node, _| !self.is_removed(*node));
        convicted
    }

    /// [`Self::submit`] for a client.
    pub(crate) async fn submit_for_client(&self, json: String) -> Result<Vec<NodeId>, EvidenceError> {
        let _turn = self.client_turn.lock().await;
        self.submit(json).await
    }

    /// Verifies evidence, and returns the nodes that it convicts once their convictions are durable.
    pub(crate) async fn submit(&self, json: String) -> Result<Vec<NodeId>, EvidenceError> {
        let evidence = Evidence::parse_submitted(&json)?;
        let culprits =
            host::in_place(usize::MAX, || evidence.convicts(&self.node.cluster.origin, &self.keys()))?;
        // A caller that gives up must not release the lock before the record is durable.
        Ok(tokio::spawn(self.clone().convict(culprits, evidence)).await.unwrap_or_default())
    }

    async fn convict(self, culprits: Vec<NodeId>, evidence: Evidence) -> Vec<NodeId> {
        let _recording = self.recording.lock().await;
        // One proof has countless variants, so only the first against each node is stored.
        let new: Vec<NodeId> = culprits.iter().copied().filter(|node| !self.peers.is_banned(*node)).collect();
        if !new.is_empty() {
            let json = evidence.to_json();
            let record =
                |node: &NodeId| ([PREFIX, &node.get().to_be_bytes()].concat(), Bytes::from(json.clone()));
            let durable = self.log.put_records(new.iter().map(record).collect());
            self.files.keep(&evidence);
            new.into_iter().for_each(|culprit| self.isolate(culprit, json.clone()));
            durable.await;
        }
        culprits
    }

    fn isolate(&self, culprit: NodeId, evidence: String) {
        self.peers.ban(culprit);
        if self.is_removed(culprit) {
            return;
        }
        tracing::error!(node = %culprit, "a node is convicted and isolated");
        tokio::spawn(self.clone().forward(culprit, evidence));
        if culprit == self.node.id {
            // This node may be the victim of a stolen key. Stopping sends its clients to the other nodes.
            self.node.health.fail(
                "this node is convicted, because its key signed contradictory statements: keep its files and replace it \
                 (docs/operations/runbook/integrity.md#convicted-node)",
            );
        }
    }

    /// Sends evidence to every peer until that peer confirms the conviction. Nodes may join until the culprit is removed.
    async fn forward(self, culprit: NodeId, evidence: String) {
        let mut confirmed = BTreeSet::new();
        while !self.is_removed(culprit) {
            let pending = self.peers.known().into_iter().filter(|peer| !confirmed.contains(peer));
            let calls: Vec<_> = pending.map(|peer| self.inform(peer, culprit, &evidence)).collect();
            confirmed.extend(futures::future::join_all(calls).await.into_iter().flatten());
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns `peer` if it confirms the conviction.
    async fn inform(&self, peer: NodeId, culprit: NodeId, evidence: &str) -> Option<NodeId> {
        let convicted = self.peers.forward_evidence(peer, evidence.to_owned()).await.ok()?;
        convicted.contains(&culprit.get()).then_some(peer)
    }

    async fn submit_found(self, mut found: broadcast::Receiver<String>) {
        loop {
            match found.recv().await {
                Ok(json) => {
                    if let Err(error) = self.submit(json).await {
                        tracing::warn!(%error, "evidence does not convict a registered node");
                    }
                }
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }

    fn is_removed(&self, node: NodeId) -> bool {
        let view = self.node.state.view();
        view.cluster().registry.node(node).is_some_and(|record| record.standing() == NodeState::Removed)
    }

    /// The keys of all nodes that were ever registered. The cluster file counts only until there are records.
    fn keys(&self) -> Vec<NodeKeys> {
        let view = self.node.state.view();
        let records = view.cluster().registry.nodes();
        if records.is_empty() {
            let members = self.node.cluster.members.values();
            return members
                .map(|it| NodeKeys { cosigner: it.cosigner.clone(), block: Some(it.block_key) })
                .collect();
        }
        let keys = |record: &NodeRecord| {
            let block = BlockPublicKey::try_from(&*record.block_public_key).ok();
            Some(NodeKeys { cosigner: VerifierKey::parse(&record.vkey).ok()?, block })
        };
        records.values().filter_map(keys).collect()
    }
}
