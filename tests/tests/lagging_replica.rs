//! Commands that read a whole log must not miss acknowledged writes because the replica that serves them is behind.

use quorate_client::Transaction;
use quorate_tests::{
    cluster::Cluster,
    shell::Shell,
    strace::{self, Faulty},
};

use crate::access::done;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_and_a_listing_include_what_was_just_acknowledged() {
    if !strace::available() {
        return;
    }
    let cluster = Cluster::start(3);
    let client = cluster.client("writer");
    let leader = cluster.leader(&client).await;
    let slow = leader % 3 + 1;
    client.ledger("default").commit(Transaction::new().put("k", "v").min_cosigners(3)).await.unwrap();
    // Each has its own trust store, so that the reader cannot learn of a write from the writer.
    let shell_of = |id: u64| {
        Shell::of(&cluster)
            .with("QUORATE_ENDPOINTS", format!("https://{}", cluster.nodes[&id].client))
            .with("QUORATE_TRUST_DIR", cluster.path().join(format!("trust-{id}")))
    };
    let (writer, reader) = (shell_of(leader), shell_of(slow));
    std::fs::write(cluster.path().join("artifact"), "contents").unwrap();
    let _disk = Faulty::attach_to_log(&cluster, slow, "fdatasync", "delay_exit=1000000");

    done(writer.run(["put", "delays", "the next write"]));
    done(writer.run(["notarize", "artifact"]));
    let listed = done(reader.run(["list"])).stdout;
    assert!(listed.contains("artifact"), "{listed}");

    done(writer.run(["put", "delays", "the next write"]));
    done(writer.run(["ledger", "create", "newest"]));
    let backup = done(reader.run(["backup", "create", "--out", "backup", "-o", "json"])).document();
    assert!(backup["ledgers"].as_array().unwrap().iter().any(|copy| copy["ledger"] == "newest"), "{backup}");
}
