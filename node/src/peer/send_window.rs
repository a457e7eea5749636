//! Limits the data in flight to a peer, so that bulk transfers do not delay heartbeats.
//!
//! A separate connection keeps heartbeats out of the socket buffer that data fills, but both connections share the queue of the
//! slowest router. TCP fills that queue, which on a slow link can take longer to drain than the leader's lease lasts. So request
//! bodies are sent in slices, each followed by a ping on the same connection. The response acknowledges the slice and measures
//! the round trip, including all queues. The window grows while the round trip is below a target, and shrinks above it.
//!
//! The acknowledgements also show progress in the middle of a large message, which gRPC does not.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{Stream, TryStreamExt as _, future::BoxFuture, stream};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

const MIN_WINDOW: u64 = 32 << 10;
const INITIAL_WINDOW: u64 = 128 << 10;
/// Also the HTTP/2 flow control window of a stream, beyond which nothing would be sent anyway.
pub(super) const MAX_WINDOW: u32 = 2 << 20;
/// Several slices are in flight at once, so that the link stays busy while an acknowledgement returns.
const SLICES: u32 = 4;

/// Shorter pauses between slices are skipped, because timers are too coarse for them.
const MIN_PAUSE: Duration = Duration::from_millis(5);

/// Sends a ping, and returns whether the peer responded.
type Ping = dyn Fn() -> BoxFuture<'static, bool> + Send + Sync;

/// The send window of one connection. Clones share it.
#[derive(Clone)]
pub(super) struct SendWindow {
    state: watch::Sender<State>,
    target: Duration,
    ping: Arc<Ping>,
}

/// All numbers count bytes.
struct State {
    window: u64,
    /// Sent since the last ping.
    open_slice: u64,
    /// In slices whose ping is outstanding.
    in_flight: u64,
    delivered: u64,
    /// Of the last ping.
    round_trip: Duration,
    last_ping: Instant,
}

impl SendWindow {
    /// Keeps the round trip of `ping` near or below `target`.
    pub(super) fn new(target: Duration, ping: Arc<Ping>) -> Self {
        let state = State {
            window: INITIAL_WINDOW,
            open_slice: 0,
            in_flight: 0,
            delivered: 0,
            round_trip: Duration::ZERO,
            last_ping: Instant::now(),
        };
        Self { state: watch::Sender::new(state), target, ping }
    }

    /// Total bytes that are known to have reached the peer.
    pub(super) fn delivered_bytes(&self) -> u64 {
        self.state.borrow().delivered
    }

    /// Yields the bytes of `body` as the window allows.
    pub(super) fn pace<E>(
        self,
        body: impl Stream<Item = Result<Bytes, E>> + Unpin,
    ) -> impl Stream<Item = Result<Bytes, E>> {
        stream::try_unfold((self, body, Bytes::new()), |(this, mut body, mut rest)| async move {
            while rest.is_empty() {
                let Some(next) = body.try_next().await? else { return Ok(None) };
                rest = next;
            }
            let piece = rest.split_to(this.reserve(rest.len()).await);
            Ok(Some((piece, (this, body, rest))))
        })
    }

    /// Waits for room, and returns how many of the `wanted` bytes may be sent now.
    async fn reserve(&self, wanted: usize) -> usize {
        // The channel cannot close, because `self` holds its sender.
        self.state.subscribe().wait_for(|state| state.in_flight < state.window).await.ok();
        let pause = self.pause();
        if pause >= MIN_PAUSE {
            sleep(pause).await;
        }
        let mut granted = wanted;
        self.state.send_modify(|state| {
            let room = (state.window / u64::from(SLICES)).saturating_sub(state.open_slice).max(1);
            granted = wanted.min(usize::try_from(room).unwrap_or(usize::MAX));
            state.open_slice += granted as u64;
            if granted as u64 == room {
                let slice = std::mem::take(&mut state.open_slice);
                state.in_flight += slice;
                state.last_ping = Instant::now();
                tokio::spawn(self.clone().acknowledge(slice, state.in_flight));
            }
        });
        granted
    }

    /// Spreads a window over half a round trip. In a single burst, all pings would be written behind the last slice and return
    /// together, and the link would be idle while they do.
    fn pause(&self) -> Duration {
        let state = self.state.borrow();
        (state.round_trip.min(self.target) / (2 * SLICES)).saturating_sub(state.last_ping.elapsed())
    }

    /// Needs no timeout: keepalive closes a silent connection, which fails the ping.
    async fn acknowledge(self, slice: u64, in_flight: u64) {
        let sent = Instant::now();
        let responded = (self.ping)().await;
        self.state.send_modify(|state| {
            state.in_flight -= slice;
            if responded {
                state.delivered += slice;
                state.round_trip = sent.elapsed();
                state.window = resized(state.window, in_flight, state.round_trip, self.target);
            } else {
                state.window = MIN_WINDOW;
            }
        });
    }
}

/// The window after a ping behind `in_flight` bytes took `round_trip`.
fn resized(window: u64, in_flight: u64, round_trip: Duration, target: Duration) -> u64 {
    let fitting = u128::from(in_flight) * target.as_micros() / round_trip.as_micros().max(1);
    let fitting = u64::try_from(fitting).unwrap_or(u64::MAX);
    // Only a window that is in use grows: a trickle of small writes says nothing about the bandwidth.
    let next = if round_trip > target { window.min(fitting) } else { window.max(fitting.min(2 * in_flight)) };
    next.clamp(MIN_WINDOW, MAX_WINDOW.into())
}

#[cfg(test)]
mod tests {
    use std::{pin::pin, sync::Mutex};

    use futures::{FutureExt as _, future};
    use tokio::time::sleep_until;

    use super::*;

    const TARGET: Duration = Duration::from_millis(360);

    fn body(bytes: Vec<u8>) -> impl Stream<Item = Result<Bytes, ()>> + Unpin {
        stream::iter([Ok(bytes.into())])
    }

    /// In simulated time, on a link with an unbounded queue.
    #[tokio::test(start_paused = true)]
    async fn a_slow_link_stays_busy_and_its_queue_stays_short() {
        for (latency_ms, micros_per_kib) in [(2, 8_000), (2, 800), (70, 800), (250, 800), (70, 80)] {
            let (began, latency) = (Instant::now(), Duration::from_millis(latency_ms));
            let time_for = |bytes: usize| Duration::from_micros(bytes as u64 * micros_per_kib / 1024);
            let drained = Arc::new(Mutex::new(began));
            let queue = Arc::clone(&drained);
            let ping = move || sleep_until(*queue.lock().unwrap() + latency).map(|()| true).boxed();
            let window = SendWindow::new(TARGET, Arc::new(ping));
            let mut pieces = pin!(window.clone().pace(body(vec![0; 40 << 20])));
            while let Some(piece) = pieces.try_next().await.unwrap() {
                let until = drained.lock().unwrap().max(Instant::now()) + time_for(piece.len());
                *drained.lock().unwrap() = until;
                let round_trip = until - Instant::now() + latency;
                let is_initial = window.delivered_bytes() < INITIAL_WINDOW;
                assert!(is_initial || round_trip < TARGET * 3 / 2, "{round_trip:?} at {latency:?}");
            }
            assert!(began.elapsed() < time_for(44 << 20), "{:?} at {latency:?}", began.elapsed());
            assert!(window.delivered_bytes() > 37 << 20);
        }
    }

    #[tokio::test]
    async fn failed_pings_neither_block_the_sender_nor_count_as_progress() {
        let window = SendWindow::new(TARGET, Arc::new(|| future::ready(false).boxed()));
        let bytes: Vec<u8> = (0..251).cycle().take(1 << 20).collect();
        let pieces: Vec<Bytes> = window.clone().pace(body(bytes.clone())).try_collect().await.unwrap();
        assert!(pieces.concat() == bytes);
        assert_eq!(window.delivered_bytes(), 0);
    }

    #[test]
    fn small_writes_do_not_open_the_window() {
        let after = |in_flight| resized(INITIAL_WINDOW, in_flight, Duration::from_millis(1), TARGET);
        assert_eq!(after(INITIAL_WINDOW / u64::from(SLICES)), INITIAL_WINDOW);
        assert_eq!(after(INITIAL_WINDOW), 2 * INITIAL_WINDOW);
    }
}
