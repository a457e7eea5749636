//! Which transactions a snapshot of PostgreSQL sees.

use serde::{Deserialize, Serialize};

/// The parts of `pg_current_snapshot()`. Transaction IDs include their epoch, so they do not wrap around.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Snapshot {
    pub(crate) xmin: i64,
    pub(crate) xmax: i64,
    pub(crate) running: Vec<i64>,
}

impl Snapshot {
    /// Whether the snapshot includes a transaction that has committed by now.
    pub(crate) fn sees(&self, xid: i64) -> bool {
        xid < self.xmin || (xid < self.xmax && !self.running.contains(&xid))
    }
}

/// Adds the epoch to an ID from the stream. PostgreSQL keeps all IDs in use within 2³¹ of the `recent` one.
pub(crate) fn widen(xid: u32, recent: i64) -> i64 {
    let ahead = (i64::from(xid) - recent).rem_euclid(1 << 32);
    recent + if ahead < 1 << 31 { ahead } else { ahead - (1 << 32) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_gets_the_nearest_epoch() {
        const EPOCH: i64 = 1 << 32;
        assert_eq!(widen(700, 800), 700);
        assert_eq!(widen(5, EPOCH - 5), EPOCH + 5);
        assert_eq!(widen(u32::MAX - 4, 3 * EPOCH + 5), 3 * EPOCH - 5);
    }

    #[test]
    fn a_snapshot_sees_what_had_ended() {
        let snapshot = Snapshot { xmin: 10, xmax: 14, running: vec![10, 12] };
        assert_eq!(Vec::from_iter((8..16).filter(|xid| snapshot.sees(*xid))), [8, 9, 11, 13]);
    }
}
