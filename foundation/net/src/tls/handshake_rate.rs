//! How many handshakes may begin in a second. Pure.
//!
//! Before its handshake a client has no name, so its address stands for it: one address gets three quarters.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

/// The handshakes of the present second.
#[derive(Debug, Default)]
pub(super) struct HandshakeRate {
    since: Option<Duration>,
    total: usize,
    by_address: BTreeMap<IpAddr, usize>,
}

impl HandshakeRate {
    /// Counts one more, unless that is more than `most`. `now` is monotonic.
    pub(super) fn admit(&mut self, from: IpAddr, most: usize, now: Duration) -> bool {
        if self.since.is_none_or(|since| now.saturating_sub(since) >= Duration::from_secs(1)) {
            *self = Self { since: Some(now), ..Self::default() };
        }
        if self.total >= most || self.by_address.get(&from).is_some_and(|own| *own >= most - most / 4) {
            return false;
        }
        *self.by_address.entry(from).or_default() += 1;
        self.total += 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_leaves_room_for_others_and_each_second_begins_anew() {
        let mut rate = HandshakeRate::default();
        let mut admitted = |host, ms| {
            (0..200).filter(|_| rate.admit([127, 0, 0, host].into(), 100, Duration::from_millis(ms))).count()
        };
        assert_eq!([admitted(1, 0), admitted(2, 500), admitted(3, 999), admitted(1, 1_000)], [75, 25, 0, 75]);
    }
}
