//! Signed requests in whole clusters: from the key to a receipt that names it, through erasure and a restore.

use futures::future::try_join_all;
use quorate_client::{LogIndex, Micros, Precondition, PutOptions, Revision, Transaction};
use quorate_tests::shell::Shell;
use serde_json::Value;

use crate::access::{add, client, closed, done, refused, restored};

fn json(shell: &Shell, command: &str) -> Value {
    done(shell.run(command.split(' ').chain(["-o", "json"]))).document()
}

/// Gives `ci` a signing key: its text and its id.
fn signing_key(operator: &Shell) -> [String; 2] {
    let made = json(operator, "access key ci --sign");
    ["api_key", "key_id"].map(|field| made[field].as_str().unwrap().to_owned())
}

#[test]
fn the_receipt_of_one_artifact_proves_who_recorded_it() {
    let cluster = closed();
    let (anybody, operator) = (Shell::of(&cluster), Shell::of(&cluster).operator());
    let plain = anybody.clone().with("QUORATE_API_KEY", add(&operator, "ci", "notary", "*"));
    for name in ["before", "a", "b"] {
        std::fs::write(cluster.path().join(name), name).unwrap();
    }
    let earlier = json(&plain, "notarize before --receipt-dir receipts");
    let [key, id] = signing_key(&operator);
    refused(&plain.run(["put", "k", "v", "-o", "json"]), "signature_missing");

    let ci = anybody.clone().with("QUORATE_API_KEY", key);
    json(&ci, "ledger create more");
    let signed = json(&ci, "notarize a b --receipt-dir receipts");
    let [signed, earlier] = [&signed["artifacts"][1], &earlier["artifacts"][0]]
        .map(|artifact| artifact["receipt"].as_str().unwrap());
    let verified = json(&anybody, &format!("verify b --receipt {signed} --signed-by {id}"));
    assert_eq!((&verified["author"], &verified["signed_by"]), (&"ci".into(), &id.as_str().into()));
    assert_eq!(verified["items"].as_array().unwrap().len(), 1, "it shows nothing of the other artifact");
    let other = "0".repeat(64);
    for (command, code, words) in [
        (format!("verify --receipt {signed} --signed-by {other}"), 10, "signed by another key"),
        (format!("verify --receipt {earlier} --signed-by {id}"), 10, "signed by another key"),
        (format!("verify --receipt {signed} --signed-by {}", &id[..16]), 2, "all 64"),
        (format!("authenticate a b --signed-by {other},{id}"), 0, "all trusted"),
        (format!("authenticate a --signed-by {other}"), 4, "0 of 1 required approvals"),
        (format!("authenticate a before --author ci --signed-by {id}"), 4, "1 of 2"),
    ] {
        let ran = anybody.run(command.split(' '));
        let said = format!("{}{}", ran.stdout, ran.stderr);
        assert!(ran.code == code && said.contains(words), "{command}: {}: {said}", ran.code);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn signatures_outlive_erasure_a_restart_and_a_restore() {
    let mut cluster = closed();
    let operator = Shell::of(&cluster).operator();
    let plain = add(&operator, "ci", "notary", "*");
    json(&operator, "access grant ci --role eraser --ledger default");
    let auditor = Shell::of(&cluster).with("QUORATE_API_KEY", add(&operator, "auditor", "auditor", "*"));
    let [key, id] = signing_key(&operator);
    let ledger = client(&cluster, &key).ledger("default");
    // Many at once share a stream.
    let puts = (0..20).map(|number| ledger.commit(Transaction::new().put(format!("k{number}"), "v")));
    let erased = try_join_all(puts).await.unwrap()[0].index;
    let options = PutOptions::new().attribute("a", "b").expires_at(Micros::new(1 << 60));
    let of_every_kind = Transaction::new()
        .erase("k0", Revision::FIRST)
        .delete("k1")
        .put_with("k2", "w", options)
        .precondition(Precondition::Exists("k3".into()))
        .precondition(Precondition::Absent("none".into()))
        .precondition(Precondition::RevisionEquals("k4".into(), Some(Revision::FIRST)))
        .precondition(Precondition::NotModifiedAfter("k5".into(), LogIndex::new(99)));
    let last = ledger.commit(of_every_kind).await.unwrap().index;
    assert_eq!(ledger.signer(last).await.unwrap().unwrap().key_id().to_string(), id);

    // After a stop in good order, who signs is read from the state and not from the log.
    (1..=3).for_each(|id| assert_eq!(cluster.terminate(id), Some(0)));
    cluster.start_all();
    let unsigned = client(&cluster, &plain).ledger("default").commit(Transaction::new().put("k", "v")).await;
    assert_eq!(unsigned.unwrap_err().denial(), Some("signature_missing"));
    json(&operator, "put k v");

    let restored = restored(&cluster);
    let reader = Shell::of(&restored);
    let transaction = json(&reader, &format!("tx {erased}"));
    assert_eq!(
        (&transaction["signed_by"], &transaction["operations"][0]["value"]),
        (&id.into(), &Value::Null)
    );
    for (shell, expected) in [(&auditor, "22"), (&auditor, "0"), (&reader, "22")] {
        assert_eq!(json(shell, "audit --dir audit --once")["ledgers"][0]["signatures"], expected);
    }
}
