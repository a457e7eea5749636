//! A cluster in one process: real log stores in temporary directories, toy states, and a network that can be cut.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt, StreamExt, future, stream::BoxStream};
use prost::Message;
use quorate_core::hash::{Hash, sha256};
use quorate_proto::peer::v1 as pb;
use tempfile::TempDir;
use tokio::sync::watch;
use tower::BoxError;

use super::toy::{Toy, ToyState};
use crate::{
    consensus::{
        AppendAnswers, BlockGuard, Consensus, ConsensusConfig, Guarded, LogEntry, LogId, Member, NodeId,
        Payload, PeerAnswer, PeerError, PeerTransport, ProposeError, Refusal, Role, StartError,
    },
    store::log::{Identity, LogConfig, LogFault, LogStore},
};

pub(super) const CLUSTER: [u8; 16] = *b"sixteen bytes id";

/// Which nodes run, and which directions are cut.
#[derive(Default)]
pub(super) struct Net {
    running: Mutex<BTreeMap<NodeId, Consensus>>,
    cut: Mutex<BTreeSet<(NodeId, NodeId)>>,
    /// Whose answers to the appends of node 1 stay on their way, whatever is cut meanwhile.
    pub(super) delayed: watch::Sender<BTreeSet<NodeId>>,
    /// The nodes that respond to reads as releases without `sender_confirms` do.
    pub(super) older: Mutex<BTreeSet<NodeId>>,
    /// The time that each KiB of an append request takes to reach a node.
    pub(super) time_per_kib: Mutex<BTreeMap<NodeId, Duration>>,
    pub(super) delivered: Mutex<BTreeMap<NodeId, u64>>,
    /// After how many pieces each transfer of a snapshot is cut; `None`: none is.
    cut_after: Mutex<Option<usize>>,
    /// Bytes of snapshot files that went over the network.
    pub(super) snapshot_bytes: AtomicUsize,
    /// The votes and pre-votes granted since the network was last healed, by voter and candidate.
    pub(super) grants: Mutex<BTreeMap<(NodeId, NodeId), usize>>,
}

impl Net {
    async fn carry(self: Arc<Self>, to: NodeId, request: pb::AppendRequest) -> pb::AppendRequest {
        for _ in 0..request.encoded_len() / 1024 {
            let Some(time) = self.time_per_kib.lock().unwrap().get(&to).copied() else { break };
            tokio::time::sleep(time).await;
            *self.delivered.lock().unwrap().entry(to).or_default() += 1024;
        }
        over_the_wire(&request)
    }

    fn open(&self, from: NodeId, to: NodeId) -> bool {
        !self.cut.lock().unwrap().contains(&(from, to)) && self.running.lock().unwrap().contains_key(&to)
    }

    fn find(&self, from: NodeId, to: NodeId) -> Result<Consensus, PeerError> {
        let gone = || PeerError::Unreachable { node: to, why: "cut or down".to_owned() };
        if !self.open(from, to) {
            return Err(gone());
        }
        self.running.lock().unwrap().get(&to).cloned().ok_or_else(gone)
    }
}

/// One node's end of the network.
struct TestTransport {
    net: Arc<Net>,
    own: NodeId,
}

fn over_the_wire<M: Message + Default>(message: &M) -> M {
    M::decode(message.encode_to_vec().as_slice()).unwrap()
}

fn lost(node: NodeId) -> PeerError {
    PeerError::failed(node, "cut")
}

fn refused(node: NodeId) -> impl Fn(Refusal) -> PeerError {
    move |refusal| PeerError::Failed { node, why: refusal.to_string(), code: Some(refusal.code()) }
}

impl TestTransport {
    /// One question and its answer, if neither direction is cut.
    fn call<Q, A, F>(
        &self,
        node: NodeId,
        request: &Q,
        handle: impl FnOnce(Consensus, NodeId, Q) -> F + Send + 'static,
    ) -> PeerAnswer<A>
    where
        Q: Message + Default + 'static,
        A: Message + Default + 'static,
        F: Future<Output = Result<A, Refusal>> + Send + 'static,
    {
        let (net, own, request) = (Arc::clone(&self.net), self.own, over_the_wire(request));
        async move {
            let target = net.find(own, node)?;
            let answer = handle(target, own, request).await.map_err(refused(node))?;
            if net.open(node, own) { Ok(over_the_wire(&answer)) } else { Err(lost(node)) }
        }
        .boxed()
    }
}

impl PeerTransport for TestTransport {
    fn learn(&self, node: NodeId, member: &Member) {
        assert_eq!(member.peer_address, format!("node-{node}"));
    }

    fn append(
        &self,
        node: NodeId,
        requests: BoxStream<'static, pb::AppendRequest>,
    ) -> PeerAnswer<AppendAnswers> {
        let (net, own) = (Arc::clone(&self.net), self.own);
        async move {
            let target = net.find(own, node)?;
            let (there, delayed) = (Arc::clone(&net), net.delayed.subscribe());
            let link = Arc::clone(&net);
            let requests = requests
                .take_while(move |_| future::ready(there.open(own, node)))
                .then(move |request| Arc::clone(&link).carry(node, request));
            let answers = target.inbound().append(own, requests.boxed()).map(move |answer| {
                let answer = answer.map_err(refused(node))?;
                if net.open(node, own) { Ok(over_the_wire(&answer)) } else { Err(lost(node)) }
            });
            let arrived = answers.then(move |answer| {
                let mut delayed = delayed.clone();
                async move {
                    delayed.wait_for(|delayed| own != 1 || !delayed.contains(&node)).await.ok();
                    answer
                }
            });
            Ok(arrived.boxed())
        }
        .boxed()
    }

    fn delivered_bytes(&self, node: NodeId) -> u64 {
        self.net.delivered.lock().unwrap().get(&node).copied().unwrap_or(0)
    }

    fn vote(&self, node: NodeId, request: pb::VoteRequest) -> PeerAnswer<pb::VoteResponse> {
        let net = Arc::clone(&self.net);
        self.call(node, &request, move |target, own, request| async move {
            let response = target.inbound().vote(own, request).await?;
            *net.grants.lock().unwrap().entry((node, own)).or_default() += usize::from(response.granted);
            Ok(response)
        })
    }

    fn offer_snapshot(&self, node: NodeId, offer: pb::SnapshotOffer) -> PeerAnswer<pb::SnapshotAnswer> {
        self.call(node, &offer, |target, own, offer| async move {
            target.inbound().offer_snapshot(own, offer).await
        })
    }

    fn install_snapshot(
        &self,
        node: NodeId,
        chunks: BoxStream<'static, pb::SnapshotChunk>,
    ) -> PeerAnswer<pb::SnapshotResponse> {
        let (net, own) = (Arc::clone(&self.net), self.own);
        async move {
            let target = net.find(own, node)?;
            let limit = net.cut_after.lock().unwrap().unwrap_or(usize::MAX);
            let there = Arc::clone(&net);
            let chunks = chunks.take(limit).take_while(move |_| future::ready(net.open(own, node)));
            let chunks = chunks.inspect(move |chunk| {
                if let Some(pb::snapshot_chunk::Step::Data(data)) = &chunk.step {
                    there.snapshot_bytes.fetch_add(data.data.len(), Ordering::Relaxed);
                }
            });
            target.inbound().install_snapshot(own, chunks.boxed()).await.map_err(refused(node))
        }
        .boxed()
    }

    fn read_index(&self, node: NodeId, request: pb::ReadIndexRequest) -> PeerAnswer<pb::ReadIndexResponse> {
        let is_current = !self.net.older.lock().unwrap().contains(&node);
        let request =
            pb::ReadIndexRequest { sender_confirms: request.sender_confirms && is_current, ..request };
        self.call(node, &request, move |target, own, request| async move {
            let response = target.inbound().read_index(own, request).await?;
            Ok(pb::ReadIndexResponse { term: response.term.filter(|_| is_current), ..response })
        })
    }

    fn ask_room(&self, node: NodeId, request: pb::RoomRequest) -> PeerAnswer<pb::RoomResponse> {
        self.call(node, &request, |target, own, request| async move {
            target.inbound().ask_room(own, request).await
        })
    }

    fn transfer_leader(
        &self,
        node: NodeId,
        request: pb::TransferLeaderRequest,
    ) -> PeerAnswer<pb::TransferLeaderResponse> {
        self.call(node, &request, |target, own, request| async move {
            target.inbound().transfer_leader(own, request).await
        })
    }
}

/// Refuses blocks that say so. The hash of a block is that of its bytes.
struct Guard {
    log: LogStore,
    awaits_date: AtomicBool,
}

impl BlockGuard for Guard {
    fn check(&self, _prev: Option<LogId>, entries: &[LogEntry]) -> Result<Guarded, BoxError> {
        let has = |prefix: &str| {
            entries.iter().any(|entry| matches!(&entry.payload, Payload::Block(block) if block.starts_with(prefix.as_bytes())))
        };
        self.awaits_date.fetch_or(has("ahead"), Ordering::Relaxed);
        if has("forged") || has("ahead") {
            return Err("a forged block".into());
        }
        Ok(if has("unlinked") { Guarded::Unlinked } else { Guarded::Passed })
    }

    fn awaits_date(&self) -> bool {
        self.awaits_date.load(Ordering::Relaxed)
    }

    fn last_block(&self, id: LogId) -> Option<Hash> {
        self.log.id_at(id.index).filter(|held| *held == id)?;
        let mut entries =
            (0..=id.index).rev().map_while(|index| self.log.read(index, index + 1, 0).ok()?.pop());
        entries.find_map(|entry| match entry.payload {
            Payload::Block(block) => Some(sha256(&[&block])),
            Payload::Blank | Payload::Membership(_) => None,
        })
    }

    fn suspect_fork(&self) {}
}

pub(super) struct Node {
    pub(super) consensus: Consensus,
    pub(super) toy: Arc<Toy>,
}

pub(super) struct Cluster {
    dir: TempDir,
    pub(super) net: Arc<Net>,
    pub(super) nodes: BTreeMap<NodeId, Node>,
    /// What a stopped node's state had made durable.
    stopped: BTreeMap<NodeId, ToyState>,
    tune: fn(&mut ConsensusConfig),
}

pub(super) fn member(node: NodeId) -> Member {
    Member { peer_address: format!("node-{node}"), client_address: String::new() }
}

/// Timings for tests: fast, but not so fast that a busy machine costs the leader its lease all the time.
pub(super) fn quick(config: &mut ConsensusConfig) {
    config.heartbeat_ms = 50;
    config.election_min_ms = 400;
    config.election_max_ms = 800;
}

/// Timings under which nothing but the first election happens.
pub(super) fn calm(config: &mut ConsensusConfig) {
    config.election_min_ms = 5_000;
    config.election_max_ms = 10_000;
}

impl Cluster {
    /// Nodes 1 to `size`, running, made into a cluster.
    pub(super) async fn start(size: u64, tune: fn(&mut ConsensusConfig)) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut cluster =
            Self { dir, net: Arc::default(), nodes: BTreeMap::new(), stopped: BTreeMap::new(), tune };
        for node in 1..=size {
            cluster.create(node).await;
        }
        let members = (1..=size).map(|node| (node, member(node))).collect();
        cluster.nodes[&1].consensus.initialize(members).await.unwrap();
        cluster
    }

    /// Makes the files of a new node and starts it.
    pub(super) async fn create(&mut self, node: NodeId) {
        let identity = Identity { cluster_id: CLUSTER, node_id: node };
        LogStore::create(&self.dir.path().join(format!("log-{node}")), identity).unwrap();
        self.stopped.insert(node, ToyState::default());
        self.restart(node).await;
    }

    /// Starts a stopped node on its files and on what its state had flushed.
    pub(super) async fn restart(&mut self, node: NodeId) {
        self.try_restart(node).await.unwrap();
    }

    /// The same, where the start may fail.
    pub(super) async fn try_restart(&mut self, node: NodeId) -> Result<(), StartError> {
        let log = self.open_log(node).await.unwrap();
        let scratch = self.dir.path().join(format!("state-{node}"));
        let toy = Arc::new(Toy::new(&scratch, self.stopped.remove(&node).unwrap(), false));
        let mut config = ConsensusConfig::new(CLUSTER, node);
        quick(&mut config);
        (self.tune)(&mut config);
        let transport = Arc::new(TestTransport { net: Arc::clone(&self.net), own: node });
        let state: Arc<Toy> = Arc::clone(&toy);
        let guard = Arc::new(Guard { log: log.clone(), awaits_date: AtomicBool::new(false) });
        let consensus = Consensus::start(&config, log, state, transport, guard).await?;
        self.net.running.lock().unwrap().insert(node, consensus.clone());
        self.nodes.insert(node, Node { consensus, toy });
        Ok(())
    }

    /// Opens the log of a stopped node. Tasks of the run before may still hold it for a moment.
    async fn open_log(&self, node: NodeId) -> Result<LogStore, LogFault> {
        let identity = Identity { cluster_id: CLUSTER, node_id: node };
        let open =
            || LogStore::open(&self.dir.path().join(format!("log-{node}")), identity, LogConfig::default());
        let is_free = |opened: &Result<_, _>| !matches!(opened, Err(LogFault::InUse { .. }));
        eventually("a log that nobody holds", || Some(open()).filter(is_free)).await
    }

    /// Stops a node; its state forgets what it did not flush.
    pub(super) async fn kill(&mut self, node: NodeId) {
        self.net.running.lock().unwrap().remove(&node);
        let running = self.nodes.remove(&node).unwrap();
        running.consensus.shutdown().await;
        self.stopped.insert(node, running.toy.kill());
    }

    /// Cuts a node off from all others, both ways.
    pub(super) fn isolate(&self, node: NodeId) {
        (1..=9).for_each(|other| self.part(node, other));
    }

    /// Cuts both ways between two nodes.
    pub(super) fn part(&self, one: NodeId, other: NodeId) {
        self.net.cut.lock().unwrap().extend([(one, other), (other, one)]);
    }

    /// Cuts every transfer of a snapshot after so many pieces.
    pub(super) fn cut_snapshots_after(&self, pieces: Option<usize>) {
        *self.net.cut_after.lock().unwrap() = pieces;
    }

    pub(super) fn heal(&self) {
        self.net.grants.lock().unwrap().clear();
        self.net.cut.lock().unwrap().clear();
    }

    /// A leader that the majority of running nodes follows, and its term.
    pub(super) async fn leader(&self) -> (NodeId, u64) {
        self.leader_other_than(0).await
    }

    pub(super) async fn leader_other_than(&self, not: NodeId) -> (NodeId, u64) {
        eventually("a leader", || {
            self.nodes.iter().find_map(|(id, node)| {
                let status = node.consensus.status().borrow().clone();
                let followed = self.nodes.values().filter(|other| {
                    let seen = other.consensus.status().borrow().clone();
                    seen.leader == Some(*id) && seen.term == status.term
                });
                let led = status.role == Role::Leader && *id != not && followed.count() >= 2;
                led.then_some((*id, status.term))
            })
        })
        .await
    }

    pub(super) fn node(&self, node: NodeId) -> &Node {
        &self.nodes[&node]
    }

    /// Proposes blocks `name-0` … one after the other until each is committed. A block that was certainly
    /// not committed (a leader that lost its lease on a busy machine) is proposed again.
    pub(super) async fn write(&self, name: &str, count: usize) {
        let mut leader = self.leader().await;
        for number in 0..count {
            let block = Bytes::from(format!("{name}-{number}"));
            loop {
                let (node, term) = leader;
                match self.node(node).consensus.propose(term, block.clone()).await {
                    Ok(_) => break,
                    Err(ProposeError::NotLeader { .. }) => leader = self.leader().await,
                    Err(error) => panic!("{error}"),
                }
            }
        }
    }

    /// Waits until all running nodes hold the same blocks, `count` of them, and gives them.
    pub(super) async fn settled(&self, count: usize) -> Vec<Bytes> {
        eventually(&format!("{count} equal blocks everywhere"), || {
            let mut states = self.nodes.values().map(|node| node.toy.present().blocks);
            let first = states.next().unwrap();
            (first.len() == count && states.all(|other| other == first)).then_some(first)
        })
        .await
    }
}

/// The nodes end before their files are removed: a log store that misses its folder aborts the process, and all tests in it.
impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            return self.dir.disable_cleanup(true);
        }
        // An answer that is on its way holds the node that gave it.
        self.net.delayed.send_replace(BTreeSet::new());
        let end = async {
            while let Some((&node, running)) = self.nodes.first_key_value() {
                running.toy.held.store(false, Ordering::Relaxed);
                self.kill(node).await;
            }
            for node in self.stopped.keys() {
                // A test may have damaged it.
                self.open_log(*node).await.ok();
            }
        };
        tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(end));
    }
}

/// Polls until `probe` gives something; fails after 20 s.
pub(super) async fn eventually<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    for _ in 0..2000 {
        if let Some(found) = probe() {
            return found;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("gave up waiting for {what}");
}
