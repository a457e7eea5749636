//! How many keys may be announced for tokens (`login`).
//!
//! Contract: who announces a key is not known yet, and each announcement stays in `_system`. So their number is limited, for each
//! address and in total. An announcement that leads to a login does not count, because a whole company can share one address.

use std::{collections::BTreeMap, net::IpAddr, sync::Mutex, time::Duration};

use crate::sync::lock;

/// How many keys may be announced at once, and how long it takes until there is room for one more.
type Share = (u32, Duration);
const ALL: Share = (600, Duration::from_secs(1));
const OF_ADDRESS: Share = (100, Duration::from_secs(5));

/// Until when the share of each address, and that of all together (`None`), is in use; monotonic.
#[derive(Debug, Default)]
pub(in crate::api) struct Announcements(Mutex<BTreeMap<Option<IpAddr>, Duration>>);

impl Announcements {
    /// Counts an announcement, unless there were too many.
    pub(in crate::api) fn admit(&self, address: Option<IpAddr>, now: Duration) -> bool {
        let mut used = lock(&self.0);
        used.retain(|_, until| *until > now);
        let next = |who, (most, every): Share| {
            let until = used.get(&who).copied().unwrap_or(now).saturating_add(every);
            (until.saturating_sub(now) <= every.saturating_mul(most)).then_some((who, until))
        };
        let shares = match address {
            None => next(None, ALL).map(|all| vec![all]),
            address => next(None, ALL).zip(next(address, OF_ADDRESS)).map(|(all, own)| vec![all, own]),
        };
        let admitted = shares.is_some();
        used.extend(shares.into_iter().flatten());
        admitted
    }

    /// Stops counting one announcement.
    pub(in crate::api) fn refund(&self, address: Option<IpAddr>) {
        let mut used = lock(&self.0);
        for (who, (_, every)) in
            address.map(|address| (Some(address), OF_ADDRESS)).into_iter().chain([(None, ALL)])
        {
            used.entry(who).and_modify(|until| *until = until.saturating_sub(every));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callers_without_a_name_share_what_may_be_announced() {
        let announcements = Announcements::default();
        let mut now = Duration::from_secs(9);
        let address = |last: u8| Some(IpAddr::from([192, 0, 2, last]));
        let admitted = |address, now| (0..1_000).take_while(|_| announcements.admit(address, now)).count();
        assert_eq!(admitted(address(1), now), 100);
        announcements.refund(address(1));
        assert_eq!(admitted(address(1), now), 1);
        // Others go on, until all together have had enough.
        assert_eq!((2..10).map(|last| admitted(address(last), now)).sum::<usize>(), 500);
        now += Duration::from_secs(5);
        assert_eq!(admitted(address(1), now), 1);
        assert_eq!(admitted(address(20), now), 4);
        now += Duration::from_secs(1_000);
        assert_eq!(admitted(address(1), now), 100);
    }
}
