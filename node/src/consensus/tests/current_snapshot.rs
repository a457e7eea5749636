//! The current snapshot is certified, and the log behind it stays as long as a follower may need it.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};

use futures::{FutureExt as _, future};

use super::toy::{Certifying, Toy, ToyState};
use crate::{
    consensus::{
        ConsensusConfig, Position, ReplicatedState, SnapshotSettings, snapshot_current::CurrentSnapshot,
        snapshot_send::supervise,
    },
    store::log::LogId,
    throttle::Load,
};

fn snapshots(dir: &Path, kept: Duration) -> (Arc<Toy>, CurrentSnapshot) {
    let toy = Arc::new(Toy::new(dir, ToyState::default(), true));
    let state: Arc<dyn ReplicatedState> = Arc::<Toy>::clone(&toy);
    let mut settings = ConsensusConfig::new([7; 16], 1).snapshot;
    settings.kept = kept;
    (toy, CurrentSnapshot::new(state, settings, Load::none(), |_| 0))
}

fn copies(dir: &Path) -> usize {
    let names = dir.read_dir().unwrap().map(|entry| entry.unwrap().file_name());
    names.filter(|name| name.to_str().unwrap().starts_with("snapshot-")).count()
}

/// Files are removed on a thread of their own.
async fn only(dir: &Path, count: usize) {
    for _ in 0..2_000 {
        if copies(dir) == count {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("{} copies, and there should be {count}", copies(dir));
}

/// A large state is copied and hashed for many seconds. What is purged meanwhile is what the follower needs next.
#[tokio::test]
async fn a_snapshot_that_is_fetched_is_not_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let (toy, current) = snapshots(dir.path(), Duration::ZERO);
    assert!(!current.holds_log());
    let transfer = current.get(None).await.unwrap();
    thread::sleep(Duration::from_millis(5));
    assert!(current.holds_log(), "its receiver checks it");
    let kept = current.renew().await.unwrap();
    assert!(Arc::ptr_eq(&kept, transfer.snapshot()));
    drop(transfer);
    thread::sleep(Duration::from_millis(5));
    assert!(!current.holds_log(), "nobody needs it any more");
    assert!(!Arc::ptr_eq(&kept, &current.renew().await.unwrap()));
    assert_eq!(toy.snapshots.load(Ordering::Relaxed), 3);
}

/// A transfer that was cut is begun again a moment later.
#[tokio::test]
async fn a_snapshot_is_kept_for_a_while_after_its_transfer_has_ended() {
    let dir = tempfile::tempdir().unwrap();
    let (_toy, current) = snapshots(dir.path(), Duration::from_secs(60));
    drop(current.get(None).await.unwrap());
    assert!(current.holds_log());
    // One that nobody fetches holds nothing.
    let (_toy, current) = snapshots(dir.path(), Duration::from_secs(60));
    current.renew().await.unwrap();
    assert!(!current.holds_log());
}

/// Otherwise the disk of a node that is restarted now and then could fill up.
#[tokio::test]
async fn the_log_that_a_snapshot_holds_is_bounded_over_all_runs() {
    let dir = tempfile::tempdir().unwrap();
    let written = Arc::new(AtomicU64::new(0));
    let start = || {
        let position = Position { last: Some(LogId { term: 1, index: 9 }), membership: None };
        let toy = Toy::new(dir.path(), ToyState { position, ..ToyState::default() }, true);
        let settings =
            SnapshotSettings { held_log_bytes: 1_000, ..ConsensusConfig::new([7; 16], 1).snapshot };
        let written = Arc::clone(&written);
        let load = Load::new(move || written.load(Ordering::Relaxed));
        // The log has 16 entries of 100 bytes.
        CurrentSnapshot::new(Arc::new(toy), settings, load, |index| (16 - index) * 100)
    };
    start().renew().await.unwrap();
    let current = start();
    let transfer = current.get(None).await.unwrap();
    written.store(399, Ordering::Relaxed);
    assert!(current.holds_log());
    written.store(400, Ordering::Relaxed);
    assert!(!current.holds_log());
    assert!(!Arc::ptr_eq(transfer.snapshot(), &current.renew().await.unwrap()));
    written.store(1_399, Ordering::Relaxed);
    assert!(!current.is_large());
    written.store(1_400, Ordering::Relaxed);
    assert!(current.is_large());
}

/// What only this node has is of no use to anybody; what a majority signed before stays.
#[tokio::test]
async fn what_nobody_certifies_does_not_take_the_place_of_what_a_majority_signed() {
    let dir = tempfile::tempdir().unwrap();
    let (toy, current) = snapshots(dir.path(), Duration::ZERO);
    let first = current.renew().await.unwrap();
    toy.certifying.send_replace(Certifying::Never);
    let refused = current.renew().await.unwrap_err().to_string();
    assert!(refused.contains("nobody signs"), "{refused}");
    let transfer = current.get(None).await.unwrap();
    assert!(Arc::ptr_eq(&first, transfer.snapshot()) && first.handle.dir().exists());
    drop(transfer);
    toy.certifying.send_replace(Certifying::Later);
    let mut later = Box::pin(current.renew());
    assert!(later.as_mut().now_or_never().is_none());
    // Whoever wants one now gets the current one, and is not kept waiting.
    let transfer = current.get(None).await.unwrap();
    assert!(Arc::ptr_eq(&first, transfer.snapshot()));
    drop(transfer);
    thread::sleep(Duration::from_millis(5));
    toy.certifying.send_replace(Certifying::Now);
    let second = later.await.unwrap();
    assert!(!Arc::ptr_eq(&first, &second));
    let new = second.handle.dir().to_owned();
    drop(first);
    only(dir.path(), 1).await;
    // It is there after a start, and is the only one.
    drop((second, current));
    assert!(new.exists());
    let (_toy, current) = snapshots(dir.path(), Duration::ZERO);
    let transfer = current.get(None).await.unwrap();
    assert_eq!(
        (transfer.snapshot().handle.dir(), transfer.snapshot().handle.notes()),
        (&*new, &["a note".to_owned()][..])
    );
    assert_eq!(copies(dir.path()), 1);
}

/// One that is given up half-way leaves nothing.
#[tokio::test]
async fn a_snapshot_that_is_given_up_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    let (toy, current) = snapshots(dir.path(), Duration::ZERO);
    toy.certifying.send_replace(Certifying::Later);
    let mut making = Box::pin(current.renew());
    while copies(dir.path()) == 0 {
        assert!(making.as_mut().now_or_never().is_none());
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert!(making.as_mut().now_or_never().is_none());
    drop(making);
    only(dir.path(), 0).await;
    assert!(!current.holds_log() && current.age().is_none());
}

/// Its files may hold erased values, so a slow follower must not keep them.
#[tokio::test]
async fn a_transfer_releases_a_replaced_snapshot_while_it_sends_and_while_it_awaits_the_response() {
    for reading in [future::pending().boxed(), future::ready(Ok(())).boxed()] {
        let dir = tempfile::tempdir().unwrap();
        let toy = Arc::new(Toy::new(dir.path(), ToyState::default(), true));
        let settings = SnapshotSettings { held_log_bytes: 0, ..ConsensusConfig::new([7; 16], 1).snapshot };
        let current = CurrentSnapshot::new(toy, settings, Load::none(), |_| 0);
        let (sending, hashing) = (current.get(None).await.unwrap(), current.get(None).await.unwrap());
        let call = tokio::spawn(supervise(2, sending, reading, Duration::from_secs(600)));
        tokio::task::yield_now().await;
        current.renew().await.unwrap();
        hashing.files().await.unwrap_err();
        drop(hashing);
        only(dir.path(), 1).await;
        assert!(!call.is_finished(), "the receiver may still respond");
    }
}
