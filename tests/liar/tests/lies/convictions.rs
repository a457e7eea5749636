//! Evidence isolates the node that it proves guilty, and no other (docs/security.md, "Convictions").

use std::{fs, time::Duration};

use quorate_client::{CheckpointOptions, Client, Error, Evidence, LogIndex, ReadOptions, Transaction};
use quorate_core::{
    checkpoint::Checkpoint,
    hash::Hash,
    position::{NodeId, TreeSize},
};
use quorate_liar::{
    lie::Lie,
    notes::sign,
    stage::{Stage, believe, evidence_of, put},
    stolen::Stolen,
};
use quorate_tests::{
    clock::now,
    shell::{Shell, operate},
};

use crate::{LIAR, between::Scene};

const CULPRIT: u64 = 3;

/// Two roots for one size, each signed by one of these nodes.
fn contradiction(stage: &Stage, origin: &str, signers: [u64; 2]) -> Evidence {
    let note = |node: u64, root: u8| {
        let stolen = [Stolen::read(&stage.config(node)).unwrap()];
        let checkpoint =
            Checkpoint { origin: origin.to_owned(), size: TreeSize::new(7), root: Hash::new([root; 32]) };
        sign(&checkpoint, &stolen).open(std::slice::from_ref(stolen[0].cosigner.verifier())).unwrap()
    };
    Evidence::of_notes(&note(signers[0], 1), &note(signers[1], 2)).unwrap()
}

fn origin(stage: &Stage) -> String {
    stage.cluster.checkpoint(1, "default").origin
}

async fn status(stage: &Stage, node: u64) -> quorate_client::Status {
    stage.confined_to(node, "status").status().await.remove(0).1.unwrap()
}

/// Convicts a leader that keeps running, because the proxy on its peer port suppresses the evidence. Returns the time from the
/// submission to one follower until a client of the old leader has a write certified by the two others.
async fn convict_the_leader() -> (Scene, Client, Duration) {
    let mut scene = Scene::set(LIAR, Lie::None, 0, |text| text);
    scene.stage.cluster.start_node(CULPRIT);
    let stage = &scene.stage;
    stage.cluster.wait_ready();
    operate(&stage.cluster, &["member", "transfer", "3"]);
    let writer = stage.honest("writer");
    let ledger = writer.ledger("default");
    put(&ledger, "before", "committed").await;
    assert_eq!(stage.cluster.leader(&writer).await, CULPRIT);
    let evidence = contradiction(stage, &origin(stage), [CULPRIT; 2]);

    let start = now();
    let responses = stage.confined_to(1, "accuser").submit_evidence(&evidence).await;
    assert_eq!(responses[0].1.as_ref().unwrap(), &[NodeId::new(CULPRIT)]);
    loop {
        let written = ledger.commit(Transaction::new().put("after", "certified")).await.unwrap();
        if written.checkpoint.unwrap().cosigners().all(|(key, _)| !key.name().ends_with("/node/3")) {
            return (scene, writer, now() - start);
        }
        assert!(now() - start < Duration::from_secs(30), "the convicted node still certifies writes");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_convicted_leader_is_replaced_and_gets_no_vote_after_a_restart() {
    let (mut scene, writer, _) = convict_the_leader().await;
    let stage = &mut scene.stage;
    assert_ne!(stage.cluster.leader(&writer).await, CULPRIT);
    assert_eq!(status(stage, 2).await.convicted_nodes, [CULPRIT], "the evidence is forwarded");
    let ledger = writer.ledger("default");
    assert_eq!(ledger.get("before", ReadOptions::new()).await.unwrap().value.unwrap().value, "committed");

    // Node 1 and the culprit would be a majority, and no peer can remind node 1 of the conviction.
    stage.cluster.kill(2);
    stage.cluster.kill(1);
    stage.cluster.start_node(1);
    let refused = ledger.commit(Transaction::new().put("k", "v").timeout(Duration::from_secs(5))).await;
    assert!(matches!(refused, Err(Error::Unavailable { .. })), "{refused:?}");
    assert_eq!(status(stage, 1).await.convicted_nodes, [CULPRIT]);
    assert_eq!(status(stage, CULPRIT).await.fault, "", "the culprit was willing to vote");

    stage.cluster.start_node(2);
    put(&ledger, "k", "two nodes").await;
    operate(&stage.cluster, &["member", "remove", "3", "--wait", "30s"]);
    // A new client follows the epochs from the first, which the culprit may have signed.
    put(&stage.honest("new").ledger("default"), "k", "removed").await;
    assert!(status(stage, 1).await.convicted_nodes.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a benchmark: docs/reliability.md has the command"]
async fn time_from_evidence_to_a_certified_write() {
    let mut times = Vec::new();
    for _ in 0..9 {
        times.push(convict_the_leader().await.2);
    }
    times.sort();
    println!("evidence to certified write: median {:.2?}, maximum {:.2?} (target: 5 s)", times[4], times[8]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_proof_of_guilt_in_this_cluster_convicts() {
    let mut stage = Stage::start(LIAR);
    put(&stage.honest("writer").ledger("default"), "k", "v").await;
    let shell = Shell::of(&stage.cluster);
    let submit = |json: String| {
        fs::write(shell.dir().join("evidence.json"), json).unwrap();
        shell.run(["evidence", "submit", "evidence.json"])
    };
    let disagreement = contradiction(&stage, &origin(&stage), [2, 3]).to_json();
    let fork = contradiction(&stage, &origin(&stage), [CULPRIT; 2]).to_json();
    assert_eq!(submit(disagreement.clone()).stdout.matches("no node is convicted").count(), 3);
    for invalid in [
        disagreement.replace("disagreement", "fork"),
        fork.replace("\\n7\\n", "\\n8\\n"),
        contradiction(&stage, "other.example/0a1b2c3d/default", [CULPRIT; 2]).to_json(),
    ] {
        let ran = submit(invalid);
        assert_eq!(ran.code, 10, "{}{}", ran.stdout, ran.stderr);
    }
    assert!(status(&stage, 1).await.convicted_nodes.is_empty());
    assert!(evidence_of(&stage.cluster.path().join("node-1")).is_empty());

    // A node that is down learns of the conviction when it returns.
    stage.cluster.kill(CULPRIT);
    assert_eq!(submit(fork).stdout.matches("convicted node 3").count(), 2);
    stage.cluster.start_node(CULPRIT);
    stage.cluster.wait_unready(CULPRIT, "this node is convicted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_submits_what_it_finds_and_stops_counting_the_key() {
    let stage = Stage::start(LIAR);
    let writer = stage.honest("writer").ledger("default");
    let index = LogIndex::new(put(&writer, "k", "before").await);
    let size = TreeSize::new(believe(&stage.honest("victim")).await);
    // This liar signs true checkpoints with the keys of nodes 2 and 3 only.
    let by_two = stage.lie(Lie::RemovedCosigner, &[2, CULPRIT]);
    let receipt = stage.deceived(&by_two, "receipt").ledger("default").receipt_for(index).await.unwrap();

    let forger = stage.lie(Lie::ForgedRoot, &[CULPRIT]);
    let captive = stage.deceived(&forger, "victim").ledger("default");
    assert!(captive.get("k", ReadOptions::new()).await.unwrap_err().evidence().is_some());
    // Only the trust store knows of the conviction so far.
    let is_refused = async |trust: &str| {
        let read = stage.deceived(&by_two, trust).ledger("default").get("k", ReadOptions::new()).await;
        read.is_err_and(|error| error.is_untrusted())
    };
    assert!(is_refused("victim").await);
    assert!(!is_refused("bystander").await);

    // The evidence is submitted as soon as the client reaches an honest node.
    put(&stage.honest("victim").ledger("default"), "k", "during").await;
    stage.cluster.wait_unready(CULPRIT, "this node is convicted");
    put(&writer, "k", "after").await;
    let informed = stage.honest("bystander").ledger("default");
    informed.checkpoint(CheckpointOptions::at_size(size)).await.unwrap();
    assert!(is_refused("bystander").await);

    // A client that reaches the other nodes fetches the missing cosignature from them.
    let endpoints = [by_two.address, stage.cluster.nodes[&1].client];
    let client = stage.client(&endpoints, stage.cluster.policy(), "bystander");
    client.ledger("default").get("k", ReadOptions::new()).await.unwrap();

    let shell = Shell::of(&stage.cluster).with("QUORATE_TRUST_DIR", stage.folder("victim"));
    fs::write(shell.dir().join("receipt"), receipt.to_string()).unwrap();
    let verified = shell.run(["verify", "--receipt", "receipt"]);
    assert_eq!(verified.code, 0, "{}", verified.stderr);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_auditor_submits_what_it_finds() {
    let stage = Stage::start(LIAR);
    operate(&stage.cluster, &["member", "transfer", "3"]);
    put(&stage.honest("writer").ledger("default"), "k", "v").await;
    believe(&stage.honest("auditor")).await;
    let forger = stage.lie(Lie::ForgedRoot, &[CULPRIT]);
    let shell = Shell::of(&stage.cluster).with("QUORATE_TRUST_DIR", stage.folder("auditor"));
    let ran = shell.run([
        "audit",
        "--dir",
        "audit",
        "--once",
        "--endpoints",
        &format!("https://{}", forger.address),
    ]);
    assert_eq!(ran.code, 10, "{}", ran.stderr);
    stage.cluster.wait_unready(CULPRIT, "this node is convicted");
    put(&stage.honest("writer").ledger("default"), "k", "after").await;
    assert_eq!(status(&stage, CULPRIT).await.role, "stopped");
}
