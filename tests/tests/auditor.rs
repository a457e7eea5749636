//! The auditor beside a real cluster: it follows the log, goes on after kill -9, and works as a witness.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use quorate_client::{Client, Transaction};
use quorate_core::note::SignedNote;
use quorate_tests::clock::{now, wait_until};
use quorate_tests::cluster::{Cluster, free_ports};
use quorate_tests::shell::{Ran, Shell};
use quorate_tests::{http, process};

use crate::access::{done, prepare_closed, restored};
use crate::artifacts::run;

pub(crate) const LIMIT: Duration = Duration::from_secs(30);

pub(crate) async fn write(client: &Client, from: u64, to: u64) {
    let ledger = client.ledger("default");
    for number in from..to {
        let key = format!("k/{:03}", number * 37 % 100);
        ledger.commit(Transaction::new().put(key, format!("value {number}"))).await.unwrap();
    }
}

/// `audit --once` to its end: exit code, and what it says on both streams.
fn once(cluster: &Cluster, directory: &Path, more: &[&str]) -> (Option<i32>, serde_json::Value, String) {
    let mut command = cluster.command("auditor", &["audit", "--once", "-o", "json"]);
    let output = process::output(command.arg("--dir").arg(directory).args(more), LIMIT);
    let document = serde_json::from_slice(&output.stdout).unwrap_or_default();
    (output.status.code(), document, String::from_utf8_lossy(&output.stderr).into_owned())
}

pub(crate) fn start(cluster: &Cluster, directory: &Path, listen: SocketAddr) -> Child {
    let mut command = cluster.command("auditor", &["audit", "--listen", &listen.to_string()]);
    command.arg("--dir").arg(directory).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
}

/// Waits until the auditor is up to date with a size.
pub(crate) fn wait_for(listen: SocketAddr, size: u64) {
    let start = now();
    loop {
        let ready = http::get(listen, "/readyz").is_ok_and(|answer| answer.status == 200);
        let metrics = http::get(listen, "/metrics").map(|answer| answer.body).unwrap_or_default();
        let metrics = String::from_utf8(metrics).unwrap();
        let value = |name: &str| {
            let line = metrics.lines().find(|line| line.starts_with(&format!("{name}{{")))?;
            line.rsplit(' ').next()?.parse::<u64>().ok()
        };
        if ready
            && value("quorate_audit_size") >= Some(size)
            && value("quorate_audit_comparisons_total") > Some(0)
        {
            assert!(metrics.contains("standing=\"different\"} 0"), "{metrics}");
            return;
        }
        assert!(now() - start < LIMIT, "not at {size} after {LIMIT:?}: {metrics}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_auditor_follows_a_cluster_and_goes_on_after_it_was_killed() {
    let mut cluster = Cluster::start(3);
    let client = cluster.client("writer");
    let directory = cluster.path().join("audit");
    let [port, ..] = free_ports::<1>();
    let listen = SocketAddr::from(([127, 0, 0, 1], port));
    let mut auditor = start(&cluster, &directory, listen);
    write(&client, 0, 100).await;
    wait_for(listen, 100);
    // Killed in the midst of writes, with a node killed besides.
    let (writing, ()) = tokio::join!(write(&client, 100, 250), async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        auditor.kill().unwrap();
        auditor.wait().unwrap();
        cluster.kill(2);
    });
    let () = writing;
    auditor = start(&cluster, &directory, listen);
    wait_for(listen, 350);
    cluster.start_node(2);
    cluster.wait_ready();
    write(&client, 250, 300).await;
    let size = cluster.size("default");
    wait_for(listen, size);
    let ended = process::signal(&mut auditor, "TERM", LIMIT);
    assert_eq!(ended.code(), Some(0));
    // It begins where it was, and everything is as the cluster says.
    let (code, document, errors) = once(&cluster, &directory, &[]);
    assert_eq!(code, Some(0), "{errors}");
    assert!(!errors.contains("from log index 0 on"), "{errors}");
    assert_eq!(document["ledgers"][0]["size"], size.to_string());
    assert_eq!(document["ledgers"][0]["log_root"], cluster.checkpoint(1, "default").root.to_string());
    // From the first leaf again, with the cluster's own ledger.
    let (code, document, errors) = once(&cluster, &cluster.path().join("audit-all"), &["--all-ledgers"]);
    assert_eq!((code, document["ledgers"].as_array().unwrap().len()), (Some(0), 2), "{errors}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_auditor_with_a_key_is_a_witness() {
    let cluster = Cluster::start(3);
    a_policy_can_require_its_cosignature(&cluster).await;
    it_witnesses_logs_that_it_does_not_recompute(&cluster);
}

async fn a_policy_can_require_its_cosignature(cluster: &Cluster) {
    let directory = cluster.path().join("audit");
    let mut key = Shell::of(cluster).command(["audit", "key", "--name", "auditor.example/one", "-o", "json"]);
    let made = process::output(key.arg("--dir").arg(&directory), LIMIT);
    let document: serde_json::Value = serde_json::from_slice(&made.stdout).unwrap();
    let vkey = document["vkey"].as_str().unwrap();
    let [port, ..] = free_ports::<1>();
    let listen = SocketAddr::from(([127, 0, 0, 1], port));
    let mut auditor = start(cluster, &directory, listen);
    write(&cluster.client("writer"), 0, 20).await;
    wait_for(listen, 20);
    // Three replicas and the auditor, all four.
    let rule = format!("witness auditor {vkey}\ngroup all 4 node-1 node-2 node-3 auditor\nquorum all\n");
    let policy = cluster.policy_with(&rule);
    let begin = now();
    let certified = loop {
        let answer = http::get(listen, "/default/checkpoint").unwrap();
        let note = String::from_utf8(answer.body).unwrap();
        if answer.status == 200
            && let Ok(certified) = policy.certify(SignedNote::parse(&note).unwrap())
        {
            break certified;
        }
        assert!(now() - begin < LIMIT, "no note of all four: {note}");
        std::thread::sleep(Duration::from_millis(100));
    };
    assert_eq!(certified.cosigners().count(), 4);
    assert_eq!(process::signal(&mut auditor, "TERM", LIMIT).code(), Some(0));
}

fn it_witnesses_logs_that_it_does_not_recompute(cluster: &Cluster) {
    let directory = cluster.path().join("witness");
    let mut key = Shell::of(cluster).command(["audit", "key", "--name", "witness.example/w"]);
    assert!(process::output(key.arg("--dir").arg(&directory), LIMIT).status.success());
    let [port, ..] = free_ports::<1>();
    let listen = SocketAddr::from(([127, 0, 0, 1], port));
    let mut command = cluster.command("auditor", &["audit", "--witness-listen", &listen.to_string()]);
    command.arg("--witness-logs").arg(cluster.path().join("client/_system.policy"));
    command.arg("--dir").arg(&directory).stdout(Stdio::null()).stderr(Stdio::null());
    let mut witness = command.spawn().unwrap();
    let note = http::get(cluster.nodes[&1].http, "/_system/checkpoint").unwrap().body;
    let note = String::from_utf8(note).unwrap();
    let answer = first_answer(listen, &note);
    let line = String::from_utf8(answer.body).unwrap();
    assert_eq!(answer.status, 200, "{line}");
    assert!(line.starts_with("— witness.example/w "), "{line}");
    let size = SignedNote::parse(&format!("{note}{line}")).unwrap().checkpoint().size;
    let again = http::post(listen, "/add-checkpoint", &format!("old 0\n\n{note}")).unwrap();
    assert_eq!((again.status, again.body), (409, format!("{size}\n").into_bytes()));
    assert_eq!(http::get(listen, "/add-checkpoint").unwrap().status, 405);
    assert_eq!(http::post(listen, "/elsewhere", "").unwrap().status, 404);
    assert_eq!(process::signal(&mut witness, "TERM", LIMIT).code(), Some(0));
}

/// Submits a first checkpoint as soon as a witness listens.
fn first_answer(witness: SocketAddr, note: &str) -> http::Answer {
    let begin = now();
    loop {
        if let Ok(answer) = http::post(witness, "/add-checkpoint", &format!("old 0\n\n{note}")) {
            return answer;
        }
        assert!(now() - begin < LIMIT, "the witness does not answer");
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Makes a signed write and an erasure, then returns how many signatures a new audit verifies in `_system` and in `default`.
fn sign_and_audit(cluster: &Cluster, key: &str) -> [u64; 2] {
    let operator = Shell::of(cluster).operator();
    done(operator.run(["access", "add", key, "--role", "eraser", "--ledger", "default"]));
    done(operator.run(["put", key, "value"]));
    done(operator.run(["erase", key, "--revision", "1", "--i-understand", key]));
    signatures(&run(&operator, 0, "quorate audit --once --all-ledgers --dir ~/audit -o json"))
}

fn signatures(audit: &Ran) -> [u64; 2] {
    let report = audit.document();
    ["_system", "default"].map(|name| {
        let ledger = report["ledgers"].as_array().unwrap().iter().find(|ledger| ledger["ledger"] == name);
        ledger.unwrap()["signatures"].as_str().unwrap().parse().unwrap()
    })
}

#[test]
fn an_audit_of_a_hardened_history_continues_after_a_restore_or_names_what_was_lost() {
    let mut cluster = prepare_closed();
    cluster.as_of_release_0_3(false);
    cluster.start_all();
    let operator = Shell::of(&cluster).operator();
    done(operator.run("put unsigned value".split(' ')));
    done(operator.run("erase unsigned --revision 1 --i-understand unsigned".split(' ')));
    done(operator.run("hardening enable --recovery-dir recovery --yes".split(' ')));
    done(operator.run("hardening require-signatures default".split(' ')));
    done(operator.run("audit key --dir audit --name auditor.example/one".split(' ')));
    assert_eq!(sign_and_audit(&cluster, "before"), [3, 2]);
    let restored = restored(&cluster);
    let audited = run(&operator, 0, "quorate audit --once --dir ~/audit -o json").document();
    let kept: u64 = audited["ledgers"][0]["size"].as_str().unwrap().parse().unwrap();
    run(&operator, 0, "cd && cp -r audit ahead && quorate put lost value && quorate ledger create late");
    run(&operator, 0, "quorate audit --once --all-ledgers --dir ~/ahead");
    assert_eq!(sign_and_audit(&restored, "after"), [4, 4]);

    let after = Shell::of(&restored).operator().with("OLD", cluster.path());
    let continued = run(&after, 0, "quorate audit --once --dir $OLD/audit -o json");
    assert!(continued.stderr.contains(&format!("from log index {kept} on")), "{}", continued.stderr);
    assert_eq!(continued.document()["ledgers"][0]["signatures"], "2");
    let said = run(&operator, 1, "quorate audit --once --dir ~/audit").stderr;
    assert!(said.contains("does not prove that it continues"), "{said}");

    let said = run(&after, 1, "quorate audit --once --all-ledgers --dir $OLD/ahead").stderr;
    let range = format!("log indexes {kept} to {} of ledger default", kept + 1);
    for words in [&range, "log indexes 0 to 0 of ledger late", "not a fork", "backup reconcile"] {
        assert!(said.contains(words), "{said}");
    }
    let old = said.split("--accept-loss ").nth(1).unwrap().split(',').next().unwrap();
    let again = format!("quorate audit --once --all-ledgers --dir $OLD/ahead -o json --accept-loss {old}");
    assert_eq!(signatures(&run(&after, 0, &again)), [4, 4]);
    a_retired_origin_is_not_cosigned(&cluster, &after);
    unchecked_signatures_are_no_success_and_private_ledgers_stay_hidden(&cluster);
}

fn unchecked_signatures_are_no_success_and_private_ledgers_stay_hidden(cluster: &Cluster) {
    let operator = Shell::of(cluster).operator();
    let without_system =
        operator.clone().with("QUORATE_POLICY", cluster.path().join("client/default.policy"));
    let partial = run(&without_system, 1, "quorate audit --once --dir ~/partial");
    assert!(partial.stderr.contains("_system.policy") && !partial.stdout.contains("all checkpoints match"));
    run(&without_system, 0, "quorate audit --once --dir ~/partial --no-signature-check");

    for (shell, directory, ready) in [(&operator, "hidden", 1), (&without_system, "partial", 0)] {
        let [port] = free_ports();
        let listen = SocketAddr::from(([127, 0, 0, 1], port));
        let mut command = shell.command(["audit", "--listen", &listen.to_string(), "--dir", directory]);
        let mut auditor = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let private = |name| http::metrics(listen, &[name, "ledger=\"_private-"]);
        wait_until("the replicas were compared", || private("quorate_audit_comparisons_total") > Some(1));
        wait_until("the readiness is known", || private("quorate_audit_ready") == Some(ready));
        let text = |path| String::from_utf8(http::get(listen, path).unwrap().body).unwrap();
        let (shown, checkpoint) = (text("/metrics") + &text("/readyz"), text("/default/checkpoint"));
        assert_eq!(process::signal(&mut auditor, "TERM", LIMIT).code(), Some(0));
        assert!(!shown.contains("default") && !shown.contains("size{"), "{shown}");
        assert!(checkpoint.contains("is not public"), "{checkpoint}");
    }
}

/// The directory `ahead` of this cluster has moved on to the restored one, and no longer knows what it signed before.
fn a_retired_origin_is_not_cosigned(cluster: &Cluster, restored: &Shell) {
    done(Shell::of(cluster).operator().run(["checkpoint", "--out", "note"]));
    let note = std::fs::read_to_string(cluster.path().join("note")).unwrap();
    let [port, ..] = free_ports::<1>();
    let listen = SocketAddr::from(([127, 0, 0, 1], port));
    let mut command = restored.command(["audit", "--witness-listen", &listen.to_string()]);
    command.arg("--witness-logs").arg(cluster.path().join("client/default.policy"));
    command.arg("--dir").arg(cluster.path().join("ahead")).stdout(Stdio::null()).stderr(Stdio::null());
    let mut witness = command.spawn().unwrap();
    let answer = first_answer(listen, &note);
    assert_eq!(process::signal(&mut witness, "TERM", LIMIT).code(), Some(0));
    assert_eq!(answer.status, 404, "{}", String::from_utf8_lossy(&answer.body));
}
