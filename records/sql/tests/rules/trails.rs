//! One copy holds every ledger of a trail, and verification finds a missing one.

use std::fs;
use std::time::Duration;

use futures::TryStreamExt as _;
use quorate_client::{LogIndex, PutOptions, Revision, Transaction};
use quorate_core::entry::Operation;
use quorate_mirror::{Cell, Error, Snapshot, Source, Subject, Verified};
use quorate_trail::{EventRef, Trail, complete_rotations};
use rusqlite::Connection;

use crate::queries::result;
use crate::sample::{SECRET, Sample};

const SECOND: &str = "default.trail.000002";

pub(crate) async fn source(sample: &Sample) -> Source {
    Source { trail: Trail::open(&sample.ledger).await.unwrap(), since: None }
}

pub(crate) async fn rotate(sample: &Sample, source: &mut Source) {
    sample.cluster.advance(Duration::from_secs(1));
    sample.cluster.cut_over(source.trail.current().name());
    source.trail.refresh().await.unwrap();
    complete_rotations(&source.trail).await.unwrap();
}

/// Writes the same key in each of several ledgers.
async fn months(sample: &Sample, count: usize) -> Source {
    let mut source = source(sample).await;
    for month in 0..count {
        if month > 0 {
            rotate(sample, &mut source).await;
        }
        let event = Transaction::new().put("events/default/same", format!(r#"{{"month": {month}}}"#));
        source.trail.current().commit(event).await.unwrap();
    }
    source
}

async fn snapshot(sample: &Sample, file: &str, source: &Source) -> Snapshot {
    sample.open(file).await.snapshot_trail(&mut source.clone(), &|_, _| {}).await.unwrap()
}

async fn verify(sample: &Sample, file: &str, source: &Source) -> Result<Verified, Error> {
    sample.open(file).await.verify(source).await
}

fn listed(snapshot: &Snapshot) -> String {
    let query = "SELECT group_concat(json ->> 'month', ' ' ORDER BY ledger, log_index, position) FROM events";
    let Cell::Text(months) = result(snapshot, query) else { panic!("no events") };
    months
}

#[tokio::test]
async fn a_running_mirror_follows_rotations_and_keeps_the_ledgers_apart() {
    let sample = Sample::empty().await;
    let (mut mirror, mut followed) = (sample.open("copy.db").await, source(&sample).await);
    mirror.update(&mut followed, &|_, _| {}).await.unwrap();
    let source = months(&sample, 20).await;
    let replace = Transaction::new().put("events/default/same", r#"{"month": 20}"#);
    for transaction in [replace, Transaction::new().erase("events/default/same", Revision::FIRST)] {
        source.trail.current().commit(transaction).await.unwrap();
        assert_eq!(mirror.update(&mut followed, &|_, _| {}).await.unwrap().coverage.ledgers.len(), 20);
    }
    let expected: Vec<_> = (0..19).chain([20]).map(|month| month.to_string()).collect();
    assert_eq!(listed(&snapshot(&sample, "copy.db", &source).await), expected.join(" "));
    assert_eq!(verify(&sample, "copy.db", &source).await.unwrap().warnings, [""; 0]);

    assert_eq!(listed(&sample.snapshot("copy.db").await), "0");
    let second = Source::single(&sample.cluster.client().ledger(SECOND));
    assert_eq!(listed(&snapshot(&sample, "copy.db", &second).await), "1");
}

#[tokio::test]
async fn a_missing_ledger_is_found_unless_since_leaves_it_out() {
    let sample = Sample::empty().await;
    let (mut early, behind) = (sample.open("behind.db").await, &mut source(&sample).await);
    early.update(behind, &|_, _| {}).await.unwrap();
    let source = months(&sample, 3).await;
    snapshot(&sample, "copy.db", &source).await;
    let in_each = |statement: &str| {
        ["copy_ledgers", "log", "operations"].map(|table| statement.replace("TABLE", table)).join(";")
    };
    let modify = |statements: &str| {
        fs::copy(sample.path("copy.db"), sample.path("modified.db")).unwrap();
        Connection::open(sample.path("modified.db")).unwrap().execute_batch(statements).unwrap();
    };
    // The second ledger is the one that `behind.db` does not reach.
    assert!(verify(&sample, "behind.db", &source).await.unwrap().warnings[0].contains(SECOND));
    let shorten = "ATTACH 'BEHIND' AS behind;".replace("BEHIND", sample.path("behind.db").to_str().unwrap())
        + &in_each("DELETE FROM TABLE WHERE ledger = 'default'")
        + "; INSERT INTO copy_ledgers SELECT * FROM behind.copy_ledgers; INSERT INTO log SELECT * FROM behind.log";
    let swap =
        ["'default'", "'spare'", &format!("'{SECOND}'"), "'default'", "'spare'", &format!("'{SECOND}'")]
            .chunks(2)
            .map(|names| {
                in_each(&format!("UPDATE TABLE SET ledger = {} WHERE ledger = {}", names[1], names[0]))
            })
            .collect::<Vec<_>>();
    for (statements, finding) in [
        (
            in_each(&format!("DELETE FROM TABLE WHERE ledger = '{SECOND}'")),
            "part of the ledger default.trail.000002",
        ),
        (in_each("DELETE FROM TABLE WHERE ledger = 'default'"), "part of the ledger default"),
        (shorten, "part of the ledger default"),
        (swap.join(";"), "is not a prefix"),
        (
            in_each(&format!("UPDATE TABLE SET ledger = 'default.a' WHERE ledger = '{SECOND}'")),
            "is not a prefix",
        ),
        (
            format!("UPDATE operations SET value = '1' WHERE ledger = '{SECOND}'"),
            "000002, a value was changed",
        ),
    ] {
        modify(&statements);
        let error = verify(&sample, "modified.db", &source).await.unwrap_err().to_string();
        assert!(error.contains(finding), "{statements}: {error}");
    }

    let late = Source { since: source.trail.members()[2].since, ..source.clone() };
    for file in ["late.db", "copy.db"] {
        let snapshot = snapshot(&sample, file, &late).await;
        assert_eq!(listed(&snapshot), "1 2");
        assert_eq!(snapshot.updated.coverage.starts_at, source.trail.members()[1].since);
        assert!(verify(&sample, file, &late).await.unwrap().coverage.starts_at.is_some());
    }
    assert!(matches!(verify(&sample, "late.db", &source).await, Err(Error::Incomplete(_))));
    assert_eq!(listed(&snapshot(&sample, "late.db", &source).await), "0 1 2");
    verify(&sample, "late.db", &source).await.unwrap();
}

#[tokio::test]
async fn a_ledger_that_grew_after_its_rotation_is_copied_and_no_longer_matches_its_link() {
    let sample = Sample::empty().await;
    let source = months(&sample, 3).await;
    snapshot(&sample, "copy.db", &source).await;
    sample.cluster.thaw("default", "by an earlier release");
    sample.commit(Transaction::new().put("events/default/late", r#"{"month": "late"}"#)).await;
    assert_eq!(listed(&snapshot(&sample, "copy.db", &source).await), "0 late 1 2");
    assert!(matches!(verify(&sample, "copy.db", &source).await, Err(Error::Unlinked { .. })));
}

/// Records a stand-in for each put whose key has this prefix.
async fn erase_rotated(source: &Source, prefix: &str) {
    let first = &source.trail.members()[0].ledger;
    let (mut puts, mut erasures) = (Transaction::new(), Transaction::new());
    for entry in first.entries(LogIndex::new(0), None).try_collect::<Vec<_>>().await.unwrap() {
        let index = LogIndex::new(entry.index);
        for (position, encoded) in
            (0..).zip(quorate_proto::convert::EntryParts::try_from(entry).unwrap().operations)
        {
            let put = Operation::decode(&encoded).unwrap();
            if put.key.starts_with(prefix.as_bytes()) {
                let key =
                    EventRef::new(first.name(), index, position, &put.key, &put.value_digest).stand_in();
                puts = puts.put_reserved(key.clone(), "", PutOptions::new());
                erasures = erasures.erase(key, Revision::FIRST);
            }
        }
    }
    for transaction in [puts, erasures] {
        source.trail.control().commit(transaction).await.unwrap();
    }
}

#[tokio::test]
async fn an_erasure_in_a_rotated_ledger_leaves_nothing_in_a_copy() {
    let sample = Sample::empty().await;
    let odd = format!(r#"{{"user": "{SECRET}\u0000"}}"#);
    sample.ledger.append("people", [odd, format!("{SECRET} is not JSON")]).await.unwrap();
    sample.notarize_with_sbom().await;
    let source = months(&sample, 2).await;
    assert_eq!(snapshot(&sample, "copy.db", &source).await.events_not_json().await.unwrap(), 1);
    let holds =
        |file: &str, text| String::from_utf8_lossy(&fs::read(sample.path(file)).unwrap()).contains(text);
    assert!(holds("copy.db", SECRET) && holds("copy.db", "pypi/six"));

    erase_rotated(&source, "events/people/").await;
    erase_rotated(&source, "sbom/").await;
    assert!(verify(&sample, "copy.db", &source).await.unwrap().warnings[0].contains("erased remain"));
    for file in ["copy.db", "new.db"] {
        let mut snapshot = snapshot(&sample, file, &source).await;
        let erased = "SELECT count(*) FROM events WHERE erased_at IS NOT NULL AND erased_in = 'default.trail' AND json IS NULL";
        assert_eq!(result(&snapshot, erased), Cell::Text("2".to_owned()));
        assert_eq!(snapshot.events_not_json().await.unwrap(), 0);
        assert_eq!(verify(&sample, file, &source).await.unwrap().warnings, [""; 0]);
        for text in [SECRET, "pypi/six"] {
            assert!(!holds(file, text) && !holds(&format!("{file}-wal"), text), "{file} has {text}");
        }
    }
    let uses = sample
        .snapshot("copy.db")
        .await
        .where_used(Subject::parse_package("six").unwrap().unwrap())
        .await
        .unwrap();
    assert_eq!((uses.found.len(), uses.unreadable.len()), (0, 1));
}
