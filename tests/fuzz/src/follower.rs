//! Node 2 with real stores, signer and state machine, which reaches nobody; and what it has after the true log.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::{Arc, LazyLock},
    thread,
    time::Duration,
};

use futures::{FutureExt as _, future, stream::BoxStream};
use quorate_config::cluster::Cluster;
use quorate_core::{
    name::LedgerName,
    position::{Micros, NodeId, TreeSize},
};
use quorate_fixtures::ledger::replica::{CLUSTER_ID, START};
use quorate_ledger::outcome::NewCheckpoint;
use quorate_node::{
    blocks::Chain,
    consensus::{
        AppendAnswers, Consensus, ConsensusConfig, Member, PeerAnswer, PeerError, PeerTransport,
        ReplicatedState as _,
    },
    context::NodeContext,
    evidence::EvidenceFiles,
    health::Health,
    signer::{Outbox, OwnKey, Signer},
    state_machine::StateMachine,
};
use quorate_proto::peer::v1 as pb;
use quorate_runtime::clock::Clock;
use quorate_store::{
    log::{Identity, LogConfig, LogStore},
    state::{
        Applied, StateOptions, StateStore, StoredCosignature,
        fuzz::{Row, read_rows},
    },
};
use tempfile::TempDir;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::history::{self, LOG_SECRET, SIGNED_AT};

pub(crate) const IDENTITY: Identity = Identity { cluster_id: *CLUSTER_ID.as_bytes(), node_id: 2 };
const HOUR_MS: u64 = 3_600_000;

static CLUSTER: LazyLock<Arc<Cluster>> = LazyLock::new(|| Arc::new(history::cluster(&[1, 2, 3])));

/// Empty stores. To copy them is quicker than to make them.
pub(crate) static EMPTY: LazyLock<Files> = LazyLock::new(|| {
    let home = tempfile::tempdir().unwrap();
    LogStore::create(&home.path().join("log"), IDENTITY).unwrap();
    StateStore::create(&home.path().join("state"), IDENTITY, &StateOptions::default()).unwrap();
    Files::read(home.path())
});

pub(crate) static TRUTH: LazyLock<Truth> = LazyLock::new(|| {
    let home = EMPTY.write();
    let (node, mut made) = Follower::open(home.path());
    node.machine.apply(history::log()).unwrap();
    let state = &node.context.state;
    for ledger in state.view().ledgers() {
        let made = history::cosigner_key(1).cosign(&history::checkpoint(ledger.head()), SIGNED_AT).unwrap();
        let stored = StoredCosignature { node: NodeId::new(1), time_s: made.time, signature: made.signature };
        state.put_cosignatures(ledger.id(), ledger.size(), &[stored]).unwrap();
    }
    let copy = state.snapshot().unwrap();
    Truth {
        checkpoints: std::iter::from_fn(|| made.try_recv().ok()).collect(),
        notes: copy.heads.iter().map(|head| history::note(head)).collect(),
        files: Files::read(&copy.path),
        rows: read_rows(&copy.path).unwrap(),
        applied: copy.applied,
    }
});

/// The checkpoints of the true log, and a snapshot at its end.
pub(crate) struct Truth {
    pub(crate) checkpoints: Vec<NewCheckpoint>,
    pub(crate) applied: Applied,
    pub(crate) notes: Vec<String>,
    pub(crate) files: Files,
    pub(crate) rows: Vec<Vec<Row>>,
}

/// The files below a folder, by name.
pub(crate) struct Files(pub(crate) Vec<(PathBuf, Vec<u8>)>);

impl Files {
    fn read(top: &Path) -> Self {
        let (mut folders, mut files) = (vec![top.to_owned()], Vec::new());
        while let Some(folder) = folders.pop() {
            for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
                if path.is_dir() {
                    folders.push(path);
                } else {
                    files.push((path.strip_prefix(top).unwrap().to_owned(), fs::read(&path).unwrap()));
                }
            }
        }
        files.sort();
        Self(files)
    }

    pub(crate) fn write(&self) -> TempDir {
        let top = tempfile::tempdir().unwrap();
        for (name, bytes) in &self.0 {
            let path = top.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
        top
    }
}

pub(crate) struct Follower {
    pub(crate) context: NodeContext,
    pub(crate) log: LogStore,
    pub(crate) chain: Arc<Chain>,
    pub(crate) signer: Signer,
    pub(crate) machine: Arc<StateMachine>,
}

impl Follower {
    /// Also gives the checkpoints that it is to sign.
    pub(crate) fn open(home: &Path) -> (Self, UnboundedReceiver<NewCheckpoint>) {
        let log = once_closed(|| LogStore::open(&home.join("log"), IDENTITY, LogConfig::default()));
        let state = Arc::new(once_closed(|| {
            StateStore::open(&home.join("state"), IDENTITY, StateOptions::default())
        }));
        let context = NodeContext {
            id: NodeId::new(IDENTITY.node_id),
            cluster: Arc::clone(&CLUSTER),
            clock: Clock::manual(Micros::new(START)).0,
            health: Health::new(),
            state: Arc::clone(&state),
            limits: Arc::default(),
        };
        let evidence = EvidenceFiles::open(home);
        let chain = Arc::new(Chain::new(&context, log.clone(), evidence.clone()));
        let (key, secret) = (OwnKey::InProcess(Box::new(history::cosigner_key(2))), LOG_SECRET.into());
        let (signer, checkpoints) =
            Signer::open(&context, log.clone(), evidence, key, secret, Vec::new(), Arc::new(Nobody)).unwrap();
        let machine = StateMachine::new(state, CLUSTER_ID, Arc::new(signer.clone()));
        let machine = Arc::new(machine.with_decoded(Arc::clone(chain.decoded())));
        (Self { context, log, chain, signer, machine }, checkpoints)
    }

    /// Starts Raft. It does nothing by itself, so that the same input has the same effect.
    pub(crate) async fn take_part(&self) -> Result<Consensus, String> {
        let defaults = ConsensusConfig::new(IDENTITY.cluster_id, IDENTITY.node_id);
        let config = ConsensusConfig { election_min_ms: HOUR_MS, election_max_ms: 2 * HOUR_MS, ..defaults };
        let (state, guard) = (Arc::clone(&self.machine), Arc::clone(&self.chain));
        let started = Consensus::start(&config, self.log.clone(), state, Arc::new(Nobody), guard).await;
        started.map_err(|error| error.to_string())
    }
}

/// Closes the state of a node that has ended, on this thread. The apply thread lets go of it a moment later. If that one closed it, the
/// process might be ending meanwhile, and RocksDB aborts when it finds its static locks destroyed.
pub(crate) fn close(state: Arc<StateStore>) {
    once_closed(|| if Arc::strong_count(&state) == 1 { Ok(()) } else { Err("the state is still in use") });
    drop(state);
}

/// Threads of the run before may hold a store for a moment.
fn once_closed<T, E: std::fmt::Debug>(open: impl Fn() -> Result<T, E>) -> T {
    for _ in 0..2_000 {
        match open() {
            Ok(store) => return store,
            Err(_) => thread::sleep(Duration::from_millis(5)),
        }
    }
    open().unwrap()
}

/// A network that is down.
struct Nobody;

fn unreachable<T: Send + 'static>(node: u64) -> PeerAnswer<T> {
    future::ready(Err(PeerError::Unreachable { node, why: "the network is down".to_owned() })).boxed()
}

impl PeerTransport for Nobody {
    fn learn(&self, _: u64, _: &Member) {}

    fn append(&self, node: u64, _: BoxStream<'static, pb::AppendRequest>) -> PeerAnswer<AppendAnswers> {
        unreachable(node)
    }

    fn vote(&self, node: u64, _: pb::VoteRequest) -> PeerAnswer<pb::VoteResponse> {
        unreachable(node)
    }

    fn offer_snapshot(&self, node: u64, _: pb::SnapshotOffer) -> PeerAnswer<pb::SnapshotAnswer> {
        unreachable(node)
    }

    fn install_snapshot(
        &self,
        node: u64,
        _: BoxStream<'static, pb::SnapshotChunk>,
    ) -> PeerAnswer<pb::SnapshotResponse> {
        unreachable(node)
    }

    fn read_index(&self, node: u64, _: pb::ReadIndexRequest) -> PeerAnswer<pb::ReadIndexResponse> {
        unreachable(node)
    }

    fn ask_room(&self, node: u64, _: pb::RoomRequest) -> PeerAnswer<pb::RoomResponse> {
        unreachable(node)
    }

    fn transfer_leader(
        &self,
        node: u64,
        _: pb::TransferLeaderRequest,
    ) -> PeerAnswer<pb::TransferLeaderResponse> {
        unreachable(node)
    }
}

impl Outbox for Nobody {
    fn send(&self, _: Vec<pb::Cosignature>) {}

    fn pause_batching(&self) {}

    fn ask(&self, node: NodeId, _: LedgerName, _: TreeSize, _: bool) -> PeerAnswer<Vec<pb::Cosignature>> {
        unreachable(node.get())
    }
}
