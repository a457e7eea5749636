//! A cluster with more ledgers than one transaction can list is backed up, restored and recovered.
//!
//! `QUORATE_TEST_LEDGERS` sets the number of ledgers, including `_system` and `default`. `--nocapture` shows how long each step takes.

use std::{fs, time::Duration};

use futures::{StreamExt as _, stream};
use quorate_client::{ReadOptions, Transaction};
use quorate_core::checkpoint::Checkpoint;
use quorate_tests::{clock::now, cluster::Cluster, http, shell::Shell};

use crate::credentials::support::{ok, run};

const ARTIFACT: &str = "pkg:npm/example@1.0.0";

/// A cluster with many ledgers, and what a client saw of the last one.
struct History {
    old: Cluster,
    ledgers: usize,
    last: String,
    seen: Checkpoint,
}

fn limit(ledgers: usize) -> Duration {
    Duration::from_millis(60_000 + 200 * u64::try_from(ledgers).unwrap())
}

fn shell(cluster: &Cluster, ledgers: usize) -> Shell {
    Shell::of(cluster).operator().within(limit(ledgers))
}

async fn history(ledgers: usize) -> History {
    let old = Cluster::start(1);
    ok(&Shell::of(&old), &format!("notarize {ARTIFACT}"));
    let client = &old.client("trust");
    let names: Vec<_> = (2..ledgers).map(|number| format!("ledger-{number:06}")).collect();
    // A block creates at most 63 ledgers.
    let creations = stream::iter(&names).for_each_concurrent(32, |name| async move {
        client.create_ledger(name).await.unwrap();
    });
    creations.await;
    let last = names.last().unwrap().clone();
    let committed = client.ledger(&last).commit(Transaction::new().put("key", "old")).await.unwrap();
    let seen = committed.checkpoint.unwrap().checkpoint().clone();
    History { old, ledgers, last, seen }
}

/// Each node signs the head of every ledger when it starts, which can take longer than `Cluster::start_all` waits.
fn start(cluster: &mut Cluster, limit: Duration) {
    let ids: Vec<_> = cluster.nodes.keys().copied().collect();
    ids.iter().for_each(|id| cluster.start_node(*id));
    let start = now();
    for id in ids {
        while !http::get(cluster.nodes[&id].http, "/readyz").is_ok_and(|response| response.status == 200) {
            assert!(
                cluster.runs(id) && now() - start < limit,
                "node {id} is not ready:\n{}",
                cluster.log(id)
            );
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}

async fn check_successor(new: &Cluster, history: &History, audit_directory: &str) {
    let client = new.client("trust");
    let ledger = client.ledger(&history.last);
    assert!(ledger.commit(Transaction::new().put("other", "new")).await.unwrap().checkpoint.is_some());
    assert_eq!(&ledger.get("key", ReadOptions::new()).await.unwrap().value.unwrap().value[..], b"old");
    let lineage = ledger.continues(&history.seen).await.unwrap().lineage;
    assert_eq!(lineage.ledgers.len(), history.ledgers);
    let restore = client.restore().await.unwrap().unwrap();
    assert!(restore.hardened && restore.cut_off_time < lineage.time, "{restore:?}");
    let cluster_file = fs::read_to_string(new.path().join("node-1/cluster.toml")).unwrap();
    assert_eq!(cluster_file.matches("[[continues.ledger]]").count(), history.ledgers.min(4_096));

    let operator = shell(new, history.ledgers);
    fs::write(new.path().join("gate.toml"), "mode = 'enforce'").unwrap();
    let gate = format!("authenticate {ARTIFACT} --gate gate.toml");
    let refused = run(&Shell::of(new), &gate);
    assert!(refused.code == 4 && refused.stdout.contains("fails the rule \"restore\""), "{refused:?}");
    ok(&operator, "backup accept --reason complete");
    ok(&Shell::of(new), &gate);

    // The auditor of the old cluster continues, and a new one recomputes `_system` from its beginning.
    let directory = history.old.path().join(audit_directory);
    let continued = ok(&operator, &format!("audit --once --ledger _system --dir {}", directory.display()));
    assert!(
        continued.stderr.contains("from log index") && !continued.stderr.contains("index 0 on"),
        "{continued:?}"
    );
    let report = ok(&operator, "audit --once --ledger _system --values --dir audit -o json").document();
    assert!(report["ledgers"].as_array().unwrap().iter().any(|audited| audited["ledger"] == "_system"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "creates thousands of ledgers and starts them on three nodes twice: `make long NAME=cluster`"]
async fn more_ledgers_than_one_transaction_holds_are_restored_and_recovered() {
    let ledgers = std::env::var("QUORATE_TEST_LEDGERS").map_or(4_200, |count| count.parse().unwrap());
    let begun = now();
    let done = |step: &str| println!("{:>6} s: {step}", (now() - begun).as_secs());
    let mut history = history(ledgers).await;
    done("ledgers created");
    let operator = shell(&history.old, ledgers);
    ok(&operator, "audit --once --ledger _system --dir restored");
    ok(&operator, "audit --once --ledger _system --dir recovered");
    ok(&operator, "backup create --out backup");
    done("backup created");
    ok(&operator, "backup verify backup");
    done("backup verified");
    history.old.kill_all();
    for (kind, line) in [
        ("restored", "backup restore backup"),
        ("recovered", "recover --config node-1/quorate.toml --i-understand test.example/cluster"),
    ] {
        let mut new = Cluster::made_by(3, |out| {
            let mut command = Shell::of(&history.old).command(line.split(' '));
            command.arg("--out").arg(out);
            command
        });
        done(kind);
        start(&mut new, limit(ledgers));
        done("ready");
        check_successor(&new, &history, kind).await;
        done("checked");
    }
}
