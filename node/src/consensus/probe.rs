//! Asks the other voters for their condition, and measures the round trip.

use std::{pin::pin, time::Duration};

use tokio::time::{Instant, MissedTickBehavior};

use super::{
    membership::NodeId,
    outbound::{Outbound, VoterState},
};

/// The resolution of a round-trip time.
const TICK: Duration = Duration::from_millis(10);

/// The response of one voter.
#[derive(Clone, Copy, Debug)]
pub struct Probe {
    pub node: NodeId,
    pub state: VoterState,
    pub sent: Instant,
    pub received: Instant,
    /// The time between the two, without the time in which this process did not get to run.
    pub round_trip: Duration,
}

/// Probes `nodes` concurrently, and returns the responses that arrive in time.
pub(super) async fn all(outbound: &Outbound, nodes: Vec<NodeId>) -> Vec<Probe> {
    let probe = async |node| {
        let sent = Instant::now();
        let (state, round_trip) = timed(outbound.ask_room(node)).await;
        Some(Probe { node, state: state.ok()?, sent, received: Instant::now(), round_trip })
    };
    futures::future::join_all(nodes.into_iter().map(probe)).await.into_iter().flatten().collect()
}

/// Counts timer ticks instead of reading the clock: a process that is short of CPU misses ticks, and so does not mistake
/// its own delay for the network's.
async fn timed<T>(call: impl Future<Output = T>) -> (T, Duration) {
    let (mut call, mut waited) = (pin!(call), Duration::ZERO);
    let mut ticks = tokio::time::interval_at(Instant::now() + TICK, TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        tokio::select! {
            biased;
            result = &mut call => return (result, waited),
            due = ticks.tick() => if due.elapsed() < TICK {
                waited += TICK;
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_pause_of_this_process_is_not_part_of_a_round_trip() {
        assert!(timed(tokio::time::sleep(TICK * 50)).await.1 >= TICK);
        let (started, pause) = (Instant::now(), TICK * 20);
        let paused = async {
            std::thread::sleep(pause);
            tokio::time::sleep(TICK).await;
        };
        let ((), round_trip) = timed(paused).await;
        assert!(round_trip + pause <= started.elapsed() + TICK * 2, "{round_trip:?}");
    }
}
