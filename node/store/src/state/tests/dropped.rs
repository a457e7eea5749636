//! A dropped ledger keeps its head and loses its rows, wherever a crash or a snapshot comes in between.

use prost::Message;
use quorate_core::{
    answer::LeafProof,
    position::{LogIndex, NodeId, TreeSize},
    system::dropped::{DropRecord, dropped_key},
};
use quorate_ledger::system::{FreezeRecord, FreezeState, frozen_key};

use super::super::{StateCopy, StoredCosignature, options::Table, rows};
use crate::state::testing::{Rig, START, birth, block, copy_directory, default, origin, put, request};

/// A store in which `default` is frozen, and shares its files with a ledger that stays.
fn frozen() -> Rig {
    let rig = Rig::founded();
    rig.apply(&block(START, [birth(&origin(), "stays")]));
    for round in 0..3 {
        let requests = (0..100).flat_map(|number: u32| {
            let write = |ledger| {
                request(ledger, &format!("{round} {number}"), [put(&number.to_be_bytes(), b"value")])
            };
            [write("default"), write("stays")]
        });
        rig.apply(&block(START, requests));
        let cosignature = StoredCosignature { node: NodeId::new(1), time_s: 1, signature: [1; 64] };
        rig.store().put_cosignatures(rig.ledger().id(), rig.ledger().size(), &[cosignature]).unwrap();
        rig.store().flush().unwrap();
    }
    let record = FreezeRecord::new(&default(), FreezeState::Frozen, "").encode_to_vec();
    rig.apply(&block(START, [request("_system", "freeze", [put(&frozen_key(&default()), &record)])]));
    rig
}

fn drop_default(rig: &Rig) {
    let ledger = rig.ledger();
    let last = ledger.size().last_index().unwrap();
    let (leaf, path) =
        (ledger.leaf(last).unwrap().unwrap(), ledger.inclusion_path(last, ledger.size()).unwrap().unwrap());
    let record = DropRecord::new(&default(), &ledger.head().frontier, LeafProof { leaf, path }, "/archive");
    rig.apply(&block(
        START,
        [request("_system", "drop", [put(&dropped_key(&default()), &record.encode_to_vec())])],
    ));
}

/// Takes the first steps of reclaiming.
fn reclaim(rig: &Rig, steps: usize) {
    let (store, ledger) = (rig.store(), rig.view().unreclaimed().unwrap().remove(0));
    let all: [&dyn Fn(); 3] = [
        &|| drop(store.delete_dropped(&ledger).unwrap()),
        &|| drop(store.compact_dropped(&ledger, &mut |_| Ok(())).unwrap().unwrap()),
        &|| store.forget_dropped(&ledger).unwrap(),
    ];
    all[..steps].iter().for_each(|step| step());
}

/// How many rows and how many deletions the files hold.
fn in_files(rig: &Rig) -> (u64, u64) {
    let files = rig.view().database.rocksdb().live_files().unwrap();
    let files = files.iter().filter(|file| file.column_family_name != Table::Meta.name());
    files.fold((0, 0), |(rows, deletions), file| (rows + file.num_entries, deletions + file.num_deletions))
}

fn rows_of_default(rig: &Rig) -> usize {
    let (view, prefix) = (rig.view(), rows::ledger(rig.ledger().id()));
    let count = |table| {
        let mut scan = view.database.scan_prefix(table, &prefix).unwrap();
        std::iter::from_fn(|| scan.next(|_, _| Ok(())).unwrap()).count()
    };
    Table::ALL.into_iter().map(count).sum()
}

#[test]
fn a_crash_after_any_step_leaves_the_head_and_the_rest_is_reclaimed() {
    for steps in 0..=3 {
        let mut rig = frozen();
        let (head, before) = (rig.ledger().head().clone(), in_files(&rig).0);
        drop_default(&rig);
        reclaim(&rig, steps);
        rig.crash();
        if steps == 0 {
            // The drop was not durable, so nothing may be missing yet.
            rig.store().recompute().unwrap();
            let record = FreezeRecord::new(&default(), FreezeState::Frozen, "").encode_to_vec();
            rig.apply(&block(START, [request("_system", "freeze", [put(&frozen_key(&default()), &record)])]));
            drop_default(&rig);
        }
        rig.store().recompute().unwrap();
        reclaim(&rig, 3);
        rig.store().recompute().unwrap();
        assert!(rig.view().unreclaimed().unwrap().is_empty());
        assert_eq!(
            (rig.ledger().head(), rows_of_default(&rig)),
            (&head, 1),
            "only the last cosignatures stay"
        );
        let (rows, deletions) = in_files(&rig);
        assert!(
            rows < before * 6 / 10 && deletions == 0,
            "{steps}: {rows} of {before} rows, {deletions} deletions"
        );
    }
}

#[test]
fn rows_stay_while_an_earlier_view_exists_and_a_later_one_never_reads_them() {
    let rig = frozen();
    let (earlier, key) = (rig.ledger(), 7_u32.to_be_bytes());
    drop_default(&rig);
    let later = rig.ledger();
    assert!(!later.is_reclaimable().unwrap() && rig.store().delete_dropped(&later).is_err());
    assert!(earlier.newest(&key).unwrap().is_some());
    let (size, last) = (later.size(), later.size().last_index().unwrap());
    assert_eq!(later.commit_leaf(size).unwrap(), earlier.commit_leaf(size).unwrap());
    assert_eq!(later.inclusion_path(last, size).unwrap(), earlier.inclusion_path(last, size).unwrap());
    assert_eq!(later.root_at(TreeSize::new(1)).unwrap(), None);
    assert!(later.newest(&key).is_err() && later.newest_with_position(&key).is_err());
    assert!(later.record(LogIndex::new(1)).is_err());
    drop(earlier);
    assert!(later.is_reclaimable().unwrap());
    assert_eq!(later.state_tree.keys(), 0);
}

#[test]
fn a_snapshot_is_installed_before_and_after_reclaiming() {
    for steps in [0, 1, 3] {
        let rig = frozen();
        drop_default(&rig);
        reclaim(&rig, steps);
        // It has an earlier size of the ledger, whose root the snapshot no longer shows.
        let to = Rig::founded();
        let StateCopy { applied, path, .. } = rig.store().snapshot().unwrap();
        let received = to.store().begin_install(&[]).unwrap();
        copy_directory(&path, &received);
        to.store().check_snapshot(&applied, &received, |_| Ok(())).unwrap();
        to.store().install(&applied, &received).unwrap();
        assert_eq!(to.view().cluster(), rig.view().cluster());
        if steps < 3 {
            reclaim(&to, 3);
        }
        assert_eq!(rows_of_default(&to), 1);
    }
}

#[test]
fn rows_that_nothing_would_delete_are_found() {
    let rig = frozen();
    drop_default(&rig);
    rig.store().forget_dropped(&rig.ledger()).unwrap();
    let fault = rig.store().recompute().unwrap_err().to_string();
    assert!(fault.contains("belongs to a dropped ledger"), "{fault}");
}
