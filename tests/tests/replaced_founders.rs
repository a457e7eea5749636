//! Two founders were replaced, and all is well: whatever an operator asks, and whoever watches, says so too.

use std::net::SocketAddr;

use quorate_client::TreeSize;
use quorate_tests::cluster::{Cluster, free_ports};
use quorate_tests::process;
use quorate_tests::shell::{Shell, operate};

use crate::auditor::{LIMIT, start, wait_for, write};

/// Checks that a healthy cluster passes on any machine.
const OF_THE_CLUSTER: [&str; 7] = [
    "server certificate",
    "peer certificate",
    "peer port of others",
    "reachable",
    "quorum",
    "versions",
    "agreement",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founders_that_were_replaced_are_nobodys_trouble() {
    let mut cluster = Cluster::start(3);
    let founders = cluster.endpoints().join(",");
    let client = cluster.client("writer");
    let [port] = free_ports();
    let listen = SocketAddr::from(([127, 0, 0, 1], port));
    // It knows the founders alone.
    let mut auditor = start(&cluster, &cluster.path().join("audit"), listen);
    write(&client, 0, 10).await;
    let early = cluster.size("default");
    write(&client, 10, 20).await;
    for old in [3, 2] {
        let new = cluster.new_node();
        operate(&cluster, &["member", "replace", &old.to_string(), "--by", &new.to_string()]);
        cluster.kill(old);
        write(&client, 20 * old, 20 * old + 20).await;
    }
    wait_for(listen, cluster.size("default"));
    assert_eq!(process::signal(&mut auditor, "TERM", LIMIT).code(), Some(0));

    let shell = Shell::of(&cluster).with("QUORATE_ENDPOINTS", founders);
    let status = shell.run(["status"]);
    assert_eq!(status.code, 0, "{}{}", status.stdout, status.stderr);
    assert!(status.stderr.contains("3 of 3 replicas are healthy"), "{}{}", status.stdout, status.stderr);

    let old = shell.run(["checkpoint", "--size", &early.to_string()]);
    assert!(old.code == 4 && old.stderr.contains("are still members"), "{}: {}", old.code, old.stderr);
    client.ledger("default").consistency_proof(TreeSize::new(early), None).await.unwrap();

    for node in ["node-1", "node-4", "node-5"] {
        let report =
            shell.run(["doctor", "-o", "json", "--config", &format!("{node}/quorate.toml")]).document();
        let findings = report["findings"].as_array().unwrap();
        for check in OF_THE_CLUSTER {
            let mut found = findings.iter().filter(|one| one["check"] == check).peekable();
            assert!(found.peek().is_some(), "{node}: no {check} in {report:#}");
            found.for_each(|one| assert_eq!(one["verdict"], "ok", "{node}: {one:#}"));
        }
    }

    // One folder that cannot be used keeps no other from being renewed, whoever joined when.
    let renew = ["certificates", "renew", "--authority", "authority", "--within", "1000"];
    let renewed = shell.run(renew.iter().chain(&["node-1", "nowhere", "node-4", "operator"]));
    assert_eq!(
        (renewed.code, renewed.stdout.matches(" new ").count()),
        (2, 5),
        "{}{}",
        renewed.stdout,
        renewed.stderr
    );
    assert!(renewed.stderr.contains("nowhere: "), "{}", renewed.stderr);
    operate(&cluster, &["member", "list"]);

    // A node that comes back alone says what it lacks, and not what would never end.
    cluster.kill_all();
    cluster.start_node(1);
    cluster.wait_unready(1, "no longer hears a leader");
}

/// Cosignatures are stored with the state, which is not flushed this early, and a node signs no size below its last one anew.
#[test]
fn members_can_change_after_all_founders_crashed_young() {
    let mut cluster = Cluster::start(3);
    operate(&cluster, &["ledger", "create", "later"]);
    cluster.kill_all();
    cluster.start_all();
    let new = cluster.new_node();
    operate(&cluster, &["member", "replace", "3", "--by", &new.to_string(), "--wait", "30s"]);
}
