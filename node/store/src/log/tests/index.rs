//! Indexes of segments: a start reads no more of an old segment than its head, and a wrong index is never used.

use std::path::{Path, PathBuf};

use futures::executor::block_on;
use tempfile::TempDir;

use super::{Files, IDENTITY, all, append, entries, id, indexed, put};
use crate::log::{LogEntry, LogFault, LogStore};

fn open(files: &Files) -> Result<(TempDir, LogStore), LogFault> {
    files.open_with(indexed())
}

/// A closed store with these entries and some records, in several segments.
fn written(entries: &[LogEntry]) -> Files {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    LogStore::create(&path, IDENTITY).unwrap();
    let store = LogStore::open(&path, IDENTITY, indexed()).unwrap();
    for group in entries.chunks(10) {
        append(&store, group.to_vec());
        put(&store, "signed", &group[0].id.index.to_string());
        block_on(store.seal());
    }
    drop(store);
    // The floor would otherwise repair the last writes.
    drop(LogStore::open(&path, IDENTITY, indexed()).unwrap());
    Files::of(&path)
}

fn indexes(files: &Files) -> Vec<PathBuf> {
    files.0.keys().filter(|name| name.starts_with("indexes")).cloned().collect()
}

fn with_a_flipped_entry(files: &Files, segment: &Path) -> Files {
    files.with(segment, |bytes| {
        let at = bytes.windows(5).position(|bytes| bytes == b"1/11;").unwrap();
        bytes[at] ^= 1;
    })
}

#[test]
fn damage_that_a_start_skips_is_found_by_reads_and_scrubs() {
    let files = written(&entries(1, 0..60));
    let (_dir, store) = open(&with_a_flipped_entry(&files, &files.segments()[1])).unwrap();
    assert!(store.skipped_segments());
    assert_eq!(store.read(12, 60, usize::MAX).unwrap(), entries(1, 12..60));
    assert!(store.read(0, 60, usize::MAX).unwrap_err().is_damage());
    assert!(store.scrub(&mut |_| Ok(())).unwrap_err().is_damage());
}

#[test]
fn the_newest_two_segments_are_always_read() {
    let files = written(&entries(1, 0..20));
    let segments = files.segments();
    assert!(open(&with_a_flipped_entry(&files, &segments[segments.len() - 2])).unwrap_err().is_damage());
}

#[test]
fn a_segment_that_is_missing_or_has_another_length_is_refused_despite_its_index() {
    let files = written(&entries(1, 0..60));
    for name in &files.segments()[..3] {
        let (shorter, longer) =
            (files.with(name, |bytes| _ = bytes.pop()), files.with(name, |bytes| bytes.push(0)));
        for damaged in [files.without(name), shorter, longer] {
            assert!(open(&damaged).unwrap_err().is_damage());
        }
    }
}

#[test]
fn an_index_that_is_lost_damaged_or_of_another_segment_is_not_used() {
    let (mut files, mut others) = (written(&entries(1, 0..60)), written(&entries(2, 0..60)));
    let names = indexes(&files);
    let name = &names[1];
    let mut wrong = vec![files.without(name), files.with(name, Vec::clear)];
    wrong.extend((0..files.bytes(name).len()).step_by(47).map(|at| files.with(name, |bytes| bytes[at] ^= 1)));
    for other in [others.bytes(name).clone(), files.bytes(&names[2]).clone()] {
        wrong.push(files.with(name, |bytes| *bytes = other));
    }
    for files in wrong {
        assert_eq!(all(&open(&files).unwrap().1), entries(1, 0..60));
        assert!(open(&with_a_flipped_entry(&files, &files.segments()[1])).is_err(), "the segment is read");
    }
}

#[test]
fn indexes_go_with_their_segments_even_if_an_older_release_removes_those() {
    let mut before = written(&entries(1, 0..60));
    let (dir, store) = open(&before).unwrap();
    store.purge(id(1, 29)).unwrap();
    drop(store);
    let after = Files::of(dir.path());
    let stems = |names: Vec<PathBuf>| names.iter().map(|name| name.file_stem().unwrap().to_owned()).collect();
    let (segments, indexed): (Vec<_>, Vec<_>) = (stems(after.segments()), stems(indexes(&after)));
    assert!(!after.0.contains_key(&before.segments()[0]));
    assert_eq!(indexed, segments[..segments.len() - 1]);

    let (mut left_behind, oldest) = (after.clone(), indexes(&before).remove(0));
    left_behind.0.insert(oldest.clone(), before.bytes(&oldest).clone());
    let (dir, store) = open(&left_behind).unwrap();
    assert_eq!(all(&store), entries(1, 30..60));
    assert_eq!(indexes(&Files::of(dir.path())), indexes(&after));
}
