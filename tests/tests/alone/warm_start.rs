//! A node fills the cache of its state tree after a start, so that writers do not have to wait for the disk key by key.

use quorate_client::Transaction;
use quorate_tests::{clock::wait_until, cluster::Cluster};

const KEYS: u64 = 10_000;

#[tokio::test(flavor = "multi_thread")]
async fn the_cache_is_filled_without_a_request() {
    let mut cluster = Cluster::start(1);
    let ledger = cluster.client("trust").ledger("default");
    for first in (0..KEYS).step_by(500) {
        let puts = (first..first + 500).fold(Transaction::new(), |puts, key| puts.put(key.to_string(), "v"));
        ledger.commit(puts).await.unwrap();
    }
    // After a crash, applying the log again would fill it.
    assert_eq!(cluster.terminate(1), Some(0));
    cluster.start_node(1);
    cluster.wait_ready();
    let cached = || cluster.metric(1, &["quorate_state_cache_bytes"]);
    wait_until("the cache holds as much as a hash for each key", || cached() >= KEYS * 32);
}
