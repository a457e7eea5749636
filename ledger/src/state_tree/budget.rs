//! How many keys a bucket may have in memory. Buckets grow once there are many of them, so that the upper tree does not.
//!
//! Contract: the limit affects memory and speed only. Roots, proofs and stored buckets are the same under every limit, so it may
//! differ between replicas and change between two updates.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use super::bucket::MAX_BUCKET_KEYS;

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
    use super::*;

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
