//! Runs a node, from its configuration to its end.

use std::{future::Future, pin::pin, sync::Arc, time::Duration};

use futures::future::{BoxFuture, LocalBoxFuture};
use quorate_core::position::NodeId;
use quorate_runtime::abort;
use tokio::{sync::Notify, task::JoinSet};

use super::{
    directories::KnownDirectories,
    empty_directory,
    error::RunError,
    node::{Node, Opened},
    open::{self, OpenError},
    peer_port::PeerPort,
    ports::{self, Ports, Running},
    servers::{self, StatusPorts},
};
use crate::{
    activity::RefusedPeers,
    api::{Absence, Api, Stopped},
    background::preload::{self, Preloading},
    clock::Clock,
    config::{Limits, NodeConfig, cluster::Cluster},
    consensus::Consensus,
    context::NodeContext,
    health::Health,
    membership::known_peers::KnownPeers,
    peer::{Peers, SPOKEN, VersionCheck},
    store::log::DirectoryId,
    witness,
};

/// A start that waits longer than this for other nodes is reported to clients and monitoring.
const SILENT_START: Duration = Duration::from_secs(5);

type Observed<'a> = Result<(&'a NodeContext, &'a Consensus), &'a RunError>;

/// Runs a node until `shutdown` completes. Once it answers, `started` is called with its addresses.
///
/// A node whose files are damaged does not start; it serves only the reason until `shutdown` completes. One
/// with an empty data directory starts once enough of the others confirm that it never took part, and one that
/// lacks a key or a certificate once the file is there; until then it reports what it waits for. `reload` asks for an immediate check of the certificates, which are checked
/// every half minute anyway.
///
/// # Errors
/// [`RunError`]: nothing was changed when it did not start.
pub async fn run(
    config: NodeConfig,
    shutdown: impl Future<Output = ()> + Send,
    reload: Arc<Notify>,
    started: impl FnOnce(Running),
) -> Result<(), RunError> {
    run_observed(config, shutdown, reload, started, |_| {}).await
}

/// The same for a simulation: `observe` gets the parts of the node once it takes part, or the damage that keeps it from that.
///
/// # Errors
/// As [`run`].
pub async fn run_observed(
    config: NodeConfig,
    shutdown: impl Future<Output = ()> + Send,
    reload: Arc<Notify>,
    started: impl FnOnce(Running),
    observe: impl FnOnce(Observed<'_>),
) -> Result<(), RunError> {
    compiled_here(config, Box::pin(shutdown), reload, Box::new(started), Box::new(observe)).await
}

/// What is generic or `async` is compiled by each program that calls it, with all that it awaits: here, Raft and the servers.
fn compiled_here<'a>(
    config: NodeConfig,
    shutdown: BoxFuture<'a, ()>,
    reload: Arc<Notify>,
    started: Box<dyn FnOnce(Running) + 'a>,
    observe: Box<dyn FnOnce(Observed<'_>) + 'a>,
) -> LocalBoxFuture<'a, Result<(), RunError>> {
    Box::pin(start_and_serve(config, shutdown, reload, started, observe))
}

async fn start_and_serve(
    config: NodeConfig,
    shutdown: impl Future<Output = ()> + Send,
    reload: Arc<Notify>,
    started: impl FnOnce(Running),
    observe: impl FnOnce(Observed<'_>),
) -> Result<(), RunError> {
    abort::forbid_core_dumps();
    let cluster = Arc::new(Cluster::load(&config.node.cluster_file).map_err(OpenError::from)?);
    // Before certificates are looked at: a wrong node.id is not a certificate's fault.
    let id = open::own_id(&config, &cluster)?;
    config.witness.iter().try_for_each(witness::settings::check_files)?;
    let (clock, health) = (Clock::of_node(), Health::new());
    let start = Start { config: &config, id, cluster, clock, health, refused: RefusedPeers::default() };
    let (mut shutdown, mut started) = (pin!(shutdown), Some(started));
    let mut serving = |running| {
        if let Some(started) = started.take() {
            started(running);
        }
    };
    if !start.wait_for_files(shutdown.as_mut(), &mut serving).await? {
        return Ok(());
    }
    let mut ports = Ports::bind(&config, &start.cluster, &start.clock).await?;
    // Ends when this function returns.
    let mut reloading = JoinSet::new();
    if let Some(reloader) = ports.reloader.take() {
        reloading.spawn(reloader.run(reload));
    }
    let running = ports.running;
    let mut serving = || serving(running);
    let (node, _preloading) = match start.begin(&ports, shutdown.as_mut(), &mut serving).await {
        Ok(Some((node, api, preloading))) => (node.serve(api, ports), preloading),
        Ok(None) => return Ok(()),
        Err(error) if error.is_damage() => {
            // The signer may have started before consensus refused: this stops it.
            start.health.fail(error.to_string());
            observe(Err(&error));
            let for_status = ports.for_status();
            // So that nobody waits for an answer on the peer port.
            drop(ports);
            let stopped = start.absent(Absence::Fault(error.to_string()));
            servers::say_why(stopped, for_status, shutdown, serving).await;
            tracing::info!("stopping");
            return Ok(());
        }
        Err(error) => return Err(error),
    };
    tracing::info!(client = %running.client, peer = %running.peer, http = %running.http, "serving");
    observe(Ok((&node.context, &node.consensus)));
    serving();
    tokio::select! {
        () = shutdown => tracing::info!("stopping"),
        () = node.watch_faults() => {}
    }
    node.stop().await
}

/// Creates the data directory of a node that is not registered yet, unless it exists, and returns the
/// directory's id.
///
/// # Errors
/// [`RunError`].
pub(crate) async fn prepare_directory(config: &NodeConfig) -> Result<DirectoryId, RunError> {
    let cluster = Cluster::load(&config.node.cluster_file).map_err(OpenError::from)?;
    let id = open::own_id(config, &cluster)?;
    let stores = open::with_log(open::state(config, &cluster)?, config, &cluster)?;
    Ok(KnownDirectories::open(id, &cluster, &stores).await?.own())
}

/// A node that is being started.
struct Start<'a> {
    config: &'a NodeConfig,
    id: NodeId,
    cluster: Arc<Cluster>,
    clock: Clock,
    health: Health,
    refused: RefusedPeers,
}

impl Start<'_> {
    /// Waits until no key and no certificate is missing, and says meanwhile which one is; on the client port too, if
    /// its certificate is there. `false` if `shutdown` completed before that.
    async fn wait_for_files(
        &self,
        mut shutdown: impl Future<Output = ()> + Unpin,
        mut serving: impl FnMut(Running),
    ) -> Result<bool, RunError> {
        let (config, listen) = (self.config, &self.config.listen);
        while let Some(why) = open::missing_file(config) {
            tracing::error!(why, "this node does not start yet");
            let ports = match Ports::bind(config, &self.cluster, &self.clock).await {
                Ok(ports) => ports.for_status(),
                Err(RunError::Open(_)) => StatusPorts { client: None, http: ports::http(config).await? },
                Err(error) => return Err(error),
            };
            let running = Running { client: listen.client, peer: listen.peer, http: listen.http };
            let there = async {
                tokio::select! {
                    () = open::missing_other_than(config, &why) => true,
                    () = &mut shutdown => false,
                }
            };
            let stopped = self.absent(Absence::FileMissing(why.clone()));
            if !servers::say_why(stopped, ports, there, || serving(running)).await {
                tracing::info!("stopping");
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Opens everything, waits until this node may take part, and starts it. `None` if `shutdown` completed
    /// before that.
    async fn begin(
        &self,
        ports: &Ports,
        mut shutdown: impl Future<Output = ()> + Unpin,
        serving: impl FnOnce(),
    ) -> Result<Option<(Node, Api, Preloading)>, RunError> {
        let (config, cluster) = (self.config, &self.cluster);
        let keys = open::keys(config, cluster, self.id)?;
        let state = open::state(config, cluster)?;
        let preloading = preload::start(&state, &self.health);
        let stores = open::with_log(state, config, cluster)?;
        let known_peers = KnownPeers::new(self.id, cluster, Arc::clone(&stores.state));
        let directories = KnownDirectories::open(self.id, cluster, &stores).await?;
        let (bytes, round_trip) = (Limits::PEER_MESSAGE_BYTES, config.raft.round_trip_target());
        let versions = VersionCheck::new(self.id, SPOKEN, self.refused.clone());
        let peers = Peers::speaking(ports.own, ports.peer_security.clone(), bytes, round_trip, versions);
        for (node, address) in known_peers.addresses() {
            peers.learn_address(node, &address);
        }
        let admitting = (directories.clone(), known_peers.clone());
        let peer_port = PeerPort::answer(ports.peer.clone(), admitting, &peers, bytes, self.health.clone());
        let admitted = async {
            let mut admitted = pin!(empty_directory::admit(&directories, &peers));
            if let Ok(admitted) = tokio::time::timeout(SILENT_START, &mut admitted).await {
                return admitted;
            }
            let waiting = self.absent(Absence::Waiting(waiting(&directories)));
            servers::say_why(waiting, ports.for_status(), admitted, serving).await
        };
        tokio::select! {
            admitted = admitted => admitted?,
            // It was registered, but removed before it ever ran.
            epoch = removed_meanwhile(&peers, directories.others().len()) => return Err(RunError::Removed(epoch)),
            () = &mut shutdown => {
                tracing::info!("stopping");
                return Ok(None);
            }
        }
        let node = NodeContext {
            id: self.id,
            cluster: Arc::clone(cluster),
            clock: self.clock.clone(),
            health: self.health.clone(),
            state: stores.state,
            limits: Arc::new(config.limits.clone()),
        };
        let opened = Opened { keys, log: stores.log, peers, known_peers, peer_port };
        let (node, api) = Node::start(config, ports, node, opened).await?;
        Ok(Some((node, api, preloading)))
    }

    /// What this node answers while it does not take part.
    fn absent(&self, why: Absence) -> Stopped {
        Stopped {
            id: self.id,
            cluster: Arc::clone(&self.cluster),
            why: Arc::new(why),
            data_dir: self.config.node.data_dir.clone(),
            refused: self.refused.clone(),
        }
    }
}

/// Completes when more than half of the `others` say that this node was removed, and returns the epoch.
async fn removed_meanwhile(peers: &Peers, others: usize) -> u64 {
    let mut heard = peers.removal_notices();
    match heard.wait_for(|heard| heard.len() > others / 2).await {
        Ok(heard) => heard.values().copied().min().unwrap_or_default(),
        Err(_) => std::future::pending().await,
    }
}

/// Why a node with an empty data directory is not started yet.
fn waiting(directories: &KnownDirectories) -> String {
    let others: Vec<String> = directories.others().iter().map(ToString::to_string).collect();
    format!(
        "the data directory is empty: this node waits until the other nodes ({}) have confirmed that it \
         never took part; start those that do not run, or put back the data directory if it was lost",
        others.join(", ")
    )
}
