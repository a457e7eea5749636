//! A value is found wherever the parts of its transaction begin, and mostly in the first row that is asked for.

use quorate_core::position::{LogIndex, ValuePlace};
use rocksdb::properties::BLOCK_CACHE_USAGE;

use super::super::{
    StoredContent,
    contents::{Part, encode_part},
    options::Table,
    rows,
    scrub::scrub,
};
use crate::state::testing::{Rig, put};

/// One transaction whose values have these lengths, and consist of their positions.
fn written(lengths: &[u32]) -> (Rig, LogIndex) {
    let rig = Rig::founded();
    let writes = lengths.iter().zip(0_u8..).map(|(len, at)| put(&[at], &vec![at; *len as usize]));
    let index = rig.commit(writes).ledgers[0].first_index;
    (rig, index)
}

/// Checks each value, and gives the positions of those that took more than one block.
fn searched_for(rig: &Rig, index: LogIndex, lengths: &[u32]) -> Vec<u8> {
    scrub(&rig.view()).unwrap();
    let view = rig.ledger();
    let places: Vec<_> =
        lengths.iter().zip(0..).map(|(&len, position)| ValuePlace { index, position, len }).collect();
    let one_by_one = places.iter().map(|place| view.value(index, place.position, place.len).unwrap());
    assert_eq!(view.values(&places).unwrap(), one_by_one.collect::<Vec<_>>());
    view.database.take_read_bytes();
    let searched = lengths.iter().zip(0_u8..).filter(|&(&len, at)| {
        let found = view.value(index, at.into(), len).unwrap();
        assert!(
            matches!(found, StoredContent::Present(found) if found.value == vec![at; len as usize]),
            "{at}"
        );
        view.database.take_read_bytes() > u64::from(len).max(4_096) + 100
    });
    searched.map(|(_, at)| at).collect()
}

#[test]
fn only_short_values_behind_a_long_one_are_searched_for() {
    let mut lengths: Vec<u32> = (0..70).collect();
    (lengths[3], lengths[29], lengths[45], lengths[46]) = (999, 1_000, 2_000, 40_000);
    let (rig, index) = written(&lengths);
    assert_eq!(searched_for(&rig, index, &lengths), [30, 31, 47]);
}

#[test]
fn values_are_found_in_parts_that_begin_elsewhere_as_those_of_release_0_1_0_do() {
    let (rig, index) = written(&[10; 40]);
    let view = rig.ledger();
    let (all, key) = (view.contents(index).unwrap().unwrap(), |at| rows::contents_part(view.id(), index, at));
    let mut batch = view.database.batch(0);
    batch.delete(Table::Contents, &key(16)).unwrap();
    for (first, end) in [(0_u16, 14), (14, 32), (32, 40)] {
        let slots = all.operations[usize::from(first)..end].to_vec();
        let part = Part { meta: (first == 0).then(|| all.meta.clone()), slots };
        batch.put(Table::Contents, &key(first), &encode_part(&part).unwrap()).unwrap();
    }
    view.database.write(batch).unwrap();
    assert_eq!(searched_for(&rig, index, &[10; 40]), Vec::from_iter(14..32));
}

#[test]
fn a_part_that_is_missing_or_cut_short_is_damage() {
    let (rig, index) = written(&[10; 40]);
    let view = rig.ledger();
    let mut batch = view.database.batch(0);
    batch.delete(Table::Contents, &rows::contents_part(view.id(), index, 16)).unwrap();
    batch.put(Table::Contents, &rows::contents_part(view.id(), index, 32), &[1, 1]).unwrap();
    view.database.write(batch).unwrap();
    assert!((16..40).all(|at| view.value(index, at, 10).unwrap_err().is_damage()));
    for position in [16, 39] {
        assert!(view.values(&[ValuePlace { index, position, len: 10 }]).unwrap_err().is_damage());
    }
}

#[test]
fn values_that_are_read_on_several_threads_keep_their_order() {
    let rig = Rig::founded();
    let writes = (0_u16..1_001).map(|at| put(&at.to_be_bytes(), &at.to_be_bytes()));
    let index = rig.commit(writes).ledgers[0].first_index;
    let places: Vec<_> = (0..1_001).map(|position| ValuePlace { index, position, len: 2 }).collect();
    let values = rig.ledger().values(&places).unwrap();
    assert_eq!(values.len(), places.len());
    for (value, at) in values.into_iter().zip(0_u16..) {
        assert!(
            matches!(value, StoredContent::Present(found) if found.value == at.to_be_bytes()[..]),
            "{at}"
        );
    }
}

#[test]
fn a_large_page_adds_few_of_its_blocks_to_the_cache() {
    let rig = Rig::founded();
    let writes = (0_u16..640).map(|at| put(&at.to_be_bytes(), &[at.to_be_bytes()[1]; 1_000]));
    let index = rig.commit(writes).ledgers[0].first_index;
    let view = rig.ledger();
    view.database.flush().unwrap();
    let cached = || view.database.rocksdb().property_int_value(BLOCK_CACHE_USAGE).unwrap().unwrap();
    let places: Vec<_> = (0..640).map(|position| ValuePlace { index, position, len: 1_000 }).collect();
    let before = cached();
    let at_once = view.values(&places).unwrap();
    assert!(cached() < before + 200_000, "from {before} to {} bytes", cached());
    let in_small_pages: Vec<_> = places.chunks(100).flat_map(|page| view.values(page).unwrap()).collect();
    assert!(cached() > before + 600_000, "from {before} to {} bytes", cached());
    assert_eq!(at_once, in_small_pages);
}
