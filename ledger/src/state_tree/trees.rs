//! The state trees of all ledgers: the newest version of each, and changing it.

use std::{collections::BTreeMap, sync::Arc};

use quorate_core::{entry::Operation, hash::Hash, position::LogIndex};

use super::{
    bucket::{LeafOperation, key_of},
    builder::{Builder, Spares},
    cache::{BUCKET_BUDGET, Budget, Cache, Share},
    node::Nodes,
    rebuild::{Rebuild, Rebuilt},
    snapshot::{LeafReader, StateTreeSnapshot},
    update::{Cursor, Update},
    version::Version,
};
use crate::{
    effects::{BucketChange, BucketSummary},
    error::StateTreeError,
    lanes::Lanes,
    view::{LeafSource, LedgerId},
};

/// The state trees of all ledgers, which share one cache.
#[derive(Debug)]
pub struct StateTrees {
    state_trees: BTreeMap<LedgerId, StateTree>,
    cache: Arc<Cache>,
    budget: Arc<Budget>,
    /// See [`StateTrees::expect_keys`].
    expected_keys: u64,
}

/// What the state trees of all ledgers take in memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateTreeStats {
    /// Keys ever written.
    pub keys: u64,
    /// Those in memory, which may be fewer than the stored ones.
    pub buckets: u64,
    /// What the trees take without the buckets' leaves, with older versions and spare nodes: an estimate.
    pub upper_bytes: u64,
    pub cache_bytes: usize,
    /// The most that the cache may hold now.
    pub cache_capacity: usize,
    pub cache_hits: u64,
    pub cache_misses: u64,
}

impl StateTrees {
    /// No trees yet. The leaves of all of them will share a cache of `cache_bytes`.
    #[must_use]
    pub fn new(cache_bytes: usize) -> Self {
        Self::with_budget(cache_bytes, BUCKET_BUDGET)
    }

    /// The same with another number than [`BUCKET_BUDGET`]. With 0, all buckets are as large as they can be.
    #[must_use]
    pub fn with_budget(cache_bytes: usize, buckets: u64) -> Self {
        let (cache, budget) = (Cache::new(cache_bytes), Budget::new(buckets));
        Self { state_trees: BTreeMap::new(), cache, budget, expected_keys: 0 }
    }

    /// No trees yet, and the same cache: its bound holds for both sets of trees together.
    #[must_use]
    pub fn sharing_cache(&self) -> Self {
        let (cache, budget) = (Arc::clone(&self.cache), self.budget.another());
        Self { state_trees: BTreeMap::new(), cache, budget, expected_keys: 0 }
    }

    /// Says about how many keys the trees that are opened next have in total, so that their buckets get an even size. Otherwise the
    /// first keys use up the budget, and the others get the largest buckets.
    pub fn expect_keys(&mut self, keys: u64) {
        self.expected_keys = keys;
    }

    /// Rebuilds a ledger's tree from its stored buckets, which come in key order, and compares its root with the one in the
    /// ledger's head. Reads no leaves.
    ///
    /// # Errors
    /// [`StateTreeError`]: the tree is then not opened.
    pub fn open<E>(
        &mut self,
        ledger: LedgerId,
        expected_root: &Hash,
        buckets: impl IntoIterator<Item = Result<(Vec<u8>, BucketSummary), E>>,
    ) -> Result<(), StateTreeError<E>> {
        let (nodes, mut share) = (Nodes::new(&self.cache), Share::new(&self.budget));
        let limit = self.budget.limit_for(self.expected_keys);
        let rebuilt = Rebuild::new(&nodes, &mut share, limit).run(ledger, *expected_root, buckets)?;
        self.state_trees.insert(ledger, StateTree::first(ledger, nodes, share, rebuilt));
        Ok(())
    }

    /// Adds the empty tree of a new ledger.
    pub fn create(&mut self, ledger: LedgerId) {
        self.state_trees.insert(ledger, StateTree::empty(ledger, &self.cache, &self.budget));
    }

    #[must_use]
    pub fn get(&self, ledger: LedgerId) -> Option<&StateTree> {
        self.state_trees.get(&ledger)
    }

    pub fn get_mut(&mut self, ledger: LedgerId) -> Option<&mut StateTree> {
        self.state_trees.get_mut(&ledger)
    }

    /// The newest version of a ledger's tree.
    #[must_use]
    pub fn snapshot(&self, ledger: LedgerId) -> Option<StateTreeSnapshot> {
        self.get(ledger).map(StateTree::snapshot)
    }

    #[must_use]
    pub fn stats(&self) -> StateTreeStats {
        let (cache_hits, cache_misses) = self.cache.hits_and_misses();
        let sum = |of: fn(&StateTree) -> u64| self.state_trees.values().map(of).sum();
        StateTreeStats {
            keys: sum(|state_tree| state_tree.newest.keys),
            buckets: sum(|state_tree| state_tree.newest.buckets),
            upper_bytes: sum(|state_tree| state_tree.newest.version.nodes.buckets.upper_bytes() as u64),
            cache_bytes: self.cache.bytes(),
            cache_capacity: self.cache.limit(),
            cache_hits,
            cache_misses,
        }
    }
}

/// The state tree of one ledger.
#[derive(Debug)]
pub struct StateTree {
    newest: StateTreeSnapshot,
    spares: Spares,
    share: Share,
}

impl StateTree {
    fn empty(ledger: LedgerId, cache: &Arc<Cache>, budget: &Arc<Budget>) -> Self {
        Self::first(
            ledger,
            Nodes::new(cache),
            Share::new(budget),
            Rebuilt { root: None, keys: 0, buckets: 0 },
        )
    }

    /// The tree has the first nodes of each kind.
    fn first(
        ledger: LedgerId,
        nodes: Arc<Nodes>,
        share: Share,
        Rebuilt { root, keys, buckets }: Rebuilt,
    ) -> Self {
        let spares = Spares::new(&nodes, [buckets.saturating_sub(1), buckets]);
        let version = Arc::new(Version { nodes, number: 0, root });
        Self { newest: StateTreeSnapshot { ledger, version, keys, buckets: buckets.into() }, spares, share }
    }

    /// The root hash: 32 zero bytes without keys.
    #[must_use]
    pub fn root(&self) -> Hash {
        self.newest.root()
    }

    /// The newest write of a key; see [`StateTreeSnapshot::lookup`].
    ///
    /// # Errors
    /// [`StateTreeError`] if the key's bucket could not be read.
    pub fn lookup<S: LeafSource>(
        &self,
        reader: &LeafReader<'_, S>,
        key: &[u8],
    ) -> Result<Option<(LogIndex, Operation)>, StateTreeError<S::Error>> {
        self.newest.lookup(reader, key)
    }

    /// The same for many keys in ascending order, which is quicker than one by one. `found` gets the position of each key with its
    /// newest write, in any order.
    ///
    /// # Panics
    /// If the keys are not in order.
    ///
    /// # Errors
    /// [`StateTreeError`] if a bucket could not be read; some keys are left out then.
    pub fn lookup_all<S: LeafSource>(
        &self,
        reader: &LeafReader<'_, S>,
        keys: &[&[u8]],
        found: impl FnMut(usize, Option<(LogIndex, Operation)>),
    ) -> Result<(), StateTreeError<S::Error>> {
        assert!(keys.is_sorted(), "the keys of a lookup are in ascending order");
        self.newest.lookup_all(reader, keys, found)
    }

    /// The newest version: it can be read while the tree changes.
    #[must_use]
    pub fn snapshot(&self) -> StateTreeSnapshot {
        self.newest.clone()
    }

    /// Merges the newest writes of some keys (log index and encoded operation) and returns the stored buckets that changed, in key
    /// order. The writes are in strictly ascending order of the keys. The reader's source is the store *before* them.
    ///
    /// # Panics
    /// If the keys are not in order.
    ///
    /// # Errors
    /// [`StateTreeError`] if a bucket could not be read; the tree is then as before.
    pub fn update<S: LeafSource, B: LeafOperation>(
        &mut self,
        reader: &LeafReader<'_, S>,
        leaves: &[(LogIndex, B)],
    ) -> Result<Vec<BucketChange>, StateTreeError<S::Error>> {
        // The hashes above a single leaf depend on each other.
        self.update_in(Lanes::if_quicker().filter(|_| leaves.len() > 1), reader, leaves)
    }

    fn update_in<S: LeafSource, B: LeafOperation>(
        &mut self,
        lanes: Option<Lanes>,
        reader: &LeafReader<'_, S>,
        leaves: &[(LogIndex, B)],
    ) -> Result<Vec<BucketChange>, StateTreeError<S::Error>> {
        let ascend = leaves.is_sorted_by(|(_, a), (_, b)| key_of(a.as_ref()) < key_of(b.as_ref()));
        assert!(ascend, "the leaves of an update are in strictly ascending order of their keys");
        let (nodes, number) = (Arc::clone(&self.newest.version.nodes), self.newest.version.number + 1);
        self.spares.release();
        let builder = Builder::new(&nodes, &mut self.spares, number, lanes);
        let Update { root, keys, buckets, changes, replaced } =
            Cursor::new(&self.newest, reader, builder, self.share.limit()).run(leaves)?;
        self.share.set(buckets);
        let version = Arc::new(Version { nodes, number, root });
        let newest = StateTreeSnapshot { ledger: self.newest.ledger, version, keys, buckets };
        self.spares.retire(std::mem::replace(&mut self.newest, newest).version, replaced);
        Ok(changes)
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use proptest::{
        collection::{btree_set, vec},
        prelude::*,
        test_runner::RngSeed,
    };

    use super::*;
    use crate::{
        state_tree::{builder::bucket_alone, cache::Contents},
        view::LeafCursor,
    };

    /// The cache holds every bucket.
    struct NoStore;

    impl LeafSource for NoStore {
        type Error = Infallible;
        type Leaves<'s> = Self;

        fn leaves(&self, _: LedgerId) -> Result<Self, Infallible> {
            Ok(Self)
        }
    }

    impl LeafCursor for NoStore {
        type Error = Infallible;

        fn read(
            &mut self,
            _: &[u8],
            _: usize,
            _: impl FnMut(LogIndex, Option<u16>, &[u8], &[u8]),
        ) -> Result<(), Infallible> {
            Ok(())
        }
    }

    /// The hashes that the buckets of these keys keep, which proofs are made of.
    fn joints<'k>(tree: &StateTree, keys: impl Iterator<Item = &'k [u8]>) -> Vec<Option<Hash>> {
        let bucket = |key| match tree.newest.version.bucket_of(key).unwrap().1.contents {
            Contents::Leaves(bucket) => bucket,
            Contents::FirstKey(_) => panic!("the cache holds every bucket"),
        };
        keys.flat_map(|key| bucket(key).leaves().map(|leaf| leaf.joint).collect::<Vec<_>>()).collect()
    }

    /// The bucket of a key must come out the same both ways when it is read from the store, without the hashes that it kept.
    fn check_alone(tree: &StateTree, key: &[u8]) {
        let version = &tree.newest.version;
        let (place, stub) = version.bucket_of(key).unwrap();
        let Contents::Leaves(bucket) = stub.contents else { panic!("the cache holds every bucket") };
        for lanes in [None, Some(Lanes::new())] {
            let mut leaves: Vec<_> = bucket.leaves().collect();
            leaves.iter_mut().for_each(|leaf| leaf.joint = None);
            let (root, read) = bucket_alone(lanes, &mut leaves);
            assert_eq!(root, version.link(place).hash);
            assert!(read.leaves().map(|leaf| leaf.joint).eq(bucket.leaves().map(|leaf| leaf.joint)));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 32, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// The tests against the definition see only the way that their processor takes.
        #[test]
        fn a_tree_is_the_same_with_lanes_and_without(
            blocks in vec(btree_set(prop_oneof![vec(0..8_u8, 1..6), vec(any::<u8>(), 1..200)], 0..600), 1..8),
            budget in prop::sample::select(&[0, 20, BUCKET_BUDGET]),
        ) {
            let new = || StateTree::empty(LedgerId(1), &Cache::new(usize::MAX), &Budget::new(budget));
            let mut trees = [(new(), None), (new(), Some(Lanes::new()))];
            for (number, keys) in (0_u8..).zip(&blocks) {
                let leaf = |key: &Vec<u8>| (LogIndex::new(number.into()), [&[number; Operation::FIXED_LEN], &key[..]].concat());
                let leaves: Vec<_> = keys.iter().map(leaf).collect();
                let [without, with] = trees.each_mut().map(|(tree, lanes)| {
                    let changes = tree.update_in(*lanes, &LeafReader::new(&NoStore), &leaves).unwrap();
                    (tree.root(), changes, joints(tree, keys.iter().map(Vec::as_slice)))
                });
                prop_assert_eq!(with, without);
                keys.iter().take(20).for_each(|key| check_alone(&trees[0].0, key));
            }
        }
    }
}
