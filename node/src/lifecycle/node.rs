//! The parts of a running node, in the order in which they start, serve and stop.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use quorate_config::WitnessSettings;

use super::{
    bootstrap::Bootstrap,
    equivocation,
    error::RunError,
    handover,
    open::NodeKeys,
    peer_port::{PeerPort, StartedNode},
    ports::Ports,
    servers::Servers,
    watchdog,
};
use crate::{
    activity::Activity,
    api::{Api, ApiParts, Attester, NodeBackend},
    audit_trail::AuditTrail,
    background::{erase, merge, reclaim, scrub, thread::BackgroundThread},
    blocks::{Chain, EntryAuthority},
    config::{NodeConfig, cluster::Cluster},
    consensus::{Consensus, ConsensusConfig, Member, MembershipError, SnapshotSettings},
    context::NodeContext,
    conviction::Convictions,
    evidence::EvidenceFiles,
    health::DiskGuard,
    http,
    membership::{self, MembershipService, known_peers::KnownPeers},
    peer::Peers,
    sequencer::{Contention, Sequencer, Strain},
    signer::Signer,
    state_machine::{CheckpointSink as _, StateMachine},
    store::log::LogStore,
    throttle::{Load, Rates},
    witness,
};

/// What a node is started from.
pub(super) struct Opened {
    pub(super) keys: NodeKeys,
    pub(super) log: LogStore,
    pub(super) peers: Peers,
    pub(super) known_peers: KnownPeers,
    pub(super) peer_port: PeerPort,
}

/// A running node.
pub(super) struct Node {
    pub(super) context: NodeContext,
    pub(super) consensus: Consensus,
    chain: Arc<Chain>,
    peers: Peers,
    membership: MembershipService,
    trail: AuditTrail,
    /// What clients and monitoring use.
    servers: Servers,
    peer_port: PeerPort,
    /// The scrubber, and what destroys erased values, merges small files and frees dropped ledgers.
    background: [BackgroundThread; 4],
}

impl Node {
    /// Starts everything except the servers for clients, and takes part.
    pub(super) async fn start(
        config: &NodeConfig,
        ports: &Ports,
        node: NodeContext,
        opened: Opened,
    ) -> Result<(Self, Api), RunError> {
        let Opened { keys, log, peers, known_peers, peer_port } = opened;
        let vkey = keys.vkey.to_string();
        let disk = watch_disk(config);
        let (evidence, convictions, chain) = watch_for_lies(config, &node, &log, &peers, &keys);
        let witnesses = config.witness.iter().map(WitnessSettings::key).collect::<Result<_, _>>()?;
        let outbox = Arc::new(peers.clone());
        let (signer, checkpoints) = Signer::open(
            &node,
            log.clone(),
            evidence.clone(),
            keys.cosigner,
            keys.log_secret,
            witnesses,
            outbox,
        )
        .map_err(RunError::Signer)?;
        let machine = StateMachine::new(Arc::clone(&node.state), node.cluster.id, Arc::new(signer.clone()));
        let machine = Arc::new(machine.with_decoded(Arc::clone(chain.decoded())));
        let consensus = start_consensus(config, &node, &log, machine, &peers, &chain).await?;
        signer.start(checkpoints);
        let vitals = watchdog::start(&node, &consensus, &signer, disk.clone());
        let (strain, distance) = (strain(&node, &consensus, &signer), move || vitals.distance());
        let attester = Attester { key: keys.block.clone(), peers: peers.clone() };
        let sequencer =
            Sequencer::start(&node, keys.block, &consensus, &chain, peers.versions(), strain, distance);
        let membership = MembershipService::new(&node, &consensus, &sequencer, &signer);
        let activity = activity(&consensus, ports, &peers);
        let background = [
            scrub::start(&node, &log, &config.scrub, &activity.scrub),
            erase::start(&node, &log, &consensus, &config.scrub, &activity.erasing),
            merge::start(&node, &log, &disk),
            reclaim::start(&node, &log, &consensus, &signer),
        ];
        let witnesses = activity.witnesses.clone();
        witness::start(&node, &config.witness, signer.clone(), consensus.clone(), witnesses)?;
        membership::start(&membership, vkey, known_peers, &peers);
        tokio::spawn(Bootstrap(membership.clone()).run());
        let trail = AuditTrail::start(&node, &sequencer, &signer, &peers);
        let api = Api::new(ApiParts {
            node: node.clone(),
            backend: NodeBackend::new(consensus.clone(), sequencer, signer.clone()),
            data_dir: config.node.data_dir.clone(),
            disk,
            membership: Some(membership.clone()),
            audit_trail: Some(trail.clone()),
            evidence,
            convictions: Some(convictions.clone()),
            attester: Some(attester),
            activity,
            quotas: config.quota.clone(),
            hides_private_ledgers: config.metrics.hide_private_ledgers,
            load: Load::new(move || log.appended_bytes()),
        });
        peer_port.open(StartedNode {
            consensus: consensus.clone(),
            signer,
            membership: membership.clone(),
            chain: Arc::clone(&chain),
            audit_trail: trail.clone(),
            convictions,
            api: api.clone(),
        });
        let (context, servers) = (node, Servers::new());
        let this =
            Self { context, consensus, chain, peers, membership, trail, servers, peer_port, background };
        Ok((this, api))
    }

    /// Starts to serve clients.
    pub(super) fn serve(mut self, api: Api, ports: Ports) -> Self {
        let (client, http) = (ports.client.incoming(), ports.http.incoming());
        let servers = &mut self.servers;
        let (on_client, on_http) = (servers.stopping(), servers.stopping());
        let (source, health) = (Arc::new(api.clone()), self.context.health.clone());
        servers.spawn(async move {
            if let Err(error) = api.serve(client, on_client).await {
                health.fail(format!("the client port has ended: {error}"));
            }
        });
        servers.spawn(http::serve(http, source, http::Deadlines::default(), on_http));
        self
    }

    /// Turns the end of consensus into a fault, and a fault into the end of consensus. Never returns: a node
    /// with a fault stays up to report it.
    pub(super) async fn watch_faults(&self) {
        let health = &self.context.health;
        tokio::select! {
            fault = self.consensus.stopped() => {
                health.fail(fault.unwrap_or_else(|| "consensus has stopped".to_owned()));
            }
            _ = health.failed() => self.consensus.shutdown().await,
        }
        // A leader may have sent this node different blocks than the others.
        equivocation::search(&self.chain, &self.peers).await;
        std::future::pending().await
    }

    /// Stops in the order in which clients notice least: another node leads before anything ends here, calls in
    /// flight end while the log still arrives, and those that remain are refused because consensus has stopped.
    pub(super) async fn stop(mut self) -> Result<(), RunError> {
        self.context.health.begin_stop();
        self.trail.write_denials().await;
        handover::before_stop(&self.membership).await;
        self.servers.stop().await;
        self.background.iter_mut().for_each(BackgroundThread::stop);
        self.consensus.shutdown().await;
        self.peer_port.servers.stop().await;
        if self.context.health.is_good() {
            self.context.state.flush()?;
        }
        Ok(())
    }
}

fn activity(consensus: &Consensus, ports: &Ports, peers: &Peers) -> Activity {
    Activity {
        transfers: consensus.transfers(),
        certificates: ports.certificates.clone(),
        refused: peers.versions().refused(),
        ..Activity::default()
    }
}

/// Must precede consensus, so that a convicted node never gets a vote after a restart.
fn watch_for_lies(
    config: &NodeConfig,
    node: &NodeContext,
    log: &LogStore,
    peers: &Peers,
    keys: &NodeKeys,
) -> (EvidenceFiles, Convictions, Arc<Chain>) {
    let evidence = EvidenceFiles::open(&config.node.data_dir);
    let convictions = Convictions::start(node, log, peers, &evidence);
    let authority = EntryAuthority::new(node, log.clone(), keys.log_secret.clone());
    let chain = Arc::new(Chain::new(node, log.clone(), evidence.clone()).with_authority(authority));
    tokio::spawn(equivocation::search_on_disagreement(Arc::clone(&chain), peers.clone(), evidence.clone()));
    (evidence, convictions, chain)
}

fn watch_disk(config: &NodeConfig) -> DiskGuard {
    let disk = DiskGuard::new(&store_dirs(&config.node.data_dir), config.storage.disk_reserve_bytes);
    tokio::spawn(disk.clone().watch());
    disk
}

/// The directories where a node stores data; each may be a file system of its own.
fn store_dirs(data_dir: &Path) -> [PathBuf; 3] {
    [data_dir.to_owned(), data_dir.join("log"), data_dir.join("state")]
}

fn strain(node: &NodeContext, consensus: &Consensus, signer: &Signer) -> impl FnMut() -> Strain + use<> {
    let (status, signer) = (consensus.status(), signer.clone());
    let mut contention = Contention::new(node.clock.clone());
    move || {
        let members = status.borrow().membership.members.len();
        Strain::of(members, contention.is_high(), signer.is_awaited())
    }
}

/// Starts consensus, and initialises the cluster if this node has neither a log nor a vote. A cluster that
/// continues another is already initialised: its first entry stands for a history, and a node without that
/// history gets it as a snapshot.
async fn start_consensus(
    config: &NodeConfig,
    node: &NodeContext,
    log: &LogStore,
    machine: Arc<StateMachine>,
    peers: &Peers,
    chain: &Arc<Chain>,
) -> Result<Consensus, RunError> {
    let (cluster, bounds) = (&node.cluster, log.bounds());
    // A node that joined later gets the members from the leader.
    let founds = cluster.members.contains_key(&node.id) && cluster.continues.is_none();
    let fresh = founds && bounds.last.is_none() && bounds.vote.is_none();
    if bounds.last.is_none() && cluster.continues.is_some() {
        tracing::warn!(
            "this cluster continues the history of another one, which this node does not have: \
             waiting for a snapshot from a node that has it"
        );
    }
    let settings = consensus_config(config, cluster);
    let (peers, guard) = (Arc::new(peers.clone()), Arc::clone(chain));
    let consensus = Consensus::start(&settings, log.clone(), machine, peers, guard).await?;
    if fresh {
        initialize(&consensus, cluster).await?;
    }
    Ok(consensus)
}

/// Initialises the cluster. Every node does so with the same members, so it does not matter which one is
/// first.
async fn initialize(consensus: &Consensus, cluster: &Cluster) -> Result<(), RunError> {
    let members = cluster.members.values().map(|member| {
        let at = Member { peer_address: member.peer.clone(), client_address: member.client.clone() };
        (member.id.get(), at)
    });
    match consensus.initialize(members.collect()).await {
        Ok(()) | Err(MembershipError::AlreadyInitialized) => Ok(()),
        Err(error) => Err(RunError::Initialize(error)),
    }
}

fn consensus_config(config: &NodeConfig, cluster: &Cluster) -> ConsensusConfig {
    ConsensusConfig {
        heartbeat_ms: config.raft.heartbeat_ms,
        election_min_ms: config.raft.election_min_ms,
        election_max_ms: config.raft.election_max_ms,
        flush_after_entries: config.storage.snapshot_entries,
        keep_entries: config.storage.kept_entries,
        keep_bytes: config.storage.kept_bytes,
        snapshot: SnapshotSettings {
            rates: Rates {
                idle: config.snapshot.bytes_per_second,
                busy: config.snapshot.busy_bytes_per_second,
            },
            adaptive: config.snapshot.is_adaptive(),
            kept: Duration::from_secs(config.snapshot.kept_seconds),
            held_log_bytes: config.snapshot.held_log_bytes,
        },
        ..ConsensusConfig::new(*cluster.id.as_bytes(), config.node.id)
    }
}
