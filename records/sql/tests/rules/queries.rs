//! What a copy contains, and what it must no longer contain.

use std::fs;

use quorate_client::{Revision, Transaction};
use quorate_mirror::{Cell, Error, Snapshot, Source, Subject};

use crate::sample::{SECRET, Sample, cases};

pub(crate) fn result(snapshot: &Snapshot, query: &str) -> Cell {
    let query = format!("SELECT CAST(({query}) AS TEXT)");
    snapshot.query(&query, &[], |_, rows| rows.next().unwrap().unwrap().remove(0)).unwrap()
}

#[tokio::test]
async fn a_copy_is_the_same_whether_it_was_made_before_or_after_the_erasures() {
    let sample = Sample::new().await;
    let holds_secret = |file| String::from_utf8_lossy(&fs::read(sample.path(file)).unwrap()).contains(SECRET);
    assert!(holds_secret("copy.db"));
    let mut roots = Vec::new();
    for file in ["copy.db", "late.db"] {
        let snapshot = sample.snapshot(file).await;
        for (query, expected) in cases(include_str!("../sample/queries.txt")) {
            assert_eq!(result(&snapshot, query), Cell::Text(expected.to_owned()), "{file}: {query}");
        }
        roots.push(sample.open(file).await.verify(&Source::single(&sample.ledger)).await.unwrap().state_root);
        // The open snapshot keeps SQLite from deleting its write-ahead log.
        if file == "copy.db" {
            assert!(!holds_secret("copy.db") && !holds_secret("copy.db-wal"), "an erased value remains");
        }
    }
    assert_eq!(roots[0], roots[1]);
}

#[tokio::test]
async fn a_snapshot_stays_at_its_checkpoint_while_the_copy_is_updated() {
    let sample = Sample::empty().await;
    let current = "SELECT value FROM current_values";
    sample.commit(Transaction::new().put("k", "first")).await;
    let first = sample.snapshot("copy.db").await;
    for value in 0..5 {
        sample.commit(Transaction::new().put("k", value.to_string())).await;
        let snapshot = sample.snapshot("copy.db").await;
        assert_eq!(snapshot.updated.operations, 1);
        assert_eq!(result(&snapshot, current), Cell::Text(value.to_string()));
    }
    assert_eq!(result(&first, current), Cell::Text("first".to_owned()));
}

#[tokio::test]
async fn only_queries_and_indexes_are_allowed() {
    let sample = Sample::empty().await;
    for refused in
        ["DELETE FROM operations", "SELECT 1; DROP TABLE log", "SELECT * FROM nothing", "SELECT ?", ""]
    {
        let result = sample.snapshot("copy.db").await.query(refused, &[], |_, rows| rows.count());
        assert!(matches!(result, Err(Error::Statement(_))), "{refused}: {result:?}");
    }
    let mut mirror = sample.open("copy.db").await;
    assert!(mirror.prepare("SELECT 1").await.unwrap());
    assert!(!mirror.prepare("create index by_author ON operations (author)").await.unwrap());
    mirror.verify(&Source::single(&sample.ledger)).await.unwrap();
    assert!(matches!(mirror.prepare("DROP VIEW events").await, Err(Error::Statement(_))));
}

#[tokio::test]
async fn a_package_is_found_in_any_spelling_until_its_sbom_is_erased() {
    let sample = Sample::empty().await;
    sample.notarize_with_sbom().await;
    let search = async |package| {
        let query = Subject::parse_package(package).unwrap().unwrap();
        sample.snapshot("copy.db").await.where_used(query).await.unwrap()
    };
    for (package, found) in [
        ("pkg:PyPI/Six@1.16.0", 1),
        ("pkg:pypi/six", 1),
        ("SIX@1.16.0", 1),
        ("pkg:pypi/six@1.17", 0),
        ("six@1", 0),
        ("%", 0),
    ] {
        let uses = search(package).await;
        assert_eq!((uses.found.len(), uses.searched, uses.unreadable.len()), (found, 1, 0), "{package}");
    }
    let document = search("six").await.found.remove(0).document.unwrap();
    sample.commit(Transaction::new().erase(format!("{document}/0"), Revision::FIRST)).await;
    let uses = search("six").await;
    assert_eq!((uses.found, uses.unreadable), (vec![], vec![document]));
}

#[tokio::test]
async fn naming_a_ledger_does_not_keep_a_query_from_using_an_index() {
    let sample = Sample::empty().await;
    let index = "CREATE INDEX by_user ON operations (json ->> 'user')";
    sample.open("copy.db").await.prepare(index).await.unwrap();
    let snapshot = sample.snapshot("copy.db").await;
    for (from, index) in [
        ("events WHERE ledger = 'default' AND json ->> 'user' = 'ada'", "by_user"),
        ("events WHERE ledger = 'default' AND key = 'k'", "operations_by_key"),
        ("events WHERE log_index = 1", "operations_by_log_index"),
        ("components", "operations_by_key"),
    ] {
        let query = format!("EXPLAIN QUERY PLAN SELECT * FROM {from}");
        let plan = snapshot.query(&query, &[], |_, rows| format!("{:?}", rows.collect::<Vec<_>>())).unwrap();
        assert!(plan.contains(index), "{from}: {plan}");
    }
}
