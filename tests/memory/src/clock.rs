//! The time of blocks and of cosignatures.
//!
//! Block time is the wall clock plus an offset. Cosignatures are never older than the wall clock, because the client checks their
//! age against it. Neither time decreases.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_base::time::clock;
use quorate_core::policy::MAX_CLOCK_SKEW_S;
use quorate_core::position::Micros;

#[derive(Debug)]
pub(crate) struct Clock {
    /// Microseconds by which block time is ahead of the wall clock.
    offset: i64,
    /// The expiry times of all values that were written.
    expiries: BTreeSet<Micros>,
}

impl Clock {
    pub(crate) fn starting_ago(ago: Duration) -> Self {
        Self { offset: -micros(ago), expiries: BTreeSet::new() }
    }

    /// Returns false, and changes nothing, if clients would no longer accept the time.
    pub(crate) fn advance(&mut self, by: Duration) -> bool {
        let offset = self.offset + micros(by);
        let is_accepted = offset <= micros(Duration::from_secs(MAX_CLOCK_SKEW_S));
        if is_accepted {
            self.offset = offset;
        }
        is_accepted
    }

    pub(crate) fn block_time(&self) -> Micros {
        Micros::new(clock::now().get().saturating_add_signed(self.offset))
    }

    /// Microseconds by which block time is behind the wall clock.
    pub(crate) fn lag(&self) -> u64 {
        self.offset.min(0).unsigned_abs()
    }

    /// The time by which a read of the present evaluates expiry.
    pub(crate) fn present(&self) -> Micros {
        self.block_time().max(clock::now())
    }

    pub(crate) fn add_expiry(&mut self, time: Micros) {
        self.expiries.insert(time);
    }

    /// Cosignatures carry whole seconds. Where a node would wait for the second after an expiry, this rounds up instead.
    pub(crate) fn cosignature_seconds(&self) -> u64 {
        let present = self.present();
        let expired = self.expiries.range(..=present).next_back();
        present.as_secs().max(expired.map_or(0, |time| time.get().div_ceil(Micros::PER_SECOND)))
    }
}

fn micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap()
}
