//! Pages of the runbook: on a cluster that has the problem, every command of the page works, and together they print what the
//! page shows.

use std::{collections::BTreeSet, fs, time::Duration};

use quorate_client::Transaction;
use quorate_config::provision::read_seed;
use quorate_net::agent::PublicKey;
use quorate_tests::{
    cluster::{Cluster, small_logs},
    drill::Drill,
    house::root,
    http, manual, process,
    shell::Ran,
};

async fn write(cluster: &Cluster, count: u32) {
    let client = cluster.client("trust");
    for n in 0..count {
        let write = Transaction::new().put(format!("key {n}"), "v");
        client.ledger("default").commit(write).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_down_then_the_majority() {
    let mut cluster = Cluster::start(3);
    write(&cluster, 5).await;
    let drill = Drill::on(&cluster);
    let well = drill.run("quorate doctor --config node-1/quorate.toml -o json");
    let report = well.document();
    let findings = report["findings"].as_array().unwrap();
    for check in
        ["clock", "quorum", "agreement", "reachable", "peer port of others", "state", "Raft log", "process"]
    {
        let verdicts: Vec<_> = findings.iter().filter(|one| one["check"] == check).collect();
        assert!(
            !verdicts.is_empty() && verdicts.iter().all(|one| one["verdict"] == "ok"),
            "{check}: {verdicts:?}"
        );
    }
    cluster.kill(2);
    drill.page("availability.md#node-down");
    let one_down = drill.run("quorate doctor --config node-1/quorate.toml");
    assert_eq!(one_down.code, 1, "{}", one_down.stdout);
    assert!(one_down.stdout.contains("runbook/availability.md#node-down"), "{}", one_down.stdout);
    let of_itself = drill.run("quorate doctor --config node-2/quorate.toml");
    assert!(of_itself.stdout.contains("this node is not running"), "{}", of_itself.stdout);
    cluster.kill(3);
    drill.page("availability.md#writes-fail");
    assert_eq!(drill.run("quorate status").code, 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_commits_but_cannot_certify_reports_a_stall() {
    let mut cluster = Cluster::start(3);
    let leader = cluster.leader(&cluster.client("trust")).await;
    let (unsigning, down) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    // This node's key moves to a signer that does not run.
    let keys = cluster.path().join(format!("node-{unsigning}/keys"));
    let public = PublicKey::of_seed(&read_seed(&keys.join("cosigner.key")).unwrap());
    fs::write(keys.join("cosigner.pub"), public.to_string()).unwrap();
    cluster.configure(unsigning, |text| {
        text.replace("cosigner.key\"", "cosigner.pub\"\ncosigner_agent = \"../signer\"")
    });
    cluster.terminate(unsigning);
    cluster.start_node(unsigning);
    cluster.wait_ready();
    cluster.kill(down);
    let drill = Drill::on(&cluster);
    assert_ne!(drill.run("quorate put key value --timeout 5s").code, 0);

    let leader = cluster.leader(&cluster.client("trust")).await;
    let why = cluster.wait_unready(leader, "this leader is stalled: the certified size of ledger");
    assert!([unsigning, down].iter().all(|id| why.contains(&format!("node {id}"))), "{why}");
    assert_eq!(cluster.metric(leader, &["quorate_stalled "]), 1);
    assert!(drill.page("availability.md#stalled-leader").contains("runbook/availability.md#stalled-leader"));
    let log = cluster.log(leader);
    assert!(log.contains("this leader is stalled"), "{log}");
    assert!(!log.contains("transferring leadership: the certified size"), "no node is healthier: {log}");

    cluster.start_node(down);
    cluster.wait_ready();
    assert_eq!(cluster.metric(leader, &["quorate_stalled "]), 0);
    write(&cluster, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_is_started_from_an_older_copy() {
    let mut cluster = Cluster::start(3);
    let follower = cluster.leader(&cluster.client("trust")).await % 3 + 1;
    let data = cluster.path().join(format!("node-{follower}/data"));
    let older = cluster.path().join("older");
    // The follower is convicted if it signs a checkpoint of the copy after a larger one. The copy therefore holds no unsigned checkpoint,
    // and the lost write is in a ledger whose old checkpoint `status` does not ask it to sign again.
    cluster.client("trust").create_ledger("unread").await.unwrap();
    let signed_by_all = Transaction::new().put("first", "value").min_cosigners(3);
    cluster.client("trust").ledger("unread").commit(signed_by_all).await.unwrap();
    cluster.kill(follower);
    quorate_tests::folder::copy(&data, &older).unwrap();
    cluster.start_node(follower);
    cluster.wait_ready();
    cluster
        .client("trust")
        .ledger("unread")
        .commit(Transaction::new().put("key", "value").min_cosigners(3))
        .await
        .unwrap();
    cluster.kill(follower);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(older, data).unwrap();
    cluster.start_node(follower);

    cluster.wait_unready(follower, "this follower is stuck: its log lacks entry");
    let drill = Drill::on(&cluster);
    assert!(drill.page("availability.md#stuck-follower").contains("runbook/availability.md#stuck-follower"));
    let status = drill.run("quorate status -o json").document();
    let replicas = status["replicas"].as_array().unwrap();
    let lagging: Vec<_> =
        replicas.iter().filter(|one| one["lag"] != "0").map(|one| one["node"].clone()).collect();
    assert_eq!(lagging, [follower.to_string()]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_disks_are_nearly_full() {
    // A reserve that no disk has.
    let cluster = Cluster::start_with(3, |text| {
        let changed =
            text.replace("disk_reserve_bytes = 536870912", "disk_reserve_bytes = 1152921504606846976");
        assert_ne!(changed, text);
        changed
    });
    let drill = Drill::on(&cluster);
    drill.page("disks.md#full-disk");
    // The page's commands did what it says, on disks that are too full for writes.
    let documents = drill.run("quorate history frozen/default --ledger _system --oldest-first -o json");
    let documents = documents.document();
    assert_eq!(documents["writes"].as_array().unwrap().len(), 2, "frozen and thawed: {documents}");
    let archived = drill.run("quorate ledger verify archived-default --policy client/default.policy");
    assert_eq!(archived.code, 0, "{}", archived.stderr);
    assert!(archived.stdout.contains("frozen at size 1,"), "{}", archived.stdout);
    let refused = drill.run("quorate put a b --timeout 2s");
    assert_eq!(refused.code, 3, "{}", refused.stderr);
    assert!(refused.stderr.contains("nothing was done"), "{}", refused.stderr);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_damaged_and_another_lost_its_directory() {
    let mut cluster = Cluster::start_with(3, small_logs);
    write(&cluster, 120).await;
    let drill = Drill::on(&cluster);
    cluster.terminate(1);
    // A byte in each file of its state is not what it was.
    let state = cluster.path().join("node-1/data/state");
    let current = fs::read_to_string(state.join("CURRENT")).unwrap();
    let mut bent = 0;
    for entry in fs::read_dir(state.join(current.trim_end())).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|ending| ending == "sst") {
            let mut bytes = fs::read(&path).unwrap();
            let middle = bytes.len() / 8;
            bytes[middle] ^= 1;
            fs::write(&path, bytes).unwrap();
            bent += 1;
        }
    }
    assert!(bent > 3, "only {bent} files");
    cluster.start_node(1);
    cluster.wait_unready(1, "damaged");
    drill.page("disks.md#damaged-node");
    assert_eq!(http::get(cluster.nodes[&1].http, "/livez").unwrap().status, 200);
    cluster.kill(1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_is_lost_and_put_back() {
    let mut cluster = Cluster::start(3);
    write(&cluster, 10).await;
    let drill = Drill::on(&cluster);
    cluster.terminate(1);
    let (data, moved) = (cluster.path().join("node-1/data"), cluster.path().join("moved"));
    fs::rename(&data, &moved).unwrap();
    cluster.start_node(1);
    cluster.wait_unready(1, "the data directory is empty");
    drill.page("disks.md#lost-data-directory");
    cluster.kill(1);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&moved, &data).unwrap();
    cluster.start_node(1);
    cluster.wait_ready();
    assert_eq!(drill.run("quorate health --http 127.0.0.1:7402").code, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_are_renewed_while_the_nodes_run() {
    let cluster = Cluster::start(3);
    write(&cluster, 3).await;
    let drill = Drill::on(&cluster);
    let ends = |ran: &Ran| ran.stdout.matches("new").count();
    let kept = drill.run("quorate certificates renew --authority authority node-1 node-2 node-3");
    assert_eq!((kept.code, ends(&kept)), (0, 0), "{} {}", kept.stdout, kept.stderr);
    let forced =
        drill.run("quorate certificates renew --within 800 --authority authority node-1 node-2 node-3");
    assert_eq!((forced.code, ends(&forced)), (0, 0), "825 days are left");
    let forced =
        drill.run("quorate certificates renew --within 1000 --authority authority node-1 node-2 node-3");
    assert_eq!((forced.code, ends(&forced)), (0, 6), "{} {}", forced.stdout, forced.stderr);
    for id in 1..=3 {
        process::send(cluster.pid(id), "HUP");
    }
    let taken = ["quorate_certificate_reloads_total", "certificate=\"server\"", "result=\"taken\""];
    for id in 1..=3 {
        let mut tries = 0;
        while cluster.metric(id, &taken) != 1 {
            tries += 1;
            assert!(tries < 100, "node {id} does not take its new certificate:\n{}", cluster.log(id));
            std::thread::sleep(Duration::from_millis(100));
        }
    }
    write(&cluster, 3).await;
    assert_eq!(drill.run("quorate status").code, 0);
}

#[test]
fn every_fault_is_in_the_index_and_is_drilled() {
    let index = manual::read("docs/operations/runbook/README.md");
    let drills: String = ["tests/tests/runbook.rs", "tests/tests/drills.rs", "tests/liar/tests/drills.rs"]
        .iter()
        .map(|file| fs::read_to_string(root().join(file)).unwrap())
        .collect();
    let mut faults = BTreeSet::new();
    for entry in fs::read_dir(root().join("docs/operations/runbook")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if name != "README.md" {
            let headings = manual::headings(&manual::read(&format!("docs/operations/runbook/{name}")));
            let sections = headings.iter().filter(|heading| heading.level == 2);
            faults.extend(sections.map(|heading| format!("{name}#{}", heading.anchor)));
        }
    }
    assert!(faults.len() >= 13, "{faults:?}");
    for fault in faults {
        assert!(index.contains(&format!("({fault})")), "{fault} is not in the index");
        assert!(
            ["page", "commands"].iter().any(|call| drills.contains(&format!(".{call}(\"{fault}\")"))),
            "{fault} has no drill"
        );
        let text = manual::read(&format!("docs/operations/runbook/{fault}"));
        for part in ["**Symptom.**", "**Cause.**", "**Action.**"] {
            assert!(text.contains(part), "{fault} has no {part:?}");
        }
    }
}
