//! A rate limit: a token bucket, kept as the moment at which it is full again. Pure.
//!
//! Contract: a second's worth may come at once. One thing may be larger than that: it is paid off afterwards.

use std::{num::NonZeroU64, time::Duration};

const BURST: Duration = Duration::from_secs(1);

/// Times are monotonic.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::api) struct Rate {
    full_at: Duration,
}

impl Rate {
    /// How long until more may come; `None` if it may now.
    pub(in crate::api) fn wait(self, now: Duration) -> Option<Duration> {
        self.full_at.checked_sub(now.saturating_add(BURST))
    }

    pub(in crate::api) fn spend(&mut self, amount: u64, per_second: NonZeroU64, now: Duration) {
        let cost = Duration::from_nanos(amount.saturating_mul(1_000_000_000).div_ceil(per_second.get()));
        self.full_at = self.full_at.max(now).saturating_add(cost);
    }
}
