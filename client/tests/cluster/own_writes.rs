//! A client sees its own certified writes, whichever replica answers.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use futures::TryStreamExt as _;
use futures::future::try_join;
use quorate_client::{Committed, Distrust, Error, Ledger, LogIndex, LogRecord, ReadOptions, Transaction};
use quorate_proto::v1;

use crate::support::{Cluster, client};

/// Two writes that began with the same trusted checkpoint. That of the second stays unlinked.
async fn two_at_once(cluster: &Cluster, ledger: &Ledger) -> (Committed, Committed) {
    cluster.nodes.iter().for_each(|node| node.state().withholds_proofs = true);
    ledger.commit(Transaction::new().put("before", "0")).await.unwrap();
    let put = |key| ledger.commit(Transaction::new().put(key, "1"));
    let (first, last) = try_join(put("a"), put("b")).await.unwrap();
    assert!(first.size < last.size, "the first goes as a call, the second has to open a stream");
    (first, last)
}

/// Every other request for a checkpoint is answered as of the first write. The log must still end with the last.
async fn check_the_log(cluster: &Cluster, ledger: &Ledger, first: &Committed, last: &Committed) {
    let behind = cluster
        .with(|ledger| ledger.checkpoint_proof(first.size.get(), last.size.get(), &[1, 2, 3], 2_000_000_000));
    let times = Arc::new(AtomicUsize::new(0));
    for node in &cluster.nodes {
        let (behind, times) = (behind.clone(), Arc::clone(&times));
        let alter = move |answer: &mut v1::GetCheckpointResponse| {
            if times.fetch_add(1, Ordering::Relaxed) % 2 == 0 {
                answer.checkpoint = Some(behind.clone());
            }
        };
        node.alter(|alterations| alterations.checkpoint = Some(Arc::new(alter)));
    }
    let log: Vec<LogRecord> = ledger.transactions(LogIndex::new(0), None, false).try_collect().await.unwrap();
    assert_eq!(u64::try_from(log.len()).unwrap(), last.size.get());
    assert_eq!(ledger.inclusion_proof(last.index, None).await.unwrap().index, last.index);
}

#[tokio::test]
async fn a_replica_that_is_a_moment_behind_hides_no_write_from_its_author() {
    let cluster = Cluster::start().await;
    let ledger = client(&cluster.all()).ledger("default");
    let first = ledger.commit(Transaction::new().put("a", "1")).await.unwrap();
    let last = ledger.commit(Transaction::new().put("b", "2")).await.unwrap();
    check_the_log(&cluster, &ledger, &first, &last).await;
}

#[tokio::test]
async fn nor_one_that_was_made_at_the_same_time_as_another() {
    let cluster = Cluster::start().await;
    let ledger = client(&cluster.all()).ledger("default");
    let (first, last) = two_at_once(&cluster, &ledger).await;
    check_the_log(&cluster, &ledger, &first, &last).await;
}

/// Makes two writes at once, and has all replicas show the ledger without the second. Returns the check that a read
/// is not believed then.
pub(crate) async fn hide_a_write(cluster: &Cluster, ledger: &Ledger) -> impl AsyncFn() {
    let (model, states) = (Arc::clone(&cluster.model), Arc::new(Mutex::new(Vec::new())));
    let after_each_call = Arc::clone(&states);
    let keep = move |_: &mut v1::CommitResponse| {
        after_each_call.lock().unwrap().push(model.lock().unwrap().clone());
    };
    cluster.nodes[0].alter(|alterations| alterations.commit = Some(Arc::new(keep)));
    let (first, last) = two_at_once(cluster, ledger).await;
    *cluster.model.lock().unwrap() = states.lock().unwrap()[1].clone();
    async move || {
        let read = ledger.get("b", ReadOptions::new()).await.map(|read| read.state);
        let Err(Error::Untrusted { what, .. }) = read else { panic!("{read:?}") };
        let Distrust::OlderThanTrusted { trusted, got } = *what else { panic!("{what}") };
        assert_eq!((trusted, got), (last.size, first.size));
    }
}

#[tokio::test]
async fn a_read_that_lacks_the_later_of_two_concurrent_writes_is_not_believed() {
    let cluster = Cluster::start().await;
    let ledger = client(&cluster.all()).ledger("default");
    let is_noticed = hide_a_write(&cluster, &ledger).await;
    is_noticed().await;
}
