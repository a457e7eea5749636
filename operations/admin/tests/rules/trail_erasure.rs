//! An erasure covers every ledger of a trail, and exactly the values of its plan.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::future::{pending, poll_fn};
use std::task::Poll;
use std::time::Duration;

use futures::TryStreamExt as _;
use quorate_admin::backup::Archives;
use quorate_admin::retention::{
    ListForm, RetentionError, Row, Scope, Selection, TrailPlan, apply_erasures, plan_trail, read_rows,
    write_rows,
};
use quorate_client::{Ledger, LogIndex, LogRecord, Micros, OpKind, Revision, Transaction};
use quorate_core::system::access::Role;
use quorate_memory::MemoryCluster;
use quorate_trail::{Erasures, EventRef, Trail, names};

const SECOND: &str = "default.trail.000002";

/// The values that readers of the trail show, as `LEDGER'S NUMBER:KEY@REVISION`.
async fn visible(first: &Ledger) -> BTreeSet<String> {
    let trail = Trail::open(first).await.unwrap();
    let erasures = Erasures::read(&trail).await.unwrap();
    let mut values = BTreeSet::new();
    for ledger in trail.members().iter().map(|member| &member.ledger) {
        let records: Vec<_> = ledger.transactions(LogIndex::new(0), None, true).try_collect().await.unwrap();
        for record in records {
            let LogRecord::Transaction(transaction) = record else { continue };
            for put in transaction.operations.iter().filter(|it| it.kind == OpKind::Put && it.value.is_some())
            {
                if erasures.erased_at(&EventRef::of(ledger.name(), transaction.index, put)).is_none() {
                    values.insert(format!(
                        "{}:{}@{}",
                        names::split(ledger.name()).1,
                        put.key.escape_ascii(),
                        put.revision
                    ));
                }
            }
        }
    }
    values
}

/// Executes a plan, and returns the values that are gone afterwards, separated by spaces.
async fn execute(first: &Ledger, plan: &TrailPlan) -> String {
    let before = visible(first).await;
    let mut reported = 0;
    assert!(!plan.execute(pending(), |count| reported += count).await.unwrap().is_stopped);
    let erased: Vec<_> = before.difference(&visible(first).await).cloned().collect();
    assert_eq!(reported, erased.len());
    erased.join(" ")
}

async fn plan(
    first: &Ledger,
    selection: &Selection,
    list: Option<&str>,
) -> Result<TrailPlan, RetentionError> {
    let rows = list.map(|list| rows(format!("key,revision,ledger\n{}", list.replace(' ', "\n")).as_bytes()));
    plan_trail(&Scope::open(first, false).await.unwrap(), selection, rows.as_ref()).await
}

fn rows(list: &[u8]) -> BTreeSet<Row> {
    read_rows(list, &|key| Some(key.into())).unwrap().rows
}

fn puts(keys: &str) -> Transaction {
    keys.split(' ').fold(Transaction::new(), |transaction, key| transaction.put(key.to_owned(), "value"))
}

fn prefix(prefix: &str) -> Selection {
    Selection { prefix: prefix.into(), ..Selection::default() }
}

/// A trail of three ledgers, and the time of each one's first transaction.
async fn trail() -> (MemoryCluster, Ledger, Vec<Micros>) {
    let cluster = MemoryCluster::new();
    let first = cluster.ledger().await;
    let mut current = first.clone();
    let mut times = Vec::new();
    for keys in ["a/1 b/1 setting gone", "a/2 setting", "a/3 b/3"] {
        if !times.is_empty() {
            current = first.client().ledger(cluster.cut_over(current.name()));
            cluster.advance(Duration::from_secs(1));
        }
        times.push(current.commit(puts(keys)).await.unwrap().time);
        if times.len() == 1 {
            current.commit(puts("b/1").erase("gone", Revision::new(1))).await.unwrap();
        }
        cluster.advance(Duration::from_secs(1));
    }
    (cluster, first, times)
}

#[tokio::test]
async fn a_selection_covers_every_ledger_that_it_concerns() {
    type Select = fn(&[Micros]) -> Selection;
    let cases: [(Select, Option<&str>, &str, usize); 7] = [
        (|_| prefix("a/"), None, "1:a/1@1 2:a/2@1 3:a/3@1", 3),
        (
            |times| Selection { written: Some(times[1]..times[2]), ..prefix("") },
            None,
            "2:a/2@1 2:setting@1",
            2,
        ),
        (
            |times| Selection { written: Some(times[2]..Micros::new(u64::MAX)), ..prefix("b") },
            None,
            "3:b/3@1",
            1,
        ),
        // A write in a later ledger replaces a value, even if the times exclude that ledger.
        (
            |times| Selection {
                written: Some(times[0]..Micros::new(times[0].get() + 1)),
                keep_current: true,
                ..prefix("")
            },
            None,
            "1:b/1@1 1:setting@1",
            3,
        ),
        (|_| prefix(""), Some("b/1,1, a/3,1, gone,1,"), "1:b/1@1 3:a/3@1", 3),
        (|_| prefix(""), Some("setting,1,default.trail.000002"), "2:setting@1", 1),
        (
            |_| Selection { keep_current: true, ..prefix("") },
            Some("setting,1,default a/1,1,default"),
            "1:setting@1",
            3,
        ),
    ];
    for (select, list, erased, searched) in cases {
        let (_cluster, first, times) = trail().await;
        let selection = select(&times);
        let confirmed = plan(&first, &selection, list).await.unwrap();
        assert_eq!(confirmed.ledgers.len(), searched, "{selection:?} {list:?}");
        assert_eq!(execute(&first, &confirmed).await, erased, "{selection:?} {list:?}");

        // A repetition erases nothing, but still names the ledgers whose archives may need it.
        let repeated = plan(&first, &selection, list).await.unwrap();
        assert_eq!(repeated.count(), 0);
        let rotated = repeated.execute(pending(), |_| {}).await.unwrap().rotated;
        assert_eq!(rotated.len(), ["1:", "2:"].iter().filter(|number| erased.contains(**number)).count());
    }
}

#[tokio::test]
async fn a_row_must_name_exactly_one_write_of_the_trail() {
    let (_cluster, first, _) = trail().await;
    for (list, problem) in [
        ("a/1,1, setting,1,", "both default and default.trail.000002 have it"),
        ("a/1,1, a/2,1,default", "revision 1 of the key a/2"),
        ("a/1,1, a/4,1,", "revision 1 of the key a/4"),
        ("a/1,1,other", "the ledger other"),
    ] {
        let error = plan(&first, &prefix(""), Some(list)).await.unwrap_err().to_string();
        assert!(error.contains(problem), "{list}: {error}");
    }
    for (ledger, erased) in [("default", "1:setting@1"), (SECOND, "2:setting@1")] {
        let alone = Scope::open(&first.client().ledger(ledger), true).await.unwrap();
        let plan = plan_trail(&alone, &prefix(""), Some(&rows(b"key,revision\nsetting,1"))).await.unwrap();
        assert_eq!(execute(&first, &plan).await, erased);
    }
}

#[tokio::test]
async fn a_saved_list_selects_the_same_values() {
    let (_cluster, first, _) = trail().await;
    let all = plan(&first, &prefix(""), None).await.unwrap();
    assert_eq!((all.count(), all.keys, all.current), (8, 6, Some(6)));
    let mut saved = Vec::new();
    write_rows(&mut saved, all.values()).unwrap();
    let saved = rows(&saved);
    assert!(
        all.values().all(|(_, value)| saved
            .iter()
            .any(|row| (&row.target, row.place) == (&value.target, value.place)))
    );
    let again =
        plan_trail(&Scope::open(&first, false).await.unwrap(), &prefix(""), Some(&saved)).await.unwrap();
    assert!(again.values().eq(all.values()));
}

#[test]
fn only_json_shows_that_a_list_is_complete() {
    for (text, form) in [
        (" \n", ListForm::Blank),
        ("key,revision\n", ListForm::Lines),
        (r#"{"key": "a", "revision": 1, "ledger": null}"#, ListForm::Lines),
        (r#"{"ledger": "trail", "rows": []}"#, ListForm::Document),
        (r#"[{"key": "a", "revision": 1}]"#, ListForm::Document),
    ] {
        let list = read_rows(text.as_bytes(), &|key| Some(key.into())).unwrap();
        assert!(list.form == form && list.rows.iter().all(|row| row.ledger.is_none()), "{text}");
    }
}

#[tokio::test]
async fn a_rotation_or_an_interruption_during_an_erasure_loses_nothing() {
    let cluster = MemoryCluster::new();
    let first = cluster.ledger().await;
    let many = (0..400).fold(Transaction::new(), |many, number| many.put(format!("many/{number}"), ""));
    first.commit(many.put("kept", "")).await.unwrap();
    let erased = Cell::new(0);
    let rotate_once = |count| {
        if erased.replace(erased.get() + count) == 0 {
            cluster.cut_over("default");
        }
    };
    let stop = poll_fn(|_| if erased.get() < 100 { Poll::Pending } else { Poll::Ready(()) });
    let executed =
        plan(&first, &prefix("many/"), None).await.unwrap().execute(stop, rotate_once).await.unwrap();
    assert!(executed.is_stopped && executed.rotated == ["default"]);

    let rest = plan(&first, &prefix("many/"), None).await.unwrap();
    assert!(rest.count() > 0 && rest.count() + erased.get() == 400);
    execute(&first, &rest).await;
    assert_eq!(visible(&first).await, ["1:kept@1".to_owned()].into());
    let trail = Trail::open(&first).await.unwrap();
    let held = apply_erasures(&trail, &[first.name().to_owned()], &Archives::default()).await.unwrap();
    assert!(!held.is_complete() && held.on_nodes[0].values == 400 - 32);
}

#[tokio::test]
async fn neither_a_writer_nor_the_leader_of_a_hardened_cluster_erases_in_a_rotated_ledger() {
    let (cluster, first, _) = trail().await;
    for (principal, role) in [("app", Role::Writer), ("privacy", Role::Writer), ("privacy", Role::Eraser)] {
        cluster.grant(principal, role);
    }
    cluster.close();
    cluster.harden();
    let before = visible(&first).await;
    for principal in ["app", "operator"] {
        let plan = plan(&cluster.ledger_as(principal).await, &prefix("a/1"), None).await.unwrap();
        plan.execute(pending(), |_| {}).await.unwrap_err();
    }
    assert_eq!(visible(&first).await, before);
    let plan = plan(&cluster.ledger_as("privacy").await, &prefix("a/1"), None).await.unwrap();
    assert_eq!(execute(&first, &plan).await, "1:a/1@1");
}
