//! The cache of buckets that all state trees and all their versions share.
//!
//! Contract: a bucket hangs at its node, so whoever has the node finds it without a search, and it is freed with the last
//! version that has the node. All held buckets together take at most `capacity` bytes. A bucket in use stays in memory, and is
//! counted, until its user drops it.
//!
//! Eviction is by the CLOCK algorithm: each held bucket has a slot, a hand goes round them, and a bucket that was used since its
//! last turn is spared once. No step takes longer in a larger cache.

use std::{
    ops::Deref,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
};

use super::packed::PackedBucket;

/// Bytes that a held bucket takes besides itself: its [`Entry`] and its slot.
const OVERHEAD: usize = 56;

/// Buckets that are spared to make room for one. Where all are in use, the hand would go round a million while writes wait.
const MOST_SPARED: usize = 32;

/// Where a bucket hangs.
pub(super) trait Holder: Sized {
    /// Takes the bucket, which counts as a use.
    fn keep(&self, bucket: HeldBucket<Self>);

    /// Whether the bucket was used since the last call.
    fn was_used(&self) -> bool;

    fn evict(&self);
}

#[derive(Debug)]
pub(super) struct BucketCache<H> {
    /// Dropping a bucket takes this lock, so neither a bucket nor a holder may be dropped under it.
    clock: Mutex<Clock<H>>,
    bytes: AtomicUsize,
    capacity: usize,
    hits: AtomicU64,
    misses: AtomicU64,
}

#[derive(Debug)]
struct Clock<H> {
    slots: Vec<Weak<H>>,
    /// Used again from the end, so that a new bucket is mostly just behind the hand.
    free: Vec<usize>,
    hand: usize,
}

impl<H: Holder> BucketCache<H> {
    /// Hangs a bucket at its holder, and evicts others if need be.
    pub(super) fn admit(self: &Arc<Self>, holder: &Arc<H>, bucket: PackedBucket) {
        holder.keep(self.hold(holder, bucket));
        self.trim();
    }

    /// The same for a caller who goes on to use it.
    pub(super) fn admit_for_use(self: &Arc<Self>, holder: &Arc<H>, bucket: PackedBucket) -> HeldBucket<H> {
        let held = self.hold(holder, bucket);
        holder.keep(held.clone());
        self.trim();
        held
    }

    fn hold(self: &Arc<Self>, holder: &Arc<H>, bucket: PackedBucket) -> HeldBucket<H> {
        self.bytes.fetch_add(bucket.memory_bytes() + OVERHEAD, Ordering::Relaxed);
        let slot = self.clock().occupy(Arc::downgrade(holder));
        HeldBucket(Arc::new(Entry { bucket, slot, cache: Arc::clone(self) }))
    }

    fn trim(&self) {
        let (mut steps, mut spared) = (0, 0);
        while self.bytes() > self.capacity {
            let mut clock = self.clock();
            // What the first round spares, the second finds unused. The rest is in the hands of readers.
            if steps >= 2 * clock.slots.len() {
                return;
            }
            let holder = clock.advance();
            drop(clock);
            steps += 1;
            match holder {
                Some(holder) if spared < MOST_SPARED && holder.was_used() => spared += 1,
                Some(holder) => holder.evict(),
                None => {}
            }
        }
    }
}

impl<H> BucketCache<H> {
    /// A cache of at most this many bytes.
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            clock: Mutex::new(Clock { slots: Vec::new(), free: Vec::new(), hand: 0 }),
            bytes: AtomicUsize::new(0),
            capacity,
            hits: AtomicU64::new(0),
            misses: AtomicU64::new(0),
        }
    }

    /// Counts a use: whether the bucket was in memory.
    pub(super) fn count(&self, is_hit: bool) {
        let counter = if is_hit { &self.hits } else { &self.misses };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(super) fn capacity(&self) -> usize {
        self.capacity
    }

    /// Whether a bucket that nobody has asked for may come in. The last 64th is left to those that blocks are making meanwhile.
    pub(super) fn has_room(&self) -> bool {
        self.bytes() < self.capacity - self.capacity / 64
    }

    pub(super) fn hits_and_misses(&self) -> (u64, u64) {
        (self.hits.load(Ordering::Relaxed), self.misses.load(Ordering::Relaxed))
    }

    /// A panic under the lock at worst loses a slot: what the cache holds stays right.
    fn clock(&self) -> MutexGuard<'_, Clock<H>> {
        self.clock.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<H> Clock<H> {
    fn occupy(&mut self, holder: Weak<H>) -> usize {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Weak::new());
            self.slots.len() - 1
        });
        self.slots[slot] = holder;
        slot
    }

    fn vacate(&mut self, slot: usize) {
        self.slots[slot] = Weak::new();
        self.free.push(slot);
    }

    /// The holder in the slot that the hand passes, unless that is free.
    fn advance(&mut self) -> Option<Arc<H>> {
        let slot = self.hand;
        self.hand = (slot + 1) % self.slots.len();
        self.slots[slot].upgrade()
    }
}

/// A bucket that has a slot, and whose memory is counted, for as long as anybody holds it.
#[derive(Debug)]
pub(super) struct HeldBucket<H>(Arc<Entry<H>>);

#[derive(Debug)]
struct Entry<H> {
    bucket: PackedBucket,
    slot: usize,
    cache: Arc<BucketCache<H>>,
}

impl<H> Drop for Entry<H> {
    fn drop(&mut self) {
        self.cache.bytes.fetch_sub(self.bucket.memory_bytes() + OVERHEAD, Ordering::Relaxed);
        self.cache.clock().vacate(self.slot);
    }
}

impl<H> Clone for HeldBucket<H> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<H> Deref for HeldBucket<H> {
    type Target = PackedBucket;

    fn deref(&self) -> &PackedBucket {
        &self.0.bucket
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::VecDeque, sync::atomic::AtomicBool};

    use quorate_core::{entry::Operation, position::LogIndex};

    use super::*;
    use crate::state_tree::{bucket::merge, packed::NewLeaves};

    #[derive(Default)]
    struct Peg {
        bucket: Mutex<Option<HeldBucket<Self>>>,
        used: AtomicBool,
    }

    impl Holder for Peg {
        fn keep(&self, bucket: HeldBucket<Self>) {
            *self.bucket.lock().unwrap() = Some(bucket);
            self.used.store(true, Ordering::Relaxed);
        }

        fn was_used(&self) -> bool {
            self.used.swap(false, Ordering::Relaxed)
        }

        fn evict(&self) {
            *self.bucket.lock().unwrap() = None;
        }
    }

    impl Peg {
        fn held(&self) -> Option<HeldBucket<Self>> {
            self.bucket.lock().unwrap().clone()
        }
    }

    fn bucket(key_len: usize) -> PackedBucket {
        let mut leaves = NewLeaves::default();
        leaves.push(LogIndex::new(0), None, &[0; Operation::FIXED_LEN], &vec![b'k'; key_len]);
        PackedBucket::new(&merge(None, &leaves))
    }

    /// With room for so many buckets of one key of 100 bytes.
    fn cache(buckets: usize) -> Arc<BucketCache<Peg>> {
        Arc::new(BucketCache::new(buckets * (bucket(100).memory_bytes() + OVERHEAD)))
    }

    fn admit(key_len: usize, cache: &Arc<BucketCache<Peg>>) -> Arc<Peg> {
        let peg = Arc::default();
        cache.admit(&peg, bucket(key_len));
        peg
    }

    #[test]
    fn an_unused_bucket_goes_before_a_used_one() {
        let cache = cache(3);
        let mut pegs: Vec<_> = (0..3).map(|_| admit(100, &cache)).collect();
        assert!(pegs[1].was_used());
        pegs.push(admit(100, &cache));
        let held: Vec<_> = pegs.iter().map(|peg| peg.held().is_some()).collect();
        assert_eq!(held, [true, false, true, true]);
    }

    #[test]
    fn making_room_looks_at_few_buckets_even_if_all_are_used() {
        let cache = cache(1_000);
        let pegs: Vec<_> = (0..1_001).map(|_| admit(100, &cache)).collect();
        assert_eq!(cache.bytes(), cache.capacity());
        assert_eq!(pegs.iter().filter(|peg| !peg.was_used()).count(), MOST_SPARED);
    }

    #[test]
    fn the_bound_holds_and_slots_are_used_again() {
        let cache = cache(100);
        let mut kept = VecDeque::new();
        for number in 0..10_000 {
            kept.push_front(admit(1 + number % 700, &cache));
            kept.truncate(120);
            assert!(cache.bytes() <= cache.capacity());
        }
        drop(kept);
        let clock = cache.clock();
        assert_eq!((cache.bytes(), clock.slots.len(), clock.free.len()), (0, 120, 120));
    }

    #[test]
    fn a_bucket_in_use_is_readable_and_counted_until_its_reader_lets_go() {
        let cache = cache(1);
        let first = admit(100, &cache);
        let in_use = first.held().unwrap();
        let all = [first, admit(100, &cache), admit(100, &cache)];
        assert!(all.iter().all(|peg| peg.held().is_none()), "there is no room beside it");
        assert!(in_use.find(&[b'k'; 100]).is_some());
        assert_eq!(cache.bytes(), cache.capacity());
        drop(in_use);
        assert_eq!(cache.bytes(), 0);
    }
}
