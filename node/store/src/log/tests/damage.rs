//! Planted damage: each kind is found when the store is opened, or does not matter. Never silently wrong.

use futures::executor::block_on;

use super::{Files, IDENTITY, all, append, create, entries, entry, files, id, open, put, refusal, small};
use crate::log::{
    LogConfig, LogFault, LogStore, Vote,
    change::Change,
    segment::{Folder, MANY_FRAMES, Reader},
};

const VOTE: Vote = Vote { term: 3, node_id: 2, committed: false };

/// A store with 60 entries, a vote and records in several segments, all acknowledged and synced there.
fn whole() -> Files {
    let dir = tempfile::tempdir().unwrap();
    let store = create(&dir);
    for group in 0..6 {
        append(&store, entries(1, group * 10..group * 10 + 10));
        put(&store, "signed", &group.to_string());
    }
    block_on(store.save_vote(VOTE));
    drop(store);
    drop(open(&dir.path().join("log")).unwrap());
    let files = files(&dir);
    assert!(files.segments().len() > 2);
    files
}

fn everything_promised_is_there(store: &LogStore) {
    assert_eq!(all(store), entries(1, 0..60));
    assert_eq!(store.bounds().vote, Some(VOTE));
    assert_eq!(store.record(b"signed").unwrap(), "5");
}

#[test]
fn a_segment_that_is_cut_off_or_has_a_flipped_bit_is_refused() {
    let mut files = whole();
    for name in files.segments() {
        let length = files.bytes(&name).len();
        for at in (0..length).filter(|at| at % 13 == 0 || at + 16 > length) {
            refusal(&files.with(&name, |bytes| bytes.truncate(at)));
            let fault = refusal(&files.with(&name, |bytes| bytes[at] ^= 1 << (at % 8)));
            assert!(fault.to_string().contains(name.to_str().unwrap()), "{fault}");
        }
    }
}

/// A start checks many frames at a time.
#[test]
fn a_long_segment_breaks_off_just_at_its_damaged_frame() {
    let (dir, written) = (tempfile::tempdir().unwrap(), entries(1, 0..2 * MANY_FRAMES as u64 + 9));
    let path = dir.path().join("log");
    LogStore::create(&path, IDENTITY).unwrap();
    let store = LogStore::open(&path, IDENTITY, LogConfig { segment_bytes: 1 << 30, ..small() }).unwrap();
    append(&store, written.clone());
    drop(store);
    let files = Files::of(&path);
    assert_eq!(all(&files.open().unwrap().1), written);

    let mut reader = Reader::open(&Folder::of_store(&path), 1).unwrap();
    let starts: Vec<_> =
        std::iter::from_fn(|| reader.read().unwrap().map(|_| reader.place().offset)).collect();
    for frame in [0, 1, MANY_FRAMES - 1, MANY_FRAMES, MANY_FRAMES + 1, 2 * MANY_FRAMES, written.len() - 1] {
        let start = usize::try_from(starts[frame]).unwrap();
        // In the length, which then fits the segment or does not; in the change; in the checksum.
        for at in [start, start + 3, start + 6, usize::try_from(starts[frame + 1]).unwrap() - 1] {
            let fault = refusal(&files.with(&files.segments()[0], |bytes| bytes[at] ^= 1));
            let LogFault::BreaksOff { place, .. } = &fault else { panic!("{fault}") };
            assert!(place.ends_with(&format!(" at byte {start}")), "byte {at}: {fault}");
        }
    }
}

#[test]
fn a_segment_that_is_missing_or_in_the_place_of_another_is_refused() {
    let mut files = whole();
    let names = files.segments();
    for name in &names {
        refusal(&files.without(name));
        for other in names.iter().filter(|other| *other != name) {
            let other = files.bytes(other).clone();
            refusal(&files.with(name, |bytes| *bytes = other));
        }
    }
    assert!(matches!(refusal(&files.without(&names[0])), LogFault::Gap { expected: 0, .. }));
    let none = names.iter().fold(files, |files, name| files.without(name));
    assert!(matches!(refusal(&none), LogFault::FileMissing { .. }));
}

#[test]
fn files_of_others_among_the_segments_are_left_alone() {
    let mut files = whole();
    let strangers = ["segments/7.log", "segments/000000000099.log.bak", "segments/.nfs0001"];
    files.0.extend(strangers.map(|name| (name.into(), b"not ours".to_vec())));
    let (dir, store) = files.open().unwrap();
    everything_promised_is_there(&store);
    assert!(strangers.iter().all(|name| dir.path().join(name).exists()));
}

/// Why a store is refused that has lost what `write` has written, after the floor has ceased to carry it.
fn after_losing(write: impl Fn(&LogStore)) -> LogFault {
    let (dir, store) = whole().open().unwrap();
    let older = Files::of(dir.path());
    write(&store);
    drop(store);
    drop(open(dir.path()).unwrap());
    refusal(&older.with("FLOOR", |floor| floor.clone_from(Files::of(dir.path()).bytes("FLOOR"))))
}

#[test]
fn older_segments_under_the_present_floor_are_refused() {
    let fault = after_losing(|store| append(store, entries(1, 60..61)));
    let expected = (id(1, 60), Some(id(1, 59)));
    assert!(
        matches!(fault, LogFault::ShorterThanPromised { promised, found } if (promised, found) == expected),
        "{fault}"
    );
    let fault = after_losing(|store| block_on(store.save_vote(Vote { term: 4, ..VOTE })));
    assert!(matches!(fault, LogFault::VoteForgotten { found: Some(VOTE), .. }), "{fault}");
    let fault = after_losing(|store| put(store, "signed", "new"));
    assert!(matches!(fault, LogFault::RecordsForgotten { promised: 7, found: 6 }), "{fault}");
    let fault = after_losing(|store| {
        block_on(store.truncate_after(Some(id(1, 58)))).unwrap();
        append(store, entries(2, 59..60));
    });
    assert!(matches!(fault, LogFault::OtherThanPromised { .. }), "{fault}");
}

#[test]
fn one_damaged_copy_of_the_floor_is_survived_and_two_are_refused() {
    let one = whole().with("FLOOR", |floor| floor[20] ^= 4);
    everything_promised_is_there(&one.open().unwrap().1);
    let both = one.with("FLOOR", |floor| floor[4096 + 20] ^= 4);
    assert!(matches!(refusal(&both), LogFault::FloorUnreadable { .. }));
}

#[test]
fn changes_that_no_store_makes_are_refused_although_their_checksums_are_right() {
    let forged = |change| {
        let (dir, store) = whole().open().unwrap();
        store.journal().writer().write(vec![change]);
        refusal(&Files::of(dir.path()))
    };
    assert!(matches!(forged(Change::Entry(entry(1, 61))), LogFault::Gap { expected: 60, found: 61 }));
    assert!(matches!(forged(Change::Entry(entry(0, 60))), LogFault::TermFalls { .. }));
    assert!(matches!(forged(Change::Committed(id(1, 60))), LogFault::CommittedBeyondLog { .. }));
    assert!(matches!(forged(Change::Truncated(Some(id(1, 58)))), LogFault::ShorterThanPromised { .. }));
}

#[test]
fn damage_under_an_open_store_is_found_by_reads_and_scrubs() {
    let files = whole();
    let name = &files.segments()[1];
    let damage: [fn(&mut Vec<u8>); 2] = [|bytes| bytes[500] ^= 1, |bytes| bytes.truncate(500)];
    for damage in damage.map(Some).into_iter().chain([None]) {
        let (dir, store) = files.open().unwrap();
        store.scrub(&mut |_| Ok(())).unwrap();
        let path = dir.path().join(name);
        match damage {
            Some(damage) => std::fs::write(path, files.with(name, damage).bytes(name)).unwrap(),
            None => std::fs::remove_file(path).unwrap(),
        }
        assert!(store.read(0, 60, usize::MAX).unwrap_err().is_damage());
        assert!(store.scrub(&mut |_| Ok(())).unwrap_err().is_damage());
    }
}

#[test]
fn the_loss_of_any_file_is_damage() {
    let files = whole();
    for name in files.0.keys() {
        refusal(&files.without(name));
    }
}
