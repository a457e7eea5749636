//! Gets that share a call end as they would alone, on real nodes.

use futures::future::{join_all, try_join_all};
use quorate_client::{Bytes, Ledger, ReadOptions, Transaction};
use quorate_tests::cluster::Cluster;

const CALLERS: u32 = 32;
const ROUNDS: u32 = 20;

async fn value(ledger: &Ledger, key: &str) -> Option<Bytes> {
    ledger.get(key, ReadOptions::new()).await.unwrap().value.map(|value| value.value)
}

fn shared_calls(cluster: &Cluster) -> u64 {
    cluster.metric_of_all(&["quorate_calls_total", "\"GetMany\""])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_sees_the_write_that_was_acknowledged_before_it_began() {
    let cluster = Cluster::start(3);
    // The other client knows nothing of the writes, so nothing but the cluster keeps it from an older answer.
    let (author, other) =
        (cluster.client("author").ledger("default"), cluster.client("other").ledger("default"));
    let callers = (0..CALLERS).map(|caller| {
        let (author, other, key) = (author.clone(), other.clone(), format!("key/{caller}"));
        tokio::spawn(async move {
            for round in 0..ROUNDS {
                let written = format!("{round} of {caller}");
                author.commit(Transaction::new().put(key.clone(), written.clone())).await.unwrap();
                for read in join_all([&other, &author].map(|ledger| value(ledger, &key))).await {
                    assert_eq!(read.unwrap(), written);
                }
            }
        })
    });
    try_join_all(callers).await.unwrap();
    assert!(shared_calls(&cluster) > 0, "no call was shared");
}

#[tokio::test]
async fn values_that_do_not_fit_into_one_answer_are_read_one_by_one() {
    let cluster = Cluster::start(1);
    let ledger = cluster.client("trust").ledger("default");
    let (keys, large): (Vec<_>, _) = ((0..12).map(|n| format!("large/{n}")).collect(), vec![7; 4 << 20]);
    for key in &keys {
        ledger.commit(Transaction::new().put(key.clone(), large.clone())).await.unwrap();
    }
    assert_eq!(value(&ledger, "nothing, which is small").await, None);
    for read in join_all(keys.iter().map(|key| value(&ledger, key))).await {
        assert!(read.unwrap() == large);
    }
    assert_eq!(shared_calls(&cluster), 1);
}
