//! Erasing destroys contents, keeps who did it, and nothing else changes.

use std::{fs, path::PathBuf};

use quorate_core::{
    hash::sha256,
    position::{LogIndex, Revision},
};
use quorate_ledger::effects::Effects;

use super::super::{
    ErasedValue, StoredContent, load::read_applied, meta::AppliedRow, options::Table, rows, scrub::scrub,
};
use crate::state::testing::{Rig, START, block, default, erase, files_with, put, request};

fn index(effects: &Effects) -> LogIndex {
    effects.ledgers[0].first_index
}

fn is_present(content: &StoredContent) -> bool {
    matches!(content, StoredContent::Present(_))
}

#[test]
fn an_erased_value_names_its_erase_and_its_neighbours_stay() {
    let mut rig = Rig::founded();
    // Values of 9 KB: the contents are several rows.
    let writes = (0..6_u8).map(|n| put(&[b'k', n], &vec![n; 9_000]));
    let written = index(&rig.commit(writes));
    let by = index(&rig.commit([erase(&[b'k', 0], 1), erase(&[b'k', 3], 1), erase(&[b'k', 4], 1)]));
    let again = index(&rig.commit([erase(&[b'k', 3], 1)]));
    for reopened in [false, true] {
        if reopened {
            rig.close();
            rig.open();
        }
        let view = rig.ledger();
        for position in 0..6 {
            let content = view.content(written, position).unwrap();
            if [0, 3, 4].contains(&position) {
                assert_eq!(content, StoredContent::Erased { by }, "{position}");
            } else {
                assert!(is_present(&content), "{position}");
            }
        }
        assert_eq!(view.content(again, 0).unwrap(), StoredContent::Nothing);
        scrub(&rig.view()).unwrap();
    }
    assert_eq!(rig.ledger().revision_index(&[b'k', 3], Revision::FIRST).unwrap(), Some(written));
}

#[test]
fn an_old_view_does_not_bring_an_erased_value_back() {
    let rig = Rig::founded();
    let written = index(&rig.commit([put(b"k", b"v")]));
    let old = rig.ledger();
    assert!(is_present(&old.content(written, 0).unwrap()));
    let by = index(&rig.commit([erase(b"k", 1)]));
    assert_eq!(old.content(written, 0).unwrap(), StoredContent::Erased { by });
}

#[test]
fn what_a_block_writes_and_erases_is_never_stored() {
    let rig = Rig::founded();
    let requests = [
        request("default", "1", [put(b"k", b"a value that must not be found")]),
        request("default", "2", [erase(b"k", 1)]),
    ];
    let effects = rig.apply(&block(START, requests));
    let (written, by) = (index(&effects), index(&effects).next().unwrap());
    assert_eq!(rig.ledger().content(written, 0).unwrap(), StoredContent::Erased { by });
    scrub(&rig.view()).unwrap();
    // The log holds them.
    assert_eq!(rig.view().erased_here().unwrap(), (1, false));
}

/// Bytes that no compression changes.
fn secret(name: &str) -> Vec<u8> {
    [sha256(&[name.as_bytes()]), sha256(&[b"and more", name.as_bytes()])]
        .map(|hash| *hash.as_bytes())
        .concat()
}

#[test]
fn the_bytes_of_erased_values_are_destroyed_with_all_copies_and_no_others() {
    let mut rig = Rig::founded();
    let (first, second, third) = (secret("1"), secret("2"), secret("3"));
    rig.commit([put(b"a", &first), put(b"b", &second)]);
    rig.store().flush().unwrap();
    rig.commit([put(b"a", &third)]);
    rig.store().flush().unwrap();
    let by = rig.next_entry().index;
    rig.commit([erase(b"a", 1)]);
    // The list is of the same block as everything else after a crash.
    rig.crash();
    assert!(rig.store().erased(9).unwrap().is_empty());
    rig.commit([erase(b"a", 1)]);
    rig.store().flush().unwrap();
    rig.crash();
    assert!(!files_with(&rig.path(), &first).is_empty(), "the search finds nothing");

    let copy = rig.store().snapshot().unwrap();
    let erased = rig.store().erased(9).unwrap();
    assert_eq!(erased.iter().map(ErasedValue::entry).collect::<Vec<_>>(), [by]);
    let older = rig.store().rewrite_erased(&erased, &mut |_| Ok(())).unwrap();
    assert!(rig.store().has_older(&older).unwrap(), "there is a copy");
    fs::remove_dir_all(copy.path).unwrap();
    while rig.store().has_older(&older).unwrap() {
        std::thread::yield_now();
    }
    assert_eq!(files_with(&rig.path(), &first), [] as [PathBuf; 0]);
    assert!(!files_with(&rig.path(), &second).is_empty() && !files_with(&rig.path(), &third).is_empty());

    assert_eq!(rig.view().erased_here().unwrap(), (1, false));
    rig.store().forget_erased(&erased, &older).unwrap();
    assert_eq!(rig.view().erased_here().unwrap(), (0, false));
    scrub(&rig.view()).unwrap();
}

#[test]
fn a_value_that_the_log_holds_again_stays_on_the_list() {
    let rig = Rig::founded();
    let written = index(&rig.commit([put(b"a", b"1"), put(b"b", b"2")]));
    rig.commit([erase(b"a", 1)]);
    let erased = rig.store().erased(9).unwrap();
    let older = rig.store().rewrite_erased(&erased, &mut |_| Ok(())).unwrap();
    rig.view().list_repeated(99, &default(), written).unwrap();
    rig.store().forget_erased(&erased, &older).unwrap();
    let left = rig.store().erased(9).unwrap();
    assert_eq!(left.iter().map(ErasedValue::entry).collect::<Vec<_>>(), [99]);
}

#[test]
fn what_was_erased_under_a_release_without_a_list_is_found() {
    let mut rig = Rig::founded();
    rig.commit([put(b"a", b"1"), put(b"b", b"2")]);
    rig.commit([erase(b"a", 1), erase(b"b", 1)]);
    let listed = rig.store().erased(9).unwrap();
    // That release writes the row `applied` without the field, and no list.
    let view = rig.view();
    let mut batch = view.database.batch(0);
    listed.iter().for_each(|value| batch.delete(Table::Meta, &value.row).unwrap());
    let row = AppliedRow { lists_erased: false, ..read_applied(&view.database).unwrap() };
    batch.put(Table::Meta, rows::APPLIED, &row.encode()).unwrap();
    view.database.write(batch).unwrap();
    drop(view);
    rig.store().flush().unwrap();
    rig.close();
    rig.open();
    assert!(!rig.view().lists_erased() && rig.store().erased(9).unwrap().is_empty());
    // A block that is applied meanwhile does not complete the list.
    rig.commit([put(b"c", b"3")]);
    assert!(!rig.view().lists_erased());
    rig.store().list_earlier(&mut |_| Ok(())).unwrap();
    assert!(rig.view().lists_erased());
    let rows = |values: Vec<ErasedValue>| values.into_iter().map(|value| value.row).collect::<Vec<_>>();
    assert_eq!(rows(rig.store().erased(9).unwrap()), rows(listed));
    rig.commit([put(b"c", b"4")]);
    rig.store().flush().unwrap();
    rig.crash();
    assert!(rig.view().lists_erased());
}
