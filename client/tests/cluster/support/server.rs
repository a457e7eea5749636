//! Replicas that serve the model over gRPC, well or badly.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_model::put;
use quorate_proto::convert;
use quorate_proto::v1::{self, ledger_server};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Code, Response, Status};

use super::model::{LedgerModel, Model};

/// How a replica treats requests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Serves reads and writes.
    Leader,
    /// Serves reads; writes are for that node (0: it does not know whose).
    Follower(u64),
    /// Answers UNAVAILABLE, and says whether that is certain to have had no effect.
    Unavailable { no_effect: bool },
    /// Hears no leader: says which replicas there are, and nothing else.
    Isolated,
    /// Answers RESOURCE_EXHAUSTED.
    Busy,
    /// Answers UNAUTHENTICATED.
    Denying,
    /// Answers INTERNAL.
    Broken,
    /// Does what is asked, and never answers.
    Hanging,
    /// Serves reads, each after this many milliseconds.
    Slow(u64),
    /// Answers, but nobody signs anything anew for it.
    CutOff,
}

/// What a test does to answers before they are sent.
type Alter<M> = Arc<dyn Fn(&mut M) + Send + Sync>;

#[derive(Clone, Default)]
pub(crate) struct Alterations {
    pub(crate) commit: Option<Alter<v1::CommitResponse>>,
    pub(crate) get: Option<Alter<v1::GetResponse>>,
    pub(crate) get_many: Option<Alter<v1::GetManyResponse>>,
    pub(crate) scan: Option<Alter<v1::ScanResponse>>,
    pub(crate) history: Option<Alter<v1::HistoryResponse>>,
    pub(crate) transaction: Option<Alter<v1::GetTransactionResponse>>,
    pub(crate) checkpoint: Option<Alter<v1::GetCheckpointResponse>>,
    pub(crate) entries: Option<Alter<v1::ListTransactionsResponse>>,
    pub(crate) consistency: Option<Alter<v1::ConsistencyProofResponse>>,
    pub(crate) feed: Option<Alter<v1::SubscribeResponse>>,
    /// Messages of answers on a stream of commits.
    pub(crate) answers: Option<Alter<v1::CommitStreamResponse>>,
}

/// What a replica is like at the moment.
pub(crate) struct State {
    pub(crate) model: Arc<Mutex<Model>>,
    pub(crate) mode: Mode,
    /// The term in which it last began to lead, or to follow.
    pub(crate) term: u64,
    /// The cluster that it says it belongs to.
    pub(crate) cluster: String,
    /// Whose cosignatures its notes carry.
    pub(crate) cosigners: Vec<u8>,
    /// Their time, seconds since the Unix epoch.
    pub(crate) cosign_time: u64,
    /// What it does to its answers.
    pub(crate) alter: Alterations,
    /// The changes of replicas that it tells of.
    pub(crate) epochs: Vec<v1::EpochProof>,
    /// Whether it cannot tell of them for want of a leader.
    pub(crate) has_no_epochs: bool,
    /// Whether it hangs where it would say that there are no more of them.
    pub(crate) hangs_after_epochs: bool,
    /// Whether it is of a version without streams of commits.
    pub(crate) has_no_streams: bool,
    /// Whether it refuses to prove that two checkpoints are consistent, other than as part of an answer.
    pub(crate) withholds_proofs: bool,
    /// A stream of commits ends after so many messages.
    pub(crate) cut_after: Option<usize>,
    /// A ledger of which it says, when asked for a key, that it was dropped.
    pub(crate) says_dropped: Option<&'static str>,
    /// Whether it denies a get of a freeze record.
    pub(crate) denies_freezes: bool,
    /// A key that it fails to read.
    pub(crate) unreadable: Option<&'static str>,
    /// The keys of each call of `Get` and `GetMany`.
    pub(crate) asked: Vec<Vec<bytes::Bytes>>,
    /// The tokens that it has seen.
    pub(crate) tokens: Vec<String>,
}

/// A replica.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) id: u64,
    address: SocketAddr,
    state: Arc<Mutex<State>>,
    /// Requests that reached it, by any method.
    pub(crate) calls: Arc<AtomicUsize>,
    /// Messages of streams of commits that reached it.
    pub(crate) streamed: Arc<AtomicUsize>,
    /// All replicas of the cluster, by id.
    pub(super) peers: Arc<Mutex<Vec<(u64, SocketAddr)>>>,
}

/// Three replicas of one model; the first leads.
pub(crate) struct Cluster {
    pub(crate) model: Arc<Mutex<Model>>,
    pub(crate) nodes: Vec<Node>,
}

impl Cluster {
    pub(crate) async fn start() -> Self {
        let model = Arc::new(Mutex::new(Model::new()));
        let mut nodes = Vec::new();
        for id in 1..=3 {
            let mode = if id == 1 { Mode::Leader } else { Mode::Follower(1) };
            nodes.push(Node::start(id, Arc::clone(&model), mode).await);
        }
        let peers: Vec<(u64, SocketAddr)> = nodes.iter().map(|node| (node.id, node.address)).collect();
        for node in &nodes {
            node.peers.lock().unwrap().clone_from(&peers);
        }
        Self { model, nodes }
    }

    pub(crate) fn all(&self) -> Vec<&Node> {
        self.nodes.iter().collect()
    }

    /// The ledger `default`.
    pub(crate) fn with<T>(&self, change: impl FnOnce(&mut LedgerModel) -> T) -> T {
        change(self.model.lock().unwrap().ledgers.get_mut("default").unwrap())
    }

    /// Puts a value behind the client's back.
    pub(crate) fn put(&self, key: &str, value: &str) -> u64 {
        self.with(|ledger| {
            ledger.next_block(&[vec![put(key, value)]]);
            ledger.last_index() - 1
        })
    }
}

impl Node {
    pub(crate) async fn start(id: u64, model: Arc<Mutex<Model>>, mode: Mode) -> Self {
        let incoming = TcpIncoming::bind("127.0.0.1:0".parse().unwrap()).unwrap().with_nodelay(Some(true));
        let state = State {
            model,
            mode,
            term: 1,
            cluster: super::model::cluster().to_string(),
            cosigners: vec![1, 2, 3],
            cosign_time: 2_000_000_000,
            alter: Alterations::default(),
            epochs: Vec::new(),
            has_no_epochs: false,
            hangs_after_epochs: false,
            has_no_streams: false,
            withholds_proofs: false,
            says_dropped: None,
            denies_freezes: false,
            unreadable: None,
            asked: Vec::new(),
            cut_after: None,
            tokens: Vec::new(),
        };
        let node = Self {
            id,
            address: incoming.local_addr().unwrap(),
            state: Arc::new(Mutex::new(state)),
            calls: Arc::default(),
            streamed: Arc::default(),
            peers: Arc::default(),
        };
        let service = ledger_server::LedgerServer::new(node.clone());
        tokio::spawn(Server::builder().add_service(service).serve_with_incoming(incoming));
        node
    }

    pub(crate) fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Whoever begins to lead does so in a new term.
    pub(crate) fn set_mode(&self, mode: Mode) {
        let mut state = self.state();
        state.mode = mode;
        state.term += u64::from(mode == Mode::Leader);
    }

    pub(crate) fn alter(&self, change: impl FnOnce(&mut Alterations)) {
        change(&mut self.state().alter);
    }

    /// It names no other replica.
    pub(crate) fn peers_are_unknown(&self) {
        self.peers.lock().unwrap().clear();
    }

    pub(crate) fn calls(&self) -> usize {
        self.calls.load(Ordering::Relaxed)
    }

    /// What every request passes.
    pub(super) fn admit(&self, is_write: bool) -> Result<(), Status> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        let detail = |reason: &str, leader, no_effect| v1::ErrorDetail {
            reason: reason.to_owned(),
            leader,
            no_effect,
            ..v1::ErrorDetail::default()
        };
        match self.state().mode {
            Mode::Follower(leader) if is_write => {
                let detail = detail("not_leader", leader, true);
                Err(convert::status(Code::FailedPrecondition, "ask the leader", &detail))
            }
            Mode::Isolated => {
                Err(convert::status(Code::Unavailable, "no leader", &detail("no_leader", 0, true)))
            }
            Mode::Unavailable { no_effect } => {
                let detail = detail("stopping", 0, no_effect);
                Err(convert::status(Code::Unavailable, "stopping", &detail))
            }
            Mode::Busy => {
                let detail = detail("queue_full", 0, true);
                Err(convert::status(Code::ResourceExhausted, "the queue is full", &detail))
            }
            Mode::Denying => {
                Err(convert::status(Code::Unauthenticated, "revoked", &detail("unauthenticated", 0, true)))
            }
            Mode::Broken => Err(Status::internal("broken")),
            Mode::Leader | Mode::Follower(_) | Mode::Hanging | Mode::Slow(_) | Mode::CutOff => Ok(()),
        }
    }

    /// Refuses to wait for more cosignatures than there are cosigners.
    pub(super) fn check_cosigners(&self, asked: u32, field: &str) -> Result<(), Status> {
        let known = self.state().cosigners.len();
        if asked as usize <= known {
            return Ok(());
        }
        let detail = v1::ErrorDetail { field: field.to_owned(), ..v1::ErrorDetail::default() };
        let message = format!("{asked} cosignatures: the cluster has {known} cosigners");
        Err(convert::status(Code::InvalidArgument, message, &detail))
    }

    pub(super) fn check_not_dropped(&self, ledger: &str) -> Result<(), Status> {
        if self.state().says_dropped != Some(ledger) {
            return Ok(());
        }
        let detail = v1::ErrorDetail { reason: "ledger_dropped".to_owned(), ..v1::ErrorDetail::default() };
        Err(convert::status(Code::FailedPrecondition, "its archive is at /of/the/liar", &detail))
    }

    /// Notes the keys of a read, and refuses it where a real replica would.
    pub(super) fn check_keys(&self, keys: &[bytes::Bytes]) -> Result<(), Status> {
        let mut state = self.state();
        state.asked.push(keys.to_vec());
        if keys.iter().collect::<BTreeSet<_>>().len() < keys.len() {
            return Err(Status::invalid_argument("a key is there twice"));
        }
        match state.unreadable.filter(|unreadable| keys.iter().any(|key| key == unreadable)) {
            Some(key) => Err(Status::data_loss(format!("{key} is damaged"))),
            None => Ok(()),
        }
    }

    /// Answers, or hangs with the work done.
    pub(super) async fn answer<M>(&self, message: M) -> Result<Response<M>, Status> {
        let mode = self.state().mode;
        match mode {
            Mode::Hanging => std::future::pending::<()>().await,
            Mode::Slow(ms) => tokio::time::sleep(Duration::from_millis(ms)).await,
            _ => {}
        }
        Ok(Response::new(message))
    }

    pub(super) fn alterations(&self) -> Alterations {
        self.state().alter.clone()
    }

    /// Reads or changes a ledger of the model.
    pub(super) fn ledger<T>(
        &self,
        name: &str,
        with: impl FnOnce(&mut LedgerModel) -> T,
    ) -> Result<T, Status> {
        let model = Arc::clone(&self.state().model);
        let mut model = model.lock().unwrap();
        match model.ledgers.get_mut(name) {
            Some(ledger) => Ok(with(ledger)),
            None => Err(Status::not_found("no such ledger")),
        }
    }

    pub(super) fn checkpoint(&self, ledger: &LedgerModel, size: u64, trusted: u64) -> v1::CheckpointProof {
        let (cosigners, time) = {
            let state = self.state();
            (state.cosigners.clone(), state.cosign_time)
        };
        ledger.checkpoint_proof(size, trusted, &cosigners, time)
    }

    pub(super) fn read<T>(
        &self,
        name: &str,
        options: Option<&v1::ReadOptions>,
        with: impl FnOnce(&mut LedgerModel, Option<u64>) -> T,
    ) -> Result<(T, Option<v1::CheckpointProof>), Status> {
        let options = options.cloned().unwrap_or_default();
        self.check_cosigners(options.min_cosigners, "options.min_cosigners")?;
        self.ledger(name, |ledger| {
            if options.at.is_some_and(|at| at >= ledger.size()) {
                return Err(Status::out_of_range("beyond the end"));
            }
            let checkpoint =
                options.prove.then(|| self.checkpoint(ledger, ledger.size(), options.trusted_size));
            Ok((with(ledger, options.at), checkpoint))
        })?
    }
}
