//! A node's clock, which a test can control.
//!
//! Contract: wall time is *data*. It is stamped into blocks and cosignatures, and may jump or run backwards,
//! so its users must clamp it. Monotonic time is for measuring and for deadlines, and never runs backwards.
//! Nothing else in a node may ask the operating system for the time, so that a test can stop the clock,
//! turn it back or make it jump ([`Clock::manual`]).

use std::{
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use quorate_base::time::clock::{self, Stopwatch};
use quorate_core::position::Micros;

use crate::sync::lock;

/// A source of time. Cheap to clone; clones show the same time.
#[derive(Clone, Debug)]
pub struct Clock {
    source: Source,
    /// What the clocks of the other nodes showed when this one was last found wrong; only in the clock of a node. It goes on by
    /// the monotonic time: a difference would be wrong from the moment in which somebody sets the clock.
    others: Option<Arc<Mutex<Option<Reading>>>>,
}

#[derive(Clone, Debug)]
enum Source {
    System,
    Manual(Arc<Mutex<Reading>>),
}

/// Both times at one moment.
#[derive(Clone, Copy, Debug)]
struct Reading {
    now: Micros,
    monotonic: Duration,
}

impl Clock {
    /// The machine's clocks.
    #[must_use]
    pub const fn system() -> Self {
        Self { source: Source::System, others: None }
    }

    /// The machine's clocks, for a node that finds out whether they are right.
    #[must_use]
    pub fn of_node() -> Self {
        Self { others: Some(Arc::default()), ..Self::system() }
    }

    /// A clock that stays at `now` until its handle moves it; its monotonic time starts at 0.
    #[must_use]
    pub fn manual(now: Micros) -> (Self, ManualClock) {
        let reading = Arc::new(Mutex::new(Reading { now, monotonic: Duration::ZERO }));
        let source = Source::Manual(Arc::clone(&reading));
        (Self { source, others: Some(Arc::default()) }, ManualClock(reading))
    }

    /// Wall time in microseconds since the Unix epoch; 0 if the machine's clock is set to before it. May jump
    /// in either direction.
    #[must_use]
    pub fn now(&self) -> Micros {
        match &self.source {
            Source::System => clock::now(),
            Source::Manual(reading) => lock(reading).now,
        }
    }

    /// The time for blocks: [`Clock::now`], unless the other nodes agree that it is wrong; then theirs.
    #[must_use]
    pub fn agreed(&self) -> Micros {
        let others = self.others.as_ref().and_then(|others| *lock(others));
        let Some(then) = others else { return self.now() };
        let passed = self.monotonic().saturating_sub(then.monotonic);
        Micros::new(then.now.get().saturating_add(u64::try_from(passed.as_micros()).unwrap_or(u64::MAX)))
    }

    /// Notes by how much the wall time is ahead of that of the other nodes, microseconds; 0 if it is right.
    pub fn set_error(&self, ahead_us: i64) {
        if let Some(others) = &self.others {
            let now = Micros::new(self.now().get().saturating_add_signed(ahead_us.saturating_neg()));
            *lock(others) = (ahead_us != 0).then(|| Reading { now, monotonic: self.monotonic() });
        }
    }

    /// Time since an arbitrary fixed moment of this process. Never runs backwards.
    #[must_use]
    pub fn monotonic(&self) -> Duration {
        match &self.source {
            Source::System => system_monotonic(),
            Source::Manual(reading) => lock(reading).monotonic,
        }
    }
}

/// Moves a manual clock.
#[derive(Debug)]
pub struct ManualClock(Arc<Mutex<Reading>>);

impl ManualClock {
    /// Advances wall and monotonic time by `time`; the wall time stops at its largest value.
    pub fn advance(&self, time: Duration) {
        let mut reading = lock(&self.0);
        let passed = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        reading.now = Micros::new(reading.now.get().saturating_add(passed));
        reading.monotonic = reading.monotonic.saturating_add(time);
    }

    /// Sets the wall time, forwards or back, as an operator or a faulty time server would. Monotonic time is
    /// unchanged.
    pub fn jump_to(&self, now: Micros) {
        lock(&self.0).now = now;
    }
}

fn system_monotonic() -> Duration {
    static START: OnceLock<Stopwatch> = OnceLock::new();
    START.get_or_init(Stopwatch::start).elapsed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_system_clock_shows_this_century_and_runs() {
        let clock = Clock::system();
        assert!(clock.now() > Micros::new(1_600_000_000 * Micros::PER_SECOND));
        let before = clock.monotonic();
        assert!(clock.clone().monotonic() >= before);
    }

    #[test]
    fn a_manual_clock_moves_only_when_told() {
        let (clock, hand) = Clock::manual(Micros::new(1_000));
        assert_eq!((clock.now(), clock.monotonic()), (Micros::new(1_000), Duration::ZERO));
        hand.advance(Duration::from_micros(5));
        assert_eq!((clock.now(), clock.monotonic()), (Micros::new(1_005), Duration::from_micros(5)));
        clock.set_error(1_000);
        assert_eq!((clock.now(), clock.agreed()), (Micros::new(1_005), Micros::new(5)));
        clock.clone().set_error(-1_000);
        assert_eq!(clock.agreed(), Micros::new(2_005));
        hand.jump_to(Micros::new(7));
        assert_eq!((clock.now(), clock.monotonic()), (Micros::new(7), Duration::from_micros(5)));
        hand.advance(Duration::from_micros(1));
        assert_eq!(clock.agreed(), Micros::new(2_006), "setting the clock does not move that of the others");
    }
}
