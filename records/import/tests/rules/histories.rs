//! Tables whose rows are revisions, and the cursors that record how much of them is imported.

use quorate_client::{Bytes, Query, ReadOptions, Revision, Transaction};
use quorate_core::failure::Kind::{Failed, Unverified};
use quorate_import::table::WriteMode::History;

use crate::support::{Importer, assert_refused, stored};

/// The cursor that release 0.2.0 wrote for the row `p1,positive`.
const HASHED_NAME: &str = "_import/csv/368cfddb9c431a86";
const HASHED_CURSOR: &str = r#"{"prefix":"old/","position":{"unit":1,"digest":"368cfddb9c431a867192a0f2acfca8b04d81c9be01787129d09112c4d1e0d582","remaining":0},"counts":{"values":1,"deletes":0,"left_out":{}}}"#;

/// Revisions of three keys, in turn.
fn rows(count: usize) -> String {
    (0..count).map(|number| format!("p{},{number}", number % 3)).collect::<Vec<_>>().join(" ")
}

/// The keys below `_import/`, each with all its values.
async fn records(importer: &Importer) -> Vec<(Bytes, Vec<Option<String>>)> {
    let scan = importer.ledger.scan(Query::Prefix("_import/".into()), ReadOptions::new());
    let mut records = Vec::new();
    for entry in scan.all().await.unwrap() {
        records.push((entry.key.clone(), importer.history(entry.key).await));
    }
    records
}

#[tokio::test]
async fn a_history_is_resumed_where_it_ended_and_arrives_once() {
    let importer = Importer::new(History);
    // This ends within a transaction of the longer table.
    assert_eq!(importer.counts(&rows(10)).await, [0, 10]);
    importer.cluster.lose_next_response();
    assert_eq!(importer.counts(&rows(30)).await, [10, 20]);
    assert_eq!(importer.run(&rows(30)).await.unwrap().transactions, 0);
    for key in 0..3 {
        let id = format!("p{key}");
        let expected: Vec<_> = (key..30).step_by(3).map(|number| stored(&id, &number.to_string())).collect();
        assert_eq!(importer.history(&id).await, expected);
    }
}

#[tokio::test]
async fn a_source_that_does_not_continue_the_import_is_refused() {
    let mut importer = Importer::new(History);
    importer.run(&rows(9)).await.unwrap();
    let changed = rows(12).replace("p2,8", "p2,changed");
    assert_refused(importer.run(&changed).await, Unverified, "not the one that was imported: row 9");
    assert_refused(importer.run(&rows(6)).await, Failed, "already imported up to row 9");
    importer.options.prefix = "b/".to_owned();
    assert_refused(importer.run(&rows(9)).await, Failed, "was imported with --prefix");
    importer.options.name = Some("again".to_owned());
    assert_eq!(importer.counts(&rows(9)).await, [0, 9]);
}

#[tokio::test]
async fn a_cursor_does_not_depend_on_the_values_of_rows() {
    let one = Importer::new(History);
    let other = Importer::new(History);
    one.run("p1,positive p1,withdrawn").await.unwrap();
    other.run("p1,negative p1,confirmed").await.unwrap();
    let cursors = records(&one).await;
    assert!(!cursors.is_empty());
    assert_eq!(cursors, records(&other).await);

    // A table that begins with the same key and another value is another history.
    assert_eq!(other.counts("p1,unclear").await, [0, 1]);
    assert_eq!(other.counts("p1,negative p1,confirmed p2,x").await, [2, 1]);
    assert_eq!(other.counts("p1,unclear").await, [1, 0]);
}

#[tokio::test]
async fn an_import_continues_after_a_row_and_its_cursor_are_erased() {
    let importer = Importer::new(History);
    importer.run("p1,positive p1,withdrawn").await.unwrap();
    let (cursor, _) = records(&importer).await.remove(0);
    let erase = Transaction::new().erase("p1", Revision::FIRST).erase(cursor, Revision::new(2));
    importer.ledger.commit(erase).await.unwrap();

    let changed = importer.run("p1,positive p1,changed p2,x").await;
    assert_refused(changed, Unverified, "row 2 differs from revision 2 of the key p1");
    assert_eq!(importer.counts("p1,removed p1,withdrawn p2,x").await, [2, 1]);
    assert!(importer.has_reported("has erased 1 of the 2 rows"));
    assert_eq!(importer.history("p1").await, [None, stored("p1", "withdrawn")]);
}

#[tokio::test]
async fn the_cursor_of_an_earlier_release_is_continued_without_its_digest() {
    let mut importer = Importer::new(History);
    importer.options.prefix = "old/".to_owned();
    let row = Transaction::new().put("old/p1", stored("p1", "positive").unwrap());
    importer.ledger.commit(row.put(HASHED_NAME, HASHED_CURSOR)).await.unwrap();
    assert_eq!(importer.counts("p1,positive p1,withdrawn").await, [1, 1]);
    assert!(importer.has_reported("an earlier release"));
    assert!(!importer.history(HASHED_NAME).await.remove(1).unwrap().contains("digest"));
}
