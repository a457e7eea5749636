//! Old versions of a state tree: they stay whole while they are read, and their nodes are used again afterwards.

use proptest::{collection::vec, prelude::*, sample::Index, test_runner::RngSeed};
use quorate_core::{position::LogIndex, state_tree::Query};
use quorate_ledger::state_tree::LeafReader;

use super::state_tree::{
    LEDGER, Subject, any_budget, any_cache, any_key, any_query, check_reads, op, scattered,
};

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_version_stays_as_it_was_whichever_others_are_let_go(
        steps in vec((prop_oneof![vec(any_key(), 0..8), vec(any_key(), 1..150)], vec(any::<Index>(), 0..3)), 2..24),
        mut queries in vec(any_query(), 4),
        cache_bytes in any_cache(),
        budget in any_budget(),
    ) {
        queries.push(Query::Prefix(Vec::new()));
        let (mut subject, mut versions) = (Subject::with_budget(cache_bytes, budget), Vec::new());
        for (keys, let_go) in steps {
            subject.write(keys);
            versions.push((subject.snapshot(), subject.store.clone(), subject.state.clone()));
            for which in let_go {
                // Some are left, to be read while later ones come and go.
                if versions.len() > 3 {
                    let (tree, store, state) = versions.remove(which.index(versions.len()));
                    check_reads(&tree, &store, &state, &queries);
                }
            }
        }
        subject.check();
        versions.iter().for_each(|(tree, store, state)| check_reads(tree, store, state, &queries));
    }
}

fn upper_bytes(subject: &Subject) -> u64 {
    subject.state_trees.stats().upper_bytes
}

/// Writes the first 5,000 keys again, ten at a time.
fn overwrite(subject: &mut Subject) {
    (0..500).for_each(|block| subject.write(scattered(10 * block..10 * (block + 1))));
}

#[test]
fn a_version_that_is_read_for_long_keeps_only_its_own_nodes() {
    let mut subject = Subject::new(1 << 24);
    subject.write(scattered(0..5_000));
    let one_tree = upper_bytes(&subject);
    overwrite(&mut subject);
    assert!(upper_bytes(&subject) < one_tree * 5 / 4, "{:?}", subject.state_trees.stats());
    for _ in 0..3 {
        let (tree, store, state) = (subject.snapshot(), subject.store.clone(), subject.state.clone());
        overwrite(&mut subject);
        assert!(upper_bytes(&subject) < one_tree * 9 / 4, "{:?}", subject.state_trees.stats());
        check_reads(&tree, &store, &state, &[Query::Prefix(Vec::new())]);
    }
}

#[test]
fn a_large_version_is_freed_over_several_updates() {
    let mut subject = Subject::new(1 << 26);
    // Each key has a bucket of its own, but for the last sixteen of a chain.
    let chains = || {
        (0..500_u16).flat_map(|chain| {
            (0..50).map(move |length| [&chain.to_be_bytes()[..], &vec![0; length]].concat())
        })
    };
    subject.write(chains());
    let one_tree = subject.state_trees.stats().cache_bytes;
    subject.write(chains());
    let left = [(); 3].map(|()| {
        subject.write([]);
        subject.state_trees.stats().cache_bytes
    });
    // The second writes are a little longer.
    assert!(left[0] > left[1] && left[1] > left[2] && left[2] < one_tree * 11 / 10, "{one_tree}, {left:?}");
}

#[test]
fn an_update_that_fails_takes_no_memory_and_frees_nothing_of_the_tree() {
    let mut subject = Subject::new(0);
    subject.write(scattered(0..2_000));
    let batch: Vec<_> = subject.state.keys().map(|key| (LogIndex::new(9), op(key, 9))).collect();
    let taken = [(); 3].map(|()| {
        subject.store.reads_left.set(Some(100));
        let tree = subject.state_trees.get_mut(LEDGER).unwrap();
        assert!(tree.update(&LeafReader::new(&subject.store), &batch).is_err());
        upper_bytes(&subject)
    });
    assert_eq!(taken, [taken[0]; 3]);
    subject.store.reads_left.set(None);
    subject.write(scattered(1_900..2_100));
    subject.check();
    check_reads(&subject.snapshot(), &subject.store, &subject.state, &[Query::Prefix(Vec::new())]);
}
