//! A ledger is dropped only if it is frozen and the record names its real end, and the drop is final.

use prost::Message;
use quorate_core::{
    answer::LeafProof,
    position::Micros,
    system::dropped::{DropRecord, dropped_key, is_location},
    tree::Frontier,
};
use quorate_ledger::{
    block::{Request, Write},
    features::Features,
    outcome::{Rejection, RequestOutcome},
    system::FreezeState::{Frozen, Thawed},
};

use super::{
    frozen::{ask, committed, document, name, to},
    support::{
        replica::{Replica, START, birth, block, origin},
        requests::{erase, put, request},
    },
};

/// Writes to a ledger, and returns the record that would drop it afterwards.
pub(super) fn grow(replica: &mut Replica, ledger: &str, key: &str) -> DropRecord {
    let mut log: Frontier = replica.head(ledger).frontier.clone();
    let effects = replica.apply(&block(START, [to(ledger, key)])).ledgers.remove(0);
    log.push(effects.leaf_hashes[0]);
    let last = LeafProof { leaf: effects.commit_leaf, path: log.peaks().iter().rev().copied().collect() };
    DropRecord::new(&name(ledger), &effects.head.frontier, last, "/archive")
}

fn write(ledger: &str, record: &DropRecord) -> Write {
    put(&dropped_key(&name(ledger)), &record.encode_to_vec())
}

fn drop_of(record: &DropRecord) -> Request {
    ask("drop", [write(&record.ledger, record)])
}

#[track_caller]
fn refused(outcome: &RequestOutcome, words: &str) {
    assert!(
        matches!(outcome, RequestOutcome::Rejected(why) if why.to_string().contains(words)),
        "{outcome:?}"
    );
}

#[test]
fn only_the_real_end_of_a_frozen_ledger_is_dropped() {
    let mut replica = Replica::with_ledgers(0, &["a", "b", "_audit"]);
    let (stale, record) = (grow(&mut replica, "a", "one"), grow(&mut replica, "a", "two"));
    let (other, internal) = (grow(&mut replica, "b", "one"), grow(&mut replica, "_audit", "one"));
    refused(&replica.ask(START, drop_of(&record)), "no frozen ledger");
    // The ledger takes writes until the end of the block that freezes it.
    let early = [ask("freeze", [document("a", Frozen, "")]), drop_of(&record)];
    refused(&replica.apply(&block(START, early)).outcome.requests[1], "no frozen ledger");
    let changed = |change: fn(&mut DropRecord)| {
        let mut record = record.clone();
        change(&mut record);
        drop_of(&record)
    };
    for (request, words) in [
        (drop_of(&stale), "it must name ledger a with size"),
        (ask("drop", [write("a", &other)]), "it must name ledger a with size"),
        (changed(|record| record.size += 1), "must prove"),
        (changed(|record| record.size = 0), "must prove"),
        (changed(|record| record.root = vec![7; 32].into()), "must prove"),
        (changed(|record| record.commit_path.clear()), "must prove"),
        (changed(|record| record.location.clear()), "location"),
        (changed(|record| record.location.push('\n')), "location"),
        (changed(|record| record.ledger = "missing".to_owned()), "no frozen ledger"),
        (drop_of(&internal), "not internal"),
        (ask("both", [document("a", Thawed, ""), write("a", &record)]), "of its own"),
    ] {
        refused(&replica.ask(START, request), words);
    }
    let late = [ask("thaw", [document("a", Thawed, "")]), drop_of(&record)];
    refused(&replica.apply(&block(START, late)).outcome.requests[1], "no frozen ledger");
    assert!(replica.store.cluster.dropped.is_empty());
    assert_eq!(Features::KNOWN.needed_by(&drop_of(&record)), Some((6, "dropped ledgers")));
}

#[test]
fn a_drop_is_final() {
    let mut replica = Replica::with_ledgers(0, &["a"]);
    let record = grow(&mut replica, "a", "one");
    replica.ask(START, ask("freeze", [document("a", Frozen, "")]));
    let thaw = || ask("thaw", [document("a", Thawed, "")]);
    let outcomes = replica.apply(&block(START, [drop_of(&record), thaw()])).outcome.requests;
    assert!(committed(&outcomes[0]), "{outcomes:?}");
    refused(&outcomes[1], "was dropped");
    let erasure = request("a", "erase", Micros::new(START + 1), [erase(b"one", 1)]);
    for request in [thaw(), to("a", "new"), to("a", "one"), erasure] {
        let outcome = replica.ask(START, request);
        assert!(matches!(outcome, RequestOutcome::Rejected(Rejection::Dropped(_))), "{outcome:?}");
        refused(&outcome, "/archive");
    }
    refused(&replica.ask(START, ask("again", [write("a", &record)])), "dropped already");
    let reborn = Request { idempotency_key: "reborn".into(), ..birth(&origin(), "a") };
    assert!(matches!(replica.ask(START, reborn), RequestOutcome::Rejected(_)));
}

#[test]
fn a_location_is_absolute_and_has_no_credentials() {
    assert!(["/archive/a b", "s3://bucket/a/b"].into_iter().all(is_location));
    for text in [
        "",
        "archive",
        "s3://bucket",
        "s3://bucket/",
        "s3://key:secret@bucket/a",
        "s3://b/a?key=1",
        "https://a/b",
        "/a\n",
    ] {
        assert!(!is_location(text), "{text}");
    }
}
