//! Whatever a leader accepts from a client can be replicated.

use quorate_client::Transaction;
use quorate_tests::cluster::Cluster;

const LIMIT: usize = 64 << 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_largest_request_commits_and_so_do_blocks_above_the_limit_for_clients() {
    let limited =
        |text: String| text.replace("message_bytes = 41943040", &format!("message_bytes = {LIMIT}"));
    let cluster = Cluster::start_with(3, limited);
    let ledger = cluster.client("trust").ledger("default");
    let put = async |bytes| ledger.commit(Transaction::new().put("key", vec![7; bytes])).await;
    let mut bytes = LIMIT;
    while let Err(error) = put(bytes).await {
        assert!(error.to_string().contains("limits.message_bytes"), "{bytes} bytes: {error}");
        bytes -= 8;
    }
    assert!((LIMIT - 512..LIMIT).contains(&bytes), "{bytes}");
    futures::future::try_join_all((0..16).map(|_| put(LIMIT - 512))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_retry_of_a_large_request_is_not_replicated_again() {
    let cluster = Cluster::start(1);
    let ledger = cluster.client("trust").ledger("default");
    let put =
        |byte| ledger.commit(Transaction::new().put("key", vec![byte; 3 << 20]).idempotency_key("large"));
    let last_entry = || cluster.metric(1, &["quorate_raft_last_log_index"]);
    put(1).await.unwrap();
    let before = last_entry();
    put(1).await.unwrap();
    assert!(put(2).await.unwrap_err().to_string().contains("idempotency"));
    assert!(before > 0 && last_entry() == before);
}
