//! Followers verify the leader's entries and cluster file, and still catch up with an honest leader.

use std::fs;

use quorate_tests::{
    cluster::{Cluster, small_logs},
    shell::Shell,
};

use super::support::{hardened, principal};
use crate::credentials::support::{ok, operator, says};

fn log(cluster: &Cluster, node: u64) -> String {
    fs::read_to_string(cluster.log_file(node)).unwrap()
}

fn assert_nothing_was_refused(cluster: &Cluster) {
    for node in cluster.nodes.keys() {
        let log = log(cluster, *node);
        assert!(!log.contains("not authorised") && !log.contains("a snapshot is refused"), "{log}");
    }
}

fn edit_cluster_file(cluster: &Cluster, node: u64, edit: impl FnOnce(&str) -> String) {
    let path = cluster.path().join(format!("node-{node}/cluster.toml"));
    fs::write(&path, edit(&fs::read_to_string(&path).unwrap())).unwrap();
}

fn without_section(file: &str, start: &str) -> String {
    assert!(file.contains(start));
    file.split("\n\n").filter(|section| !section.starts_with(start)).collect::<Vec<_>>().join("\n\n")
}

fn with_swapped_keys(file: &str) -> String {
    file.replace("operator_key", "SWAP")
        .replace("recovery_key", "operator_key")
        .replace("SWAP", "recovery_key")
}

#[test]
fn a_restarted_leader_brings_the_follower_that_it_needs_through_a_membership_change() {
    let mut cluster = hardened(3);
    cluster.terminate(3);
    assert_eq!(cluster.new_node(), 4);
    for command in ["member promote 4", "member transfer 4", "put k v"] {
        ok(&operator(&cluster), command);
    }
    cluster.kill_all();
    (1..=3).for_each(|node| cluster.start_node(node));
    cluster.wait_ready();
    ok(&operator(&cluster), "put k w");
    assert_nothing_was_refused(&cluster);
}

#[tokio::test]
async fn a_snapshot_takes_a_new_node_past_a_replacement() {
    let mut cluster = Cluster::prepare(1);
    cluster.start_all();
    cluster.new_node_with(small_logs);
    ok(&operator(&cluster), "member replace 1 --by 2");
    cluster.forget(1);
    let ledger = cluster.client("writer").ledger("default");
    for _ in 0..150 {
        ledger.commit(quorate_client::Transaction::new().put("k", "v")).await.unwrap();
    }
    assert_eq!(cluster.new_node(), 3);
    ok(&operator(&cluster), "member promote 3");
    assert!(cluster.metric(3, &["quorate_snapshots_installed_total"]) > 0);
    assert_nothing_was_refused(&cluster);
}

#[test]
fn a_follower_refuses_a_first_transaction_with_other_administrator_keys() {
    let mut cluster = Cluster::prepare(3);
    for node in [1, 2] {
        edit_cluster_file(&cluster, node, with_swapped_keys);
        cluster.start_node(node);
    }
    cluster.wait_ready();
    cluster.start_node(3);
    let has_refused = (0..400).any(|_| {
        std::thread::sleep(std::time::Duration::from_millis(50));
        log(&cluster, 3).contains("the first transaction does not match the cluster file")
    });
    assert!(has_refused);
}

#[test]
fn an_invitation_is_not_written_with_a_false_cluster_file() {
    let mut cluster = hardened(2);
    // This also changes the list of administrator keys, which no longer equals the initial one.
    let (bob, _) = principal(&cluster, "bob", "--role operator");
    let invite = "member invite --authority authority --host 127.0.0.1 --out invitation";
    let file = fs::read_to_string(cluster.path().join("node-1/cluster.toml")).unwrap();
    let mut lead_with = |file: String, shell: &Shell| {
        cluster.kill(1);
        edit_cluster_file(&cluster, 1, |_| file);
        cluster.start_node(1);
        cluster.wait_ready();
        ok(shell, "member transfer 1");
    };
    for (false_file, part) in [
        (without_section(&file, "[[node]]\nid = 2"), "initial members"),
        (without_section(&file, "[hardening]"), "initial administrator keys"),
        (with_swapped_keys(&file), "initial administrator keys"),
    ] {
        lead_with(false_file, &bob);
        says(&bob, invite, 10, part);
    }
    lead_with(file, &bob);
    ok(&bob, invite);
}
