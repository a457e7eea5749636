//! Replicas of two releases, of which one knows a condition more. For these tests [`Condition::NotModifiedAfter`] is new.

use prost::Message;
use quorate_core::position::Micros;
use quorate_ledger::{
    block::{Block, Condition, Precondition, Request},
    error::ApplyError,
    features::{FEATURES_KEY, Feature, Features, FeaturesRecord},
    outcome::{Rejection, RequestOutcome},
    system::{Unreadable, check_known},
};

use super::support::{
    replica::{Replica, START, block},
    requests::{provided, put, request},
};

const OLDER: Features = Features::new(&[]);
const NEWER: Features = Features::new(&[Feature {
    name: "not_modified_after",
    is_in: |one| one.preconditions.iter().any(is_new),
}]);

fn is_new(precondition: &Precondition) -> bool {
    matches!(precondition.condition, Some(Condition::NotModifiedAfter(_)))
}

/// The block as the older release decodes it: without what it does not know.
fn as_the_older_reads(mut block: Block) -> Block {
    let preconditions = block.requests.iter_mut().flat_map(|request| &mut request.preconditions);
    preconditions.filter(|one| is_new(one)).for_each(|one| one.condition = None);
    block
}

/// A replica of each release, with the same state.
fn older_and_newer() -> [Replica; 2] {
    [OLDER, NEWER].map(|known| {
        let mut replica = Replica::with_ledgers(0, &["a"]);
        replica.store.known = known;
        replica
    })
}

fn plain(ledger: &str, key: &str) -> Request {
    request(ledger, key, Micros::new(START + 60_000_000), [put(key.as_bytes(), b"v")])
}

fn with_the_new_condition() -> Request {
    provided(plain("a", "new"), b"k", Condition::NotModifiedAfter(0))
}

fn allow(newest: u32) -> Request {
    let record = put(FEATURES_KEY, &FeaturesRecord { newest }.encode_to_vec());
    let key = format!("features up to {newest}");
    let request = request("_system", &key, Micros::new(START + 60_000_000), [record]);
    Request { author: "quorate".to_owned(), ..request }
}

fn committed(outcome: &RequestOutcome) -> bool {
    matches!(outcome, RequestOutcome::Committed(_))
}

#[test]
fn what_needs_a_feature_is_recognised() {
    assert_eq!(NEWER.needed_by(&with_the_new_condition()), Some((1, "not_modified_after")));
    assert_eq!(OLDER.needed_by(&with_the_new_condition()), None);
    assert_eq!(NEWER.needed_by(&plain("a", "k")), None);
    assert_eq!((OLDER.newest(), NEWER.newest()), (0, 1));
}

#[test]
fn without_a_record_a_new_condition_makes_older_replicas_diverge() {
    let [mut older, mut newer] = older_and_newer();
    let uses = block(START, [with_the_new_condition()]);
    assert!(newer.apply(&uses).outcome.requests.iter().all(committed));
    assert!(!older.apply(&as_the_older_reads(uses)).outcome.requests.iter().any(committed));
    assert_ne!(older.head("a").frontier.root(), newer.head("a").frontier.root());
}

#[test]
fn an_older_replica_stops_at_the_record_and_newer_ones_go_on() {
    let [mut older, mut newer] = older_and_newer();
    let heads = older.store.heads.clone();
    // Also where the record and its first use are in one block.
    let together = block(START, [allow(1), with_the_new_condition()]);
    for block in [block(START, [allow(1)]), as_the_older_reads(together)] {
        match older.try_apply(&block) {
            Err(ApplyError::Newer(document)) => assert!(document.contains("number 1"), "{document}"),
            other => panic!("it went on: {other:?}"),
        }
        assert_eq!(older.store.heads, heads);
        older.restart();
    }
    assert!(committed(&newer.ask(START, allow(1))));
    assert_eq!(newer.store.cluster.features, 1);
    assert!(committed(&newer.ask(START, with_the_new_condition())));
    let document = FeaturesRecord { newest: 1 }.encode_to_vec().into();
    assert_eq!(check_known(FEATURES_KEY, &document, NEWER), Ok(()));
    assert!(matches!(check_known(FEATURES_KEY, &document, OLDER), Err(Unreadable::Newer(_))));
}

#[test]
fn features_are_never_taken_back() {
    let [_, mut newer] = older_and_newer();
    assert!(committed(&newer.ask(START, allow(1))));
    let refused = newer.ask(START, allow(0));
    assert!(matches!(refused, RequestOutcome::Rejected(Rejection::Malformed { .. })), "{refused:?}");
    assert_eq!(newer.store.cluster.features, 1);
}
