//! Reads the clocks of the standard library, which Clippy rejects elsewhere. Asynchronous code also uses Tokio's monotonic clock.
//!
//! The wall clock can jump in either direction, so durations and deadlines use the monotonic clock. Verification reads neither:
//! it takes times as arguments.
#![expect(clippy::disallowed_methods, reason = "this is the clock module")]

use std::time::{Duration, Instant, SystemTime};

use quorate_core::position::Micros;

use crate::time::convert::to_micros;

/// The wall-clock time. A time before the Unix epoch is reported as the epoch.
pub fn now() -> Micros {
    to_micros(system_time())
}

/// The wall-clock time as the standard library represents it.
pub fn system_time() -> SystemTime {
    SystemTime::now()
}

/// The wall-clock time after this duration, or the latest time that can be represented.
pub fn from_now(duration: Duration) -> Micros {
    let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
    Micros::new(now().get().saturating_add(micros))
}

/// Measures elapsed time with the monotonic clock.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts measuring.
    pub fn start() -> Self {
        Self(Instant::now())
    }

    /// The time since the start.
    pub fn elapsed(self) -> Duration {
        self.0.elapsed()
    }
}

/// The time by which an operation must finish.
#[derive(Debug, Clone, Copy)]
pub struct Deadline(Option<Instant>);

impl Deadline {
    /// A deadline after this duration. If the clock cannot represent it, the deadline never passes.
    pub fn after(duration: Duration) -> Self {
        Self(Instant::now().checked_add(duration))
    }

    /// The time that is left, or `None` if the deadline has passed.
    pub fn remaining(self) -> Option<Duration> {
        /// Effectively unlimited, but within what timers can handle.
        const LONG: Duration = Duration::from_secs(365 * 24 * 3600);
        match self.0 {
            None => Some(LONG),
            Some(end) => Some(end.saturating_duration_since(Instant::now())).filter(|left| !left.is_zero()),
        }
    }
}
