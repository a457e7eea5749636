//! Threads of Python that get answers at the same time wake each other in turn.
//!
//! Contract: an answer or a call is held back only while other answers wait, and only for [`ROUND`].
//!
//! One thread at a time can have the interpreter. If all that a block answers were woken at once, they would go to sleep again
//! to wait for it, and each of their next calls would wake the runtime and be a message. So one is woken; when it makes its next
//! call, it wakes the next; and the last begins the calls of all.

use std::collections::VecDeque;
use std::sync::mpsc::SyncSender;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::runtime::Runtime;

/// A thread need not make another call. After this time, and the next tick of the timer, nobody waits for it any more.
const ROUND: Duration = Duration::from_millis(1);

/// Runs calls in the background. They wake one thread, and their commits share a message.
pub(crate) fn begin(runtime: &Runtime, calls: Vec<BoxFuture<'static, ()>>) {
    if !calls.is_empty() {
        runtime.spawn(async { calls.into_iter().for_each(|call| drop(tokio::spawn(call))) });
    }
}

/// The answers and the calls of the threads of a process.
pub(crate) struct Turns<A> {
    runtime: &'static Runtime,
    held: Mutex<Held<A>>,
}

/// Invariant: unless it is empty, some [`Turns::answer`] is under way that will empty it.
struct Held<A> {
    answers: VecDeque<(SyncSender<A>, A)>,
    calls: Vec<BoxFuture<'static, ()>>,
}

impl<A> Turns<A> {
    pub(crate) fn new(runtime: &'static Runtime) -> Self {
        Self { runtime, held: Mutex::new(Held { answers: VecDeque::new(), calls: Vec::new() }) }
    }

    /// Takes the call of a thread that is about to sleep.
    pub(crate) fn call(&self, call: BoxFuture<'static, ()>) {
        self.lock().calls.push(call);
        self.pass();
    }

    /// Gives an answer to a thread in its turn. It has to be run to its end.
    pub(crate) async fn answer(&self, to: SyncSender<A>, answer: A) {
        let is_first = {
            let answers = &mut self.lock().answers;
            answers.push_back((to, answer));
            answers.len() == 1
        };
        if is_first {
            // The other answers of the block are verified first.
            tokio::task::yield_now().await;
            self.pass();
            if !self.is_empty() {
                tokio::time::sleep(ROUND).await;
                while self.pass() {}
            }
        }
    }

    /// Wakes the next thread. If there is none, it begins the calls and returns false.
    fn pass(&self) -> bool {
        let mut held = self.lock();
        if let Some((to, answer)) = held.answers.pop_front() {
            drop(held);
            // Ctrl-C may have ended its wait.
            to.send(answer).ok();
            return true;
        }
        let calls = std::mem::take(&mut held.calls);
        drop(held);
        begin(self.runtime, calls);
        false
    }

    fn is_empty(&self) -> bool {
        let held = self.lock();
        held.answers.is_empty() && held.calls.is_empty()
    }

    fn lock(&self) -> MutexGuard<'_, Held<A>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
