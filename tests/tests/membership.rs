//! Nodes are added, replaced and removed while clients write. No acknowledged write is lost, and no answer is wrong.

use std::{fs, time::Duration};

use quorate_client::{Client, ReadOptions, Transaction};
use quorate_tests::{
    audit, clock,
    cluster::{Cluster, small_logs},
    process,
    shell::{Ran, Shell, operate},
    writer::{self, Writers},
};
use quorate_verify_export::verify_export;

fn operator(cluster: &Cluster, arguments: &[&str]) -> Ran {
    Shell::of(cluster).operator().run(arguments)
}

/// A command is refused for a reason with these words.
#[track_caller]
fn refused(ran: &Ran, words: &str) {
    assert_ne!(ran.code, 0, "{}", ran.stdout);
    assert!(ran.stderr.contains(words), "{words:?} is not in: {}", ran.stderr);
}

/// State and vote of a node, as an operator sees them.
fn state(cluster: &Cluster, id: u64) -> (String, bool) {
    let members = cluster.members();
    let id = id.to_string();
    let member =
        members["members"].as_array().unwrap().iter().find(|one| one["node"] == *id).unwrap().clone();
    (member["state"].as_str().unwrap().to_owned(), member["voter"].as_bool().unwrap())
}

fn epoch(cluster: &Cluster) -> u64 {
    cluster.members()["epoch"].as_str().unwrap().parse().unwrap()
}

async fn write(client: &Client, key: &str) {
    client.ledger("default").commit(Transaction::new().put(key.to_owned(), "value")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_become_five_and_three_again_while_clients_write() {
    // Small logs: the new nodes get the state as a snapshot.
    let mut cluster = Cluster::start_with(3, small_logs);
    let writers = Writers::start(cluster.client("trust"), 2);
    writers.wait_for_more(60).await;
    let new = [cluster.new_node_with(small_logs), cluster.new_node_with(small_logs)];
    assert_eq!(new, [4, 5]);
    assert_eq!(state(&cluster, 4), ("joining".to_owned(), false));
    // The clients are told of the new keys before these count.
    let client = cluster.client_by(cluster.policy_of_all(2), "trust-of-five");
    writers.switch(client.clone());
    for node in ["4", "5"] {
        operate(&cluster, &["member", "promote", node]);
    }
    assert_eq!((state(&cluster, 5), epoch(&cluster)), (("member".to_owned(), true), 3));
    let before = writers.count();
    // Leadership goes to a new node; then the old ones go, two of them, and whoever leads hands over.
    operate(&cluster, &["member", "transfer", "4"]);
    for node in ["1", "2"] {
        operate(&cluster, &["member", "remove", node]);
    }
    writers.wait_for_more(before + 20).await;
    assert_eq!((state(&cluster, 1).0.as_str(), epoch(&cluster)), ("removed", 5));
    cluster.wait_unready(1, "this node was removed from the cluster in epoch 4");
    // Starting a removed node again does not bring it back.
    assert_eq!(cluster.terminate(1), Some(0));
    cluster.start_node(1);
    cluster.wait_unready(1, "this node was removed from the cluster in epoch 4");
    cluster.forget(1);
    cluster.forget(2);
    // Three are left, and one of them may fail.
    cluster.kill(3);
    let before = writers.count();
    writers.wait_for_more(before + 5).await;
    cluster.start_node(3);
    cluster.wait_ready();
    let acknowledged = writers.stop().await;
    println!("{} acknowledged writes", acknowledged.len());
    writer::check(&client, &acknowledged).await;
    audit::replicas(&cluster, &client, "default").await;
    audit::replicas(&cluster, &client, "_system").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_node_is_replaced_and_never_comes_back() {
    let mut cluster = Cluster::start(3);
    write(&cluster.client("trust"), "before").await;
    cluster.kill(3);
    let new = cluster.new_node();
    let client = cluster.client_by(cluster.policy_of_all(2), "trust-of-four");
    operate(&cluster, &["member", "replace", "3", "--by", &new.to_string()]);
    assert_eq!((state(&cluster, new).1, state(&cluster, 3).0.as_str()), (true, "removed"));
    // The same command again finds that it is done.
    operate(&cluster, &["member", "replace", "3", "--by", &new.to_string()]);

    // The dead one was away when it was removed: the others tell it.
    cluster.start_node(3);
    let said = cluster.wait_unready(3, "was removed from the cluster in epoch 3");
    assert!(said.contains("destroy its keys"), "{said}");
    let status = Shell::of(&cluster).run(["status"]);
    assert!(status.stdout.contains("stopped"), "{}", status.stdout);
    // It is no voter: with one of the three gone and the removed one up, two write; with two gone, nobody does.
    cluster.kill(1);
    write(&client, "two of three").await;
    cluster.kill(2);
    let alone = Transaction::new().put("no", "majority").timeout(Duration::from_secs(4));
    assert!(client.ledger("default").commit(alone).await.is_err(), "the removed node voted or acknowledged");
    cluster.start_node(1);
    cluster.forget(3);
    cluster.wait_ready();
    write(&client, "two again").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_goes_on_when_its_leader_is_killed_at_any_step() {
    let mut cluster = Cluster::start(3);
    let first = cluster.client("trust");
    write(&first, "before").await;
    let new = cluster.new_node();
    let id = new.to_string();
    let client = cluster.client_by(cluster.policy_of_all(2), "trust-of-four");
    let writers = Writers::start(client.clone(), 1);
    // The same command, whatever became of the one before.
    for (step, millis) in [0, 60, 150, 400].into_iter().enumerate() {
        let leader = cluster.leader(&client).await;
        let shell = Shell::of(&cluster).operator();
        // Node 1 goes and `new` comes, or the other way round for what is possible: removed nodes do not come back.
        let command: Vec<String> = match step {
            0 => vec!["member".into(), "promote".into(), id.clone()],
            _ => vec!["member".into(), "transfer".into()],
        };
        let asking = std::thread::spawn(move || shell.run(command));
        tokio::time::sleep(Duration::from_millis(millis)).await;
        cluster.kill(leader);
        let before = writers.count();
        writers.wait_for_more(before + 1).await;
        asking.join().unwrap();
        cluster.start_node(leader);
        cluster.wait_ready();
        operate(&cluster, &["member", "promote", &id]);
        assert_eq!(state(&cluster, new), ("member".to_owned(), true), "killed after {millis} ms");
    }
    // Removing: the leader is killed after it was asked, and the others finish it.
    for millis in [0, 200] {
        let leader = cluster.leader(&client).await;
        let goes = cluster.nodes.keys().copied().find(|id| *id != leader && *id != new).unwrap().to_string();
        let shell = Shell::of(&cluster).operator();
        let asked = goes.clone();
        let asking = std::thread::spawn(move || shell.run(["member", "remove", &asked]));
        tokio::time::sleep(Duration::from_millis(millis)).await;
        cluster.kill(leader);
        // Of the last two voters, it is one: without it nothing can be finished.
        cluster.start_node(leader);
        // If the request was lost with the leader, a new one is refused until this node is back.
        cluster.wait_node_ready(leader);
        asking.join().unwrap();
        operate(&cluster, &["member", "remove", &goes]);
        assert_eq!(state(&cluster, goes.parse().unwrap()).0, "removed");
        cluster.forget(goes.parse().unwrap());
        cluster.wait_ready();
    }
    let acknowledged = writers.stop().await;
    writer::check(&client, &acknowledged).await;
    audit::replicas(&cluster, &client, "default").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_would_do_harm_is_refused_with_the_reason() {
    let mut cluster = Cluster::start(3);
    write(&cluster.client("trust"), "before").await;
    let as_client = Shell::of(&cluster);
    refused(&as_client.run(["member", "list"]), "for operators");
    refused(&as_client.run(["member", "remove", "2"]), "for operators");
    let ask = |arguments: &[&str]| operator(&cluster, arguments);
    refused(&ask(&["member", "promote", "9"]), "node 9 is not a node of this cluster");
    refused(&ask(&["member", "remove", "9"]), "node 9 is not a node of this cluster");
    refused(&ask(&["member", "transfer", "9"]), "node 9 is not a node of this cluster");
    refused(&ask(&["member", "add", "9"]), "no open invitation");
    refused(
        &ask(&["member", "remove", "2", "--if-epoch", "7"]),
        "epoch 7 was expected, but epoch 1 is in force",
    );
    refused(&ask(&["member", "replace", "1", "--by", "2"]), "a joining node replaces a member");

    // Registered and not started: it cannot vote on what it does not know.
    let (id, invited) = cluster.invite();
    assert_eq!(cluster.join(id, &invited).code, 0);
    refused(&operator(&cluster, &["member", "promote", &id.to_string()]), "has not caught up");
    // One that never became a member is given up at once, and its id with it.
    operate(&cluster, &["member", "remove", &id.to_string()]);
    refused(&operator(&cluster, &["member", "promote", &id.to_string()]), "never comes back");
    cluster.start_node(id);
    cluster.wait_unready(id, "was removed");
    cluster.forget(id);

    cluster.kill(3);
    tokio::time::sleep(Duration::from_secs(4)).await;
    let leader = cluster.leader(&cluster.client("trust-2")).await;
    let other = 3 - leader;
    refused(&operator(&cluster, &["member", "remove", &other.to_string()]), "would lose the quorum");
    assert_eq!(epoch(&cluster), 1);
    cluster.start_node(3);
    cluster.wait_ready();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_remaining_member_proves_the_change_after_a_restart() {
    let mut cluster = Cluster::start(1);
    refused(&operator(&cluster, &["member", "remove", "1"]), "no voter would be left");
    let new = cluster.new_node();
    operate(&cluster, &["member", "replace", "1", "--by", &new.to_string()]);
    cluster.wait_unready(1, "was removed");
    cluster.forget(1);
    cluster.kill(new);
    cluster.start_node(new);
    cluster.wait_ready();
    // This client knows only the key of node 1.
    write(&cluster.client("trust"), "after").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_client_follows_a_removal_while_another_member_is_down() {
    let mut cluster = Cluster::start(4);
    let client = cluster.client("trust");
    cluster.terminate(3);
    write(&client, "three of four").await;
    operate(&cluster, &["member", "remove", "4", "--wait", "30s"]);
    write(&client, "two of three").await;
}

#[test]
fn of_two_operators_at_once_one_is_refused() {
    let cluster = Cluster::start(5);
    let ask = |node: &'static str| {
        let shell = Shell::of(&cluster).operator();
        std::thread::spawn(move || shell.run(["member", "remove", node, "--if-epoch", "1"]))
    };
    let (one, two) = (ask("4"), ask("5"));
    let (one, two) = (one.join().unwrap(), two.join().unwrap());
    let (won, lost) = if one.code == 0 { (one, two) } else { (two, one) };
    assert_eq!(won.code, 0, "{}", won.stderr);
    assert_ne!(lost.code, 0, "both were carried out");
    let clear = lost.stderr.contains("another change of the members is under way")
        || lost.stderr.contains("the membership was changed concurrently");
    assert!(clear, "{}", lost.stderr);
    let removed = [4, 5].map(|id| state(&cluster, id).0);
    assert!(removed.contains(&"removed".to_owned()) && removed.contains(&"member".to_owned()), "{removed:?}");
}

#[test]
fn an_invitation_lets_one_node_in_once() {
    let mut cluster = Cluster::start(3);
    let (id, invited) = cluster.invite();
    let text = fs::read_to_string(&invited.file).unwrap();
    let dir = cluster.path().join(format!("node-{id}"));
    let shell = Shell::of(&cluster);
    let join = |file: &str, dir: &str| shell.run(["join", "--invite", file, "--dir", dir]);

    // Another secret: the cluster refuses, and nothing stays behind.
    let at = text.find("secret = \"").unwrap() + 10;
    let mut other = text.clone();
    other.replace_range(at..at + 2, if &text[at..at + 2] == "00" { "11" } else { "00" });
    fs::write(cluster.path().join("other"), other).unwrap();
    refused(&join("other", "elsewhere"), "not that of the invitation");
    assert!(!cluster.path().join("elsewhere").exists());
    // Not an invitation at all, and a folder with something in it.
    refused(&join("client/default.policy", "elsewhere"), "not a valid invitation");
    fs::create_dir(cluster.path().join("occupied")).unwrap();
    fs::write(cluster.path().join("occupied/thesis"), "years of work").unwrap();
    refused(&join(&invited.file.display().to_string(), "occupied"), "nothing was written");
    assert!(!dir.exists());

    // It is used.
    assert_eq!(cluster.join(id, &invited).code, 0);
    assert!(dir.join("keys/log.secret").exists() && !dir.join("joining").exists());
    let again = join(&invited.file.display().to_string(), "elsewhere");
    refused(&again, "an invitation is for one node, once");
    assert!(!cluster.path().join("elsewhere").exists());
    refused(&join(&invited.file.display().to_string(), &dir.display().to_string()), "nothing was written");

    // One that has ended, by the time of the log.
    let ran = Shell::of(&cluster).operator().run([
        "member",
        "invite",
        "--authority",
        "authority",
        "--host",
        "127.0.0.1:1:2:3",
        "--expires-in",
        "1s",
        "--out",
        "short",
    ]);
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    std::thread::sleep(Duration::from_millis(1_500));
    refused(&join("short", "elsewhere"), "has ended");
    assert!(!cluster.path().join("elsewhere").exists());
}

#[test]
fn a_join_that_was_killed_goes_on_with_the_same_keys() {
    let mut cluster = Cluster::start(3);
    for millis in [0, 80, 250] {
        let (id, invited) = cluster.invite();
        let dir = cluster.path().join(format!("node-{id}"));
        let mut join = std::process::Command::new(quorate_tests::cluster::binary());
        join.args(["join", "--invite"]).arg(&invited.file).arg("--dir").arg(&dir);
        let mut killed = join.stdout(std::process::Stdio::null()).spawn().unwrap();
        std::thread::sleep(Duration::from_millis(millis));
        killed.kill().unwrap();
        killed.wait().unwrap();
        let key = || fs::read(dir.join("keys/cosigner.key")).ok();
        let before = key();
        // Where it was done in time, the folder is complete and left alone.
        let is_complete = dir.exists() && !dir.join("joining").exists();
        let ran = cluster.join(id, &invited);
        if is_complete {
            refused(&ran, "nothing was written");
            continue;
        }
        assert_eq!(ran.code, 0, "killed after {millis} ms: {}", ran.stderr);
        assert!(before.is_none() || before == key(), "other keys");
        assert_eq!(state(&cluster, id), ("joining".to_owned(), false));
        let leftover = fs::read_dir(cluster.path()).unwrap().map(|entry| entry.unwrap().file_name());
        assert!(leftover.into_iter().all(|name| !name.to_string_lossy().ends_with(".joining")));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_was_away_learns_of_a_new_leader_from_that_leader() {
    let mut cluster = Cluster::start(3);
    write(&cluster.client("trust"), "before").await;
    cluster.kill(3);
    let new = cluster.new_node();
    operate(&cluster, &["member", "promote", &new.to_string()]);
    operate(&cluster, &["member", "transfer", &new.to_string()]);
    let client = cluster.client_by(cluster.policy_of_all(2), "trust-of-four");
    write(&client, "by the new leader").await;
    // It does not know that there is a node 4, and gets the registration and blocks of node 4 from node 4.
    cluster.start_node(3);
    cluster.wait_ready();
    assert_eq!(cluster.leader(&client).await, new);
    // So does a node that joins now and gets the whole log.
    let another = cluster.new_node();
    operate(&cluster, &["member", "promote", &another.to_string()]);
    let client = cluster.client_by(cluster.policy_of_all(3), "trust-of-five");
    write(&client, "with five").await;
    audit::replicas(&cluster, &client, "default").await;
}

#[test]
fn a_node_that_joined_and_lost_its_data_never_takes_part_again() {
    let mut cluster = Cluster::start(3);
    let id = cluster.new_node();
    operate(&cluster, &["member", "promote", &id.to_string()]);
    cluster.kill(id);
    fs::remove_dir_all(cluster.path().join(format!("node-{id}/data"))).unwrap();
    cluster.start_node(id);
    cluster.wait_unready(id, "must not take part again");
}

#[test]
fn a_drained_node_hands_over_and_is_not_ready_until_that_is_undone() {
    let cluster = Cluster::start(3);
    let leader = cluster.members()["leader"].as_str().unwrap().to_owned();
    operate(&cluster, &["member", "drain", &leader]);
    cluster.wait_unready(leader.parse().unwrap(), "drained");
    assert_ne!(cluster.members()["leader"].as_str().unwrap(), leader);
    operate(&cluster, &["member", "drain", &leader, "--undo"]);
    cluster.wait_ready();
}

/// A client that was away while the nodes changed needs no new policy: it follows the chain of epochs. So does a reader
/// who verifies proofs offline, after every node has been replaced.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_was_away_over_four_changes_goes_on_with_the_policy_of_the_beginning() {
    let mut cluster = Cluster::start(3);
    {
        let before = cluster.client("away");
        before.ledger("default").commit(Transaction::new().put("k", "before")).await.unwrap();
        before.flush().await.unwrap();
    }
    issue_proofs(&cluster, "old");
    // From nodes 1, 2, 3 to nodes 3, 4, 5.
    for new in [cluster.new_node(), cluster.new_node()] {
        operate(&cluster, &["member", "promote", &new.to_string()]);
    }
    for old in ["1", "2"] {
        operate(&cluster, &["member", "remove", old]);
    }
    cluster.forget(1);
    cluster.forget(2);
    // With the same policy file and trust store: one key of the three is left in the set.
    let back = cluster.client("away");
    let read = back.ledger("default").get("k", ReadOptions::new()).await.unwrap();
    assert_eq!(read.value.unwrap().value, "before");
    back.ledger("default").commit(Transaction::new().put("k", "after")).await.unwrap();
    let names: Vec<String> =
        back.policy().witnesses().iter().map(|witness| witness.name().to_string()).collect();
    assert_eq!(names, ["node-3", "node-4", "node-5"]);
    // So does the command line, and one that never was here.
    for trust in ["away", "new"] {
        let ran = process::output(&mut cluster.command(trust, &["get", "k"]), Duration::from_secs(30));
        let (out, errors) = (String::from_utf8_lossy(&ran.stdout), String::from_utf8_lossy(&ran.stderr));
        assert!(ran.status.success() && out.contains("after"), "{out}{errors}");
    }

    let last = cluster.new_node();
    operate(&cluster, &["member", "replace", "3", "--by", &last.to_string()]);
    cluster.forget(3);
    issue_proofs(&cluster, "later");
    the_first_policy_verifies_new_proofs(&cluster);
    the_first_policy_verifies_exports(&cluster);
    the_current_policy_verifies_old_proofs(&cluster);
}

/// Saves a receipt and a range in a new directory.
fn issue_proofs(cluster: &Cluster, directory: &str) {
    fs::create_dir(cluster.path().join(directory)).unwrap();
    operate(cluster, &["put", directory, "genuine", "--receipt", &format!("{directory}/put.tlog-proof")]);
    operate(cluster, &["export", "--since", "1h", "--out", &format!("{directory}/rows.csv")]);
}

/// Runs a command without endpoints, and returns `verified` or the reason of its failure.
fn offline(cluster: &Cluster, policy: &str, command: &str) -> String {
    let shell =
        Shell::of(cluster).with("QUORATE_POLICY", policy).with("QUORATE_ENDPOINTS", "https://127.0.0.1:1");
    let ran = shell.run(command.split(' ').chain(["-o", "json"]));
    if ran.code == 0 {
        return "verified".to_owned();
    }
    assert_eq!(ran.code, 10, "{command}: {}{}", ran.stdout, ran.stderr);
    let error: serde_json::Value = serde_json::from_str(ran.stderr.lines().last().unwrap()).unwrap();
    error["reason"].as_str().unwrap().to_owned()
}

/// The policy lists one ledger and no current member, like that of a ledger that was published on the first day.
fn the_first_policy_verifies_new_proofs(cluster: &Cluster) {
    let first = "client/default.policy";
    let reader = Shell::of(cluster).with("QUORATE_POLICY", first).with("QUORATE_TRUST_DIR", "public-trust");
    let read = reader.run(["get", "later"]);
    assert!(read.stdout.contains("genuine"), "{}", read.stderr);

    operate(cluster, &["ledger", "freeze", "default", "--reason", "the year is over"]);
    operate(cluster, &["ledger", "archive", "default", "--out", "archived"]);
    for command in [
        "verify --receipt later/put.tlog-proof",
        "verify --range later/rows.csv",
        "ledger verify archived --receipt old/put.tlog-proof",
    ] {
        assert_eq!(offline(cluster, first, command), "verified", "{command}");
        assert_eq!(
            offline(cluster, first, &format!("{command} --membership none")),
            "unknown_signers",
            "{command}"
        );
    }

    let rows = cluster.path().join("later/rows.csv");
    fs::write(&rows, fs::read_to_string(&rows).unwrap().replace("genuine", "altered")).unwrap();
    assert_eq!(offline(cluster, first, "verify --range later/rows.csv"), "unverified");
    assert_eq!(offline(cluster, first, "verify --range later/rows.csv --membership none"), "unverified");
}

fn the_first_policy_verifies_exports(cluster: &Cluster) {
    let first = "client/default.policy";
    operate(cluster, &["backup", "create", "--out", "backup"]);
    for command in [
        "backup verify backup",
        "backup export backup --out export",
        "backup import export --out again",
        "backup verify again",
    ] {
        assert_eq!(offline(cluster, first, command), "verified", "{command}");
    }
    for export in ["export", "archived"].map(|name| cluster.path().join(name)) {
        let verify = || verify_export(&export, &cluster.path().join(first), |_, _| ());
        verify().unwrap();
        let mut files = fs::read_dir(&export).unwrap().map(|file| file.unwrap().path());
        let path = files.find(|path| path.extension().is_some_and(|it| it == "membership")).unwrap();
        // Every cosigner set in the file now names another cluster, so no change is proven.
        let mut file = fs::read(&path).unwrap();
        let name = file.windows(6).enumerate().filter(|(_, text)| text == b"/node/").map(|(at, _)| at);
        name.collect::<Vec<_>>().into_iter().for_each(|at| file[at - 1] ^= 1);
        fs::write(&path, file).unwrap();
        assert!(verify().unwrap_err().to_string().contains("does not lead to these signers"));
    }
}

fn the_current_policy_verifies_old_proofs(cluster: &Cluster) {
    operate(cluster, &["policy", "export", "--follow", "--out", "current.policy"]);
    // Asking the cluster whether the ledger is a trail must not change the cosigners.
    operate(cluster, &["policy", "export", "--out", "existing.policy"]);
    operate(cluster, &["policy", "export", "--single-ledger", "--out", "offline.policy"]);
    let read = |name| fs::read_to_string(cluster.path().join(name)).unwrap();
    assert_eq!(read("existing.policy"), read("offline.policy"));
    let outcomes = || {
        let commands = ["verify --receipt old/put.tlog-proof", "verify --range old/rows.csv"];
        commands.map(|command| offline(cluster, "current.policy", command))
    };
    assert_eq!(outcomes(), ["unknown_signers"; 2]);
    operate(cluster, &["policy", "membership", "old"]);
    assert_eq!(outcomes(), ["verified"; 2]);
    // Saving another receipt keeps the anchors.
    operate(cluster, &["get", "old", "--receipt", "old/get.tlog-proof"]);
    assert_eq!(outcomes(), ["verified"; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_saw_only_the_invitation_of_a_candidate_elects_and_follows_it() {
    let mut cluster = Cluster::start(3);
    let (new, invited) = cluster.invite();
    // A read there waits until it has applied the invitation.
    cluster.client_of(3).ledger("default").get("key", ReadOptions::new()).await.unwrap();
    assert_eq!(cluster.terminate(3), Some(0));
    assert_eq!(cluster.join(new, &invited).code, 0);
    cluster.start_node(new);
    operate(&cluster, &["member", "add", "4", "--wait", "30s"]);
    operate(&cluster, &["member", "replace", "2", "--by", "4", "--wait", "30s"]);
    operate(&cluster, &["member", "transfer", "1"]);
    // Of the voters 1, 3 and 4, only node 4 can win now, and it needs the vote of node 3.
    cluster.forget(2);
    cluster.forget(1);
    cluster.start_node(3);
    cluster.wait_ready();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_signatures_of_nodes_that_have_left_outlast_a_crash_of_all() {
    let mut cluster = Cluster::start(3);
    let new = [cluster.new_node(), cluster.new_node()];
    for (old, new) in [1, 2].into_iter().zip(new) {
        operate(&cluster, &["member", "replace", &old.to_string(), "--by", &new.to_string()]);
        cluster.forget(old);
    }
    cluster.kill_all();
    cluster.start_all();
    // It knows only the founders, so it needs the proof of every change.
    let (ledger, patience) = (cluster.client("newcomer").ledger("default"), Duration::from_secs(30));
    let begun = clock::now();
    while let Err(error) = ledger.get("key", ReadOptions::new()).await {
        assert!(begun.elapsed() < patience, "{error}");
    }
}
