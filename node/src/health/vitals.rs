//! What a node knows of its own condition, and tells the other nodes: space, speed, time.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
    time::Duration,
};

use super::{diagnosis::Delay, disk::DiskGuard};
use crate::{clock::Clock, sync::lock};

/// A node is slow after so many slow seconds...
const STEADY: usize = 3;

/// ...among so many: between two writes even a slow disk is idle.
const AMONG: usize = 4;

/// For how many seconds a delay is remembered.
const REMEMBERED: usize = 10;

/// What a degraded leader needs to know to tell whether this node would do better.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Fitness {
    /// The time within which it reaches a majority without the leader; `None` if it does not reach one.
    pub(crate) quorum_round_trip: Option<Duration>,
    /// Whether its certified sizes keep up with what it applies.
    pub(crate) is_certifying: bool,
}

/// The condition of a node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Vitals(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    disk: DiskGuard,
    clock: Clock,
    /// How long writes were held up in each of the last seconds, the newest last.
    delays: Mutex<VecDeque<Duration>>,
    fitness: Mutex<Fitness>,
    distance: Mutex<Duration>,
}

impl Vitals {
    #[must_use]
    pub fn new(disk: DiskGuard, clock: Clock) -> Self {
        Self(Arc::new(Inner {
            disk,
            clock,
            delays: Mutex::default(),
            fitness: Mutex::default(),
            distance: Mutex::default(),
        }))
    }

    #[must_use]
    pub fn disk(&self) -> &DiskGuard {
        &self.0.disk
    }

    #[must_use]
    pub fn clock(&self) -> &Clock {
        &self.0.clock
    }

    pub(crate) fn fitness(&self) -> Fitness {
        *lock(&self.0.fitness)
    }

    pub(crate) fn set_fitness(&self, fitness: Fitness) {
        *lock(&self.0.fitness) = fitness;
    }

    /// The shortest time in which this node reaches a majority; zero while that is unknown.
    pub(crate) fn distance(&self) -> Duration {
        *lock(&self.0.distance)
    }

    pub(crate) fn set_distance(&self, distance: Duration) {
        *lock(&self.0.distance) = distance;
    }

    /// Notes the longest time that a write was held up here in the last second: by a sync, by threads that did not
    /// get to run, or for want of memory.
    pub fn note_delay(&self, delay: Duration) {
        let mut delays = lock(&self.0.delays);
        delays.push_back(delay);
        while delays.len() > REMEMBERED {
            delays.pop_front();
        }
    }

    #[must_use]
    pub fn delay(&self) -> Delay {
        let delays = lock(&self.0.delays);
        let mut last: Vec<Duration> = delays.iter().rev().take(AMONG).copied().collect();
        last.sort_unstable();
        let steady = last.iter().rev().nth(STEADY - 1).copied().unwrap_or_default();
        Delay { steady, worst: delays.iter().max().copied().unwrap_or_default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_remembered_and_does_not_make_a_node_slow() {
        let vitals = Vitals::new(DiskGuard::new(&[], 0), Clock::system());
        let ms = Duration::from_millis;
        let after = |delay| {
            vitals.note_delay(ms(delay));
            let Delay { steady, worst } = vitals.delay();
            (steady, worst)
        };
        assert_eq!(after(900), (ms(0), ms(900)));
        assert_eq!(after(5), (ms(0), ms(900)));
        assert_eq!(after(700), (ms(5), ms(900)));
        assert_eq!([800, 900].map(after), [(ms(700), ms(900)); 2]);
        (0..9).for_each(|_| vitals.note_delay(ms(3)));
        assert_eq!(after(3), (ms(3), ms(3)));
    }
}
