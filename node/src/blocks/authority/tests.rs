//! The checks around a cluster's first transaction and its hardening. `tests/liar` covers the others with real nodes.

use std::path::Path;

use bytes::Bytes;
use quorate_core::{
    block::BlockKey,
    entry::MAX_OPS,
    hash::Hash,
    name::ClusterId,
    position::{BlockHeight, Term},
    system::access::{Grant, PrincipalRecord, Right, Role},
};
use quorate_ledger::{
    apply::apply,
    system::{Lineage, LineageLedger},
};

use super::*;
use crate::{
    blocks::{Link, seal, snapshot_metadata},
    clock::Clock,
    config::{
        Continued,
        cluster::SettingsFile,
        provision::{NodePlan, Plan, provision},
    },
    consensus::{Member, encode_membership},
    sequencer::system_records,
    store::{
        log::{Identity, LogConfig},
        state::{StateOptions, Successor, testing},
    },
};

const CUT_OFF: u64 = 1_000_000;

struct Follower {
    node: NodeContext,
    authority: EntryAuthority,
    /// The Raft index of the block at height 0.
    first_index: u64,
    _home: tempfile::TempDir,
}

impl Follower {
    /// An empty node of a hardened cluster of three, after `edit` has changed its cluster file.
    fn new(edit: impl FnOnce(&mut Cluster)) -> Self {
        Self::with_state(|cluster, path, identity| {
            edit(cluster);
            StateStore::create(path, identity, &StateOptions::default()).unwrap();
        })
    }

    /// A node that continues a hardened history with this many ledgers, which ends at [`CUT_OFF`].
    fn continuing(ledgers: usize) -> Self {
        Self::with_state(|cluster, path, identity| {
            let mut old = testing::Rig::new();
            let apply = |requests: &[Request]| {
                let requests = requests.iter().map(|one| Request { not_after: CUT_OFF, ..one.clone() });
                old.apply(&testing::block(CUT_OFF, requests));
            };
            old.apply(&testing::genesis(testing::CLUSTER_NAME, testing::CLUSTER, CUT_OFF));
            let births: Vec<_> =
                (0..ledgers).map(|at| testing::birth(&testing::origin(), &format!("l{at}"))).collect();
            births.chunks(63).for_each(apply);
            let keys = cluster.hardening.as_ref().unwrap();
            let hardening = keys.record(&ClusterId::new(testing::CLUSTER), Vec::new()).encode_to_vec();
            apply(&[testing::request(
                LedgerName::SYSTEM,
                "harden",
                [testing::put(HARDENING_KEY, &hardening)],
            )]);
            let heads = old
                .view()
                .ledgers()
                .iter()
                .map(|ledger| LineageLedger {
                    name: ledger.head().name.to_string(),
                    size: ledger.size().get(),
                    ..LineageLedger::default()
                })
                .collect();
            let lineage = Lineage { number: 1, ledgers: heads, ..Lineage::default() };
            let successor =
                Successor { origin: cluster.origin.clone(), membership: membership(&[1, 2, 3]), lineage };
            old.store().flush().unwrap();
            old.close();
            let old_state = StateStore::open(&old.path(), old.identity, testing::options()).unwrap();
            old_state.into_successor(path, identity, successor).unwrap();
            cluster.continues = Some(Continued {
                kind: "restored".to_owned(),
                previous: testing::origin(),
                ledgers: Vec::new(),
            });
        })
    }

    fn with_state(create: impl FnOnce(&mut Cluster, &Path, Identity)) -> Self {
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
        let mut cluster = provision(&plan, home.path(), Clock::system().now()).unwrap();
        let identity = Identity::new(cluster.id, 2);
        let [log, state] = ["log", "state"].map(|name| home.path().join(name));
        LogStore::create(&log, identity).unwrap();
        create(&mut cluster, &state, identity);
        let log = LogStore::open(&log, identity, LogConfig::default()).unwrap();
        let state = Arc::new(StateStore::open(&state, identity, StateOptions::default()).unwrap());
        let node = NodeContext { cluster: Arc::new(cluster), ..NodeContext::of_test(state, Clock::system()) };
        let first_index = next_index(node.state.view().applied().last);
        Self { authority: EntryAuthority::new(&node, log, [9; 32].into()), node, first_index, _home: home }
    }

    fn genesis(&self, name: &str) -> Block {
        let cluster_id = self.node.cluster.id.as_bytes().to_vec().into();
        Block { genesis: Some(Genesis { cluster_id, cluster_name: name.to_owned() }), ..Block::default() }
    }

    fn block(&self, records: Vec<(Vec<u8>, Vec<u8>)>) -> Block {
        let request =
            system_records::request(Bytes::from_static(b"test"), records, Vec::new(), &self.node.clock)
                .unwrap();
        Block { time: self.node.clock.now().get(), requests: vec![request], genesis: None }
    }

    fn first_transaction(&self) -> Block {
        let log_vkey = |name: &LedgerName| self.authority.log_vkey(name);
        self.block(first_transaction::records(&self.node.cluster, &self.node.state.view(), log_vkey).unwrap())
    }

    fn renewal(&self, key: &str, records: Vec<(Vec<u8>, Vec<u8>)>) -> Block {
        let mut block = self.block(records);
        block.requests[0].idempotency_key = format!("renewal/{key}").into();
        block
    }

    fn next_renewal(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let log_vkey = |name: &LedgerName| self.authority.log_vkey(name);
        first_transaction::next_renewal(&self.node.cluster, &self.node.state.view(), log_vkey).unwrap()
    }

    fn seal(&self, height: u64, block: &Block) -> (CarriedBlock, Bytes) {
        let previous =
            height.checked_sub(1).map(|height| Link { height: BlockHeight::new(height), hash: Hash::ZERO });
        let key = BlockKey::from_seed(&[1; 32]);
        seal(&key, self.node.cluster.id, NodeId::new(1), Term::new(1), previous, block.encode_to_vec().into())
    }

    fn check(&self, height: u64, block: &Block, is_settled: bool) -> Result<Decision, BoxError> {
        self.authority.check_block(
            id(self.first_index + height),
            &self.seal(height, block).0,
            block,
            is_settled,
        )
    }

    fn accept(&self, height: u64, block: &Block) {
        assert_eq!(self.check(height, block, false).unwrap(), Decision::Accept);
        let state = &self.node.state;
        state
            .apply(id(self.first_index + height), |view, trees| {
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
    assert_eq!(follower.node.state.view().cluster().features, quorate_ledger::features::SIGNED_WRITES);
    assert!(!first_transaction::is_premature(&follower.node, &other.requests[0]));
    follower.accept(2, &other);
}

#[test]
fn the_first_client_cannot_lift_unless_an_earlier_release_founded_the_cluster() {
    let client = |role| {
        PrincipalRecord { name: "client".to_owned(), grants: vec![Grant::new(role, "*")] }.encode_to_vec()
    };
    let rights_after = |role: Option<Role>| {
        let follower =
            Follower::new(|cluster| cluster.hardening.as_mut().unwrap().signed_writes = role.is_none());
        follower.accept(0, &follower.genesis("test"));
        let with = |role| {
            let mut block = follower.first_transaction();
            let write = block.requests[0].writes.iter_mut().find(|write| write.key == "principals/client");
            write.unwrap().put.as_mut().unwrap().value = client(role).into();
            block
        };
        follower.refuse(1, &with(role.map_or(Role::Notary, |_| Role::Eraser)), "the first transaction");
        follower.accept(1, &role.map_or_else(|| follower.first_transaction(), with));
        let (view, ledger) = (follower.node.state.view(), LedgerName::new("any").unwrap());
        [Right::Read, Right::Replace, Right::Approve, Right::Lift]
            .map(|right| view.cluster().access.may("client", right, &ledger))
    };
    assert_eq!(rights_after(None), [true, true, true, false]);
    assert_eq!(rights_after(Some(Role::Notary)), [true; 4]);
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

#[test]
fn renewals_are_refused_if_the_first_transaction_holds_all_records() {
    let follower = Follower::continuing(2);
    assert!(follower.next_renewal().is_empty());
    let first = follower.first_transaction();
    let writes = &first.requests[0].writes;
    let keys: Vec<_> = writes.iter().map(|write| write.key.escape_ascii().to_string()).collect();
    assert_eq!(keys[..3], ["lineage/1", "acceptance", "cosigners"]);
    assert_eq!(keys[6..], ["ledgers/l0", "ledgers/l1", "features", "hardening"]);
    let record = (writes[6].key.to_vec(), writes[6].put.as_ref().unwrap().value.to_vec());
    follower.refuse(0, &follower.renewal("1", vec![record]), "the first transaction");
    follower.accept(0, &first);
    assert_eq!(follower.node.state.view().cluster().continues, None);
}

#[test]
fn records_that_do_not_fit_are_renewed_before_the_first_transaction() {
    // With the eight other records, this is one too many.
    let ledgers = MAX_OPS - 7;
    let follower = Follower::continuing(ledgers);
    let NodeContext { cluster, state, .. } = &follower.node;
    assert!(state.view().cluster().access.hardening().is_some());
    let one_record_fewer = Cluster { hardening: None, ..Cluster::clone(cluster) };
    assert!(!first_transaction::needs_renewals(&one_record_fewer, &state.view()).unwrap());
    let first = follower.first_transaction();
    let all = follower.next_renewal();
    assert_eq!(all.len(), ledgers);

    let (key, value) = all[0].clone();
    let record = LedgerRecord::decode(&*value).unwrap();
    let origin = cluster.origin.ledger(&LedgerName::new(&record.name).unwrap());
    let log_vkey = LogKey::derive(&[8; 32], &origin).verifier().to_string();
    let forged = (key, LedgerRecord { log_vkey, ..record }.encode_to_vec());
    follower.refuse(0, &follower.renewal("1", vec![forged]), "log key");
    let foreign = vec![all[0].clone(), (b"principals/x".to_vec(), Vec::new())];
    follower.refuse(0, &follower.renewal("1", foreign), "the first transaction");

    // An earlier leader renews a record in the middle, and proposes the first transaction too early.
    let partial = follower.renewal("1", vec![all[100].clone()]);
    assert!(!first_transaction::is_premature(&follower.node, &partial.requests[0]));
    follower.accept(0, &partial);
    follower.accept(1, &follower.first_transaction());
    let rest = follower.next_renewal();
    assert!(rest == [&all[..100], &all[101..]].concat());
    follower.accept(2, &follower.renewal("2", rest));
    assert!(follower.next_renewal().is_empty());

    // Followers that lag behind compute the same first transaction.
    assert_eq!(follower.check(3, &first, false).unwrap(), Decision::Accept);
    follower.accept(3, &follower.first_transaction());
    assert_eq!(state.view().cluster().restore.as_ref().unwrap().cut_off_time, CUT_OFF);
}
