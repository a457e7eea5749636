//! A dropped ledger through crashes, snapshots, new members, backups, a restore and a recovery.

use std::{fs, process::Command};

use quorate_client::{Checkpoint, Policy, ReadOptions, Transaction};
use quorate_tests::{
    cluster::{Cluster, binary, small_logs},
    shell::Shell,
    strace,
};

use super::support::{OLD, commit, done, drop_line, ends, reader, wait_until_freed};

/// The value is read from the archive, under a checkpoint that this policy accepts.
async fn is_readable(cluster: &Cluster, policy: Policy, trust: &str) {
    let read = reader(cluster, policy, trust).ledger(OLD).get("key", ReadOptions::new()).await.unwrap();
    assert_eq!(read.value.unwrap().value, "last");
}

async fn continues(new: &Cluster, old: &Checkpoint) {
    is_readable(new, new.policy(), "reader").await;
    reader(new, new.policy(), "reader").ledger(OLD).continues(old).await.unwrap();
    ends(&Shell::of(new).operator(), "ledger thaw old", 5, "final");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ledger_stays_dropped_and_readable_whatever_happens_to_the_cluster() {
    let mut cluster = Cluster::start_with(3, small_logs);
    let (client, shell) = (cluster.client("trust"), Shell::of(&cluster).operator());
    client.create_ledger(OLD).await.unwrap();
    let first = commit(&client, Transaction::new().put("key", "first").min_cosigners(3)).await;
    let first = first.checkpoint.unwrap().checkpoint().clone();
    done(&shell, "backup create --out backup");
    // The first drop needs every node to have said that it knows the feature. A follower then misses the end of the ledger.
    let leader = cluster.leader(&client).await;
    let behind = if leader == 3 { 2 } else { 3 };
    cluster.kill(behind);
    commit(&client, Transaction::new().put("key", "last")).await;
    done(&shell, "ledger freeze old");
    done(&shell, "ledger archive old --out archive");
    if strace::available() {
        let mut killed = strace::killed_at("fsync", 2);
        killed.args(drop_line("archive").split(' ')).current_dir(shell.dir()).envs(shell.variables());
        assert!(!killed.output().unwrap().status.success());
        assert!(client.ledger(OLD).dropped().await.unwrap().is_none());
    }
    done(&shell, &drop_line("archive"));
    let up: Vec<u64> = (1..=3).filter(|id| *id != behind).collect();
    cluster.kill_all();
    up.iter().for_each(|id| cluster.start_node(*id));
    up.iter().for_each(|id| cluster.wait_node_ready(*id));
    ends(&shell, &drop_line("archive"), 0, "is dropped");
    wait_until_freed(&cluster);
    for number in 0..80 {
        client.ledger("default").commit(Transaction::new().put("key", number.to_string())).await.unwrap();
    }
    cluster.start_node(behind);
    cluster.wait_ready();
    wait_until_freed(&cluster);
    assert!(fs::read_to_string(cluster.log_file(behind)).unwrap().contains("snapshot"));

    // A new member certifies a checkpoint whose entries it has never seen.
    let new = cluster.new_node_with(small_logs);
    done(&shell, &format!("member promote {new}"));
    is_readable(&cluster, cluster.policy_of_all(4), "all four").await;

    // The backup takes the end of the ledger from the archive, with a checkpoint of the new members.
    done(&shell, "backup create --out backup");
    done(&shell, "backup verify backup");
    assert_eq!(done(&shell, "get key -l old --archive backup --raw").stdout, "last");
    cluster.kill_all();
    let mut restored = Cluster::made_by(1, |out| {
        let mut command = Command::new(binary());
        command.args(["backup", "restore", "--policy", &cluster.policies(), "--out"]).arg(out);
        command.arg(cluster.path().join("backup"));
        command
    });
    restored.start_all();
    continues(&restored, &first).await;
    let mut recovered = Cluster::made_by(1, |out| {
        let mut command = Command::new(binary());
        command.args(["recover", "--i-understand", "test.example/cluster", "--config"]);
        command.arg(&cluster.nodes[&new].config).arg("--out").arg(out);
        command
    });
    recovered.start_all();
    continues(&recovered, &first).await;
}
