//! Whatever a crash or a power cut leaves is opened, holds what was acknowledged, and can be written on.

use std::{path::PathBuf, sync::mpsc};

use futures::executor::block_on;

use super::{Files, all, append, create, entries, entry, files, id, open, put};
use crate::log::Vote;

/// Opens them, writes on, and opens them again. Gives the index after the last entry that was found.
fn go_on(files: &Files, first: u64) -> u64 {
    let (dir, store) = files.open().unwrap();
    let end = store.bounds().last.unwrap().index + 1;
    append(&store, entries(2, end..end + 3));
    drop(store);
    assert_eq!(all(&open(dir.path()).unwrap()), [entries(1, first..end), entries(2, end..end + 3)].concat());
    end
}

/// Entries 0 to 2 are acknowledged; 3 and 4 are behind them in the first segment, 5 and 6 in the second. Also gives the
/// names of both, and how much of the first was acknowledged.
fn while_a_segment_begins() -> (Files, [PathBuf; 2], usize) {
    let dir = tempfile::tempdir().unwrap();
    let store = create(&dir);
    append(&store, entries(1, 0..3));
    let mut before = files(&dir);
    append(&store, entries(1, 3..5));
    block_on(store.seal());
    append(&store, entries(1, 5..7));
    let files = files(&dir).with("FLOOR", |floor| floor.clone_from(before.bytes("FLOOR")));
    let names: [PathBuf; 2] = files.segments().try_into().unwrap();
    let synced = before.bytes(&names[0]).len();
    (files, names, synced)
}

#[test]
fn a_segment_may_lack_any_part_of_its_unsynced_end_although_the_next_one_is_there() {
    let (mut files, [old, _], synced) = while_a_segment_begins();
    let lengths = synced..=files.bytes(&old).len();
    let mut ends: Vec<u64> =
        lengths.map(|length| go_on(&files.with(&old, |bytes| bytes.truncate(length)), 0)).collect();
    ends.dedup();
    assert_eq!(ends, [3, 4, 7]);
}

#[test]
fn a_new_segment_may_end_anywhere() {
    let (mut files, [_, new], _) = while_a_segment_begins();
    let lengths = 0..=files.bytes(&new).len();
    let mut ends: Vec<u64> =
        lengths.map(|length| go_on(&files.with(&new, |bytes| bytes.truncate(length)), 0)).collect();
    ends.dedup();
    assert_eq!(ends, [5, 6, 7]);
}

#[test]
fn what_lay_behind_a_hole_does_not_come_back() {
    let (files, [old, _], synced) = while_a_segment_begins();
    // A later page has reached the disk, an earlier one has not.
    let (dir, store) = files.with(&old, |bytes| bytes[synced..synced + 8].fill(0)).open().unwrap();
    // It ends exactly where entry 4 began.
    append(&store, vec![entry(1, 3)]);
    drop(store);
    assert_eq!(all(&open(dir.path()).unwrap()), entries(1, 0..4));
}

#[test]
fn any_number_of_purged_segments_may_be_left() {
    let dir = tempfile::tempdir().unwrap();
    let store = create(&dir);
    (0..100).for_each(|index| append(&store, vec![entry(1, index)]));
    block_on(store.seal());
    let mut before = files(&dir);
    store.purge(id(1, 89)).unwrap();
    drop(store);
    let mut left = files(&dir);
    let removed: Vec<_> = before.segments().into_iter().filter(|name| !left.0.contains_key(name)).collect();
    assert!(removed.len() > 3, "{removed:?}");
    for name in removed.into_iter().rev() {
        left.0.insert(name.clone(), before.bytes(&name).clone());
        assert_eq!(go_on(&left, 90), 100);
    }
}

#[test]
fn everything_is_synced_before_anybody_is_told() {
    let dir = tempfile::tempdir().unwrap();
    let (store, path) = (create(&dir), dir.path().join("log"));
    let left = || Files::after_a_power_cut(&path).open().unwrap();
    for index in 0..40 {
        let ((told, files), path) = (mpsc::channel(), path.clone());
        let done = Box::new(move || told.send(Files::after_a_power_cut(&path)).unwrap());
        store.append(vec![entry(1, index)], done).unwrap();
        assert_eq!(all(&files.recv().unwrap().open().unwrap().1), entries(1, 0..index + 1));
    }
    let vote = Vote { term: 2, node_id: 1, committed: false };
    block_on(store.save_vote(vote));
    assert_eq!(left().1.bounds().vote, Some(vote));
    put(&store, "signed", "this");
    assert_eq!(left().1.record(b"signed").unwrap(), "this");
    block_on(store.truncate_after(Some(id(1, 34)))).unwrap();
    assert_eq!(left().1.bounds().last, Some(id(1, 34)), "what was truncated has come back");
    store.save_committed(id(1, 30));
    assert_eq!(left().1.bounds().committed, None, "the power cut loses nothing");
    block_on(store.seal());
    assert_eq!(left().1.bounds().committed, Some(id(1, 30)));
}
