//! The buckets of each state tree, and the cache that decides whose leaves are in memory.
//!
//! Contract: leaves hang in the cell of their bucket, so every version that has the bucket finds them without a search. Those of all
//! trees together take at most `capacity` bytes. A reader keeps the leaves that it has been given, even if they are evicted.
//!
//! The upper parts of large trees take their memory from the same capacity, so that the total stays level while they grow.
//!
//! Eviction is by the CLOCK algorithm: a hand goes round the buckets that have leaves, tree after tree, and one that was used since its
//! last turn is spared once. No step takes longer in a larger cache.
//!
//! A [`Budget`] limits how many keys a bucket may have in memory. Buckets grow once there are many of them, so that the upper tree does not.
//!
//! Contract: the limit affects memory and speed only. Roots, proofs and stored buckets are the same under every limit, so it may
//! differ between replicas and change between two updates.

use std::{
    collections::VecDeque,
    hint::black_box,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{
            AtomicU64, AtomicUsize,
            Ordering::{self, Relaxed},
        },
    },
};

use quorate_core::state_tree::first_difference;

use super::{bucket::MAX_BUCKET_KEYS, packed::PackedBucket, table::Table};

/// Buckets that are spared to make room for one. Where all are in use, the hand would go round a million while writes wait.
const MOST_SPARED: usize = 32;

/// About how many bytes a node takes in memory, as the mean of a branch and of a bucket with a short first key and without leaves.
const BYTES_PER_NODE: usize = 80;

/// What the upper parts of all trees may take without reducing the room for leaves.
const FREE_UPPER_BYTES: usize = 64 << 20;

/// They never reduce it below this.
const LEAST_CACHE_BYTES: usize = 128 << 20;

/// What is in memory of a bucket, besides its hash.
#[derive(Debug, Clone)]
pub(super) struct Stub {
    /// The first version that has it.
    pub(super) born: u64,
    /// How many keys it has.
    pub(super) count: u32,
    pub(super) contents: Contents,
}

#[derive(Debug, Clone)]
pub(super) enum Contents {
    Leaves(PackedBucket),
    /// Where they begin in the store.
    FirstKey(Arc<[u8]>),
}

impl Stub {
    pub(super) fn first_key(&self) -> Vec<u8> {
        match &self.contents {
            Contents::Leaves(bucket) => bucket.first().key(),
            Contents::FirstKey(first) => first.to_vec(),
        }
    }

    /// The first bit at which its first key differs from this one.
    pub(super) fn first_difference(&self, key: &[u8]) -> Option<u16> {
        match &self.contents {
            Contents::Leaves(bucket) => bucket.first().first_difference(key),
            Contents::FirstKey(first) => first_difference(first, key),
        }
    }
}

impl Contents {
    /// What the cache counts.
    fn bytes(&self) -> usize {
        match self {
            Self::Leaves(bucket) => bucket.memory_bytes(),
            Self::FirstKey(_) => 0,
        }
    }

    /// Loads their beginning, where the count of references is.
    #[inline]
    fn touch(&self) {
        black_box(match self {
            Self::Leaves(bucket) => bucket.references(),
            Self::FirstKey(first) => Arc::strong_count(first),
        });
    }
}

/// The buckets of one tree, by their numbers.
pub(super) struct Shelf {
    cells: Table<Mutex<Cell>>,
    ring: Mutex<Ring>,
    /// What the tree's nodes take, with those of older versions and the spare ones.
    upper_bytes: AtomicUsize,
    pub(super) cache: Arc<Cache>,
}

/// The fields of a [`Stub`] are repeated here, or the flags would take 8 bytes of their own.
#[derive(Default)]
struct Cell {
    /// `None` in a cell that is free.
    contents: Option<Contents>,
    born: u64,
    count: u32,
    /// Since the hand passed last.
    used: bool,
    in_ring: bool,
}

/// The cells that have leaves, and those that have lost them since the hand passed. These mostly get new ones soon, so a write
/// seldom needs the ring.
#[derive(Default)]
struct Ring {
    numbers: VecDeque<u32>,
    /// How many of them the hand passes before it goes on to the next tree.
    left: usize,
}

impl Shelf {
    pub(super) fn new(cache: &Arc<Cache>) -> Arc<Self> {
        let (cells, ring, upper_bytes) = Default::default();
        let shelf = Arc::new(Self { cells, ring, upper_bytes, cache: Arc::clone(cache) });
        lock(&cache.shelves).push_back(Arc::downgrade(&shelf));
        shelf
    }

    /// Notes that the tree uses a branch or a bucket for the first time. Its memory is kept until the tree is dropped.
    pub(super) fn count_new_node(&self) {
        self.upper_bytes.fetch_add(BYTES_PER_NODE, Ordering::Relaxed);
        self.cache.upper_bytes.fetch_add(BYTES_PER_NODE, Ordering::Relaxed);
    }

    pub(super) fn upper_bytes(&self) -> usize {
        self.upper_bytes.load(Ordering::Relaxed)
    }

    /// Counts as a use. `None` if the cell is free.
    pub(super) fn get(&self, number: u32) -> Option<Stub> {
        let mut cell = lock(&self.cells[number]);
        cell.used = true;
        Some(Stub { born: cell.born, count: cell.count, contents: cell.contents.clone()? })
    }

    /// Counts as a use, and evicts leaves if need be.
    pub(super) fn put(&self, number: u32, Stub { born, count, contents }: Stub) {
        let mut cell = lock(&self.cells[number]);
        if matches!(contents, Contents::Leaves(_)) && !std::mem::replace(&mut cell.in_ring, true) {
            lock(&self.ring).numbers.push_back(number);
        }
        (cell.born, cell.count, cell.used) = (born, count, true);
        self.cache.bytes.fetch_add(contents.bytes(), Ordering::Relaxed);
        self.cache.forget(cell.contents.replace(contents));
        drop(cell);
        self.cache.trim();
    }

    /// Frees some cells. What they have is loaded together first, because changing a count of references waits for its load.
    pub(super) fn clear(&self, numbers: impl IntoIterator<Item = u32>) {
        let cells = self.loaded(numbers);
        let contents: Vec<_> = cells.iter().filter_map(|cell| lock(cell).contents.take()).collect();
        contents.iter().for_each(Contents::touch);
        self.cache.forget(contents);
    }

    /// Some cells, loaded into the processor's cache together.
    fn loaded(&self, numbers: impl IntoIterator<Item = u32>) -> Vec<&Mutex<Cell>> {
        let cells: Vec<_> = numbers.into_iter().map(|number| &self.cells[number]).collect();
        black_box(cells.iter().filter(|cell| cell.is_poisoned()).count());
        cells
    }

    /// Loads all that some cells have.
    pub(super) fn touch(&self, numbers: impl ExactSizeIterator<Item = u32>) {
        // Taking a lock waits for all loads before it, so all are taken first. None is waited for: a number may come twice.
        let mut cells = Vec::with_capacity(numbers.len());
        cells.extend(self.loaded(numbers).iter().filter_map(|cell| cell.try_lock().ok()));
        let contents = cells.iter().filter_map(|cell| cell.contents.as_ref());
        contents.clone().for_each(Contents::touch);
        for contents in contents {
            if let Contents::Leaves(bucket) = contents {
                bucket.touch();
            }
        }
    }

    /// Takes the next cell out of the ring; `None` at the end of a round.
    fn advance(&self) -> Option<u32> {
        let mut ring = lock(&self.ring);
        if ring.left == 0 {
            ring.left = ring.numbers.len();
            return None;
        }
        ring.left -= 1;
        ring.numbers.pop_front()
    }

    /// Evicts the leaves of a cell that was taken out of the ring, or spares them and says so.
    fn pass(&self, number: u32, may_spare: bool) -> bool {
        let mut cell = lock(&self.cells[number]);
        let was_used = std::mem::take(&mut cell.used);
        if let Some(Contents::Leaves(bucket)) = &cell.contents {
            if was_used && may_spare {
                lock(&self.ring).numbers.push_back(number);
                return true;
            }
            let first_key = Contents::FirstKey(bucket.first().key().into());
            self.cache.forget(cell.contents.replace(first_key));
        }
        cell.in_ring = false;
        false
    }
}

impl Drop for Shelf {
    fn drop(&mut self) {
        self.cache.upper_bytes.fetch_sub(self.upper_bytes(), Ordering::Relaxed);
        let ring = lock(&self.ring);
        self.cache
            .forget(ring.numbers.iter().filter_map(|number| lock(&self.cells[*number]).contents.take()));
        lock(&self.cache.shelves).retain(|shelf| shelf.strong_count() > 0);
    }
}

/// The bound that all trees share.
#[derive(Debug, Default)]
pub(super) struct Cache {
    /// The hand is at the first. Dropping a shelf takes this lock, so none may be dropped under it.
    shelves: Mutex<VecDeque<Weak<Shelf>>>,
    bytes: AtomicUsize,
    upper_bytes: AtomicUsize,
    capacity: usize,
    hits: AtomicU64,
    misses: AtomicU64,
}

impl Cache {
    /// A cache of at most this many bytes.
    pub(super) fn new(capacity: usize) -> Arc<Self> {
        Arc::new(Self { capacity, ..Self::default() })
    }

    fn forget(&self, contents: impl IntoIterator<Item = Contents>) {
        let bytes = contents.into_iter().map(|contents| contents.bytes()).sum();
        if bytes > 0 {
            self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        }
    }

    fn trim(&self) {
        let (mut ends, mut spared) = (0, 0);
        while self.bytes() > self.limit() {
            let mut shelves = lock(&self.shelves);
            // One round is under way, and what the second spares, the third finds unused. The rest is being freed by others.
            if ends >= 3 * shelves.len() {
                return;
            }
            let shelf = shelves[0].upgrade();
            let number = shelf.as_ref().and_then(|shelf| shelf.advance());
            shelves.rotate_left(number.is_none().into());
            drop(shelves);
            match shelf.zip(number) {
                Some((shelf, number)) => spared += usize::from(shelf.pass(number, spared < MOST_SPARED)),
                None => ends += 1,
            }
        }
    }

    /// Counts a use: whether the leaves were in memory.
    pub(super) fn count(&self, is_hit: bool) {
        let counter = if is_hit { &self.hits } else { &self.misses };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// The most that leaves may take now.
    pub(super) fn limit(&self) -> usize {
        let taken = self.upper_bytes.load(Ordering::Relaxed).saturating_sub(FREE_UPPER_BYTES);
        self.capacity.saturating_sub(taken).max(self.capacity.min(LEAST_CACHE_BYTES))
    }

    /// Whether a bucket that nobody has asked for may come in. The last 64th is left to those that blocks are making meanwhile.
    pub(super) fn has_room(&self) -> bool {
        let limit = self.limit();
        self.bytes() < limit - limit / 64
    }

    pub(super) fn hits_and_misses(&self) -> (u64, u64) {
        (self.hits.load(Ordering::Relaxed), self.misses.load(Ordering::Relaxed))
    }
}

/// A panic under one of these locks at worst miscounts a bucket: what the cells have stays right.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The default number of buckets, of all trees together, from which buckets grow. They take 270 MiB, and hold about 20 million keys.
pub const BUCKET_BUDGET: u64 = 1_750_000;

/// The most keys in a bucket in memory. Hashing that many takes about twice as long as finding them in the store.
pub const LARGEST_BUCKET_KEYS: usize = 256;

/// The limit doubles at the budget, and again whenever the buckets exceed it by another such fraction.
const STEP: u64 = 16;

/// The number of buckets that some trees should stay near, and how many they have.
#[derive(Debug)]
pub(super) struct Budget {
    target: u64,
    buckets: AtomicU64,
}

impl Budget {
    pub(super) fn new(target: u64) -> Arc<Self> {
        Arc::new(Self { target, buckets: AtomicU64::new(0) })
    }

    /// An unused budget of the same size.
    pub(super) fn another(&self) -> Arc<Self> {
        Self::new(self.target)
    }

    /// The limit under which this many keys fill about the whole budget. A bucket is two thirds full on average.
    pub(super) fn limit_for(&self, keys: u64) -> usize {
        let limit = keys.saturating_mul(3).checked_div(self.target.saturating_mul(2));
        let limit = limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
        limit.clamp(MAX_BUCKET_KEYS, LARGEST_BUCKET_KEYS)
    }
}

/// The buckets of one tree. They return to the budget when this is dropped.
#[derive(Debug)]
pub(super) struct Share {
    budget: Arc<Budget>,
    buckets: u64,
}

impl Share {
    pub(super) fn new(budget: &Arc<Budget>) -> Self {
        Self { budget: Arc::clone(budget), buckets: 0 }
    }

    pub(super) fn set(&mut self, buckets: u64) {
        let before = std::mem::replace(&mut self.buckets, buckets);
        // The addition wraps, so this also subtracts.
        self.budget.buckets.fetch_add(buckets.wrapping_sub(before), Relaxed);
    }

    /// The most keys in a bucket that is built now.
    pub(super) fn limit(&self) -> usize {
        let Budget { target, buckets } = &*self.budget;
        let Some(excess) = buckets.load(Relaxed).checked_sub(*target) else { return MAX_BUCKET_KEYS };
        let steps = excess.saturating_mul(STEP).checked_div(*target).unwrap_or(u64::MAX);
        let most_steps = (LARGEST_BUCKET_KEYS / MAX_BUCKET_KEYS).ilog2() - 1;
        (2 * MAX_BUCKET_KEYS) << steps.min(most_steps.into())
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::{entry::Operation, position::LogIndex};

    use super::*;
    use crate::state_tree::{bucket::merge, packed::NewLeaves};

    /// With one key.
    fn stub(key_len: usize) -> Stub {
        let mut leaves = NewLeaves::default();
        leaves.push(LogIndex::new(0), None, &[0; Operation::FIXED_LEN], &vec![b'k'; key_len]);
        Stub { born: 0, count: 1, contents: Contents::Leaves(PackedBucket::new(&merge(None, &leaves))) }
    }

    /// With room for so many buckets of one key of 100 bytes.
    fn cache(buckets: usize) -> Arc<Cache> {
        Cache::new(buckets * stub(100).contents.bytes())
    }

    fn has_leaves(shelf: &Shelf, number: u32) -> bool {
        matches!(lock(&shelf.cells[number]).contents, Some(Contents::Leaves(_)))
    }

    #[test]
    fn an_unused_bucket_goes_before_a_used_one() {
        let shelf = Shelf::new(&cache(3));
        (0..4).for_each(|number| shelf.put(number, stub(100)));
        shelf.get(1);
        shelf.put(4, stub(100));
        assert_eq!(
            [0, 1, 2, 3, 4].map(|number| has_leaves(&shelf, number)),
            [false, true, false, true, true]
        );
    }

    #[test]
    fn making_room_looks_at_few_buckets_even_if_all_are_used() {
        let shelf = Shelf::new(&cache(1_000));
        (0..1_001).for_each(|number| shelf.put(number, stub(100)));
        assert_eq!(shelf.cache.bytes(), shelf.cache.limit());
        let is_spared = |number: &u32| has_leaves(&shelf, *number) && !lock(&shelf.cells[*number]).used;
        assert_eq!((0..1_001).filter(is_spared).count(), MOST_SPARED);
    }

    #[test]
    fn a_busy_tree_gets_the_room_of_one_that_is_not_used() {
        for which in [0, 1] {
            let cache = cache(100);
            let shelves = [(); 2].map(|()| Shelf::new(&cache));
            let (idle, busy) = (&shelves[which], &shelves[1 - which]);
            (0..100).for_each(|number| idle.put(number, stub(100)));
            for number in (0..90).cycle().take(900) {
                match busy.get(number) {
                    Some(Stub { contents: Contents::Leaves(_), .. }) => {}
                    _ => busy.put(number, stub(100)),
                }
            }
            assert!((0..90).all(|number| has_leaves(busy, number)), "tree {which} is idle");
        }
    }

    #[test]
    fn the_bound_holds_and_nothing_is_left_of_trees_that_are_dropped() {
        let cache = cache(100);
        let shelves = [(); 3].map(|()| Shelf::new(&cache));
        for step in 0..10_000_u32 {
            let shelf = &shelves[step as usize % shelves.len()];
            shelf.put(step % 50, stub(1 + step as usize % 700));
            shelf.clear([step * 7 % 50]);
            assert!(cache.bytes() <= cache.limit() && lock(&shelf.ring).numbers.len() <= 50);
        }
        drop(shelves);
        assert_eq!((cache.bytes(), lock(&cache.shelves).len()), (0, 0));
    }

    #[test]
    fn the_nodes_of_a_large_tree_take_room_from_the_leaves_until_it_is_dropped() {
        for (capacity, limits) in [(200, [200, 170, 128]), (100, [100, 100, 100])] {
            let cache = Cache::new(capacity << 20);
            let shelf = Shelf::new(&cache);
            let found = [64, 94, 300].map(|upper: usize| {
                while shelf.upper_bytes() + BYTES_PER_NODE <= upper << 20 {
                    shelf.count_new_node();
                }
                cache.limit() >> 20
            });
            drop(shelf);
            assert_eq!((found, cache.limit() >> 20), (limits, capacity));
        }
    }

    #[test]
    fn an_evicted_bucket_keeps_its_first_key_and_its_reader_the_leaves() {
        let shelf = Shelf::new(&cache(1));
        shelf.put(0, stub(100));
        let in_use = shelf.get(0).unwrap();
        (1..3).for_each(|number| shelf.put(number, stub(100)));
        assert!(!has_leaves(&shelf, 0));
        assert_eq!(shelf.get(0).unwrap().first_key(), [b'k'; 100]);
        assert!(matches!(in_use.contents, Contents::Leaves(bucket) if bucket.find(&[b'k'; 100]).is_some()));
    }

    #[test]
    fn the_limit_follows_the_buckets_of_all_trees() {
        let budget = Budget::new(1_600);
        let (mut one, mut other) = (Share::new(&budget), Share::new(&budget));
        other.set(1_000);
        let limits = [599, 600, 699, 700, 800, 900, 1_000_000].map(|buckets| {
            one.set(buckets);
            other.limit()
        });
        assert_eq!(limits, [16, 32, 32, 64, 128, 256, 256]);
        drop(one);
        assert_eq!(other.limit(), 16);
        assert_eq!(Share::new(&Budget::new(0)).limit(), 256);
    }

    #[test]
    fn expected_keys_give_a_limit_within_the_bounds() {
        let budget = Budget::new(BUCKET_BUDGET);
        assert_eq!(
            [0, 10_000_000, 50_000_000, u64::MAX].map(|keys| budget.limit_for(keys)),
            [16, 16, 42, 256]
        );
    }
}
