//! A copy that differs from its ledger is refused.

use std::fs;

use quorate_client::Transaction;
use quorate_mirror::{Error, Source};
use rusqlite::Connection;

use crate::sample::{Sample, cases};

/// An index whose entries are not those of the column that it names.
const FORGED_INDEX: &str = "CREATE INDEX by_author ON operations (operation); PRAGMA writable_schema = ON; \
    UPDATE sqlite_schema SET sql = 'CREATE INDEX by_author ON operations (author)' WHERE name = 'by_author'";
const SHADOW: &str = "CREATE TABLE JSON_each (key, value, json, root)";

#[tokio::test]
async fn every_modification_is_found() {
    let sample = Sample::new().await;
    sample.snapshot("copy.db").await;
    let modifications = cases(include_str!("../sample/modifications.txt"));
    for (statement, expected) in
        modifications.chain([(FORGED_INDEX, "by_author"), (SHADOW, "replaces the built-in")])
    {
        fs::copy(sample.path("copy.db"), sample.path("modified.db")).unwrap();
        Connection::open(sample.path("modified.db")).unwrap().execute_batch(statement).unwrap();
        let result = sample.open("modified.db").await.verify(&Source::single(&sample.ledger)).await;
        let is_found = matches!(&result, Err(Error::Modified(finding)) if finding.contains(expected));
        assert!(is_found, "{statement}: {result:?}");
    }
}

#[tokio::test]
async fn a_copy_does_not_follow_another_log_whether_it_is_shorter_or_longer() {
    let sample = Sample::empty().await;
    for _ in 0..2 {
        sample.commit(Transaction::new().put("k", "original")).await;
    }
    sample.snapshot("copy.db").await;
    // It has the same origin and keys, so only the hashes tell it from the original.
    let fork = Sample::empty().await.ledger;
    for writes in 1..=3 {
        fork.commit(Transaction::new().put("k", "forked")).await.unwrap();
        let updated = sample.open("copy.db").await.update(&mut Source::single(&fork), &|_, _| {}).await;
        assert!(matches!(updated, Err(Error::Diverged { .. })), "{writes}: {updated:?}");
        let verified = sample.open("copy.db").await.verify(&Source::single(&fork)).await;
        assert!(matches!(verified, Err(Error::Diverged { .. })), "{writes}: {verified:?}");
    }
    assert_eq!(
        sample.open("copy.db").await.verify(&Source::single(&sample.ledger)).await.unwrap().operations,
        2
    );
}
