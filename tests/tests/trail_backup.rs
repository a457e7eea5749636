//! A backup keeps a trail's dropped ledgers, without what is erased or has expired, and can bring them back alone.

use std::{fs, process::Command, time::Duration};

use quorate_archive::{Archive, Writer};
use quorate_client::{Client, Micros, Revision, Transaction};
use quorate_core::name::LedgerName;
use quorate_tests::{
    clock,
    cluster::Cluster,
    skip::{NO_SKIP, skip},
};

use crate::{
    credentials::support::{machine, node, operator, restore},
    trail_erasure::{ends, secrets, write},
};

const DROP: &str = "quorate trail maintain default --every year --keep 0s --archive-to archives";

fn erase(key: &str) -> String {
    format!("quorate erase {key} --revision 1 --i-understand {key}")
}

/// Erases with a request that is valid only briefly, because a drop waits until it can no longer be retried.
async fn erase_briefly(cluster: &Cluster, key: &'static str) {
    let read = |name| fs::read(cluster.path().join("operator").join(name)).unwrap();
    let operator = Client::builder()
        .endpoints(cluster.endpoints())
        .policy(cluster.policy())
        .ca_pem(cluster.authority_pem());
    let operator = operator.identity_pem(read("operator.crt"), read("operator.key")).build().unwrap();
    let not_after = Micros::new(clock::micros_from_now(Duration::from_secs(4)));
    operator
        .ledger("default")
        .commit(Transaction::new().erase(key, Revision::FIRST).not_after(not_after))
        .await
        .unwrap();
}

/// Removes the first ledger from a backup as an attacker would, with a manifest that is consistent.
fn remove_first_ledger(cluster: &Cluster, backup: &str) {
    let path = cluster.path().join(backup);
    let manifest = Archive::open(&path).unwrap().manifest().clone();
    let mut writer = Writer::open(&path, &manifest.cluster).unwrap();
    writer.expire(&LedgerName::new("default").unwrap());
    for ledger in &manifest.ledgers {
        writer.ledger(&ledger.name).finish(ledger.note.clone()).unwrap();
    }
    writer.publish(&manifest.policy).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_alone_brings_back_a_dropped_ledger_until_it_expires() {
    let mut old = node();
    write(&old, &["a", "b", "c", "d"]).await;
    let admin = operator(&old);
    let run = |line: &str, code, words| ends(&old, &admin, line, code, words);
    let held = || {
        run("quorate backup create --out backup && quorate backup verify backup", 0, "");
        run("rm -rf export && quorate backup export backup --out export", 0, "");
        secrets(&old, "export")
    };
    run("quorate trail create default && quorate trail rotate default", 0, "");
    assert_eq!(held(), 4);
    run(&erase("a"), 0, "");
    assert_eq!(held(), 3);
    run("quorate backup create --out before-drop", 0, "");
    run(DROP, 0, "");
    assert_eq!(held(), 3);
    run("rm -r archives", 0, "");
    run(&format!("{} --archive backup", erase("b")), 1, "was NOT changed");
    assert_eq!(held(), 2);
    let (export, policy) = (old.path().join("export"), old.path().join("client/default.policy"));
    quorate_verify_export::verify_export(&export, &policy, |_, _| {}).unwrap();
    run("quorate backup import export --out imported && quorate backup verify imported", 0, "");

    run("cp -r backup short", 0, "");
    remove_first_ledger(&old, "short");
    run("quorate backup verify short", 10, "lacks the dropped ledger default");
    run("quorate backup create --out short", 1, "ledger default: ");
    run(
        "quorate backup create --out short --archive before-drop && quorate backup verify short",
        0,
        "1 dropped ledger",
    );
    run("rm -r short/ledgers/default && quorate backup verify short", 10, "the segment is missing");
    run("quorate ledger expire default.trail --i-understand default.trail", 2, "was not dropped");
    old.kill_all();

    let new = restore(&old, &[]);
    let admin = operator(&new);
    let run = |line: &str, code, words| ends(&old, &admin, line, code, words);
    let rebuild = "quorate backup restore-archives backup --out archives";
    run(rebuild, 1, "quorate backup accept");
    run(&format!("quorate backup accept --reason test && {rebuild}"), 0, "written");
    run(rebuild, 0, "present");
    run("quorate trail verify default && quorate get c --single-ledger", 0, "secret");
    for key in ["a", "b"] {
        run(&format!("quorate get {key} --single-ledger"), 4, "of the trail's control ledger");
    }

    run("quorate backup create --out second", 0, "1 dropped ledger");
    run("quorate access add runner --role operator --out runner.key", 0, "");
    let runner = machine(&new, "runner").with("QUORATE_API_KEY_FILE", "runner.key");
    let expire = "quorate ledger expire default --i-understand default";
    ends(&old, &runner, expire, 1, "administrator");
    run(expire, 0, "expired");
    run(
        "rm -r archives && quorate backup create --out second && quorate backup verify second && quorate trail verify default",
        0,
        "",
    );
    assert!(!old.path().join("second/ledgers/default").exists());
    run("quorate trail verify default", 0, "1 of its ledgers, the last being default");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotated_ledger_is_restored_and_reconciled_without_its_erased_values() {
    let mut old = node();
    write(&old, &["a", "b", "c"]).await;
    let admin = operator(&old);
    let prepare = "quorate trail create default && quorate trail rotate default";
    ends(&old, &admin, &format!("{prepare} && {} && quorate backup create --out backup", erase("a")), 0, "");
    ends(&old, &admin, &erase("b"), 0, "");
    assert_eq!(old.terminate(1), Some(0));

    let new = restore(&old, &[]);
    let admin = operator(&new).with("NODE", &old.nodes[&1].config);
    let run = |line: &str, code, words| ends(&old, &admin, line, code, words);
    run("quorate get a --single-ledger", 4, "of the trail's control ledger");
    run("quorate get b --single-ledger", 0, "secret");
    run("quorate backup reconcile $NODE --old-policy client/default.policy --yes", 0, "erase 1 value");
    run("quorate get b --single-ledger", 4, "of the trail's control ledger");
    run("quorate get c --single-ledger", 0, "secret");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_that_cannot_reach_its_copy_of_a_dropped_ledger_fails_and_names_it() {
    if Command::new("age-keygen").arg("--version").output().is_err() {
        return skip("age is not installed", &[NO_SKIP]);
    }
    let cluster = node();
    write(&cluster, &["a", "b", "c", "d"]).await;
    let admin = operator(&cluster);
    let run = |line: &str, code, words| ends(&cluster, &admin, line, code, words);
    let create = "quorate backup create --out encrypted --recipients-file age.pub";
    let held = |backup: &str| {
        run(
            &format!(
                "rm -rf export && quorate backup export {backup} --out export --identity age.key --unencrypted"
            ),
            0,
            "",
        );
        secrets(&cluster, "export")
    };
    run(
        &format!(
            "age-keygen -o age.key && age-keygen -y age.key > age.pub && {create} && quorate backup create --out partial"
        ),
        0,
        "",
    );
    // The ledger erases this value itself, in a leaf that `partial` does not have.
    erase_briefly(&cluster, "a").await;
    run(&format!("quorate trail create default && quorate trail rotate default && {create}"), 0, "");
    run(&format!("{} && {create}", erase("b")), 0, "1 erased values removed");
    run(&format!("{DROP} && {} && mv archives away", erase("c")), 0, "");

    run(&format!("quorate put later 1 -l default.trail.000002 && {create}"), 1, "ledger default: ");
    run("quorate backup verify encrypted --identity age.key", 10, "keeps erased values of ledger default: 1");
    assert_eq!(held("encrypted"), 2);
    let later = fs::read_to_string(cluster.path().join("export/default.trail.000002/leaves.jsonl")).unwrap();
    assert!(later.contains(r#""value":"MQ==""#), "the other ledgers are backed up");
    run(
        &format!(
            "{create} --archive encrypted --identity age.key && quorate backup verify encrypted --identity age.key"
        ),
        0,
        "",
    );
    assert_eq!(held("encrypted"), 1);

    run("quorate backup create --out partial", 1, "ledger default: ");
    run("quorate backup verify partial", 10, "leaves of the dropped ledger default");
    assert_eq!(held("partial"), 2);
    run("mv away archives && quorate backup create --out partial && quorate backup verify partial", 0, "");
    assert_eq!(held("partial"), 1);
}
