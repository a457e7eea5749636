//! Proposes blocks at a steady pace when the other nodes are far away. Pure.
//!
//! Nearby, a block in flight occupies processors and disks, and waiting for it makes the next block larger at no loss. At a distance it
//! spends most of its time on the wire, and waiting for it would add up to a round trip to every write.

use std::time::Duration;

/// Blocks per round trip, and so the number that may be in flight beyond `limits.blocks_in_flight`.
pub(super) const PACED_BLOCKS: u8 = 4;

/// At a shorter distance there is little to gain, and probes on a busy machine could be mistaken for one.
const FAR: Duration = Duration::from_millis(20);

/// Larger blocks are limited by bandwidth, so more of them in flight would only queue.
const MAX_BYTES: usize = 1 << 20;

/// How much longer an open block of `bytes` may wait for the blocks in flight, if the last one was proposed `since_last` ago and a
/// round trip to a majority takes `distance`. `None` if the distance sets no limit.
pub(super) fn time_left(distance: Duration, since_last: Duration, bytes: usize) -> Option<Duration> {
    (distance >= FAR && bytes <= MAX_BYTES)
        .then(|| (distance / u32::from(PACED_BLOCKS)).saturating_sub(since_last))
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn only_small_blocks_for_distant_nodes_are_paced() {
        assert_eq!(time_left(ms(80), ms(5), 100), Some(ms(15)));
        assert_eq!(time_left(ms(80), ms(25), MAX_BYTES), Some(Duration::ZERO));
        assert_eq!(time_left(ms(80), ms(25), MAX_BYTES + 1), None);
        assert_eq!(time_left(ms(19), ms(25), 100), None);
    }
}
