//! A leader with its real log and state. Its release knows a condition more than some nodes do: here [`Condition::NotModifiedAfter`]
//! is new.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{
    FutureExt,
    future::{self, BoxFuture},
};
use prost::Message;
use quorate_core::{
    block::BlockKey,
    key::CosignerKey,
    name::{ClusterId, ClusterOrigin},
    position::{LogIndex, NodeId},
    precondition::Precondition,
    system::possession::{NodeStatement, Possession},
};
use quorate_ledger::{
    block::{Condition, Request},
    features::{Feature, Features},
    outcome::{NewCheckpoint, RequestOutcome},
    registry::{COSIGNERS_KEY, node_key},
    system::{SETTINGS_KEY, SettingsRecord},
    view::{LedgerHead, Settings},
};
use tower::BoxError;

use super::{Sequencer, Strain, SubmitError, crowd::PATIENCE, system_records};
use crate::{
    blocks::Chain,
    clock::Clock,
    config::{
        Limits,
        cluster::{Cluster, Member},
    },
    consensus::{self, Consensus, ConsensusConfig, Role},
    context::NodeContext,
    evidence::EvidenceFiles,
    peer::{Peers, VersionCheck},
    state_machine::{CheckpointSink, StateMachine},
    store::{
        log::{LogConfig, LogStore},
        state::{
            ReadView, StateOptions, StateStore,
            testing::{identity, options},
        },
    },
    tls::{PeerIdentity, PeerSecurity},
};

const NEWER: Features = Features::new(&[Feature {
    name: "not_modified_after",
    is_in: |request| {
        let mut conditions = request.preconditions.iter().map(|one| one.condition);
        conditions.any(|condition| matches!(condition, Some(Condition::NotModifiedAfter(_))))
    },
}]);

struct NobodySigns;

impl CheckpointSink for NobodySigns {
    fn checkpoint(&self, _: NewCheckpoint) {}

    fn accepts(&self, _: &ReadView, _: &[String]) -> Result<(), BoxError> {
        Err("nobody signs".into())
    }

    fn certificates(&self, _: Vec<Arc<LedgerHead>>) -> BoxFuture<'static, Result<Vec<String>, BoxError>> {
        future::ready(Err("nobody signs".into())).boxed()
    }
}

fn block_key(id: u64) -> BlockKey {
    BlockKey::from_seed(&[100 + u8::try_from(id).unwrap(); 32])
}

fn founder(cluster: ClusterId, origin: &ClusterOrigin, id: u64) -> Member {
    let node = NodeId::new(id);
    let cosigner = CosignerKey::from_seed(&origin.node(node), &[u8::try_from(id).unwrap(); 32]).unwrap();
    let key = block_key(id);
    let statement = NodeStatement {
        cluster,
        node,
        cosigner: *cosigner.verifier().public_key(),
        block: *key.public().as_bytes(),
    };
    Member {
        id: node,
        client: format!("localhost:{id}1"),
        peer: format!("localhost:{id}2"),
        cosigner: cosigner.verifier().clone(),
        block_key: key.public(),
        possession: Possession { cosigner: cosigner.possess(&statement), block: key.possess(&statement) },
    }
}

/// Node 1 of three founders. It alone votes, so that it leads and commits by itself.
struct Leader {
    node: NodeContext,
    sequencer: Sequencer,
    peers: VersionCheck,
    _home: tempfile::TempDir,
}

impl Leader {
    async fn start(clock: Clock, strain: Strain) -> Self {
        Self::start_at(clock, strain, Duration::ZERO).await
    }

    async fn start_at(clock: Clock, strain: Strain, distance: Duration) -> Self {
        let home = tempfile::tempdir().unwrap();
        let (log_dir, state_dir) = (home.path().join("log"), home.path().join("state"));
        let options = StateOptions { features: NEWER, ..options() };
        StateStore::create(&state_dir, identity(1), &options).unwrap();
        LogStore::create(&log_dir, identity(1)).unwrap();
        let log = LogStore::open(&log_dir, identity(1), LogConfig::default()).unwrap();
        let state = Arc::new(StateStore::open(&state_dir, identity(1), options).unwrap());
        let mut node = NodeContext::of_test(state, clock);
        let (id, origin) = (node.cluster.id, node.cluster.origin.clone());
        let members = (1..=3).map(|number| (NodeId::new(number), founder(id, &origin, number)));
        let members: BTreeMap<NodeId, Member> = members.collect();
        node.cluster = Arc::new(Cluster { members, ..(*node.cluster).clone() });

        let own = PeerIdentity { cluster: id, node: node.id };
        let peers = Peers::new(own, PeerSecurity::Plaintext, 1 << 20);
        let chain = Arc::new(Chain::new(&node, log.clone(), EvidenceFiles::open(home.path())));
        let machine = Arc::new(StateMachine::new(Arc::clone(&node.state), id, Arc::new(NobodySigns)));
        let config = ConsensusConfig::new(*id.as_bytes(), 1);
        let transport = Arc::new(peers.clone());
        let guard = Arc::clone(&chain);
        let consensus = Consensus::start(&config, log, machine, transport, guard).await.unwrap();
        let alone = consensus::Member {
            peer_address: "localhost:12".to_owned(),
            client_address: "localhost:11".to_owned(),
        };
        consensus.initialize(BTreeMap::from([(1, alone)])).await.unwrap();
        let mut status = consensus.status();
        let leads = status.wait_for(|status| status.role == Role::Leader);
        drop(tokio::time::timeout(Duration::from_secs(20), leads).await.expect("it leads").unwrap());

        let peers = peers.versions();
        let sequencer = Sequencer::start(
            &node,
            block_key(1),
            &consensus,
            &chain,
            peers.clone(),
            move || strain,
            move || distance,
        );
        let leader = Self { node, sequencer, peers, _home: home };
        leader.found().await;
        leader
    }

    async fn found(&self) {
        self.sequencer.propose_first_block().await.unwrap();
        let cluster = &self.node.cluster;
        let mut written = vec![(COSIGNERS_KEY.to_vec(), cluster.cosigner_set().encode_to_vec())];
        for record in cluster.node_records() {
            written.push((node_key(NodeId::new(record.node_id)), record.encode_to_vec()));
        }
        let founding = self.request("found", written, Precondition::Absent(SETTINGS_KEY.into()));
        assert!(matches!(self.sequencer.submit(founding).await, Ok(RequestOutcome::Committed(_))));
    }

    fn request(&self, key: &str, written: Vec<(Vec<u8>, Vec<u8>)>, condition: Precondition) -> Request {
        let key = Bytes::from(key.to_owned());
        system_records::request(key, written, vec![condition], &self.node.clock).unwrap()
    }

    /// Writes the settings, which changes nothing, under a condition.
    async fn write(&self, key: &str, condition: Precondition) -> Result<RequestOutcome, SubmitError> {
        let settings = SettingsRecord::from(Settings::default()).encode_to_vec();
        self.sequencer.submit(self.request(key, vec![(SETTINGS_KEY.to_vec(), settings)], condition)).await
    }

    /// Submits so many requests at once, and waits for them.
    async fn crowd(&self, name: &str, count: usize) {
        let write = async |number| {
            self.write(&format!("{name} {number}"), Precondition::Absent(SETTINGS_KEY.into())).await
        };
        let all = tokio::time::timeout(Duration::from_secs(20), future::try_join_all((0..count).map(write)));
        all.await.expect("they are answered").unwrap();
    }

    fn height(&self) -> u64 {
        self.node.state.view().cluster().last_block.unwrap().0.get()
    }

    fn features(&self) -> u32 {
        self.node.state.view().cluster().features
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_condition_is_refused_until_every_node_has_reported_a_release_that_knows_it() {
    let leader = Leader::start(Clock::system(), Strain::None).await;
    let new = || Precondition::NotModifiedAfter(SETTINGS_KEY.into(), LogIndex::new(u64::MAX));
    for (reported, lacking) in
        [(vec![], "node 2, node 3"), (vec![(2, 1)], "node 3"), (vec![(3, 0)], "node 3")]
    {
        for (node, newest) in reported {
            leader.peers.note_features(NodeId::new(node), newest);
        }
        match leader.write("new", new()).await {
            Err(SubmitError::NodesTooOld { feature: "not_modified_after", nodes }) => {
                assert_eq!(nodes, lacking)
            }
            other => panic!("{other:?}"),
        }
    }
    let known = leader.write("known to all", Precondition::at_revision(SETTINGS_KEY, 0)).await;
    assert!(matches!(known, Ok(RequestOutcome::Committed(_))), "{known:?}");
    let joining = NodeId::new(4);
    assert_eq!((leader.features(), leader.sequencer.too_old(joining)), (0, None));

    leader.peers.note_features(NodeId::new(3), 1);
    let (one, other) = tokio::join!(leader.write("new", new()), leader.write("another", new()));
    for outcome in [one, other] {
        assert!(matches!(outcome, Ok(RequestOutcome::Committed(_))), "{outcome:?}");
    }
    assert_eq!(leader.features(), 1);
    assert!(leader.sequencer.too_old(joining).unwrap().contains("node 4"));
    leader.peers.note_features(joining, 1);
    assert_eq!(leader.sequencer.too_old(joining), None);
}

#[tokio::test]
async fn a_request_that_a_node_could_not_receive_stays_out_of_the_log() {
    let leader = Leader::start(Clock::system(), Strain::None).await;
    let before = leader.height();
    let request = Request { meta: vec![0; Limits::MAX_BLOCK_BYTES].into(), ..Request::default() };
    let error = leader.sequencer.submit(request).await.unwrap_err();
    assert!(matches!(error, SubmitError::TooLarge { .. }), "{error}");
    assert_eq!(leader.height(), before);
}

/// On one thread, so that requests which are submitted at once are all in the queue before the first is taken.
#[tokio::test]
async fn a_strained_leader_waits_for_a_crowd_to_come_back_but_not_for_ever() {
    let (clock, hand) = Clock::manual(Clock::system().now());
    let leader = Leader::start(clock, Strain::Certification).await;
    let before = leader.height();
    leader.crowd("all", 64).await;
    let late = async {
        tokio::time::sleep(4 * PATIENCE).await;
        leader.crowd("late", 47).await;
    };
    tokio::join!(leader.crowd("early", 1), late);
    assert_eq!(leader.height(), before + 2);

    let nobody_comes = async {
        tokio::time::sleep(4 * PATIENCE).await;
        assert_eq!(leader.height(), before + 2);
        hand.advance(PATIENCE);
    };
    tokio::join!(leader.crowd("alone", 1), nobody_comes);
    assert_eq!(leader.height(), before + 3);
}

#[tokio::test]
async fn a_distant_leader_waits_for_a_quarter_of_a_round_trip_at_most() {
    let (clock, hand) = Clock::manual(Clock::system().now());
    let leader = Leader::start_at(clock, Strain::Certification, PATIENCE).await;
    let before = leader.height();
    leader.crowd("all", 64).await;
    let time_passes = async {
        tokio::time::sleep(4 * PATIENCE).await;
        assert_eq!(leader.height(), before + 1);
        hand.advance(PATIENCE / 4);
    };
    tokio::join!(leader.crowd("alone", 1), time_passes);
    assert_eq!(leader.height(), before + 2);
}

/// On one thread, so that all requests ask for admission before the first is done.
#[tokio::test]
async fn time_on_the_wire_does_not_count_against_admission() {
    for (distance, is_any_refused) in [(Duration::ZERO, true), (Duration::from_secs(3_600), false)] {
        let leader = Leader::start_at(Clock::system(), Strain::None, distance).await;
        let impatient = (0..300).map(|number| {
            let request = leader.request(&number.to_string(), Vec::new(), Precondition::at_revision("k", 0));
            leader.sequencer.submit_within(Request { ledger: "events".to_owned(), ..request }, Duration::ZERO)
        });
        let outcomes = future::join_all(impatient.map(tokio::task::unconstrained)).await;
        let is_late = |outcome| matches!(outcome, Err(SubmitError::Late { .. }));
        assert_eq!(outcomes.into_iter().any(is_late), is_any_refused, "{distance:?}");
    }
}

#[tokio::test]
async fn any_other_leader_waits_for_nobody() {
    let (standing, _) = Clock::manual(Clock::system().now());
    let leader = Leader::start(standing, Strain::None).await;
    let before = leader.height();
    leader.crowd("all", 64).await;
    leader.crowd("alone", 1).await;
    assert_eq!(leader.height(), before + 2);
}
