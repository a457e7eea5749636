//! Nodes whose data directory is empty or incomplete. A node that never took part may begin. A node that lost data never votes
//! again: it stays up to say so, and the others go on.

use std::{
    fs::{self, OpenOptions},
    net::TcpStream,
    path::Path,
    time::Duration,
};

use quorate_client::{Client, ReadOptions, Transaction};
use quorate_tests::{cluster::Cluster, http, shell::Shell};

/// What a node says that lost its directory, and one that waits for the others.
const LOST: &str = "must not take part again";
const WAITS: &str = "this node waits until the other nodes";

/// The node whose log loses entries.
const LOSER: u64 = 2;

async fn write(client: &Client, key: &str) {
    client.ledger("default").commit(Transaction::new().put(key.to_owned(), "value")).await.unwrap();
}

/// The role of a node, as `quorate status` shows it, and why it is limited.
fn role(cluster: &Cluster, id: u64) -> (String, String) {
    let status = Shell::of(cluster).run(["status", "-o", "json"]);
    let status: serde_json::Value = serde_json::from_str(&status.stdout).unwrap();
    let replicas = status["replicas"].as_array().unwrap();
    let id = id.to_string();
    let node = replicas.iter().find(|one| one["node"].as_str() == Some(&*id)).unwrap();
    let text = |field: &str| node[field].as_str().unwrap_or_default().to_owned();
    (text("role"), text("limitation"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_lost_its_data_never_takes_part_again() {
    let mut cluster = Cluster::start(3);
    let client = cluster.client("trust");
    write(&client, "before").await;
    let data = cluster.path().join("node-2/data");
    let aside = data.with_extension("aside");
    cluster.kill(2);
    fs::rename(&data, &aside).unwrap();

    // The first start on the empty directory, and the second, which finds what the first one made.
    for _ in 0..2 {
        cluster.start_node(2);
        let said = cluster.wait_unready(2, LOST);
        assert!(said.contains("replace this node by a new one under a new id"), "{said}");
        assert_eq!(role(&cluster, 2).0, "stopped");
        assert_eq!(cluster.terminate(2), Some(0), "it stops in good order");
    }
    cluster.start_node(2);
    cluster.wait_unready(2, LOST);
    write(&client, "two of three").await;
    cluster.kill(1);
    let alone = Transaction::new().put("no", "majority").timeout(Duration::from_secs(4));
    assert!(client.ledger("default").commit(alone).await.is_err(), "it voted or acknowledged");
    cluster.start_node(1);
    write(&client, "two again").await;

    cluster.kill(2);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&aside, &data).unwrap();
    cluster.start_node(2);
    cluster.wait_ready();
    write(&client, "with what it had, it takes part").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_never_ran_joins_a_cluster_that_two_have_founded() {
    let mut cluster = Cluster::prepare(3);
    cluster.start_node(1);
    cluster.start_node(2);
    cluster.wait_ready();
    let client = cluster.client("trust");
    write(&client, "founded by two").await;

    // Node 1 may be the only one that knows whether node 3 took part before.
    cluster.kill(1);
    cluster.start_node(3);
    cluster.wait_unready(3, WAITS);
    let (role, limitation) = role(&cluster, 3);
    assert_eq!(role, "waiting");
    assert!(limitation.contains(WAITS), "{limitation}");
    let metrics = http::get(cluster.nodes[&3].http, "/metrics").unwrap();
    let metrics = String::from_utf8(metrics.body).unwrap();
    assert!(metrics.contains("quorate_fault 0") && metrics.contains("quorate_ready 0"), "{metrics}");
    let alone = Transaction::new().put("no", "majority").timeout(Duration::from_secs(4));
    assert!(client.ledger("default").commit(alone).await.is_err(), "it voted or acknowledged");

    cluster.start_node(1);
    cluster.wait_ready();
    cluster.kill(2);
    write(&client, "by the founder and the late one").await;
    let read = client.ledger("default").get("founded by two", ReadOptions::new()).await.unwrap();
    assert_eq!(read.value.unwrap().value, "value");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_first_start_that_was_killed_while_it_waited_is_made_again() {
    let mut cluster = Cluster::prepare(3);
    cluster.start_node(3);
    cluster.wait_unready(3, WAITS);
    assert_eq!(cluster.terminate(3), Some(0), "it stops in good order while it waits");
    cluster.start_node(3);
    cluster.wait_unready(3, WAITS);
    cluster.kill(3);
    for id in 1..=3 {
        cluster.start_node(id);
    }
    cluster.wait_ready();
    write(&cluster.client("trust"), "founded by three").await;
}

#[test]
fn a_cluster_of_one_asks_nobody() {
    let mut cluster = Cluster::start(1);
    let size = cluster.size("default");
    cluster.kill(1);
    cluster.start_node(1);
    cluster.wait_ready();
    assert_eq!(cluster.size("default"), size);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_lost_acknowledged_entries_says_so_and_takes_no_part() {
    let mut cluster = Cluster::start(3);
    let client = cluster.client("trust");
    let ledger = client.ledger("default");
    for n in 0..20 {
        ledger.commit(Transaction::new().put(format!("key-{n}"), vec![7; 1_000])).await.unwrap();
    }
    cluster.kill(LOSER);
    cut(&cluster.path().join(format!("node-{LOSER}/data/log/segments")));
    cluster.start_node(LOSER);

    let fault = wait_for_fault(&cluster, LOSER);
    assert!(fault.contains("acknowledged entries were lost") && fault.contains("new node id"), "{fault}");
    assert!(cluster.runs(LOSER), "it stays up");
    let get = |path| http::get(cluster.nodes[&LOSER].http, path).unwrap();
    assert_eq!(get("/livez").status, 200);
    assert_eq!(get("/default/checkpoint").status, 503);
    let metrics = String::from_utf8(get("/metrics").body).unwrap();
    assert!(metrics.contains("quorate_fault 1") && metrics.contains("quorate_ready 0"), "{metrics}");

    let config = fs::read_to_string(&cluster.nodes[&LOSER].config).unwrap();
    let peer = config.lines().find_map(|line| line.strip_prefix("peer = \"")).unwrap().trim_end_matches('"');
    assert!(TcpStream::connect(peer).is_err(), "nobody listens on its peer port {peer}");

    // It cannot vote: with one more node gone, nobody can be elected.
    ledger.commit(Transaction::new().put("still", "written")).await.unwrap();
    let status = Shell::of(&cluster).run(["status", "-o", "json"]);
    let status: serde_json::Value = serde_json::from_str(&status.stdout).unwrap();
    let node = status["replicas"].as_array().unwrap().iter().find(|one| one["node"] == "2").unwrap();
    assert_eq!(node["role"], "stopped");
    assert!(node["fault"].as_str().unwrap().contains("acknowledged entries were lost"), "{node}");
    cluster.kill(1);
    let write = Transaction::new().put("no", "majority").timeout(Duration::from_secs(4));
    assert!(ledger.commit(write).await.is_err(), "it voted or acknowledged");

    let loser = format!("https://{}", cluster.nodes[&LOSER].client);
    let only = Shell::of(&cluster).with("QUORATE_ENDPOINTS", loser);
    let refused = only.run(["get", "still", "--timeout", "3s"]);
    assert_eq!(refused.code, 3, "{}", refused.stderr);
    assert!(refused.stderr.contains("was not started: the log ends at"), "{}", refused.stderr);
    cluster.start_node(1);
    let write = Transaction::new().put("majority", "again");
    ledger.commit(write).await.unwrap();
    let members =
        only.operator().with("QUORATE_TRUST_DIR", cluster.path().join("new")).run(["member", "list"]);
    assert_eq!(members.code, 0, "an operator who asks it first goes on to the others: {}", members.stderr);
    assert_eq!(cluster.terminate(LOSER), Some(0), "it stops in good order");
}

/// Cuts more off the newest segment than the floor carries: what was synced is gone, and it looks as if a crash had interrupted a write.
fn cut(segments: &Path) {
    let newest = fs::read_dir(segments).unwrap().map(|entry| entry.unwrap().path()).max().unwrap();
    let length = fs::metadata(&newest).unwrap().len();
    OpenOptions::new().write(true).open(newest).unwrap().set_len(length / 2).unwrap();
}

#[test]
fn a_node_whose_state_is_gone_says_so_until_it_is_put_back() {
    let mut cluster = Cluster::start(1);
    cluster.kill(1);
    let state = cluster.path().join("node-1/data/state");
    let aside = state.with_extension("aside");
    fs::rename(&state, &aside).unwrap();
    cluster.start_node(1);
    let fault = wait_for_fault(&cluster, 1);
    assert!(fault.contains("this node's data is incomplete"), "{fault}");
    assert_eq!(cluster.terminate(1), Some(0), "it stops in good order");
    assert!(!state.exists(), "nothing was made in its place");
    fs::rename(&aside, &state).unwrap();
    cluster.start_node(1);
    cluster.wait_ready();
}

#[test]
fn a_node_that_lacks_one_file_stays_up_to_say_so() {
    let mut cluster = Cluster::start(1);
    let data = cluster.path().join("node-1/data");
    cluster.terminate(1);
    let current = fs::read_to_string(data.join("state/CURRENT")).unwrap();
    let state = data.join("state").join(current.trim_end());
    for (folder, name) in [(data.join("log/segments"), ".log"), (state, "MANIFEST-")] {
        let mut files = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
        let file = files.find(|path| path.to_string_lossy().contains(name)).unwrap();
        let aside = data.with_extension("aside");
        fs::rename(&file, &aside).unwrap();
        cluster.start_node(1);
        let fault = wait_for_fault(&cluster, 1);
        assert!(fault.contains(name), "{fault}");
        assert_eq!(cluster.terminate(1), Some(0), "it stops in good order");
        fs::rename(&aside, &file).unwrap();
    }
    // A key or a certificate can be put back, and then the node needs no restart.
    for file in ["keys/cosigner.key", "tls/server.crt"] {
        let file = cluster.path().join("node-1").join(file);
        let aside = data.with_extension("aside");
        fs::rename(&file, &aside).unwrap();
        cluster.start_node(1);
        let fault = wait_for_fault(&cluster, 1);
        assert!(fault.contains(&format!("{} is missing", file.display())), "{fault}");
        fs::rename(&aside, &file).unwrap();
        cluster.wait_ready();
        assert_eq!(cluster.terminate(1), Some(0));
    }
}

/// Why a node is not ready, once it says so.
fn wait_for_fault(cluster: &Cluster, id: u64) -> String {
    for _ in 0..600 {
        if let Ok(answer) = http::get(cluster.nodes[&id].http, "/readyz") {
            assert_eq!(answer.status, 503);
            return String::from_utf8(answer.body).unwrap();
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    panic!("node {id} does not answer:\n{}", cluster.log(id));
}
