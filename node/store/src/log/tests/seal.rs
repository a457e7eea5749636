//! Nothing is left of purged and truncated entries once the segments that were sealed are gone.

use futures::executor::block_on;

use super::{all, append, create, entries, id, open, put};
use crate::{
    log::{LogEntry, Payload},
    state::testing::files_with,
};

#[test]
fn purged_and_truncated_entries_are_destroyed_and_nothing_else() {
    let dir = tempfile::tempdir().unwrap();
    let store = create(&dir);
    let of = |index, text: &'static str| LogEntry { id: id(1, index), payload: Payload::Block(text.into()) };
    append(&store, entries(1, 0..5));
    append(&store, vec![of(5, "this was purged"), of(6, "this came later"), of(7, "this was truncated")]);
    put(&store, "record", "this record stays");
    block_on(store.truncate_after(Some(id(1, 6)))).unwrap();
    store.purge(id(1, 5)).unwrap();
    let sealed = block_on(store.seal());
    append(&store, vec![of(7, "this stays")]);
    let found = |text: &str| !files_with(dir.path(), text.as_bytes()).is_empty();
    assert!(found("this was purged") && found("this was truncated"), "the search finds nothing");
    assert_eq!((store.last_in(sealed), store.has_files(sealed).unwrap()), (Some(6), true));

    store.purge(id(1, 6)).unwrap();
    assert_eq!(store.last_in(sealed), None);
    drop(store);
    assert!(!found("this was purged") && !found("this was truncated"));
    let store = open(&dir.path().join("log")).unwrap();
    assert!(!store.has_files(sealed).unwrap());
    assert_eq!(all(&store), [of(7, "this stays")]);
    assert_eq!(store.record(b"record").unwrap(), "this record stays");
}

#[test]
fn nothing_of_them_is_left_in_the_floor() {
    let dir = tempfile::tempdir().unwrap();
    let store = create(&dir);
    append(&store, vec![LogEntry { id: id(1, 0), payload: Payload::Block("a secret".into()) }]);
    assert_eq!(files_with(dir.path(), b"a secret").len(), 2, "the segment and the floor");
    store.purge(id(1, 0)).unwrap();
    drop(store);
    assert!(files_with(dir.path(), b"a secret").is_empty());
}

#[test]
fn sealed_segments_whose_entries_are_all_truncated_go_without_a_purge() {
    let dir = tempfile::tempdir().unwrap();
    let store = create(&dir);
    append(&store, entries(1, 0..5));
    let sealed = block_on(store.seal());
    block_on(store.truncate_after(None)).unwrap();
    drop(store);
    assert!(!open(&dir.path().join("log")).unwrap().has_files(sealed).unwrap());
}
