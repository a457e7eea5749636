//! The checks around a cluster's first transaction and its hardening. `tests/liar` covers the others with real nodes.

use bytes::Bytes;
use quorate_core::{
    block::BlockKey,
    hash::Hash,
    position::{BlockHeight, Term},
};
use quorate_ledger::{apply::apply, block::Write};

use super::*;
use crate::{
    blocks::{Link, seal, snapshot_metadata},
    clock::Clock,
    config::{
        Continued,
        cluster::SettingsFile,
        provision::{NodePlan, Plan, provision_hardened},
    },
    consensus::{Member, encode_membership},
    sequencer::documents,
    store::{
        log::{Identity, LogConfig},
        state::StateOptions,
    },
};

struct Follower {
    node: NodeContext,
    authority: EntryAuthority,
    _home: tempfile::TempDir,
}

impl Follower {
    /// An empty node of a hardened cluster of three, after `edit` has changed its cluster file.
    fn new(edit: impl FnOnce(&mut Cluster)) -> Self {
        let home = tempfile::tempdir().unwrap();
        let listen = std::net::Ipv4Addr::LOCALHOST.into();
        let node = |id| NodePlan {
            id,
            host: "localhost".to_owned(),
            listen,
            client_port: 1,
            peer_port: 2,
            http_port: 3,
        };
        let plan = Plan {
            name: "test".to_owned(),
            nodes: (1..=3).map(node).collect(),
            data_dir: "data".into(),
            settings: SettingsFile::default(),
            open: false,
        };
        let mut cluster = provision_hardened(&plan, home.path(), Clock::system().now()).unwrap();
        edit(&mut cluster);
        let identity = Identity::new(cluster.id, 2);
        let [log, state] = ["log", "state"].map(|name| home.path().join(name));
        LogStore::create(&log, identity).unwrap();
        StateStore::create(&state, identity, &StateOptions::default()).unwrap();
        let log = LogStore::open(&log, identity, LogConfig::default()).unwrap();
        let state = Arc::new(StateStore::open(&state, identity, StateOptions::default()).unwrap());
        let node = NodeContext { cluster: Arc::new(cluster), ..NodeContext::of_test(state, Clock::system()) };
        Self { authority: EntryAuthority::new(&node, log, [9; 32].into()), node, _home: home }
    }

    fn genesis(&self, name: &str) -> Block {
        let cluster_id = self.node.cluster.id.as_bytes().to_vec().into();
        Block { genesis: Some(Genesis { cluster_id, cluster_name: name.to_owned() }), ..Block::default() }
    }

    fn block(&self, records: Vec<(Vec<u8>, Vec<u8>)>) -> Block {
        let request =
            documents::request(Bytes::from_static(b"test"), records, Vec::new(), &self.node.clock).unwrap();
        Block { time: self.node.clock.now().get(), requests: vec![request], genesis: None }
    }

    fn first_transaction(&self) -> Block {
        let log_vkey = |name: &LedgerName| self.authority.log_vkey(name);
        self.block(first_transaction::records(&self.node.cluster, &self.node.state.view(), log_vkey).unwrap())
    }

    fn seal(&self, height: u64, block: &Block) -> (CarriedBlock, Bytes) {
        let previous =
            height.checked_sub(1).map(|height| Link { height: BlockHeight::new(height), hash: Hash::ZERO });
        let key = BlockKey::from_seed(&[1; 32]);
        seal(&key, self.node.cluster.id, NodeId::new(1), Term::new(1), previous, block.encode_to_vec().into())
    }

    fn check(&self, height: u64, block: &Block, is_settled: bool) -> Result<Decision, BoxError> {
        self.authority.check_block(id(height), &self.seal(height, block).0, block, is_settled)
    }

    fn accept(&self, height: u64, block: &Block) {
        assert_eq!(self.check(height, block, false).unwrap(), Decision::Accept);
        let state = &self.node.state;
        state
            .apply(id(height), |view, trees| {
                Ok(apply(view, trees, block, BlockHeight::new(height), Hash::ZERO).unwrap())
            })
            .unwrap();
    }

    #[track_caller]
    fn refuse(&self, height: u64, block: &Block, words: &str) {
        assert_eq!(self.check(height, block, false).unwrap(), Decision::Wait);
        let error = self.check(height, block, true).unwrap_err();
        assert!(error.is::<Unauthorised>() && error.to_string().contains(words), "{error}");
    }

    fn accepts_voters(&self, voters: &[u64]) -> bool {
        let bytes = membership(voters);
        let entry = LogEntry { id: id(1), payload: Payload::Membership(bytes.clone()) };
        self.authority.check_membership(&entry, &bytes, true).is_ok()
    }
}

fn id(index: u64) -> LogId {
    LogId { term: 1, index }
}

fn membership(voters: &[u64]) -> Bytes {
    let members = (1..=3).map(|id| (id, Member::default())).collect();
    encode_membership(&Membership { configs: vec![voters.iter().copied().collect()], members })
}

#[test]
fn only_the_first_block_of_the_cluster_file_is_accepted() {
    let follower = Follower::new(|_| ());
    let genesis = follower.genesis("test");
    let with_request = Block { genesis: genesis.genesis.clone(), ..follower.first_transaction() };
    for block in [follower.genesis("other"), Block::default(), with_request] {
        follower.refuse(0, &block, "the first block");
    }
    follower.accept(0, &genesis);
    follower.refuse(1, &genesis, "the first block");
}

#[test]
fn a_restored_cluster_cannot_be_started_without_its_history() {
    let follower = Follower::new(|cluster| {
        let previous = cluster.origin.clone();
        cluster.continues = Some(Continued { kind: "restored".to_owned(), previous, ledgers: Vec::new() });
    });
    follower.refuse(0, &follower.genesis("test"), "the first block");
    follower.refuse(0, &follower.first_transaction(), "the first block");
}

#[test]
fn only_the_first_transaction_of_the_cluster_file_is_accepted() {
    let follower = Follower::new(|_| ());
    follower.accept(0, &follower.genesis("test"));
    let first = follower.first_transaction();
    let edits: [fn(&mut Request, usize); 5] = [
        |request, at| drop(request.writes.remove(at)),
        |request, at| request.writes.push(Write { key: "principals/x".into(), ..request.writes[at].clone() }),
        |request, at| request.writes[at].put.as_mut().unwrap().value = "other".into(),
        |request, at| request.writes[at].put.as_mut().unwrap().attributes = "other".into(),
        |request, _| request.author = "operator".to_owned(),
    ];
    for edit in edits {
        for at in 0..first.requests[0].writes.len() {
            let mut block = first.clone();
            edit(&mut block.requests[0], at);
            follower.refuse(1, &block, "the first transaction");
        }
    }
    // An unapplied first transaction may be rejected, so it does not cover what follows it.
    let other = follower.block(vec![(b"principals/x".to_vec(), Vec::new())]);
    assert_eq!(follower.check(1, &first, false).unwrap(), Decision::Accept);
    follower.refuse(2, &other, "the first transaction");
    assert!(first_transaction::is_premature(&follower.node, &other.requests[0]));

    follower.accept(1, &first);
    assert!(follower.node.state.view().cluster().access.hardening().is_some());
    assert_eq!(follower.node.state.view().cluster().features, quorate_ledger::features::HARDENING);
    assert!(!first_transaction::is_premature(&follower.node, &other.requests[0]));
    follower.accept(2, &other);
}

#[test]
fn a_leader_is_not_deposed_for_reporting_a_commit_late() {
    let follower = Follower::new(|_| ());
    let entry =
        LogEntry { id: id(0), payload: Payload::Block(follower.seal(0, &follower.first_transaction()).1) };
    follower.authority.log.append(vec![entry], Box::new(|| ())).unwrap();
    let dependent = follower.block(vec![(b"principals/x".to_vec(), Vec::new())]);
    let error = follower.check(1, &dependent, true).unwrap_err();
    assert!(!error.is::<Unauthorised>(), "{error}");
}

#[test]
fn the_first_voters_are_those_of_the_cluster_file() {
    let follower = Follower::new(|_| ());
    assert!(follower.accepts_voters(&[1, 2, 3]));
    assert!(!follower.accepts_voters(&[1]));
    let NodeContext { cluster, state, .. } = &follower.node;
    state.note(id(0), Some(membership(&[1]))).unwrap();
    snapshot_metadata::check(cluster, &state.view()).unwrap_err();
    state.note(id(1), Some(membership(&[1, 2, 3]))).unwrap();
    snapshot_metadata::check(cluster, &state.view()).unwrap();
    let renamed = follower.genesis("other");
    state
        .apply(
            id(2),
            |view, trees| Ok(apply(view, trees, &renamed, BlockHeight::new(0), Hash::ZERO).unwrap()),
        )
        .unwrap();
    snapshot_metadata::check(cluster, &state.view()).unwrap_err();
}

#[test]
fn the_checks_start_before_a_hardening_is_applied() {
    for is_restarted in [false, true] {
        let follower = Follower::new(|cluster| cluster.hardening = None);
        assert!(follower.accepts_voters(&[1]));
        let hardening = follower.block(vec![(HARDENING_KEY.to_vec(), Vec::new())]);
        if is_restarted {
            let entry = LogEntry { id: id(0), payload: Payload::Block(follower.seal(0, &hardening).1) };
            follower.authority.log.append(vec![entry], Box::new(|| ())).unwrap();
        } else {
            follower.check(0, &hardening, false).unwrap();
        }
        assert!(!follower.accepts_voters(&[1]));
    }
}
