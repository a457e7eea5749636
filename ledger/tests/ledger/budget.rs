//! Buckets that span several stored ones: the upper tree stops growing, and nothing else can tell.

use proptest::{collection::vec, prelude::*, test_runner::RngSeed};
use quorate_core::{
    hash::Hash,
    position::LogIndex,
    state_tree::{Query, StateLeaf, prove},
};
use quorate_ledger::{
    effects::BucketSummary,
    error::StateTreeError,
    state_tree::{LeafReader, StateTrees},
};

use super::{
    state_tree::{LEDGER, Subject, any_budget, any_cache, any_key, any_query, op, scattered},
    support::{naive, store::ReadFailed},
};

type Rows = Vec<(Vec<u8>, BucketSummary)>;

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn changes_and_proofs_are_the_same_under_every_budget(
        batches in vec(prop_oneof![vec(any_key(), 1..6), vec(any_key(), 1..300)], 1..10),
        queries in vec(any_query(), 8),
        cache_bytes in any_cache(),
        budget in any_budget(),
    ) {
        let mut subjects = [Subject::new(1 << 24), Subject::with_budget(cache_bytes, budget)];
        for keys in batches {
            let [fine, coarse] = subjects.each_mut().map(|subject| {
                let leaves = subject.leaves(keys.clone()).into_values();
                subject.write_batch(&leaves.map(|(index, op)| (LogIndex::new(index), op)).collect::<Vec<_>>())
            });
            prop_assert_eq!(fine, coarse);
        }
        for query in &queries {
            let [fine, coarse] = subjects.each_ref().map(|subject| prove(&subject.snapshot().walk(&subject.store), query));
            prop_assert_eq!(fine.unwrap(), coarse.unwrap());
        }
    }
}

#[test]
fn the_upper_tree_stops_growing_at_the_budget() {
    let ascending = |numbers: std::ops::Range<u32>| numbers.map(|number| number.to_be_bytes().to_vec());
    // Without a budget, each would have about 2,000 buckets.
    let (mut random, mut ordered) = (Subject::with_budget(1 << 24, 300), Subject::with_budget(1 << 24, 300));
    for block in 0..300 {
        random.write(scattered(100 * block..100 * (block + 1)));
        ordered.write(ascending(100 * block..100 * (block + 1)));
    }
    for (subject, most) in [(&mut random, 360), (&mut ordered, 460)] {
        let grown = subject.state_trees.stats();
        assert!((300..most).contains(&grown.buckets), "{grown:?}");
        subject.check();
        subject.restart();
        let opened = subject.state_trees.stats();
        assert!((150..360).contains(&opened.buckets) && opened.upper_bytes < 360 * 160, "{opened:?}");
    }
}

fn coarse() -> (Subject, Rows) {
    let mut subject = Subject::with_budget(1 << 24, 0);
    subject.write(scattered(0..400));
    let rows: Rows = subject.store.buckets_of(LEDGER).map(Result::unwrap).collect();
    assert!(subject.state_trees.stats().buckets * 10 < rows.len() as u64);
    (subject, rows)
}

#[test]
fn a_check_finds_any_other_stored_bucket() {
    let (subject, rows) = coarse();
    let check =
        |rows: Rows| subject.snapshot().check(&LeafReader::new(&subject.store), rows.into_iter().map(Ok));
    assert_eq!(check(rows.clone()), Ok(()));
    let changes: [fn(&mut Rows, usize); 5] = [
        |rows, at| rows[at].0.push(0),
        |rows, at| rows[at].1.count += 1,
        |rows, at| rows[at].1.hash = Hash::ZERO,
        |rows, at| _ = rows.remove(at),
        |rows, at| rows.insert(at, rows[at].clone()),
    ];
    for (change, at) in changes.iter().flat_map(|change| (0..rows.len()).map(move |at| (change, at))) {
        let mut other = rows.clone();
        change(&mut other, at);
        assert!(matches!(check(other), Err(StateTreeError::DamagedBucket { .. })), "row {at}");
    }
}

#[test]
fn a_check_finds_a_changed_leaf_whose_bucket_is_cached() {
    let (mut subject, rows) = coarse();
    let key = scattered(7..8).next().unwrap();
    subject
        .store
        .leaves
        .insert((LEDGER, key.clone()), StateLeaf::new(LogIndex::new(1), op(&key, 2)).unwrap());
    assert!(prove(&subject.snapshot().walk(&subject.store), &Query::Key(key)).is_ok());
    let checked = subject.snapshot().check(&LeafReader::new(&subject.store), rows.into_iter().map(Ok));
    assert!(matches!(checked, Err(StateTreeError::Damaged { .. })), "{checked:?}");
}

#[test]
fn stored_buckets_that_are_too_small_are_refused_although_they_have_the_root() {
    let (subject, _) = coarse();
    let leaves: Vec<_> = subject.state.iter().map(|(key, (index, op))| (&key[..], *index, &op[..])).collect();
    let row = |(key, hash, count)| Ok::<_, ReadFailed>((key, BucketSummary { hash, count: count as u32 }));
    let rows = naive::buckets(&leaves, 8).into_iter().map(row);
    let opened = StateTrees::new(0).open(LEDGER, &subject.snapshot().root(), rows);
    assert!(matches!(opened, Err(StateTreeError::DamagedBucket { .. })), "{opened:?}");
}
