//! The times of a ledger as those of the standard library, and back.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_core::position::Micros;

/// The time in the form that ledgers use: microseconds since the Unix epoch. Times before it become the epoch itself.
#[must_use]
pub fn to_micros(time: SystemTime) -> Micros {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    Micros::new(u64::try_from(since.as_micros()).unwrap_or(u64::MAX))
}

/// The time of a ledger in the form that the standard library uses.
/// `None` if this system cannot represent it.
#[must_use]
pub fn to_system_time(time: Micros) -> Option<SystemTime> {
    UNIX_EPOCH.checked_add(Duration::from_micros(time.get()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_come_back_as_they_were() {
        let time = Micros::new(1_766_400_000_000_001);
        assert_eq!(to_micros(to_system_time(time).unwrap()), time);
        assert_eq!(to_micros(UNIX_EPOCH - Duration::from_secs(1)), Micros::new(0));
    }
}
