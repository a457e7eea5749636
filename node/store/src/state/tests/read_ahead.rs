//! Buckets that are read on other threads: each once, before the apply thread needs it, and with the same result.

use std::{cell::Cell, sync::Arc, time::Duration};

use quorate_ledger::{
    state_tree::{LeafReader, StateTreeStats},
    view::{LeafSource, LedgerId},
};
use quorate_runtime::sync::lock;

use super::super::{
    LedgerView, Preload, ReadView, StateStore,
    keys::ViewLeaves,
    options::Table,
    read_ahead::{helpers_worth, read_with_helpers},
    rows,
};
use crate::{
    faults::StoreFault,
    state::testing::{
        START, apply_to, block,
        cache::{cold, filled, keys},
        put, request,
    },
};

const LEDGER: LedgerId = LedgerId(1);

/// Notes whether whoever has it reads a bucket itself.
struct Watched(Arc<ReadView>, Cell<bool>);

impl LeafSource for Watched {
    type Error = StoreFault;
    type Leaves<'v> = ViewLeaves<'v>;

    fn leaves(&self, ledger: LedgerId) -> Result<ViewLeaves<'_>, StoreFault> {
        self.1.set(true);
        self.0.leaves(ledger)
    }

    fn read_ahead(&self, ledger: LedgerId, keys: &[Arc<[u8]>]) {
        self.0.read_ahead(ledger, keys);
    }
}

#[test]
fn each_cold_bucket_is_read_ahead_once() {
    let mut rig = filled();
    let store = cold(&mut rig);
    let (source, keys) = (Watched(store.view(), Cell::new(false)), keys());
    let wanted: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
    let trees = &lock(&store.writer).state_trees;
    let before = trees.stats();
    let mut found = vec![None; keys.len()];
    let note = |at: usize, write: Option<_>| found[at] = write;
    trees.get(LEDGER).unwrap().lookup_all(&LeafReader::new(&source), &wanted, note).unwrap();
    assert!(found.into_iter().map(|write| write.unwrap().1.key).eq(wanted));
    assert!(!source.1.get(), "a bucket was left to read");
    let StateTreeStats { cache_hits, cache_misses, .. } = trees.stats();
    assert_eq!((cache_hits - before.cache_hits, cache_misses - before.cache_misses), (0, 2_000 / 16));
}

#[test]
fn helpers_take_over_what_is_left_and_keep_nothing() {
    let mut rig = filled();
    let store = cold(&mut rig);
    let view = Arc::clone(store.view().by_id(LEDGER).unwrap());
    let buckets: Vec<Arc<[u8]>> = keys().iter().step_by(16).map(|key| Arc::from(&key[..])).collect();
    let misses = || usize::try_from(lock(&store.writer).state_trees.stats().cache_misses).unwrap();
    let (before, holders, mut own) = (misses(), Arc::strong_count(&view), 0);
    read_with_helpers(&view, &buckets, |_| {
        own += 1;
        // The helpers were called after its first bucket: now the caller leaves the rest to them.
        for _ in (0..6_000).take_while(|_| own == 2 && misses() < before + buckets.len()) {
            std::thread::sleep(Duration::from_millis(10));
        }
        3
    });
    assert!(own <= 2, "the caller read {own}");
    assert_eq!((misses() - before, Arc::strong_count(&view)), (buckets.len(), holders));
}

#[test]
fn helpers_are_called_only_when_reads_are_slow_and_some_are_left() {
    assert_eq!([0, 1, 2, 3, 100].map(|slow| helpers_worth(slow, 1_000)), [0, 0, 4, 7, 7]);
    assert_eq!([0, 1, 5].map(|left| helpers_worth(3, left)), [0, 0, 2]);
}

#[test]
fn a_block_on_cold_buckets_has_the_root_that_it_has_on_any_others() {
    let writes = || keys().into_iter().step_by(7).map(|key| put(&key, b"new"));
    let next = block(START + 1, [request("default", "next", writes())]);
    let (mut rig, other) = (filled(), filled());
    let effects = apply_to(&cold(&mut rig), &next, None).unwrap();
    assert_eq!(effects.ledgers[0].head, other.apply(&next).ledgers[0].head);
}

#[test]
fn the_metrics_count_a_miss_once_and_what_it_brought_in() {
    let mut rig = filled();
    let store = cold(&mut rig);
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let before = store.view().state_cache_bytes();
    for name in ["cold", "warm"] {
        let next = block(START + 1, [request("default", name, [put(&[0, 1], b""), put(&[7, 1], b"")])]);
        metrics::with_local_recorder(&recorder, || apply_to(&store, &next, None).unwrap());
        let shown = recorder.handle().render();
        assert!(shown.contains("quorate_state_cache_misses_total 2\n"), "{shown}");
    }
    assert!(store.view().state_cache_bytes() > before);
}

fn lose_last_key(store: &StateStore) {
    let database = &store.view().database;
    let mut batch = database.batch(0);
    batch.delete(Table::Leaves, &rows::keyed(LEDGER, &1_999_u16.to_be_bytes())).unwrap();
    database.write(batch).unwrap();
}

#[test]
fn preloading_brings_in_all_ledgers_and_begins_anew_in_another_database() {
    let mut preload = Preload::default();
    for mut rig in [filled(), filled()] {
        let store = cold(&mut rig);
        assert!((0..10).any(|_| !preload.step(&store.view(), 50).unwrap()));
        let stats = lock(&store.writer).state_trees.stats();
        assert_eq!(stats.cache_misses, stats.buckets);
    }
}

#[test]
fn preloading_tells_of_damage_once() {
    let mut rig = filled();
    let (store, mut preload) = (cold(&mut rig), Preload::default());
    lose_last_key(&store);
    let faults: Vec<_> = (0..10).filter_map(|_| preload.step(&store.view(), 50).err()).collect();
    assert!(matches!(&faults[..], [fault] if fault.is_damage()), "{faults:?}");
}

#[test]
fn damage_that_is_met_ahead_stops_the_block() {
    let mut rig = filled();
    let store = cold(&mut rig);
    lose_last_key(&store);
    let writes = keys().into_iter().step_by(7).map(|key| put(&key, b"new"));
    let fault = apply_to(&store, &block(START + 1, [request("default", "next", writes)]), None).unwrap_err();
    assert!(fault.is_damage() && fault.to_string().contains("15 leaves, not 16"), "{fault}");
}

#[test]
fn the_store_is_asked_for_a_key_only_while_its_bucket_is_cold() {
    let mut rig = filled();
    let store = cold(&mut rig);
    let ledger = || Arc::clone(store.view().by_id(LEDGER).unwrap());
    // The position of the key's newest write, and whether the store was asked.
    let get = |view: &LedgerView, key: &[u8]| {
        let expected = view.newest(key).unwrap();
        view.database.take_read_bytes();
        let (write, position) = view.newest_with_position(key).unwrap().unzip();
        assert_eq!(write, expected);
        (position.flatten(), view.database.take_read_bytes() > 0)
    };
    let before = ledger();
    assert_eq!(get(&before, &[1, 3]), (Some(259), true));
    let writes = [put(&[1, 2, 0], b"between"), put(&[1, 4], b"new")];
    apply_to(&store, &block(START + 1, [request("default", "next", writes)]), None).unwrap();
    assert_eq!(get(&before, &[1, 4]), (Some(260), false));
    assert_eq!(get(&before, &[1, 2, 0]), (None, false));
    for (key, position) in [(&[1, 2, 0][..], 0), (&[1, 3], 259), (&[1, 4], 1), (&[1, 15], 271)] {
        assert_eq!(get(&ledger(), key), (Some(position), false), "{key:?}");
    }
    assert_eq!(get(&ledger(), b"far from all"), (None, false));
}
