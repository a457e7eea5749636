//! Old segments leave the system's cache, and at last the disk.

use std::fs;

use bytes::Bytes;
use futures::executor::block_on;

use super::{IDENTITY, all, append, id, open};
use crate::{
    log::{LogConfig, LogEntry, LogStore, Payload, segment::Folder},
    removal::tests::wait_until_cut,
    state::testing::cache::read_from_disk,
};

#[test]
fn older_segments_are_read_from_the_disk() {
    const BYTES: usize = 64 << 10;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    LogStore::create(&path, IDENTITY).unwrap();
    // No segment gets full: the next one would begin while the test goes on.
    let store = LogStore::open(&path, IDENTITY, LogConfig::default()).unwrap();
    let filling = |index| LogEntry { id: id(1, index), payload: Payload::Block(Bytes::from(vec![7; BYTES])) };
    let entries: Vec<_> = (0..4).map(filling).collect();
    for entry in &entries {
        append(&store, vec![entry.clone()]);
        block_on(store.seal());
    }
    drop(store);
    let folder = Folder::of_store(&path);
    assert_eq!(folder.numbers().unwrap(), [1, 2, 3, 4, 5]);
    for segment in 1..=3 {
        let read = read_from_disk(|| drop(fs::read(folder.path_of(segment)).unwrap()));
        assert!(read.is_none_or(|read| read >= BYTES as u64), "segment {segment}: {read:?}");
    }
    assert_eq!(all(&open(&path).unwrap()), entries);
}

#[test]
fn a_segment_that_is_cut_away_under_a_scrub_is_no_damage() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    LogStore::create(&path, IDENTITY).unwrap();
    let store = LogStore::open(&path, IDENTITY, LogConfig::default()).unwrap();
    let filling =
        |index| LogEntry { id: id(1, index), payload: Payload::Block(Bytes::from(vec![7; 1 << 20])) };
    append(&store, (0..8).map(filling).collect());
    block_on(store.seal());
    let mut first = fs::File::open(Folder::of_store(&path).path_of(1)).ok();
    let mut step = |_| {
        if let Some(first) = first.take() {
            store.purge(id(1, 7)).unwrap();
            wait_until_cut(&first);
        }
        Ok(())
    };
    store.scrub(&mut step).unwrap();
    assert!(first.is_none());
}
