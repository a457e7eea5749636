//! Decides which tests run at the same time. Tests mostly wait for their clusters, so they overlap, except for those in the
//! module `alone`.
//!
//! A test takes its turn when it asks for the binary that it tests, which it cannot forget. This relies on the test runner, which
//! gives each test a thread with the name of the test.

use std::{
    sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard},
    thread,
};

static MACHINE: RwLock<()> = RwLock::new(());

thread_local!(static TURN: Turn = Turn::begin());

/// Waits until this test may run. Its turn lasts until it ends.
pub fn wait() {
    TURN.with(|_| ());
}

#[expect(dead_code, reason = "a guard only has to live as long as the test's thread")]
enum Turn {
    Shared(RwLockReadGuard<'static, ()>),
    Exclusive(RwLockWriteGuard<'static, ()>),
    /// A thread that a test has started runs within that test's turn.
    Inherited,
}

impl Turn {
    fn begin() -> Self {
        match thread::current().name().and_then(|name| name.split_once("::")) {
            None => Self::Inherited,
            Some(("alone", _)) => Self::Exclusive(MACHINE.write().unwrap_or_else(PoisonError::into_inner)),
            Some(_) => Self::Shared(MACHINE.read().unwrap_or_else(PoisonError::into_inner)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::{
            Arc, Barrier,
            atomic::{AtomicBool, Ordering},
        },
        time::Duration,
    };

    use super::*;

    fn test(name: &str, body: impl FnOnce() + Send + 'static) -> thread::JoinHandle<()> {
        let test = || {
            wait();
            body();
        };
        thread::Builder::new().name(name.to_owned()).spawn(test).unwrap()
    }

    #[test]
    fn ordinary_tests_overlap_and_a_sensitive_one_waits_for_them() {
        let (begun, end) = (Arc::new(Barrier::new(3)), Arc::new(Barrier::new(3)));
        let pair = ["one::a", "two::b"].map(|name| {
            let (begun, end) = (Arc::clone(&begun), Arc::clone(&end));
            test(name, move || {
                begun.wait();
                end.wait();
            })
        });
        // If one waited for the other, nobody would come further than this.
        begun.wait();
        let has_run = Arc::new(AtomicBool::new(false));
        let of_other = Arc::clone(&has_run);
        let other = test("alone::overload::a", move || of_other.store(true, Ordering::SeqCst));
        test("outside_of_modules", || ()).join().unwrap();
        thread::sleep(Duration::from_millis(50));
        assert!(!has_run.load(Ordering::SeqCst), "a test that must run alone did not wait");
        end.wait();
        pair.into_iter().chain([other]).for_each(|test| test.join().unwrap());
    }
}
