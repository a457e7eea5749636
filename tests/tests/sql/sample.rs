//! A ledger with every kind of row, queries with their results, and modifications that verification must find.
//!
//! The tests of SQLite (`records/sql/tests/rules`) write the same ledger, and use the same files of queries and modifications.

use quorate_client::{Client, Ledger, Micros, PutOptions, Revision, Transaction};
use quorate_tests::{clock, cluster::Cluster, house, shell::Shell};

use crate::artifacts::run;

/// Part of every value that is erased.
const SECRET: &str = "erased-person";

/// The default ledger, for a client that may erase.
pub(super) fn ledger(cluster: &Cluster) -> Ledger {
    let read = |name| std::fs::read(cluster.path().join("operator").join(name)).unwrap();
    let client = Client::builder().endpoints(cluster.endpoints()).policy(cluster.policy());
    let client =
        client.ca_pem(cluster.authority_pem()).identity_pem(read("operator.crt"), read("operator.key"));
    client.timeout(std::time::Duration::from_secs(60)).build().unwrap().ledger("default")
}

/// Calls `copy` between writing the secrets and erasing them.
pub(super) async fn write(shell: &Shell, ledger: &Ledger, mut copy: impl FnMut()) {
    let commit = async |transaction| drop(ledger.commit(transaction).await.unwrap());
    let soon = Micros::new(clock::micros_from_now(std::time::Duration::from_secs(1)));
    let described = PutOptions::new().content_type("text/plain").attribute("owner", "nul\0");
    let first = Transaction::new()
        .put("changed", "old")
        .put("deleted", "gone")
        .put("empty", "")
        .put(&b"\xff"[..], &b"\xfe"[..])
        .put("nul", "a\0b")
        .put("poison", r#"{"a": "\u0000", "b": "\ud800"}"#)
        .put_with("described", "'); DROP TABLE log; --", described)
        .put_with("expired", "x", PutOptions::new().expires_at(soon));
    commit(first).await;
    let events = read("events.txt").replace("DEEP", &("[".repeat(2_000) + &"]".repeat(2_000)));
    ledger.append("odd", events.lines().map(str::to_owned)).await.unwrap();
    // In descending order and over many pages, so that SQLite moves rows between pages.
    let people = || (0..300).rev().map(|number| format!("events/people/{number:03}"));
    let secret = format!(r#"{{"user": "{SECRET}", "padding": "{}"}}"#, "x".repeat(200));
    commit(people().fold(Transaction::new(), |all, key| all.put(key, secret.clone()))).await;
    let shell =
        shell.clone().with("SBOM", house::root().join("supply-chain/verdict/tests/sboms/app.cdx.json"));
    run(&shell, 0, r#"echo app > app && quorate notarize app --sbom "$SBOM""#);
    copy();
    let second = Transaction::new().put("changed", "new").delete("deleted").put(&b"\xff"[..], "text");
    commit(second.put("events/default/1", r#"{"user": "alice"}"#)).await;
    let erase = people().fold(Transaction::new(), |all, key| all.erase(key, Revision::FIRST));
    commit(erase.erase(&b"\xff"[..], Revision::FIRST)).await;
    clock::wait_until("the key has expired", || {
        clock::micros_from_now(std::time::Duration::ZERO) > soon.get()
    });
}

pub(super) fn read(file: &str) -> String {
    std::fs::read_to_string(house::root().join("records/sql/tests/sample").join(file)).unwrap()
}

/// The statements in a file of `records/sql/tests/sample`, each with its result or with words of the expected finding.
pub(super) fn cases(file: &str) -> Vec<(String, String)> {
    let text = read(file);
    let cases = text.lines().map(|line| line.split_once(" => ").unwrap());
    cases.map(|(statement, expected)| (statement.to_owned(), expected.to_owned())).collect()
}
