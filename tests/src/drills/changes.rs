//! The tasks in which an operator changes something.

use std::{path::PathBuf, process::Command};

use super::{
    failures::started,
    scene::Scene,
    sources::by,
    truth::{Condition, Tally},
};
use crate::{
    cluster::{Cluster, binary},
    drill::ManualPage,
    http, process,
    shell::{Shell, operate},
};

pub(super) async fn two_more_and_one_less() -> Tally {
    let mut scene = Scene::of_three().await.with_writers();
    scene.add();
    scene.compare("four nodes");
    scene.add();
    scene.compare("five nodes");
    let leader = scene.cluster.leader(&scene.client).await;
    operate(&scene.cluster, &["member", "remove", &leader.to_string()]);
    scene.forget(leader);
    scene.compare("the leader was removed");
    scene.end().await
}

pub(super) async fn certificates_are_renewed() -> Tally {
    let mut scene = Scene::of_three().await.with_writers();
    let joined = scene.replace(1);
    let nodes = [2, 3, joined];
    let metric = |cluster: &Cluster, id: u64, words: &[&str]| http::metrics(cluster.nodes[&id].http, words);
    let ends = ["quorate_certificate_expiry_seconds", "server"];
    let before = nodes.map(|id| metric(&scene.cluster, id, &ends));
    let folders = nodes.map(|id| format!("node-{id}"));
    let renew = ["certificates", "renew", "--authority", "authority", "--within", "1000"];
    let renewed = Shell::of(&scene.cluster).run(renew.into_iter().chain(folders.iter().map(String::as_str)));
    scene.tally.compare("exit code of certificates renew", renewed.code, 0);
    scene.tally.compare("certificates that it calls new", renewed.stdout.matches(" new ").count(), 6);
    nodes.iter().for_each(|id| process::send(scene.cluster.pid(*id), "HUP"));
    scene.compare_also("two founders and a node that joined have new certificates", |cluster, tally| {
        for (id, before) in nodes.iter().zip(before) {
            let is_later = metric(cluster, *id, &ends) > before;
            tally.compare(format!("whether the certificate of node {id} ends later"), is_later, true);
        }
    });
    scene.end().await
}

pub(super) async fn the_auditor_sees_all_of_it() -> Tally {
    let mut scene = Scene::of_three_with_a_witness().await.with_writers();
    // Of the nodes that remain, the first one is told to ask the witness, and the leader asks.
    let lead = |cluster: &Cluster| drop(operate(cluster, &["member", "transfer", "1"]));
    let has_all = |cluster: &Cluster, tally: &mut Tally, at| {
        let audited = http::metrics(at, &["quorate_audit_size"]);
        // The writers go on: what there was a moment ago is what the auditor can have.
        let size = cluster.size("default").saturating_sub(200);
        tally.compare("whether the auditor keeps up", audited.is_some_and(|audited| audited >= size), true);
        let cosigned = http::metrics(cluster.nodes[&1].http, &["quorate_witness_size{", "default"]);
        tally.compare(
            "whether the witness keeps up",
            cosigned.is_some_and(|cosigned| cosigned >= size),
            true,
        );
    };
    let at = scene.auditor_address();
    lead(&scene.cluster);
    scene.compare_also("an auditor follows", |cluster, tally| has_all(cluster, tally, at));
    for old in [3, 2] {
        scene.kill(old);
        scene.compare_also("a node is lost", |cluster, tally| has_all(cluster, tally, at));
        scene.replace(old);
        lead(&scene.cluster);
        scene.compare_also("it was replaced", |cluster, tally| has_all(cluster, tally, at));
    }
    scene.restart_auditor();
    let at = scene.auditor_address();
    scene.compare_also("the auditor was killed, and goes on", |cluster, tally| has_all(cluster, tally, at));
    scene.end().await
}

pub(super) async fn a_backup_is_restored_beside() -> Tally {
    let mut old = Scene::of_three().await;
    old.write("before").await;
    let backup = old.cluster.path().join("backup");
    let create = Shell::of(&old.cluster).run(["backup", "create", "--out", &backup.display().to_string()]);
    old.tally.compare("exit code of backup create", create.code, 0);
    old.write("after").await;
    let restored = Cluster::made_by(3, |out| {
        let mut restore = Command::new(binary());
        restore
            .args(["backup", "restore", "--policy", &old.cluster.policies(), "--out"])
            .arg(out)
            .arg(&backup);
        restore
    });
    let mut new = Scene::of(started(restored)).await;
    new.compare("the restored cluster runs");
    old.compare("the old one runs beside it");
    for (scene, of, has_after) in [(&mut old, "old", 0), (&mut new, "restored", 4)] {
        let get = |key| Shell::of(&scene.cluster).run(["get", key]).code;
        let (before, after) = (get("before"), get("after"));
        scene.tally.compare(format!("exit code for a key from before, {of} cluster"), before, 0);
        scene.tally.compare(format!("exit code for a key from after, {of} cluster"), after, has_after);
    }
    let mut tally = old.end().await;
    tally.add(new.end().await);
    tally
}

/// `QUORATE_PREVIOUS_BIN` names the program of the release before. Without it the present one is both ends, and everything
/// that is said on the way is compared as well: a release before this one may say what was untrue then.
pub(super) async fn a_release_is_installed() -> Tally {
    let previous = std::env::var_os("QUORATE_PREVIOUS_BIN").map(PathBuf::from);
    let old = previous.clone().unwrap_or_else(binary);
    let mut cluster = Cluster::made_by(3, |out| {
        let mut init = Command::new(&old);
        init.args(["init", "--name", "test.example/cluster", "--out"]).arg(out);
        init
    });
    (1..=3).for_each(|id| cluster.start_node_by(id, &mut Command::new(&old)));
    cluster.wait_ready();
    let mut scene = Scene::of(cluster).await.with_writers();
    for id in 1..=3 {
        operate(&scene.cluster, &["member", "drain", &id.to_string()]);
        scene.terminate(id);
        if previous.is_none() {
            scene.compare("a node is stopped for the new release");
        }
        scene.start(id, Condition::Well);
        scene.cluster.wait_ready();
    }
    scene.compare("all run the new release");
    scene.end().await
}

/// Does what the page says.
pub(super) async fn nodes_move() -> Tally {
    let mut scene = Scene::of_three().await.with_writers();
    let [renew, record] = commands("sh @operator");
    follow(&mut scene, &renew.replace("ledger-3.new.example", "127.0.0.1"));
    scene.terminate(3);
    let new = scene.cluster.give_other_ports(3);
    scene.start(3, Condition::Well);
    follow(&mut scene, &record.replace("3=ledger-3.new.example", &new));
    scene.compare_also("one node moved while the others ran", addresses);
    let leader = scene.cluster.leader(&scene.client).await;
    if leader != 3 {
        operate(&scene.cluster, &["member", "transfer", "3"]);
        scene.compare("the writers follow it when it leads");
    }
    scene.stop_writers().await;
    for id in 1..=3 {
        scene.terminate(id);
    }
    let [mut write] = commands("sh @stopped");
    for id in 1..=3 {
        write = write.replace(&format!("{id}=10.1.0.{id}"), &scene.cluster.give_other_ports(id));
    }
    follow(&mut scene, &write);
    for id in 1..=3 {
        scene.start(id, Condition::Well);
    }
    follow(&mut scene, write.split(" --stopped").next().unwrap_or_default());
    scene.restart_auditor();
    scene.compare_also("all moved at once", addresses);
    scene.client = scene.cluster.client("trust");
    scene.write("at the new addresses").await;
    scene.end().await
}

/// The commands of the page about moving that are for somebody.
fn commands<const N: usize>(kind: &str) -> [String; N] {
    let commands = ManualPage::read("docs/operations/members.md#moving-to-other-addresses").blocks(kind);
    commands.try_into().unwrap_or_else(|other| panic!("{kind}: there are other commands: {other:?}"))
}

/// Types a command of the manual.
fn follow(scene: &mut Scene, command: &str) {
    let ran = Shell::of(&scene.cluster).operator().script(command);
    scene.tally.compare(format!("exit code of {command} ({})", ran.stderr.trim()), ran.code, 0);
}

/// Where the nodes are, according to `member list`.
fn addresses(cluster: &Cluster, tally: &mut Tally) {
    let members = Shell::of(cluster).operator().run(["member", "list", "-o", "json"]);
    let document: serde_json::Value = serde_json::from_str(&members.stdout).unwrap_or_default();
    for (id, node) in &cluster.nodes {
        let row = by(&document["members"], "node", &id.to_string());
        let (said, truth) = (row["client_address"].as_str(), node.client.to_string());
        tally.compare(format!("the address of node {id} in member list"), said, Some(truth.as_str()));
    }
}
