//! The first transaction of a cluster that continues another: only it, and all of it.

use prost::{Message, bytes::Bytes};
use quorate_core::{
    name::{ClusterId, ClusterOrigin, LedgerName},
    position::{Epoch, Micros},
    system::{
        access::CLUSTER,
        restore::{RESTORE_KEY, RestoreRecord},
    },
};
use quorate_ledger::{
    block::{Request, Write},
    outcome::{Rejection, RequestOutcome},
    registry::{NodeRecord, Registry},
    system::{COSIGNERS_KEY, CosignerSet, Lineage, LineageLedger, ledger_key},
    view::ClusterState,
};

use super::support::{
    nodes::{put_node, record_in, record_of},
    replica::{Replica, START, block, record},
    requests::{delete, put, put_until, request},
};

const NAMES: [&str; 2] = ["a", "b"];

const NEW: ClusterId = ClusterId::new([0x55; 16]);

fn new_origin() -> ClusterOrigin {
    ClusterOrigin::new("ledger.example/test", &NEW).unwrap()
}

/// The records of the new cluster's nodes: ids of the old one, other keys.
fn nodes() -> Vec<NodeRecord> {
    (1..=3).map(|id| record_in(NEW, &new_origin(), id, u8::try_from(id).unwrap() + 20)).collect()
}

fn lineage() -> Lineage {
    Lineage {
        number: 1,
        kind: "restored".to_owned(),
        previous: "old/0a1b2c3d".to_owned(),
        ..Lineage::default()
    }
}

/// A cluster with a history and a new origin, whose first block is still to come.
fn continuing() -> Replica {
    let mut replica = Replica::with_ledgers(0, &NAMES);
    let write = put(b"k", b"old");
    replica.apply(&block(START, [request("a", "old", Micros::new(START + 60_000_000), [write])]));
    let old = (1..=2).map(record_of);
    let set = CosignerSet { epoch: 4, cosigners: old.clone().map(|record| record.cosigner()).collect() };
    let cluster = &mut replica.store.cluster;
    (cluster.origin, cluster.last_block, cluster.epoch) = (Some(new_origin()), None, Epoch::new(4));
    cluster.id = Some(NEW);
    cluster.registry = Registry::from_documents(&new_origin(), old, [], Some(set)).into();
    cluster.continues = Some(lineage().encode_to_vec().into());
    replica
}

fn writes() -> Vec<Write> {
    let cosigners = nodes().iter().map(NodeRecord::cosigner).collect();
    let mut writes = vec![
        put(&lineage().key(), &lineage().encode_to_vec()),
        put(COSIGNERS_KEY, &CosignerSet { epoch: 5, cosigners }.encode_to_vec()),
    ];
    for name in NAMES {
        let name = LedgerName::new(name).unwrap();
        writes.push(put(&ledger_key(&name), &record(&new_origin(), &name).encode_to_vec()));
    }
    writes.extend(nodes().iter().map(put_node));
    writes
}

fn ask(writes: Vec<Write>) -> Request {
    request("_system", "lineage/1", Micros::new(START + 60_000_000), writes)
}

fn to_a(key: &str) -> Request {
    request("a", key, Micros::new(START + 60_000_000), [put(b"k", b"new")])
}

#[test]
fn nothing_comes_before_the_lineage_and_everything_after_it() {
    let mut replica = continuing();
    assert_eq!(replica.ask(START, to_a("new")), RequestOutcome::Rejected(Rejection::NotContinued));
    // What the old cluster did is still known.
    assert!(matches!(replica.ask(START, to_a("old")), RequestOutcome::Known { .. }));
    let effects = replica.apply(&block(START, [ask(writes()), to_a("new")]));
    let outcomes = &effects.outcome.requests;
    assert!(outcomes.iter().all(|outcome| matches!(outcome, RequestOutcome::Committed(_))), "{outcomes:?}");
    assert_eq!((effects.cluster.continues, effects.cluster.epoch), (None, Epoch::new(5)));
    assert!(effects.ledgers.iter().all(|ledger| !ledger.born));
    // The nodes of the old cluster are none of this one, and its set certifies nothing here.
    assert!(nodes().iter().eq(effects.cluster.registry.nodes().values()));
    let sets: Vec<u64> = effects.outcome.checkpoints[0].sets.iter().map(|set| set.epoch).collect();
    assert_eq!(sets, [5]);
}

#[test]
fn the_first_transaction_is_complete_or_refused() {
    let lies: [fn(&mut Vec<Write>); 9] = [
        |writes| drop(writes.remove(1)),
        |writes| drop(writes.remove(2)),
        |writes| drop(writes.remove(3)),
        |writes| drop(writes.pop()),
        |writes| writes[4] = put_node(&record_of(1)),
        |writes| {
            let other = Lineage { loss: "none at all".to_owned(), ..lineage() };
            writes[0] = put(&lineage().key(), &other.encode_to_vec());
        },
        |writes| {
            let name = LedgerName::new("a").unwrap();
            let old = record(&super::support::replica::origin(), &name);
            writes[2] = put(&ledger_key(&name), &old.encode_to_vec());
        },
        |writes| {
            let name = LedgerName::new("new").unwrap();
            writes[2] = put(&ledger_key(&name), &record(&new_origin(), &name).encode_to_vec());
        },
        |writes| writes.push(put(b"lineage/2", &lineage().encode_to_vec())),
    ];
    for (number, lie) in lies.into_iter().enumerate() {
        let mut writes = writes();
        lie(&mut writes);
        let mut replica = continuing();
        let outcome = replica.ask(START, ask(writes));
        let refused = matches!(outcome, RequestOutcome::Rejected(Rejection::Malformed { .. }));
        assert!(refused, "lie {number}: {outcome:?}");
        assert!(replica.store.cluster.continues.is_some());
    }
    let mut without = writes();
    without.remove(0);
    let outcome = continuing().ask(START, ask(without));
    assert_eq!(outcome, RequestOutcome::Rejected(Rejection::NotContinued));
}

#[test]
fn nobody_else_writes_a_lineage() {
    let mut replica = Replica::with_ledgers(0, &NAMES);
    let outcome = replica.ask(START, ask(vec![put(b"lineage/1", &lineage().encode_to_vec())]));
    assert!(matches!(outcome, RequestOutcome::Rejected(Rejection::Malformed { .. })), "{outcome:?}");
    let mut replica = continuing();
    replica.apply(&block(START, [ask(writes())]));
    let again = Request { idempotency_key: Bytes::from_static(b"again"), ..ask(writes()) };
    let outcome = replica.ask(START, again);
    assert!(matches!(outcome, RequestOutcome::Rejected(Rejection::Malformed { .. })), "{outcome:?}");
}

#[test]
fn settings_of_the_old_cluster_do_not_stand_in_the_way() {
    let mut replica = continuing();
    replica.store.cluster.settings.max_value_len = 1;
    replica.store.cluster.settings.max_not_after_us = 1;
    assert!(matches!(replica.ask(START, ask(writes())), RequestOutcome::Committed(_)));
}

#[test]
fn a_restore_begins_as_pending_and_is_accepted_once() {
    let is_committed = |replica: &mut Replica, name: &str, writes| {
        let asked = request("_system", name, Micros::new(START + 60_000_000), writes);
        matches!(replica.ask(START, asked), RequestOutcome::Committed(_))
    };
    let write = |record: &RestoreRecord| vec![put(RESTORE_KEY, &record.encode_to_vec())];
    let first = |record: &RestoreRecord| [writes(), write(record)].concat();
    let pending =
        RestoreRecord { cluster: new_origin().to_string(), hardened: true, ..RestoreRecord::default() };
    let accepted = RestoreRecord::acceptance(Some(&pending), "complete").unwrap();
    assert!(!is_committed(&mut Replica::with_ledgers(0, &NAMES), "never restored", write(&pending)));

    let mut replica = continuing();
    assert!(!is_committed(&mut replica, "accepted at once", first(&accepted)));
    let foreign = RestoreRecord { cluster: lineage().previous, ..pending.clone() };
    assert!(!is_committed(&mut replica, "of another cluster", first(&foreign)));
    assert!(is_committed(&mut replica, "first", first(&pending)));
    let weaker = RestoreRecord { hardened: false, ..pending.clone() };
    assert!(!is_committed(&mut replica, "weaker", write(&weaker)));
    assert!(!is_committed(
        &mut replica,
        "no reason",
        write(&RestoreRecord { reason: String::new(), ..accepted.clone() })
    ));
    assert!(is_committed(&mut replica, "acceptance", write(&accepted)));
    assert!(!is_committed(&mut replica, "again", write(&accepted)));
    assert!(!is_committed(&mut replica, "pending again", write(&pending)));
}

/// The same as [`continuing`] with a lineage that lists these ledgers after `_system`, and a first transaction without their records.
fn renewing(listed: &[&str]) -> (Replica, Request) {
    let mut replica = continuing();
    let ledger = |name: &&str| LineageLedger {
        name: (*name).to_owned(),
        size: replica.head(name).frontier.size().get(),
        ..LineageLedger::default()
    };
    let lineage = Lineage { ledgers: ["_system"].iter().chain(listed).map(ledger).collect(), ..lineage() };
    replica.store.cluster.continues = Some(lineage.encode_to_vec().into());
    let mut writes = writes();
    writes[0] = put(&lineage.key(), &lineage.encode_to_vec());
    writes.retain(|write| !write.key.starts_with(b"ledgers/"));
    (replica, ask(writes))
}

fn record_under(origin: &ClusterOrigin, name: &str) -> Write {
    let name = LedgerName::new(name).unwrap();
    put(&ledger_key(&name), &record(origin, &name).encode_to_vec())
}

fn renewal(key: &str, names: &[&str]) -> Request {
    let writes = names.iter().map(|name| record_under(&new_origin(), name)).collect();
    Request { author: CLUSTER.to_owned(), idempotency_key: format!("renewal/{key}").into(), ..ask(writes) }
}

fn commits(replica: &mut Replica, request: Request) -> bool {
    matches!(replica.ask(START, request), RequestOutcome::Committed(_))
}

#[test]
fn a_first_transaction_without_ledger_records_needs_all_of_them_renewed() {
    let (mut replica, first) = renewing(&NAMES);
    assert!(!commits(&mut replica, first.clone()));
    let before = replica.store.cluster.clone();
    assert!(commits(&mut replica, renewal("1", &["b"])));
    let after = replica.store.cluster.clone();
    assert_eq!(ClusterState { last_block: before.last_block, ..after }, before);
    assert_eq!(replica.ask(START, to_a("new")), RequestOutcome::Rejected(Rejection::NotContinued));
    assert!(!commits(&mut replica, first.clone()));
    let mut with_the_rest = first.clone();
    with_the_rest.writes.push(record_under(&new_origin(), "a"));
    assert!(!commits(&mut replica, with_the_rest.clone()));

    // Only renewals in earlier blocks count.
    let outcomes = replica.apply(&block(START, [renewal("2", &["a"]), first.clone()])).outcome.requests;
    assert!(
        matches!(outcomes[..], [RequestOutcome::Committed(_), RequestOutcome::Rejected(_)]),
        "{outcomes:?}"
    );
    replica.restart();
    assert!(!commits(&mut replica, with_the_rest));
    assert!(commits(&mut replica, first));
    assert_eq!(replica.store.cluster.continues, None);
    assert!(commits(&mut replica, to_a("new")));
}

#[test]
fn a_ledger_that_the_lineage_lists_twice_counts_once() {
    let (mut replica, first) = renewing(&["a", "a"]);
    assert!(commits(&mut replica, renewal("1", &["a"])));
    assert!(!commits(&mut replica, first));
}

#[test]
fn a_record_is_renewed_once() {
    let (mut replica, first) = renewing(&NAMES);
    let outcomes =
        replica.apply(&block(START, [renewal("1", &["a"]), renewal("2", &["a"])])).outcome.requests;
    assert!(
        matches!(outcomes[..], [RequestOutcome::Committed(_), RequestOutcome::Rejected(_)]),
        "{outcomes:?}"
    );
    assert!(!commits(&mut replica, renewal("3", &["b", "a"])));
    assert!(commits(&mut replica, renewal("4", &["b"])));
    assert!(commits(&mut replica, first));
    assert!(!commits(&mut replica, renewal("5", &["a"])));
}

#[test]
fn a_renewal_only_replaces_ledger_records_with_those_of_the_new_origin() {
    let lies: [fn(&mut Request); 9] = [
        |request| request.author = "operator".to_owned(),
        |request| request.idempotency_key = "lineage/1".into(),
        |request| request.writes[0] = record_under(&new_origin(), "new"),
        |request| request.writes[0] = record_under(&super::support::replica::origin(), "a"),
        |request| request.writes[0].key = "ledgers/b".into(),
        |request| request.writes[0] = delete(b"ledgers/a"),
        |request| request.writes[0].put.as_mut().unwrap().attributes = "other".into(),
        |request| {
            let value = request.writes[0].put.take().unwrap().value;
            request.writes[0] = put_until(b"ledgers/a", &value, START + 1);
        },
        |request| request.writes.push(put(b"access", b"")),
    ];
    let (mut replica, _) = renewing(&NAMES);
    for (number, lie) in lies.into_iter().enumerate() {
        let mut request = renewal("1", &["a"]);
        lie(&mut request);
        let outcome = replica.ask(START, request);
        assert!(matches!(outcome, RequestOutcome::Rejected(_)), "lie {number}: {outcome:?}");
    }
    assert!(commits(&mut replica, renewal("1", &["a"])));
}
