//! A dishonest leader: it replaces node 1 of a real cluster, and proposes any entry with that node's keys.
//!
//! It applies what it commits to that node's state, and so learns why a request was rejected. It never cosigns, so whatever is
//! certified was computed by both honest nodes.

use std::{fs, path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt as _, future::join_all, stream};
use prost::Message as _;
use quorate_core::{
    block::BlockKey,
    position::{NodeId, Term},
    system::login::Attestation,
};
use quorate_ledger::{apply::apply, block::Block, outcome::RequestOutcome};
use quorate_net::tls::{Limits, listen};
use quorate_node::{
    blocks::{CarriedBlock, Link, seal},
    consensus::{LogEntry, LogId, Payload, PeerTransport as _},
    peer::{self, HandlerSlot, Handlers, Peers},
};
use quorate_proto::peer::v1 as pb;
use quorate_runtime::clock::Clock;
use quorate_store::{
    log::{Identity, LogConfig, LogStore, next_index},
    state::{ReadView, StateOptions, StateStore},
};
use quorate_tests::{
    clock::now,
    cluster::{Cluster, slow_elections},
    http,
};
use tokio::{task::JoinSet, time::sleep};

use crate::{
    between::Between,
    lie::Lie,
    snapshot::Taken,
    stolen::{Failure, Stolen},
};

/// The honest nodes.
pub const FOLLOWERS: [u64; 2] = [2, 3];

const MESSAGE_BYTES: usize = 64 << 20;
const HEARTBEAT: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(30);

/// The dishonest leader, and the cluster that it leads.
pub struct Leader {
    pub cluster: Cluster,
    pub stolen: Stolen,
    sender: Sender,
    state: StateStore,
    heartbeats: JoinSet<()>,
    peer_handler: Between,
    _peer_port: JoinSet<()>,
}

/// Sends the messages of one term.
#[derive(Clone)]
struct Sender {
    peers: Peers,
    cluster_id: Bytes,
    vote: pb::Vote,
}

impl Sender {
    fn envelope(&self, to: u64) -> Option<pb::Envelope> {
        Some(pb::Envelope { cluster_id: self.cluster_id.clone(), from: self.vote.node_id, to })
    }

    /// Sends entries to both followers, and claims that they are committed.
    async fn append(&self, prev: Option<LogId>, entries: &[LogEntry]) -> Vec<Result<(), Failure>> {
        let commit = entries.last().map(|last| last.id);
        join_all(FOLLOWERS.map(|to| self.append_to(to, prev, entries, commit))).await
    }

    async fn append_to(
        &self,
        to: u64,
        prev: Option<LogId>,
        entries: &[LogEntry],
        commit: Option<LogId>,
    ) -> Result<(), Failure> {
        let request = pb::AppendRequest {
            envelope: self.envelope(to),
            vote: Some(self.vote),
            prev_log_id: prev.map(Into::into),
            entries: entries.iter().cloned().map(Into::into).collect(),
            leader_commit: commit.map(Into::into),
            ..Default::default()
        };
        let exchange = async {
            let mut responses = self.peers.append(to, stream::iter([request]).boxed()).await?;
            match responses.next().await.ok_or("no response")??.result {
                Some(pb::append_response::Result::Accepted(_)) => Ok(()),
                other => Err(Failure::from(format!("{other:?}"))),
            }
        };
        tokio::time::timeout(TIMEOUT, exchange).await.expect("the follower responds")
    }
}

impl Leader {
    /// Starts a hardened cluster of three, and takes the place of node 1.
    pub async fn start() -> Result<Self, Failure> {
        let mut cluster = Cluster::prepare(3);
        (1..=3).for_each(|node| cluster.configure(node, slow_elections));
        cluster.start_all();
        cluster.terminate(1);
        let stolen = Stolen::read(&cluster.forget(1).ok_or("no node 1")?.config)?;
        let path = stolen.config.node.data_dir.join("state");
        let state = StateStore::open(&path, Identity::new(stolen.cluster.id, 1), StateOptions::default())?;
        let peers =
            Peers::new(stolen.identity(), stolen.towards_nodes(Clock::system().now())?, MESSAGE_BYTES);
        stolen.cluster.peers().iter().for_each(|(node, address)| peers.learn_address(*node, address));
        let peer_handler = Between::new(Lie::None, 0, stolen.id, Vec::new());
        let peer_port = open_peer_port(&stolen, &peers, peer_handler.clone()).await?;
        let cluster_id = Bytes::copy_from_slice(stolen.cluster.id.as_bytes());
        let sender = Sender { peers, cluster_id, vote: pb::Vote { term: 0, node_id: 1, committed: true } };
        let mut leader = Self {
            cluster,
            stolen,
            sender,
            state,
            heartbeats: JoinSet::new(),
            peer_handler,
            _peer_port: peer_port,
        };
        leader.take_over().await?;
        Ok(leader)
    }

    /// Claims a later term, which Raft's followers believe, and sends heartbeats from then on.
    pub async fn claim_term(&mut self) -> Result<(), Failure> {
        let start = now();
        // A follower that still believes this node to be down starts an election at once.
        loop {
            self.sender.vote.term += 100;
            self.sender.append(None, &[]).await;
            sleep(3 * HEARTBEAT).await;
            match self.sender.append(None, &[]).await.into_iter().collect() {
                Ok(()) => break,
                Err(error) if now() - start > TIMEOUT => return Err(error),
                Err(_) => {}
            }
        }
        let sender = self.sender.clone();
        self.heartbeats.abort_all();
        self.heartbeats.spawn(async move {
            loop {
                sender.append(None, &[]).await;
                sleep(HEARTBEAT).await;
            }
        });
        Ok(())
    }

    /// Claims a later term, and commits the longest log of the followers.
    pub async fn take_over(&mut self) -> Result<(), Failure> {
        self.claim_term().await?;
        let logs = FOLLOWERS.into_iter().map(|node| self.log_of(node)).collect::<Result<Vec<_>, _>>()?;
        let mut log = logs.into_iter().max_by_key(|log| log.last().map(|last| last.id)).unwrap_or_default();
        let applied = self.view().applied().last;
        log.push(self.entry_after(log.last().map(|last| last.id).or(applied), Payload::Blank));
        self.commit(applied, &log).await.map(drop)
    }

    /// The entries that this node would have received as a follower.
    fn log_of(&self, node: u64) -> Result<Vec<LogEntry>, Failure> {
        let copy = tempfile::tempdir()?;
        copy_directory(&self.cluster.path().join(format!("node-{node}/data/log")), copy.path())?;
        let log =
            LogStore::open(copy.path(), Identity::new(self.stolen.cluster.id, node), LogConfig::default())?;
        Ok(log.read(next_index(self.view().applied().last), u64::MAX, MESSAGE_BYTES)?)
    }

    /// The state after the last committed entry.
    pub fn view(&self) -> Arc<ReadView> {
        self.state.view()
    }

    fn entry_after(&self, last: Option<LogId>, payload: Payload) -> LogEntry {
        LogEntry { id: LogId { term: self.sender.vote.term, index: next_index(last) }, payload }
    }

    /// Signs the next block in the name of a node.
    pub fn seal(&self, block: &Block, proposer: NodeId, key: &BlockKey) -> Payload {
        let previous = self.view().cluster().last_block.map(|(height, hash)| Link { height, hash });
        let term = Term::new(self.sender.vote.term);
        Payload::Block(
            seal(key, self.stolen.cluster.id, proposer, term, previous, block.encode_to_vec().into()).1,
        )
    }

    /// Commits a block on both followers, and returns the outcomes of its requests.
    pub async fn propose(&self, block: &Block) -> Result<Vec<RequestOutcome>, Failure> {
        let last = self.view().applied().last;
        self.commit(last, &[self.entry_after(last, self.seal(block, self.stolen.id, &self.stolen.block))])
            .await
    }

    /// Sends an entry that both followers must refuse, and returns the reason.
    pub async fn refusal_of(&self, payload: Payload) -> String {
        let last = self.view().applied().last;
        let results = self.sender.append(last, &[self.entry_after(last, payload)]).await;
        let mut refusals: Vec<_> =
            results.into_iter().map(|result| result.expect_err("a follower accepted the entry")).collect();
        refusals.remove(0).to_string()
    }

    /// Sends one follower the next entry, if any, and reports an arbitrary commit position.
    pub async fn send(
        &self,
        to: u64,
        payload: Option<Payload>,
        commit: Option<LogId>,
    ) -> Result<(), Failure> {
        let last = self.view().applied().last;
        let entry = payload.map(|payload| self.entry_after(last, payload));
        self.sender.append_to(to, last, entry.as_slice(), commit).await
    }

    /// Asks a follower to attest a login, and returns its attestation or why it refuses.
    pub async fn ask_to_attest(
        &self,
        to: u64,
        request: pb::AttestLoginRequest,
    ) -> Result<Attestation, String> {
        // The follower first waits for the leader's read position.
        self.peer_handler.serve_reads_at(self.view().applied().last.map(Into::into));
        let response = self.sender.peers.attest_login(NodeId::new(to), request).await;
        self.peer_handler.serve_reads_at(None);
        let pb::AttestLoginResponse { signature, refusal, .. } = response.expect("the follower responds");
        if signature.is_empty() { Err(refusal) } else { Ok(Attestation { node_id: to, signature }) }
    }

    /// Falls silent, and leaves the cluster to the honest nodes.
    pub fn resign(self) -> Cluster {
        self.cluster
    }

    async fn commit(
        &self,
        prev: Option<LogId>,
        entries: &[LogEntry],
    ) -> Result<Vec<RequestOutcome>, Failure> {
        self.sender.append(prev, entries).await.into_iter().collect::<Result<(), _>>()?;
        let mut outcomes = Vec::new();
        for LogEntry { id, payload } in entries {
            match payload.clone() {
                Payload::Blank => self.state.note(*id, None)?,
                Payload::Membership(bytes) => self.state.note(*id, Some(bytes))?,
                Payload::Block(bytes) => {
                    let carried = CarriedBlock::parse(self.stolen.cluster.id, bytes)?;
                    let Link { height, hash } = carried.link();
                    let block = Block::decode(carried.body)?;
                    let effects = self.state.apply(*id, |view, trees| {
                        Ok(apply(view, trees, &block, height, hash).expect("no block stops a replica"))
                    })?;
                    outcomes = effects.outcome.requests;
                }
            }
        }
        Ok(outcomes)
    }

    /// Waits until the honest nodes have certified exactly the ledgers of [`Leader::view`], and returns the notes.
    pub async fn certified(&self) -> Result<Vec<String>, Failure> {
        let start = now();
        let mut notes = Vec::new();
        for ledger in self.view().ledgers() {
            let head = ledger.head();
            while self.cluster.checkpoint(FOLLOWERS[0], head.name.as_str()).root != head.frontier.root() {
                assert!(now() - start < TIMEOUT, "the honest nodes certify another root of {}", head.name);
                sleep(HEARTBEAT / 10).await;
            }
            let response =
                http::get(self.cluster.nodes[&FOLLOWERS[0]].http, &format!("/{}/checkpoint", head.name))?;
            notes.push(String::from_utf8(response.body)?);
        }
        Ok(notes)
    }

    /// Sends a follower the current state with its genuine notes, after `change` has applied one more entry to a copy of it.
    pub async fn send_snapshot(&self, change: impl FnOnce(&StateStore, LogId)) -> Result<(), Failure> {
        let header = pb::SnapshotHeader {
            vote: Some(self.sender.vote),
            notes: self.certified().await?,
            ..Default::default()
        };
        let home = tempfile::tempdir()?;
        let copy = Taken::of(&self.state, header.clone())?.open(home.path(), &self.stolen)?;
        change(&copy, self.entry_after(self.view().applied().last, Payload::Blank).id);
        let snapshot = Taken::of(&copy, header)?;
        let to = FOLLOWERS[0];
        let envelope = self.sender.envelope(to);
        let offer = pb::SnapshotOffer { envelope: envelope.clone(), header: Some(snapshot.header.clone()) };
        if let Some(pb::snapshot_answer::Result::Missing(missing)) =
            self.sender.peers.offer_snapshot(to, offer).await?.result
        {
            self.sender.peers.install_snapshot(to, snapshot.pieces(envelope.as_ref(), &missing)).await?;
        }
        Ok(())
    }
}

/// Followers replace a leader at once if its port is closed. This one refuses every call instead.
async fn open_peer_port(stolen: &Stolen, peers: &Peers, refuser: Between) -> Result<JoinSet<()>, Failure> {
    let security = stolen.towards_nodes(Clock::system().now())?.listening();
    let port = listen("liar", &stolen.config.listen.peer.to_string(), security, Limits::default()).await?;
    let node = HandlerSlot::default();
    node.fill(refuser.clone());
    let handlers = Handlers { admission: Arc::new(refuser), node, versions: peers.versions() };
    let server = peer::serve(
        port.incoming(),
        stolen.identity(),
        handlers,
        MESSAGE_BYTES,
        std::future::pending::<()>(),
    );
    let mut task = JoinSet::new();
    task.spawn(async move { server.await.expect("the peer port stays open") });
    Ok(task)
}

fn copy_directory(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
