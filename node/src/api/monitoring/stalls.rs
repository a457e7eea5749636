//! Measures for how long each ledger's checkpoint has not advanced, from one scrape of the metrics to the next.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use quorate_core::{name::LedgerName, position::TreeSize};

use crate::sync::lock;

/// After this time without progress, the log says which ledger a label stands for. No alert fires sooner.
const LOG_AFTER: Duration = Duration::from_secs(60);

/// The ledgers whose certified or witnessed size was behind at the last scrape, by ledger and witness.
#[derive(Default)]
pub(in crate::api) struct Stalls(Mutex<BTreeMap<(LedgerName, Option<String>), Stall>>);

struct Stall {
    size: TreeSize,
    /// When that size was first seen, monotonic.
    since: Duration,
    is_logged: bool,
}

impl Stalls {
    /// For how long `size` has been behind `goal` without advancing. `label` is the ledger's name in the metrics.
    pub(super) fn observe(
        &self,
        key: (LedgerName, Option<String>),
        label: &str,
        (size, goal): (TreeSize, TreeSize),
        now: Duration,
    ) -> Duration {
        let mut stalls = lock(&self.0);
        let earlier = stalls.remove(&key).filter(|stall| stall.size == size);
        if size >= goal {
            return Duration::ZERO;
        }
        let mut stall = earlier.unwrap_or(Stall { size, since: now, is_logged: false });
        let lag = now.saturating_sub(stall.since);
        if lag >= LOG_AFTER && !std::mem::replace(&mut stall.is_logged, true) {
            tracing::warn!(ledger = %key.0, label, witness = key.1.as_deref(), "a ledger's checkpoint does not advance");
        }
        stalls.insert(key, stall);
        lag
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stuck_ledger_lags_although_another_one_advances() {
        let stalls = Stalls::default();
        let lag = |ledger: &str, size: u64, goal: u64, now_s: u64| {
            let (key, sizes) =
                ((LedgerName::new(ledger).unwrap(), None), (TreeSize::new(size), TreeSize::new(goal)));
            stalls.observe(key, "", sizes, Duration::from_secs(now_s)).as_secs()
        };
        for now_s in [0, 100, 200] {
            assert_eq!(
                [lag("stuck", 8, 10 + now_s, now_s), lag("busy", now_s, now_s + 2, now_s)],
                [now_s, 0]
            );
        }
        // An idle period before a write is no lag.
        assert_eq!([lag("stuck", 210, 210, 300), lag("stuck", 210, 212, 900)], [0, 0]);
    }
}
