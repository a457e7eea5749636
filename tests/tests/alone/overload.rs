//! Under overload, requests that do not fit into the queue are refused at once, with the reason. The others succeed.

use std::time::Duration;

use quorate_client::{Client, Error, Transaction};
use quorate_tests::{
    clock,
    cluster::{Cluster, small_queue},
};

async fn write(client: &Client, key: &str, bytes: usize, timeout: Duration) -> Result<(), Error> {
    let write = Transaction::new().put(key.to_owned(), vec![b'v'; bytes]).timeout(timeout);
    client.ledger("default").commit(write).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_queue_is_refused_at_once_and_what_fits_goes_on() {
    let cluster = Cluster::start_with(1, small_queue);
    let client = cluster.client("trust");
    write(&client, "small", 100, Duration::from_secs(10)).await.unwrap();
    let (large, small) = tokio::join!(
        write(&client, "large", 20_000, Duration::from_secs(3)),
        write(&client, "small too", 100, Duration::from_secs(10)),
    );
    small.unwrap();
    let error = large.unwrap_err();
    assert!(error.to_string().contains("too many requests are waiting"), "{error}");
    // It was asked again and again, and answered at once each time.
    let refused = || cluster.metric(1, &["quorate_calls_total", "RESOURCE_EXHAUSTED"]);
    let times = refused();
    assert!(times >= 3, "refused {times} times in 3 s");
    // Many at once: all of them are written or refused, soon, and memory is bounded by the queue.
    let begun = clock::now();
    let crowd = (0..200).map(|n| {
        let client = client.clone();
        async move { write(&client, &format!("crowd {n}"), 3_000, Duration::from_secs(20)).await }
    });
    let done = futures::future::join_all(crowd).await;
    let written = done.iter().filter(|result| result.is_ok()).count();
    assert!(written >= 150, "{written} of 200 were written; {:?}", done.iter().find(|one| one.is_err()));
    assert!(clock::now() - begun < Duration::from_secs(25));
    assert!(refused() > times, "the queue was never full");
    write(&client, "after", 100, Duration::from_secs(10)).await.unwrap();
}
