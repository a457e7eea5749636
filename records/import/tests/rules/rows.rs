//! Tables in which each row has a key of its own.

use quorate_client::{ReadOptions, Revision, Transaction};
use quorate_core::failure::Kind::Failed;
use quorate_import::table::WriteMode;

use crate::support::{Importer, assert_refused, stored};

fn rows(ids: impl Iterator<Item = u32>) -> String {
    ids.map(|id| format!("{id},ann")).collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn a_fault_in_the_last_line_and_a_dry_run_write_nothing() {
    let mut importer = Importer::new(WriteMode::Insert);
    // More rows than one transaction holds.
    let valid = rows(1..=5_000);
    assert_refused(importer.run(&format!("{valid} 1,2,3")).await, Failed, "line 5002");
    importer.options.dry_run = true;
    assert_eq!(importer.counts("1,ann 2,bob").await, [0, 2]);
    assert_eq!(importer.history("1").await, []);
}

#[tokio::test]
async fn a_later_export_adds_only_what_is_new() {
    let importer = Importer::new(WriteMode::Insert);
    importer.cluster.lose_next_response();
    assert_eq!(importer.counts(&rows(1..=100)).await, [0, 100]);
    // Newest first: a whole transaction of new rows comes before the known ones.
    assert_eq!(importer.counts(&rows((51..=4_300).rev())).await, [50, 4_200]);
    assert_eq!(importer.history("51").await, [stored("51", "ann")]);
}

#[tokio::test]
async fn a_changed_row_is_written_only_by_an_update() {
    let mut importer = Importer::new(WriteMode::Insert);
    importer.options.prefix = "a/".to_owned();
    importer.run("60,ann 61,ann").await.unwrap();
    assert_refused(importer.run("60,bob").await, Failed, "another value under the key a/60");
    importer.write = WriteMode::Update;
    assert_eq!(importer.counts("60,bob 61,ann").await, [1, 1]);
    assert_eq!(importer.counts("60,bob 61,ann").await, [2, 0]);
    assert_eq!(importer.history("a/60").await, [stored("60", "ann"), stored("60", "bob")]);
}

#[tokio::test]
async fn an_import_cannot_lift_an_untrust() {
    let record = "ab".repeat(32);
    for mode in [WriteMode::Update, WriteMode::History] {
        let importer = Importer::new(mode);
        importer.ledger.commit(Transaction::new().put(record.clone(), "untrusted")).await.unwrap();
        for key in [format!("_seal/{record}"), "_privileged/notary/retractions".to_owned()] {
            assert_refused(importer.run(&format!("{key},x")).await, Failed, "reserved for seals");
        }
        importer.run(&format!("{record},trusted other,x")).await.unwrap();
        for (key, is_amendment) in [(record.as_str(), true), ("other", false)] {
            let value = importer.ledger.get(key, ReadOptions::new()).await.unwrap().value.unwrap();
            assert_eq!(value.is_amendment(), is_amendment, "{key}");
        }
    }
}

#[tokio::test]
async fn a_deleted_or_erased_row_never_comes_back() {
    let importer = Importer::new(WriteMode::Update);
    importer.run("1,ann 2,bob").await.unwrap();
    importer.ledger.commit(Transaction::new().delete("1").erase("2", Revision::FIRST)).await.unwrap();
    let report = importer.run("1,ann 2,bob").await.unwrap();
    assert_eq!((report.written, report.transactions), (0, 0));
    assert_eq!(report.counts.left_out, [("removed_from_ledger".to_owned(), 2)].into());
}
