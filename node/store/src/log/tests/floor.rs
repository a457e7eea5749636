//! Small groups are durable by the floor alone, and neither a crash nor one stretch of damage loses them unnoticed.

use std::path::PathBuf;

use futures::executor::block_on;

use super::{Files, IDENTITY, all, append, create, entries, entry, files, id, open, put, refusal};
use crate::log::{
    LogConfig, LogEntry, LogFault, LogStore, Payload, Vote,
    floor::{Promise, SLOT, Slot},
    records::RecordsState,
    segment::{Frames, Place, synced},
};

const SECTOR: usize = 512;

/// What a power cut leaves after this many entries were acknowledged one by one: the floor alone has them.
fn carried(count: u64) -> Files {
    let dir = tempfile::tempdir().unwrap();
    let store = create(&dir);
    (0..count).for_each(|index| append(&store, vec![entry(1, index)]));
    Files::after_a_power_cut(&dir.path().join("log"))
}

fn segment(files: &Files) -> PathBuf {
    files.segments().pop().unwrap()
}

fn slots(files: &mut Files) -> Vec<Option<Slot>> {
    files.bytes("FLOOR").chunks(SLOT).map(Slot::decode).collect()
}

/// Opens them, and gives the number of entries. These outlast another power cut, before and after one more is written.
#[track_caller]
fn kept(files: &Files) -> u64 {
    let (dir, store) = files.open().unwrap();
    let count = all(&store).len() as u64;
    let mut left = Files::after_a_power_cut(dir.path());
    let is_plain = |slot: &Option<Slot>| slot.as_ref().is_some_and(|slot| slot.carried.is_none());
    assert_eq!(slots(&mut left).iter().map(is_plain).collect::<Vec<_>>(), [true; 4]);
    assert_eq!(all(&left.open().unwrap().1), entries(1, 0..count));
    append(&store, vec![entry(1, count)]);
    assert_eq!(all(&Files::after_a_power_cut(dir.path()).open().unwrap().1), entries(1, 0..count + 1));
    count
}

#[test]
fn the_segment_is_synced_only_when_the_floor_has_no_more_room() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    drop(create(&dir));
    let store = LogStore::open(&path, IDENTITY, LogConfig::default()).unwrap();
    let file = path.join(segment(&files(&dir)));
    let mut syncs = Vec::new();
    for index in 0..20 {
        let before = synced::length(&file);
        append(&store, vec![LogEntry { id: id(1, index), payload: Payload::Block(vec![7; 500].into()) }]);
        syncs.extend((synced::length(&file) > before).then_some(index));
        assert_eq!(all(&Files::after_a_power_cut(&path).open().unwrap().1), all(&store));
    }
    assert_eq!(syncs, [7, 15]);
}

#[test]
fn what_the_floor_carries_is_put_back_whatever_the_segment_has_of_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = create(&dir);
    (0..4).for_each(|index| append(&store, vec![entry(1, index)]));
    let mut whole = files(&dir);
    let name = segment(&whole);
    let start = Files::after_a_power_cut(&dir.path().join("log")).bytes(&name).len();
    assert!(start < whole.bytes(&name).len());
    for at in (start..whole.bytes(&name).len()).step_by(5) {
        assert_eq!(kept(&whole.with(&name, |bytes| bytes.truncate(at))), 4);
        assert_eq!(kept(&whole.with(&name, |bytes| bytes[at] ^= 1)), 4);
    }
}

#[test]
fn what_is_lost_before_the_frames_of_the_floor_is_refused() {
    let (dir, store) = carried(2).open().unwrap();
    append(&store, vec![entry(1, 2)]);
    let files = Files::after_a_power_cut(dir.path());
    let fault = refusal(&files.with(segment(&files), |bytes| bytes.truncate(bytes.len() - 1)));
    assert!(matches!(fault, LogFault::BreaksOff { .. }), "{fault}");
}

#[test]
fn frames_are_put_back_also_if_the_next_segment_has_begun() {
    let dir = tempfile::tempdir().unwrap();
    let store = create(&dir);
    append(&store, entries(1, 0..3));
    let mut before = Files::after_a_power_cut(&dir.path().join("log"));
    block_on(store.seal());
    let old = segment(&before);
    assert_eq!(kept(&files(&dir).with(&old, |bytes| bytes.clone_from(before.bytes(&old)))), 3);
}

#[test]
fn no_stretch_of_damage_in_the_floor_loses_what_it_carries_unnoticed() {
    // The newest write is in one pair of slots, then in the other.
    for count in [3, 4] {
        let files = carried(count);
        let (mut survived, mut refused) = (0, 0);
        let mut check = |damaged: Files| match damaged.open() {
            Ok((_dir, store)) => {
                assert_eq!(all(&store), entries(1, 0..count));
                survived += 1;
            }
            Err(fault) => {
                assert!(matches!(fault, LogFault::FloorUnreadable { .. }), "{fault}");
                refused += 1;
            }
        };
        let places = || (0..4).flat_map(|slot| [slot * SLOT, slot * SLOT + 20, slot * SLOT + SECTOR]);
        for start in places() {
            check(files.with("FLOOR", |floor| floor.truncate(start)));
            for end in places().chain([4 * SLOT]).filter(|end| *end > start) {
                check(files.with("FLOOR", |floor| floor[start..end].fill(0)));
            }
        }
        assert!(survived > 20 && refused > 20, "{survived} and {refused}");
    }
}

#[test]
fn a_crash_may_leave_each_copy_old_torn_or_new() {
    for count in [3, 4] {
        let (before, mut after) = (carried(count), carried(count + 1));
        let new = after.bytes("FLOOR").clone();
        let first = usize::from(count.is_multiple_of(2)) * SLOT;
        for written in [0, 40, SLOT].into_iter().flat_map(|one| [0, 40, SLOT].map(|other| [one, other])) {
            let left = before.with("FLOOR", |floor| {
                for (at, length) in [first, first + 2 * SLOT].into_iter().zip(written) {
                    floor[at..at + length].copy_from_slice(&new[at..at + length]);
                }
            });
            assert_eq!(kept(&left), count + u64::from(written.contains(&SLOT)), "{written:?}");
        }
    }
}

#[test]
fn a_floor_of_two_slots_gets_four_wherever_a_crash_interrupts_that() {
    let (dir, store) = carried(3).open().unwrap();
    drop(store);
    let files = Files::of(dir.path());
    let two = files.with("FLOOR", |floor| floor.truncate(2 * SLOT));
    assert_eq!(kept(&two), 3);
    for broken in [0, SLOT] {
        assert_eq!(kept(&two.with("FLOOR", |floor| floor[broken..broken + SLOT].fill(0))), 3);
    }
    for whole in [2 * SLOT, 3 * SLOT] {
        let left = files.with("FLOOR", |floor| floor.truncate(whole));
        assert_eq!(kept(&left.with("FLOOR", |floor| floor.resize(whole + SLOT, 0))), 3);
        assert_eq!(kept(&left), 3);
    }
    drop(open(dir.path()).unwrap());
    assert!(Files::of(dir.path()) == files, "a floor that is in order is not written at a start");
}

#[test]
fn a_slot_has_room_for_the_most_frames_beside_the_largest_promise() {
    let most = u64::MAX;
    let records = RecordsState { sequence: most, ..RecordsState::default() };
    let vote = Some(Vote { term: most, node_id: most, committed: true });
    let start = Place { segment: most, offset: most };
    let slot = Slot {
        sequence: most,
        promise: Promise { last: Some(id(most, most)), vote, records },
        carried: Some(Frames { start, bytes: vec![7; Frames::MOST_BYTES].into() }),
    };
    assert_eq!(Slot::decode(&slot.encode()), Some(slot));
}

#[test]
fn writes_that_survive_a_crash_above_the_floor_are_protected_after_recovery() {
    let writes: [fn(&LogStore); 3] = [
        |store| append(store, vec![entry(1, 0)]),
        |store| block_on(store.save_vote(Vote { term: 2, node_id: 1, committed: false })),
        |store| put(store, "signed", "root"),
    ];
    for write in writes {
        let dir = tempfile::tempdir().unwrap();
        let store = create(&dir);
        let mut before = files(&dir);
        write(&store);
        let crashed = files(&dir).with("FLOOR", |floor| floor.clone_from(before.bytes("FLOOR")));
        let (recovered, _store) = crashed.open().unwrap();
        let name = segment(&before);
        refusal(&Files::of(recovered.path()).with(&name, |bytes| bytes.clone_from(before.bytes(&name))));
    }
}
