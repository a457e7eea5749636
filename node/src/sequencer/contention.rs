//! Whether this node is short of processors: how long its threads wait for one, beside how long they run.
//!
//! Unlike the load of the machine, that leaves out processors which the node may not use. Only Linux tells it; elsewhere there is
//! no contention.

use std::{
    collections::HashMap,
    thread::{self, ThreadId},
    time::Duration,
};

use crate::{clock::Clock, host};

/// How often the kernel is asked, at most, and how much of a thread's time a verdict needs: many turns of the scheduler.
const WINDOW: Duration = Duration::from_millis(50);

/// Of one thread, since it began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ThreadTimes {
    running: Duration,
    /// Ready to run.
    waiting: Duration,
}

impl ThreadTimes {
    fn of_this_thread() -> Option<Self> {
        // A simulation must follow from its seed.
        if host::is_simulated() {
            return None;
        }
        Self::parse(&std::fs::read_to_string("/proc/thread-self/schedstat").ok()?)
    }

    fn parse(text: &str) -> Option<Self> {
        let mut times = text.split(' ').map(|nanos| nanos.parse().ok().map(Duration::from_nanos));
        Some(Self { running: times.next()??, waiting: times.next()?? })
    }
}

/// Judges by the threads that ask, which are those that serve calls.
#[derive(Debug)]
pub(crate) struct Contention {
    clock: Clock,
    /// As of each thread's last verdict.
    before: HashMap<ThreadId, ThreadTimes>,
    next_look: Duration,
    is_high: bool,
}

impl Contention {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { clock, before: HashMap::new(), next_look: Duration::ZERO, is_high: false }
    }

    /// Whether the thread that was judged last had waited at least half as long as it ran.
    pub(crate) fn is_high(&mut self) -> bool {
        let now = self.clock.monotonic();
        if now >= self.next_look {
            self.next_look = now + WINDOW;
            if let Some(times) = ThreadTimes::of_this_thread() {
                self.judge(times);
            }
        }
        self.is_high
    }

    fn judge(&mut self, times: ThreadTimes) {
        let before = self.before.entry(thread::current().id()).or_insert(times);
        let running = times.running.saturating_sub(before.running);
        let waiting = times.waiting.saturating_sub(before.waiting);
        if running + waiting >= WINDOW {
            *before = times;
            self.is_high = waiting >= running / 2;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn times(running: u64, waiting: u64) -> ThreadTimes {
        ThreadTimes { running: Duration::from_millis(running), waiting: Duration::from_millis(waiting) }
    }

    #[test]
    fn a_thread_is_judged_by_what_it_did_since_its_last_verdict() {
        let mut contention = Contention::new(Clock::system());
        let steps = [
            (1_000, 9_000, false),
            (1_010, 9_030, false),
            (1_060, 9_090, true),
            (1_120, 9_120, true),
            (1_180, 9_149, false),
        ];
        for (running, waiting, is_high) in steps {
            contention.judge(times(running, waiting));
            assert_eq!(contention.is_high, is_high, "after {running} ms");
        }
        thread::scope(|scope| drop(scope.spawn(|| contention.judge(times(2_000, 20_000)))));
        assert!(!contention.is_high, "the times of another thread are not compared with these");
    }

    #[test]
    fn the_kernels_line_is_read() {
        assert_eq!(ThreadTimes::parse("7000000 2000000 31\n"), Some(times(7, 2)));
        assert_eq!(ThreadTimes::parse(""), None);
        let is_there = std::path::Path::new("/proc/thread-self/schedstat").exists();
        assert_eq!(ThreadTimes::of_this_thread().is_some(), is_there);
    }
}
