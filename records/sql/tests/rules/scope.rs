//! The copy that searches for artifacts keep holds none of the ledger's other data.

use quorate_client::Transaction;
use quorate_mirror::{Mirror, Source, Target};
use rusqlite::Connection;

use crate::impact::{names, sbom};
use crate::sample::Sample;

#[tokio::test]
async fn only_a_copy_for_sql_stores_the_keys_and_values_of_users() {
    let sample = Sample::new().await;
    let like_a_record = "ab".repeat(32);
    sample
        .commit(Transaction::new().put("private-key", "private-value").put(like_a_record, "private-too"))
        .await;
    drop((sample.artifacts().await, sample.snapshot("copy.db").await));
    for (file, is_stored) in [("artifacts.db", false), ("copy.db", true)] {
        let bytes = std::fs::read(sample.path(file)).unwrap();
        for text in ["private-key", "private-value", "private-too"] {
            assert_eq!(String::from_utf8_lossy(&bytes).contains(text), is_stored, "{text} in {file}");
        }
    }
    let refusal = Mirror::open(&Target::Sqlite(sample.path("artifacts.db"))).await.err().unwrap();
    assert!(refusal.to_string().contains("only the records of artifacts"), "{refusal}");
}

#[tokio::test]
async fn a_search_stores_a_shared_component_once() {
    let sample = Sample::empty().await;
    for name in ["a", "b", "c"] {
        sample.build(name, Some(sbom(&["pkg:npm/shared@1.0.0", &format!("pkg:npm/{name}@1.0.0")]))).await;
    }
    assert_eq!(names(&sample.impact(&["pkg:npm/shared"]).await), "a b c");
    sample.snapshot("copy.db").await;
    let query = "SELECT (SELECT count(*) FROM sbom_identities) + (SELECT count(*) FROM sbom_components)";
    let rows =
        |file| Connection::open(sample.path(file)).unwrap().query_row(query, [], |row| row.get::<_, i64>(0));
    assert_eq!(["artifacts.db", "copy.db"].map(|file| rows(file).unwrap()), [4, 4 + 6]);
}

#[tokio::test]
async fn a_new_copy_indexes_its_components_after_it_is_filled() {
    let sample = Sample::empty().await;
    sample.notarize_with_sbom().await;
    let has_index = || {
        let copy = Connection::open(sample.path("copy.db")).unwrap();
        copy.prepare("SELECT * FROM sbom_components INDEXED BY sbom_components_by_name WHERE index_name = ''")
            .is_ok()
    };
    for is_new in [true, false] {
        let mut copy = sample.open("copy.db").await;
        copy.update(&mut Source::single(&sample.ledger), &|_, _| assert_eq!(has_index(), !is_new))
            .await
            .unwrap();
        assert!(has_index());
        sample.commit(Transaction::new().put("later", "value")).await;
    }
}
