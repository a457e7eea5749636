//! Groups linearizable reads into rounds, each of which obtains one read position.
//!
//! A round takes all reads that are waiting when it starts, and no read joins it later: its position could be older than a write that
//! was acknowledged before that read arrived. Between nearby nodes one round runs at a time, and a thousand reads may share it. Between
//! distant nodes rounds overlap, because a read would otherwise wait half a round trip on average for the previous one to end.

use std::time::Duration;

use futures::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinHandle,
    time::{Instant, sleep_until},
};

use crate::store::log::LogId;

/// The most reads that wait for a round; more wait to be queued.
const QUEUE: usize = 4096;

/// How many rounds may start within the duration of one.
pub(super) const OVERLAP: u32 = 8;

/// The least time between the starts of overlapping rounds. Shorter rounds never overlap, since larger groups save more than that.
const LEAST_GAP: Duration = Duration::from_millis(5);

/// What a waiting read receives.
pub(super) enum Reply<E> {
    /// The position that the round will probably confirm, and the channel for the next reply.
    Unconfirmed(LogId, oneshot::Receiver<Self>),
    /// Everything that was acknowledged before the read arrived is at or below this position.
    Confirmed(LogId),
    Failed(E),
}

struct Reader<E> {
    reply: oneshot::Sender<Reply<E>>,
    /// It wants to know an unconfirmed position from this index on.
    wants_from: Option<u64>,
}

/// The reads that one round serves.
pub(super) struct Round<E> {
    readers: Vec<Reader<E>>,
    /// How many rounds were running when it started, including itself.
    pub(super) concurrent: u32,
}

impl<E: Clone> Round<E> {
    /// Reports the position that is being confirmed. Waking a read costs CPU time, so only those that asked for it are told.
    pub(super) fn announce(&mut self, position: LogId) {
        for reader in &mut self.readers {
            if reader.wants_from.take().is_some_and(|from| from <= position.index) {
                let (reply, next) = oneshot::channel();
                std::mem::replace(&mut reader.reply, reply).send(Reply::Unconfirmed(position, next)).ok();
            }
        }
    }

    fn finish(self, result: &Result<LogId, E>) {
        for reader in self.readers {
            // The read may have been cancelled.
            reader.reply.send(result.clone().map_or_else(Reply::Failed, Reply::Confirmed)).ok();
        }
    }
}

/// A queue of reads, served in rounds that fail with `E`.
#[derive(Clone)]
pub(crate) struct ReadRounds<E> {
    queue: mpsc::Sender<Reader<E>>,
}

impl<E: Clone + Send + 'static> ReadRounds<E> {
    /// Serves reads with at most `most` concurrent calls of `run`. The task ends when all handles are dropped.
    pub(super) fn start(
        most: u32,
        run: impl Fn(&mut Round<E>) -> BoxFuture<'_, Result<LogId, E>> + Send + Sync + 'static,
    ) -> (Self, JoinHandle<()>) {
        let (queue, waiting) = mpsc::channel(QUEUE);
        (Self { queue }, tokio::spawn(serve(waiting, most, run)))
    }

    /// Queues a read, which is told an unconfirmed position first if its index is at least `wants_from`. The channel closes without a
    /// reply if consensus has stopped.
    pub(super) async fn join(&self, wants_from: Option<u64>) -> oneshot::Receiver<Reply<E>> {
        let (reply, next) = oneshot::channel();
        self.queue.send(Reader { reply, wants_from }).await.ok();
        next
    }
}

async fn serve<E: Clone>(
    mut waiting: mpsc::Receiver<Reader<E>>,
    most: u32,
    run: impl Fn(&mut Round<E>) -> BoxFuture<'_, Result<LogId, E>>,
) {
    let run = &run;
    let mut running = FuturesUnordered::new();
    let mut readers = Vec::new();
    let mut last_start = Instant::now();
    let mut gap = LEAST_GAP;
    loop {
        let concurrent = u32::try_from(running.len() + 1).unwrap_or(u32::MAX);
        let may_start = !readers.is_empty() && concurrent <= most;
        if may_start && (running.is_empty() || last_start.elapsed() >= gap) {
            readers.extend(std::iter::from_fn(|| waiting.try_recv().ok()).take(QUEUE));
            let mut round = Round { readers: std::mem::take(&mut readers), concurrent };
            let started = Instant::now();
            last_start = started;
            running.push(async move {
                let result = run(&mut round).await;
                round.finish(&result);
                result.is_ok().then(|| started.elapsed())
            });
            continue;
        }
        tokio::select! {
            biased;
            Some(took) = running.next() => {
                // A failure may be immediate or a timeout, and neither says how far away the quorum is.
                if let Some(took) = took {
                    gap = (took / OVERLAP).max(LEAST_GAP);
                }
            }
            reader = waiting.recv(), if readers.is_empty() => match reader {
                Some(reader) => readers.push(reader),
                None => return,
            },
            () = sleep_until(last_start + gap), if may_start => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicU32, AtomicU64, Ordering},
    };

    use futures::future::join_all;
    use tokio::time::sleep;

    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    /// What a stream of reads, one every millisecond, met.
    struct Load {
        longest_read: Duration,
        rounds: u64,
        most_concurrent: u32,
    }

    /// The position of each round is its number, so a read can tell whether its round started after it arrived.
    async fn load(round_trip: Duration, reads: u32) -> Load {
        let started = Arc::new(AtomicU64::new(0));
        let most_concurrent = Arc::new(AtomicU32::new(0));
        let counters = (Arc::clone(&started), Arc::clone(&most_concurrent));
        let (rounds, _task) = ReadRounds::<()>::start(OVERLAP, move |round| {
            let index = counters.0.fetch_add(1, Ordering::Relaxed);
            counters.1.fetch_max(round.concurrent, Ordering::Relaxed);
            Box::pin(async move {
                sleep(round_trip).await;
                Ok(LogId { term: 1, index })
            })
        });
        let read = async |number: u32| {
            sleep(MILLISECOND * number).await;
            let arrived = Instant::now();
            let earlier = started.load(Ordering::Relaxed);
            let reply = rounds.join(None).await.await;
            assert!(matches!(reply, Ok(Reply::Confirmed(position)) if position.index >= earlier));
            arrived.elapsed()
        };
        // The first round measures the round trip.
        read(0).await;
        Load {
            longest_read: join_all((0..reads).map(read)).await.into_iter().max().unwrap(),
            rounds: started.load(Ordering::Relaxed),
            most_concurrent: most_concurrent.load(Ordering::Relaxed),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_rounds_overlap_within_their_bound() {
        let load = load(80 * MILLISECOND, 400).await;
        assert!(load.longest_read <= 92 * MILLISECOND, "{:?}", load.longest_read);
        assert!(load.rounds <= 43, "{}", load.rounds);
        assert_eq!(load.most_concurrent, OVERLAP);
    }

    #[tokio::test(start_paused = true)]
    async fn fast_rounds_run_one_at_a_time() {
        let load = load(3 * MILLISECOND, 90).await;
        assert_eq!(load.most_concurrent, 1);
        assert!(load.rounds <= 33, "{}", load.rounds);
    }

    #[tokio::test]
    async fn only_a_read_that_is_behind_is_told_the_unconfirmed_position() {
        const POSITION: LogId = LogId { term: 1, index: 7 };
        let (rounds, _task) = ReadRounds::start(OVERLAP, |round| {
            round.announce(POSITION);
            Box::pin(async { Err("no quorum") })
        });
        for wants_from in [None, Some(8)] {
            assert!(matches!(rounds.join(wants_from).await.await, Ok(Reply::Failed("no quorum"))));
        }
        let Ok(Reply::Unconfirmed(POSITION, next)) = rounds.join(Some(7)).await.await else {
            panic!("not told")
        };
        assert!(matches!(next.await, Ok(Reply::Failed("no quorum"))));
    }
}
