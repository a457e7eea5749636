//! Bulk erasure removes exactly the values of its plan.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::future::{pending, poll_fn};
use std::task::Poll;
use std::time::Duration;

use futures::TryStreamExt as _;
use quorate_admin::retention::{RetentionError, Scope, Selection, Target, TrailPlan, plan_trail};
use quorate_client::{Error, Ledger, LogIndex, LogRecord, Micros, OpKind, Revision, Transaction};
use quorate_memory::MemoryCluster;

/// The puts that still have their values, as `KEY@REVISION`.
async fn values(ledger: &Ledger) -> BTreeSet<String> {
    let records: Vec<_> = ledger.transactions(LogIndex::new(0), None, true).try_collect().await.unwrap();
    let operations = records.into_iter().flat_map(|record| match record {
        LogRecord::Transaction(transaction) => transaction.operations,
        _ => Vec::new(),
    });
    let puts = operations.filter(|operation| operation.kind == OpKind::Put && operation.value.is_some());
    puts.map(|put| format!("{}@{}", String::from_utf8_lossy(&put.key), put.revision)).collect()
}

async fn plan(ledger: &Ledger, selection: &Selection) -> Result<TrailPlan, RetentionError> {
    Box::pin(plan_trail(&Scope::open(ledger, false).await?, selection, None)).await
}

/// Executes a plan, and returns the values that are gone afterwards, separated by spaces.
async fn execute(ledger: &Ledger, plan: &TrailPlan) -> String {
    let before = values(ledger).await;
    let mut reported = 0;
    plan.execute(pending(), |count| reported += count).await.unwrap();
    let erased: Vec<_> = before.difference(&values(ledger).await).cloned().collect();
    assert_eq!(reported, erased.len());
    erased.join(" ")
}

fn puts(keys: &str) -> Transaction {
    keys.split(' ').fold(Transaction::new(), |transaction, key| transaction.put(key.to_owned(), "value"))
}

fn prefix(prefix: &str) -> Selection {
    Selection { prefix: prefix.into(), ..Selection::default() }
}

fn listed(targets: &[(&'static str, u64)]) -> Selection {
    let target = |&(key, revision): &(&'static str, u64)| Target {
        key: key.into(),
        revision: Revision::new(revision),
    };
    Selection { listed: Some(targets.iter().map(target).collect()), ..Selection::default() }
}

/// A ledger with three transactions, and their times.
async fn history() -> (Ledger, Vec<Micros>) {
    let cluster = MemoryCluster::new();
    let ledger = cluster.ledger().await;
    let mut times = Vec::new();
    for transaction in
        [puts("p/1/a p/1/b p/10 setting _import/x"), puts("p/1/a setting").delete("p/1/b"), puts("p/1/a log")]
    {
        times.push(ledger.commit(transaction).await.unwrap().time);
        cluster.advance(Duration::from_secs(1));
    }
    (ledger, times)
}

#[tokio::test]
async fn a_value_must_meet_every_condition() {
    type Select = fn(&[Micros]) -> Selection;
    let cases: [(Select, &str); 8] = [
        (|_| prefix("p/1/"), "p/1/a@1 p/1/a@2 p/1/a@3 p/1/b@1"),
        (|times| Selection { written: Some(times[1]..times[2]), ..prefix("") }, "p/1/a@2 setting@2"),
        (|times| Selection { written: Some(times[0]..times[1]), ..prefix("s") }, "setting@1"),
        (|_| Selection { keep_current: true, ..prefix("") }, "p/1/a@1 p/1/a@2 p/1/b@1 setting@1"),
        // A write after the range still replaces a value within it.
        (
            |times| Selection { written: Some(times[1]..times[2]), keep_current: true, ..prefix("") },
            "p/1/a@2",
        ),
        (|_| listed(&[("log", 1), ("setting", 1), ("_import/x", 1)]), "log@1 setting@1"),
        (|_| prefix("_import/"), ""),
        (|_| Selection { include_protected: true, ..prefix("_import/") }, "_import/x@1"),
    ];
    for (select, erased) in cases {
        let (ledger, times) = history().await;
        let selection = select(&times);
        assert_eq!(
            execute(&ledger, &plan(&ledger, &selection).await.unwrap()).await,
            erased,
            "{selection:?}"
        );
        assert_eq!(plan(&ledger, &selection).await.unwrap().count(), 0, "{selection:?}");
    }
}

#[tokio::test]
async fn a_plan_counts_what_the_administrator_confirms() {
    let (ledger, _) = history().await;
    let all = plan(&ledger, &Selection::default()).await.unwrap();
    assert_eq!((all.count(), all.keys, all.current, all.protected), (8, 5, Some(4), 1));
}

#[tokio::test]
async fn a_value_that_is_written_after_the_plan_is_kept() {
    let (ledger, _) = history().await;
    let confirmed = plan(&ledger, &prefix("log")).await.unwrap();
    ledger.commit(puts("log log/new")).await.unwrap();
    assert_eq!(execute(&ledger, &confirmed).await, "log@1");
}

#[tokio::test]
async fn a_list_with_a_write_that_the_ledger_lacks_is_refused_as_a_whole() {
    let (ledger, _) = history().await;
    let result = plan(&ledger, &listed(&[("setting", 1), ("log", 2)])).await;
    let Err(RetentionError::NotWritten { name, revision }) = result else { panic!("{result:?}") };
    assert_eq!((name.as_slice(), revision.get()), (b"log".as_slice(), 2));
}

#[tokio::test]
async fn an_interrupted_erasure_resumes() {
    let ledger = MemoryCluster::new().ledger().await;
    let many = (0..200).fold(Transaction::new(), |many, number| many.put(format!("many/{number}"), ""));
    ledger.commit(many).await.unwrap();
    futures::future::try_join_all((0..20).map(|_| ledger.commit(puts("many/0")))).await.unwrap();
    let erased = Cell::new(0);
    let count = |batch| erased.set(erased.get() + batch);
    let once_begun = poll_fn(|_| if erased.get() == 0 { Poll::Pending } else { Poll::Ready(()) });
    plan(&ledger, &prefix("many/")).await.unwrap().execute(once_begun, count).await.unwrap();
    let rest = plan(&ledger, &prefix("many/")).await.unwrap();
    assert!(rest.count() > 0 && erased.get() + rest.count() == 220, "{erased:?}");
    rest.execute(pending(), count).await.unwrap();
    assert_eq!(values(&ledger).await, BTreeSet::new());
}

#[tokio::test]
async fn only_certified_erasures_are_reported_and_each_only_once() {
    let cluster = MemoryCluster::new();
    let ledger = cluster.ledger().await;
    ledger.commit(puts("a b")).await.unwrap();
    let all = plan(&ledger, &Selection::default()).await.unwrap();

    cluster.set_available(false);
    let impatient = cluster.builder().timeout(Duration::from_millis(50)).build().unwrap().ledger("default");
    let mut stalled = all.clone();
    stalled.ledgers[0].ledger = impatient;
    let result = stalled.execute(pending(), |count| panic!("{count} values were reported")).await;
    assert!(matches!(result, Err(RetentionError::Client(Error::Unavailable { .. }))), "{result:?}");

    cluster.set_available(true);
    cluster.lose_next_response();
    assert_eq!(execute(&ledger, &all).await, "a@1 b@1");
}
