//! Fair shares of what is scarce: connections, calls, streams, and bytes on their way.
//!
//! Contract: a [`Pool`] never gives more than its capacity. In a closed cluster, a principal gets more only while it has at most
//! three times what is left. So one alone can use three quarters, two equal ones three sevenths each, and something is left for
//! whoever comes next, without any setting. Everybody who shows no known key counts as one, which gets a sixteenth of what is
//! left. Operators can use everything, and so can everybody in an open cluster, where nobody has a name.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use crate::sync::lock;

/// Who has a share.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::api) enum Holder {
    /// An operator, or anybody in an open cluster.
    Unbound,
    /// The principal of this name.
    Principal(Arc<str>),
    /// All who show no known key.
    Unknown,
}

impl Holder {
    /// Whether it may have `own`, with `free` left after that.
    const fn may_have(&self, own: usize, free: usize) -> bool {
        match self {
            Self::Unbound => true,
            Self::Principal(_) => own <= free.saturating_mul(3),
            Self::Unknown => own.saturating_mul(16) <= free,
        }
    }
}

/// Something of which there is only so much.
#[derive(Debug)]
pub(in crate::api) struct Pool {
    /// What it is of, for the metrics.
    name: &'static str,
    capacity: usize,
    taken: Mutex<Taken>,
}

#[derive(Debug, Default)]
struct Taken {
    total: usize,
    /// Who has something now, and how much.
    by: BTreeMap<Holder, usize>,
}

/// A part of a [`Pool`], given back when it is dropped.
#[derive(Debug)]
pub(in crate::api) struct Share {
    pool: Arc<Pool>,
    holder: Holder,
    amount: usize,
}

impl Pool {
    pub(in crate::api) fn new(name: &'static str, capacity: usize) -> Arc<Self> {
        Arc::new(Self { name, capacity, taken: Mutex::default() })
    }

    /// Takes `amount` for a holder; `None` if that is more than it may have now.
    pub(in crate::api) fn take(self: &Arc<Self>, holder: &Holder, amount: usize) -> Option<Share> {
        let mut share = Share { pool: Arc::clone(self), holder: holder.clone(), amount: 0 };
        share.resize(amount).then_some(share)
    }

    /// How much is taken.
    pub(in crate::api) fn taken(&self) -> usize {
        self.lock().total
    }

    fn lock(&self) -> MutexGuard<'_, Taken> {
        lock(&self.taken)
    }
}

impl Share {
    /// Makes it larger or smaller. False, without a change, if it would be more than its holder may have now.
    pub(in crate::api) fn resize(&mut self, amount: usize) -> bool {
        let mut taken = self.pool.lock();
        let total = taken.total.saturating_sub(self.amount).saturating_add(amount);
        let before = taken.by.get(&self.holder).copied().unwrap_or_default();
        let own = before.saturating_sub(self.amount).saturating_add(amount);
        if amount > self.amount {
            let free = self.pool.capacity.checked_sub(total);
            // The first thing that somebody asks for is never too much, while there is any.
            if free.is_none_or(|free| before > 0 && !self.holder.may_have(own, free)) {
                drop(taken);
                metrics::counter!("quorate_over_limit_total", "limit" => self.pool.name).increment(1);
                return false;
            }
        }
        taken.total = total;
        if own == 0 {
            taken.by.remove(&self.holder);
        } else if let Some(known) = taken.by.get_mut(&self.holder) {
            *known = own;
        } else {
            taken.by.insert(self.holder.clone(), own);
        }
        self.amount = amount;
        true
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(name: &str) -> Holder {
        Holder::Principal(name.into())
    }

    /// Takes one after the other until no more is given.
    fn fill(pool: &Arc<Pool>, holder: &Holder) -> Vec<Share> {
        std::iter::from_fn(|| pool.take(holder, 1)).collect()
    }

    #[test]
    fn one_alone_gets_three_quarters_and_leaves_room_for_others() {
        let pool = Pool::new("test", 1_024);
        let greedy = fill(&pool, &named("greedy"));
        assert_eq!(greedy.len(), 768);
        let second = fill(&pool, &named("second"));
        assert_eq!((second.len(), fill(&pool, &Holder::Unknown).len()), (192, 3));
        assert_eq!(fill(&pool, &Holder::Unbound).len(), 64, "an operator gets in");
        drop((greedy, second));
        assert_eq!((pool.taken(), pool.lock().by.len()), (0, 0));
        assert_eq!(fill(&pool, &Holder::Unbound).len(), 1_024);
    }

    #[test]
    fn those_without_a_key_share_a_small_budget() {
        let pool = Pool::new("test", 1_700);
        let _unknown = fill(&pool, &Holder::Unknown);
        assert_eq!(pool.taken(), 100);
        assert_eq!(fill(&pool, &named("known")).len(), 1_200);
    }

    #[test]
    fn the_first_is_given_while_there_is_any() {
        let pool = Pool::new("test", 2);
        let _one = pool.take(&named("one"), 1).unwrap();
        assert!(pool.take(&named("one"), 1).is_none());
        let _two = pool.take(&Holder::Unknown, 1).unwrap();
        assert!(pool.take(&named("three"), 1).is_none() && pool.take(&Holder::Unbound, 1).is_none());
    }

    #[test]
    fn a_share_grows_and_shrinks() {
        let pool = Pool::new("test", 100);
        let mut share = pool.take(&named("one"), 40).unwrap();
        assert!(share.resize(75) && !share.resize(76));
        assert_eq!(pool.taken(), 75);
        assert!(share.resize(10));
        assert_eq!(pool.taken(), 10);
    }
}
