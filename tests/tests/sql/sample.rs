//! A ledger with every kind of row, queries with their results, and modifications that verification must find. Both databases use
//! all of them.

use quorate_client::{Client, Ledger, Micros, PutOptions, Revision, Transaction};
use quorate_tests::{clock, cluster::Cluster, house, shell::Shell};

use crate::artifacts::run;

/// Part of every value that is erased.
pub(super) const SECRET: &str = "erased-person";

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
    // In descending order and over many pages, so that SQLite moves rows between pages.
    let people = || (0..300).rev().map(|number| format!("events/people/{number:03}"));
    let secret = format!(r#"{{"user": "{SECRET}", "padding": "{}"}}"#, "x".repeat(200));
    commit(people().fold(Transaction::new(), |all, key| all.put(key, secret.clone()))).await;
    let shell = shell.clone().with("SBOM", house::root().join("apps/notary/tests/sboms/app.cdx.json"));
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

pub(super) const QUERIES: &[(&str, &str)] = &[
    ("SELECT value FROM current_values WHERE key = 'changed'", "new"),
    ("SELECT value FROM history WHERE key = 'changed' AND superseded_at IS NOT NULL", "old"),
    ("SELECT count(*) FROM current_values WHERE key IN ('deleted', 'expired', 'events/people/007')", "0"),
    (
        "SELECT count(*) FROM current_values WHERE key IN ('empty', 'poison') AND value IS NOT NULL AND json IS NULL",
        "2",
    ),
    ("SELECT value FROM current_values WHERE key_bytes IS NOT NULL", "text"),
    ("SELECT length(value_bytes) FROM current_values WHERE key = 'nul'", "3"),
    (
        "SELECT content_type || (attributes ->> 'owner') FROM current_values WHERE key = 'described'",
        "text/plainnul\u{fffd}",
    ),
    (
        "SELECT stream || ' ' || author FROM events WHERE json ->> 'user' = 'alice' AND time > '2020-01-01'",
        "default anonymous",
    ),
    ("SELECT count(*) FROM events WHERE erased_at IS NOT NULL AND value IS NULL", "300"),
    ("SELECT artifact_name || ' ' || version FROM components WHERE name = 'six'", "app 1.16.0"),
];

/// Each statement, with words of the expected finding. The first transaction has log index 1.
pub(super) const MODIFICATIONS: &[(&str, &str)] = &[
    ("UPDATE operations SET value = 'NEW' WHERE value = 'new'", "a value was changed"),
    ("UPDATE operations SET key = 'renamed' WHERE value = 'new'", "operations.key was changed"),
    (
        "UPDATE operations SET author = 'other' WHERE log_index = 1",
        "operations.author was changed at log index 1",
    ),
    ("UPDATE operations SET time = '2001-01-01' WHERE log_index = 1", "operations.time was changed"),
    ("UPDATE operations SET is_json = 0 WHERE key = 'events/default/1'", "operations.is_json was changed"),
    ("UPDATE operations SET notary = NULL", "operations.notary was changed"),
    ("UPDATE operations SET superseded_at = NULL WHERE value = 'old'", "superseded_at was changed"),
    ("UPDATE operations SET value = 'back' WHERE key = 'events/people/007'", "operations.value was changed"),
    (
        "UPDATE operations SET value = NULL, salt = NULL, is_json = NULL, encoded_attributes = NULL, erased_at = 3 WHERE value = 'old'",
        "erased_at was changed",
    ),
    ("DELETE FROM operations WHERE key = 'expired'", "changed, added or removed at log index 1"),
    ("DELETE FROM operations WHERE log_index = 1", "changed, added or removed at log index 1"),
    (
        "INSERT INTO operations (log_index, position, key, value) VALUES (1, 8, 'added', 'x')",
        "added or removed at log index 1",
    ),
    (
        "INSERT INTO operations (log_index, position, key, value) VALUES (999, 0, 'added', 'x')",
        "at log index 999",
    ),
    ("DELETE FROM log WHERE log_index = 1; DELETE FROM operations WHERE log_index = 1", "a row of log"),
    ("UPDATE log SET author = 'other' WHERE log_index = 1", "log.author was changed"),
    (
        "UPDATE log SET leaf = (SELECT leaf FROM log WHERE log_index = 0), time = (SELECT time FROM log WHERE log_index = 0) WHERE log_index = 2",
        "does not lead to",
    ),
    ("DELETE FROM sbom_components WHERE name = 'six'", "a row of sbom_components"),
    (
        "INSERT INTO sbom_components (document, position, name) VALUES ('other', 0, 'x')",
        "added to sbom_components",
    ),
    (
        "DROP VIEW events; CREATE VIEW events AS SELECT * FROM history WHERE author <> 'me'",
        "definition of events",
    ),
];
