//! Where the time of a call goes: one line in the log for a slow one.
//!
//! Contract: a call that is answered within `log.slow_call_ms` costs a few readings of the clock and leaves no line. Under
//! overload most calls are slow, so there is at most one line a second, which says how many others had none.
//!
//! The stages of a call belong to its task. A part that works on it in another task takes them along ([`Stages::current`]).

use std::{
    fmt::Debug,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use crate::{clock::Clock, sync::lock};

/// What a call can be waiting for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Anything without a stage of its own: checks, reads, proofs.
    Other,
    /// The leader, which says how far a read has to see, and then this node, which has to apply that.
    Barrier,
    /// A place in a block.
    Block,
    /// A majority that has the block on disk.
    Commit,
    /// This node, which applies the block.
    Apply,
    /// The cosignatures that the call asks for.
    Certify,
}

const STAGES: usize = 6;

/// Time between two lines.
const PAUSE: Duration = Duration::from_secs(1);

/// `log.slow_call_ms` of this process; 0: no lines.
static SLOW_MS: AtomicU64 = AtomicU64::new(0);

static LINES: Mutex<Lines> = Mutex::new(Lines { last: None, left_out: 0 });

tokio::task_local! {
    static CURRENT: Stages;
}

/// Logs calls that take longer than this, from now on, in the whole process; 0: none.
pub fn log_calls_slower_than(milliseconds: u64) {
    SLOW_MS.store(milliseconds, Ordering::Relaxed);
}

/// The stages of one call. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Stages {
    clock: Clock,
    spent: Arc<Mutex<Spent>>,
}

#[derive(Debug)]
struct Spent {
    stage: Stage,
    /// When it began, monotonic.
    since: Duration,
    each: [Duration; STAGES],
    /// How long the caller asked to wait for something.
    asked: Duration,
    /// From when to when it was in each stage but `Other`.
    #[cfg(feature = "otel")]
    waits: Vec<(Stage, std::ops::Range<Duration>)>,
}

impl Stages {
    pub(crate) fn start(clock: &Clock) -> Self {
        let since = clock.monotonic();
        let spent = Spent {
            stage: Stage::Other,
            since,
            each: [Duration::ZERO; STAGES],
            asked: Duration::ZERO,
            #[cfg(feature = "otel")]
            waits: Vec::new(),
        };
        Self { clock: clock.clone(), spent: Arc::new(Mutex::new(spent)) }
    }

    /// Runs the call whose stages these are.
    pub(crate) fn of<F: Future>(&self, call: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), call)
    }

    /// Those of the call that this task works on, if it does.
    pub(crate) fn current() -> Option<Self> {
        CURRENT.try_with(Clone::clone).ok()
    }

    /// From now on the call waits for something else.
    pub(crate) fn enter(&self, stage: Stage) {
        let now = self.clock.monotonic();
        self.lock().enter(stage, now);
    }

    /// Counts the last `time` of this stage as another one's.
    pub(crate) fn was(&self, stage: Stage, time: Duration) {
        let now = self.clock.monotonic();
        let mut spent = self.lock();
        let begun = now.saturating_sub(time).max(spent.since);
        spent.enter(stage, begun);
    }

    /// Ends the last stage, and gives what the call waited for, with monotonic times.
    #[cfg(feature = "otel")]
    pub(crate) fn take_waits(&self) -> Vec<(Stage, std::ops::Range<Duration>)> {
        self.enter(Stage::Other);
        std::mem::take(&mut self.lock().waits)
    }

    /// Logs the call if it was slow.
    pub(crate) fn log_if_slow(&self, call: &'static str, code: impl Debug, took: Duration) {
        let limit = Duration::from_millis(SLOW_MS.load(Ordering::Relaxed));
        if limit.is_zero() || took < limit {
            return;
        }
        let now = self.clock.monotonic();
        let mut spent = self.lock();
        if took < limit.saturating_add(spent.asked) {
            return;
        }
        spent.enter(Stage::Other, now);
        let Some(others) = lock(&LINES).line_at(now) else { return };
        tracing::warn!(
            call,
            ?code,
            took_ms = millis(took),
            block_ms = spent.of(Stage::Block),
            commit_ms = spent.of(Stage::Commit),
            apply_ms = spent.of(Stage::Apply),
            certify_ms = spent.of(Stage::Certify),
            barrier_ms = spent.of(Stage::Barrier),
            other_ms = spent.of(Stage::Other),
            others,
            "slow call"
        );
    }

    fn lock(&self) -> MutexGuard<'_, Spent> {
        lock(&self.spent)
    }
}

/// Waits for something, and counts that as this stage of the current call.
pub(crate) async fn during<F: Future>(stage: Stage, work: F) -> F::Output {
    let Some(stages) = Stages::current() else { return work.await };
    stages.enter(stage);
    let done = work.await;
    stages.enter(Stage::Other);
    done
}

/// The caller of the current call asked to wait up to `time`: only a call that takes even longer is slow.
pub(crate) fn asked_to_wait(time: Duration) {
    if let Some(stages) = Stages::current() {
        stages.lock().asked = time;
    }
}

impl Spent {
    fn enter(&mut self, stage: Stage, now: Duration) {
        self.each[self.stage as usize] += now.saturating_sub(self.since);
        #[cfg(feature = "otel")]
        if self.stage != Stage::Other {
            self.waits.push((self.stage, self.since..now.max(self.since)));
        }
        (self.stage, self.since) = (stage, now);
    }

    /// Milliseconds, if the call was ever in that stage.
    fn of(&self, stage: Stage) -> Option<u64> {
        let time = self.each[stage as usize];
        (!time.is_zero()).then(|| millis(time))
    }
}

/// When the last line was, and how many calls had none since.
struct Lines {
    last: Option<Duration>,
    left_out: u64,
}

impl Lines {
    /// How many slow calls were left out before this one; `None` if it is left out, too.
    fn line_at(&mut self, now: Duration) -> Option<u64> {
        if self.last.is_some_and(|last| now.saturating_sub(last) < PAUSE) {
            self.left_out += 1;
            return None;
        }
        self.last = Some(now);
        Some(std::mem::take(&mut self.left_out))
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use quorate_core::position::Micros;

    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[tokio::test]
    async fn each_stage_has_its_time_also_where_another_task_does_the_work() {
        let (clock, hand) = Clock::manual(Micros::new(0));
        let stages = Stages::start(&clock);
        hand.advance(ms(1));
        let write = async {
            let in_block = Stages::current().unwrap();
            let sealer = tokio::spawn(async move {
                in_block.enter(Stage::Commit);
                in_block
            });
            hand.advance(ms(20));
            let in_block = sealer.await.unwrap();
            hand.advance(ms(300));
            in_block.was(Stage::Apply, ms(100));
        };
        stages.of(during(Stage::Block, write)).await;
        hand.advance(ms(4_000));
        stages.enter(Stage::Certify);
        let spent = stages.lock();
        let each = [Stage::Other, Stage::Block, Stage::Commit, Stage::Apply, Stage::Certify];
        assert_eq!(each.map(|stage| spent.of(stage)), [Some(4_001), Some(20), Some(200), Some(100), None]);
    }

    #[tokio::test]
    async fn what_a_call_that_was_given_up_waited_for_is_known() {
        let (clock, hand) = Clock::manual(Micros::new(0));
        let stages = Stages::start(&clock);
        let never = during(Stage::Certify, std::future::pending::<()>());
        assert!(tokio::time::timeout(ms(1), stages.of(never)).await.is_err());
        hand.advance(ms(500));
        stages.enter(Stage::Other);
        assert_eq!(stages.lock().of(Stage::Certify), Some(500));
    }

    #[test]
    fn one_line_a_second_counts_the_others() {
        let mut lines = Lines { last: None, left_out: 0 };
        let times = [0, 100, 999, 1_000, 1_500, 3_000];
        assert_eq!(times.map(|at| lines.line_at(ms(at))), [Some(0), None, None, Some(2), None, Some(1)]);
    }
}
