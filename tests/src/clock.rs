//! The only place where tests read clocks.

use std::{
    thread,
    time::{Duration, Instant},
};

/// How long a condition may take to hold.
const SOON: Duration = Duration::from_secs(40);

/// The monotonic clock.
#[expect(
    clippy::disallowed_methods,
    reason = "this is the clock module; the harness waits for real processes"
)]
pub fn now() -> Instant {
    Instant::now()
}

/// The time after `span`, in microseconds since the Unix epoch, for the time limits of requests.
pub fn micros_from_now(span: Duration) -> u64 {
    quorate_base::time::clock::from_now(span).get()
}

/// Waits until a condition holds.
///
/// # Panics
/// If it does not within 40 seconds; the message names `what` was expected.
#[track_caller]
pub fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    let start = now();
    while !is_so() {
        assert!(now() - start < SOON, "not within {SOON:?}: {what}");
        thread::sleep(Duration::from_millis(50));
    }
}
