//! While many ledgers are written, nodes sign only the checkpoints that are asked for. Every call still gets a current one.

use std::time::Duration;

use futures::{StreamExt as _, future::join_all};
use quorate_client::{
    CheckpointOptions, Client, Delivery, LogIndex, ReadOptions, Transaction, TreeSize, Wait,
};
use quorate_tests::{audit, cluster::Cluster, shell::Shell};

const LEDGERS: usize = 12;

fn name(number: usize) -> String {
    format!("team-{number}")
}

/// A cluster that defers every signature that it can, however slow the machine is.
async fn deferring() -> (Cluster, Client) {
    let cluster = Cluster::start_with(3, |text| text.replace("[limits]\n", "[limits]\neager_ledgers = 0\n"));
    let client = cluster.client("writer");
    for number in 0..LEDGERS {
        client.create_ledger(&name(number)).await.unwrap();
    }
    (cluster, client)
}

/// Commits one write to each ledger without asking for signatures, and returns their sizes.
async fn write(client: &Client, value: &str) -> Vec<u64> {
    let one = async |number| {
        let transaction = Transaction::new().put("key", value.to_owned()).wait(Wait::Committed);
        // The commit leaf follows the transaction.
        client.ledger(name(number)).commit(transaction).await.unwrap().index.get() + 2
    };
    join_all((0..LEDGERS).map(one)).await
}

async fn wait_until_certified(client: &Client) {
    let is_certified = async || {
        let statuses = client.status().await.into_iter().filter_map(|(_, status)| status.ok());
        statuses.flat_map(|status| status.ledgers).all(|ledger| ledger.certified_size == ledger.size)
    };
    let certified = async {
        while !is_certified().await {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), certified)
        .await
        .expect("idle ledgers are certified unasked");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_get_the_checkpoints_that_were_not_signed_in_advance() {
    let (mut cluster, client) = deferring().await;
    let mut feed = client.ledger(name(0)).subscribe(LogIndex::new(0)).stream();
    let old = write(&client, "old").await;
    write(&client, "skipped").await;
    let new = write(&client, "new").await;
    for id in 1..=3 {
        let (reader, number) = (cluster.client_of(id), usize::try_from(id).unwrap());
        let read = reader.ledger(name(number)).get("key", ReadOptions::new()).await.unwrap();
        assert_eq!(read.value.unwrap().value, "new");
        // The read has brought the node up to date.
        assert_eq!(cluster.checkpoint(id, &name(number + 3)).size.get(), new[number + 3]);
        let ledger = reader.ledger(name(number + 6));
        let latest = ledger.checkpoint(CheckpointOptions::latest()).await.unwrap();
        assert_eq!(latest.checkpoint().size.get(), new[number + 6]);
        ledger.checkpoint(CheckpointOptions::at_size(TreeSize::new(old[number + 6]))).await.unwrap();
        let by_all = ledger.get("key", ReadOptions::new().min_cosigners(3)).await.unwrap();
        assert_eq!(by_all.value.unwrap().value, "new");
        assert!(cluster.metric(id, &["quorate_signer_deferred_total"]) > 0);
    }
    while !matches!(feed.next().await.unwrap().unwrap(), Delivery::Transaction(one) if one.index.get() + 2 == new[0])
    {
    }

    // The restarted node signs old sizes late, and none may contradict what it signed before.
    let follower = cluster.leader(&client).await % 3 + 1;
    cluster.kill(follower);
    write(&client, "while it is down").await;
    client.ledger(name(1)).commit(Transaction::new().put("key", "certified")).await.unwrap();
    cluster.start_node(follower);
    cluster.wait_ready();
    write(&client, "last").await;
    client.ledger(name(2)).commit(Transaction::new().put("key", "by all").min_cosigners(3)).await.unwrap();
    wait_until_certified(&client).await;
    audit::replicas(&cluster, &client, &name(7)).await;
    assert_eq!(cluster.metric_of_all(&["quorate_evidence"]), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_has_its_heads_signed() {
    let mut cluster = Cluster::start_with(3, |text| {
        quorate_tests::cluster::small_logs(text).replace("[limits]\n", "[limits]\neager_ledgers = 0\n")
    });
    let client = cluster.client("writer");
    for number in 0..LEDGERS {
        client.create_ledger(&name(number)).await.unwrap();
    }
    let follower = cluster.leader(&client).await % 3 + 1;
    cluster.kill(follower);
    for round in 0..60 {
        write(&client, &round.to_string()).await;
    }
    cluster.start_node(follower);
    cluster.wait_ready();
    audit::replicas(&cluster, &client, &name(7)).await;
    assert!(cluster.metric(follower, &["quorate_snapshots_installed_total"]) > 0);
    assert_eq!(cluster.metric_of_all(&["quorate_snapshots_uncertified_total"]), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_time_whose_checkpoint_was_never_signed_gets_the_next_one() {
    let (mut cluster, client) = deferring().await;
    let ledger = client.ledger(name(0));
    let put = async |wait| ledger.commit(Transaction::new().put("key", "value").wait(wait)).await.unwrap();
    let skipped = put(Wait::Committed).await.index.get() + 2;
    let time = Shell::of(&cluster).script("date -u +%FT%T.%6NZ").stdout;
    // The checkpoint just before a requested one may be signed too.
    for _ in 0..3 {
        put(Wait::Committed).await;
    }
    let requested = put(Wait::Certified).await.size.get();
    put(Wait::Certified).await;
    wait_until_certified(&client).await;
    // A restart discards deferred statements, as waiting for 30 s would.
    (1..=3).for_each(|id| assert_eq!(cluster.terminate(id), Some(0)));
    cluster.start_all();

    let shell = Shell::of(&cluster);
    let ran = shell.run(["checkpoint", "-l", &name(0), "--at", time.trim(), "-o", "json"]);
    assert_eq!(ran.document()["size_at"], skipped.to_string());
    let next: u64 = ran.document()["size"].as_str().unwrap().parse().unwrap();
    assert!(skipped < next && next <= requested, "{ran:?}");
    assert!(ran.stderr.contains("also covers later writes"), "{ran:?}");
    let exact = shell.run(["checkpoint", "-l", &name(0), "--size", &skipped.to_string(), "--timeout", "6s"]);
    assert!(exact.stderr.contains("the next certified checkpoint has size"), "{exact:?}");
}
