//! A store whose buckets in memory span several stored ones, as in a large tree: it stores and answers what any other does.

use quorate_core::{hash::sha256, state_tree::Query};
use quorate_ledger::{block::Block, view::LedgerId};

use super::super::{ReadView, SnapshotError, StateOptions, StateStore, options::Table, rows};
use crate::state::testing::{
    Rig, START, apply_to, block, cache::stats, copy_directory, default, identity, options, put, request,
};

fn key(number: u32) -> Vec<u8> {
    sha256(&[&number.to_be_bytes()]).as_bytes()[..8].to_vec()
}

/// Overwrites 100 keys of the round before, and adds 200.
fn round(number: u32) -> Block {
    let writes = (200 * number..200 * number + 300).map(|n| put(&key(n), &number.to_be_bytes()));
    block(START, [request("default", &format!("round {number}"), writes)])
}

fn reopened(rig: &mut Rig) -> StateStore {
    rig.close();
    StateStore::open(&rig.path(), rig.identity, StateOptions { state_tree_buckets: 8, ..options() }).unwrap()
}

fn stored_buckets(view: &ReadView) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut scan = view.database.scan_prefix(Table::Buckets, &rows::ledger(LedgerId(1))).unwrap();
    std::iter::from_fn(|| scan.next(|key, row| Ok((key.to_vec(), row.to_vec()))).unwrap()).collect()
}

fn proofs(view: &ReadView) -> Vec<Vec<u8>> {
    let prove = |number| view.ledger(&default()).unwrap().state_proof(&Query::Key(key(number))).unwrap();
    (0..1_500).step_by(37).map(prove).collect()
}

#[test]
fn rows_and_proofs_of_old_views_are_those_of_a_store_with_small_buckets() {
    let (small, mut rig) = (Rig::founded(), Rig::founded());
    let (mut large, mut views) = (reopened(&mut rig), Vec::new());
    for number in 0..6 {
        assert_eq!(apply_to(&large, &round(number), None).unwrap(), small.apply(&round(number)));
        views.push((large.view(), small.view()));
        if number == 2 {
            views.clear();
            large.flush().unwrap();
            drop(large);
            large = reopened(&mut rig);
        }
    }
    assert!(stats(&large).buckets * 5 < stats(small.store()).buckets);
    assert_eq!(stored_buckets(&large.view()), stored_buckets(&small.view()));
    views.iter().for_each(|(large, small)| assert_eq!(proofs(large), proofs(small)));
    large.scrub(&mut |_| Ok(())).unwrap();
}

/// Neither the root nor the number of keys changes.
#[test]
fn a_key_counted_in_the_wrong_stored_bucket_is_found_by_a_scrub_and_in_a_snapshot() {
    let (from, mut to) = (Rig::founded(), Rig::of(identity(2)));
    from.apply(&round(0));
    let (view, mut rows) = (from.view(), stored_buckets(&from.view()));
    let count = |(_, row): &(Vec<u8>, Vec<u8>)| row[row.len() - 1];
    let at = rows.windows(2).position(|pair| count(&pair[0]) > 1 && count(&pair[1]) < 16).unwrap();
    let mut batch = view.database.batch(0);
    for ((key, row), change) in rows[at..].iter_mut().zip([-1, 1]) {
        row[35] = row[35].wrapping_add_signed(change);
        batch.put(Table::Buckets, key, row).unwrap();
    }
    view.database.write(batch).unwrap();
    let fault = from.store().scrub(&mut |_| Ok(())).unwrap_err();
    assert!(
        fault.is_damage() && fault.to_string().contains("does not follow from the state leaves"),
        "{fault}"
    );

    let (copy, to) = (from.store().snapshot().unwrap(), reopened(&mut to));
    let received = to.begin_install(&[]).unwrap();
    copy_directory(&copy.path, &received);
    let refused = to.check_snapshot(&copy.applied, &received, |_| Ok(()));
    assert!(matches!(refused, Err(SnapshotError::Refused(_))), "{refused:?}");
}
