//! What `trail verify` finds in ledgers that are still on the nodes. The gateway's tests cover archives and the commands.

use quorate_admin::backup::Archives;
use quorate_admin::trail::verify;
use quorate_client::{PutOptions, ReadOptions, Transaction};
use quorate_keys::registry::{TRAIL_LINK, TRAIL_ROTATED};
use quorate_memory::MemoryCluster;
use quorate_trail::{Link, Trail, complete_rotations};

async fn problems(trail: &Trail) -> String {
    let ledgers = Box::pin(verify(trail, None, &Archives::default(), |_| {})).await.unwrap().ledgers;
    format!("{:?}", ledgers.iter().flat_map(|ledger| &ledger.problems).collect::<Vec<_>>())
}

async fn cut_over(cluster: &MemoryCluster) -> Trail {
    let first = cluster.ledger().await;
    first.append("app", ["early"]).await.unwrap();
    cluster.cut_over(first.name());
    Trail::open(&first).await.unwrap()
}

#[tokio::test]
async fn a_write_after_the_rotation_is_found_even_behind_a_new_link() {
    let cluster = MemoryCluster::new();
    let trail = cut_over(&cluster).await;
    assert_eq!(problems(&trail).await, "[Interrupted]");
    complete_rotations(&trail).await.unwrap();
    assert_eq!(problems(&trail).await, "[]");

    let first = &trail.members()[0].ledger;
    cluster.thaw(first.name(), "");
    assert_eq!(problems(&trail).await, "[Thawed]");
    first.append("app", ["late"]).await.unwrap();
    cluster.freeze(first.name(), "");
    let end = first.current_checkpoint(ReadOptions::new().linearizable()).await.unwrap();
    let link = Link::to(first.name(), end.checkpoint()).encode();
    trail
        .current()
        .commit(Transaction::new().put_reserved(TRAIL_LINK.root(), link, PutOptions::new()))
        .await
        .unwrap();
    assert_eq!(problems(&trail).await, "[Grown]");
}

#[tokio::test]
async fn a_completed_rotation_must_have_its_link() {
    let cluster = MemoryCluster::new();
    let trail = cut_over(&cluster).await;
    let mark = Transaction::new().put_reserved(TRAIL_ROTATED.key(trail.name()), "", PutOptions::new());
    trail.control().commit(mark).await.unwrap();
    assert_eq!(problems(&trail).await, format!("[Unlinked({:?})]", trail.current().name()));
}
