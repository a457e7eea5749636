//! A client's connection that can be slowed down and cut.
//!
//! Contract: a *stranger*, who can do nothing here but log in, is read slowly. Whatever it sends beyond that waits in the kernel,
//! where it costs no decryption, no parsing and no refusal. One that does what no login does is *dismissed*: not read any more, and
//! cut when its refusals have left. All that ends as soon as the node knows the caller. Everybody else is read at full speed.

use std::{
    io,
    num::NonZeroU64,
    ops::RangeInclusive,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::task::AtomicWaker;
use hyper::HeaderMap;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Sleep, sleep},
};
use tonic::transport::server::Connected;

use super::rate::Rate;
use crate::{
    clock::Clock,
    tls::{Connection, ConnectionInfo},
};

/// Bytes that are read of a stranger in a second...
const BYTES_PER_SECOND: NonZeroU64 = NonZeroU64::new(64 << 10).expect("not zero");
/// ...where a call counts as so many: at most 16 calls.
const CALL_BYTES: u64 = 4 << 10;
/// Bytes that are read of a stranger in one turn: the least after new calls, and more while a message arrives.
const PIECE: RangeInclusive<usize> = 512..=8 << 10;
/// Between two turns. HTTP/2 reads all that it can before any call begins, and those of the last piece have to count first.
const TURN: Duration = Duration::from_millis(1);
/// The shortest pause, so that a flood wakes the node seldom.
const PAUSE: Duration = Duration::from_millis(250);
/// A stranger is dismissed after so many calls that were given up or malformed, without a success between them...
const BROKEN_CALLS: u64 = 2;
/// ...and cut so much later.
const FAREWELL: Duration = Duration::from_secs(1);

/// What the requests of a connection have of it.
#[derive(Debug)]
pub(in crate::api) struct ConnectionHandle {
    pub(in crate::api) info: ConnectionInfo,
    is_stranger: AtomicBool,
    /// Calls that it made as a stranger.
    calls: AtomicU64,
    broken_calls: AtomicU64,
    is_dismissed: AtomicBool,
    is_cut: AtomicBool,
    task: AtomicWaker,
}

impl ConnectionHandle {
    /// Notes a new call, if it is a stranger's.
    pub(in crate::api) fn begin_call(self: &Arc<Self>) -> Option<StrangerCall> {
        self.is_stranger.load(Ordering::Relaxed).then(|| {
            self.calls.fetch_add(1, Ordering::Relaxed);
            StrangerCall(Some(Arc::clone(self)))
        })
    }

    /// Has no effect on a caller that is known, or becomes known before it is cut.
    pub(in crate::api) fn dismiss(&self) {
        self.is_dismissed.store(true, Ordering::Release);
        self.wake();
    }

    /// Has the connection look again who its caller is.
    pub(in crate::api) fn wake(&self) {
        self.task.wake();
    }

    /// Ends the connection with all its calls, because of this limit.
    pub(in crate::api) fn cut(&self, limit: &'static str) {
        if !self.is_cut.swap(true, Ordering::AcqRel) {
            metrics::counter!("quorate_over_limit_total", "limit" => limit).increment(1);
            tracing::debug!(remote = %self.info.remote, limit, "a connection is cut");
            self.task.wake();
        }
    }

    fn unless_cut<T>(&self, context: &Context<'_>, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if polled.is_pending() {
            self.task.register(context.waker());
        }
        if self.is_cut.load(Ordering::Acquire) {
            Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
        } else {
            polled
        }
    }
}

/// A call of a stranger, which counts as broken if it is dropped without an answer.
pub(in crate::api) struct StrangerCall(Option<Arc<ConnectionHandle>>);

impl StrangerCall {
    /// Takes note of the headers of its answer. A refusal without details is tonic's: the request was malformed, or broke off.
    pub(in crate::api) fn answered(mut self, headers: &HeaderMap) {
        if headers.contains_key("grpc-status-details-bin") {
            self.0 = None;
        } else if let Some(connection) = self.0.take_if(|_| !headers.contains_key("grpc-status")) {
            connection.broken_calls.store(0, Ordering::Relaxed);
        }
    }
}

impl Drop for StrangerCall {
    fn drop(&mut self) {
        if let Some(connection) = &self.0
            && connection.broken_calls.fetch_add(1, Ordering::Relaxed) + 1 >= BROKEN_CALLS
        {
            connection.dismiss();
        }
    }
}

/// How a stranger is read.
pub(in crate::api) struct Stranger {
    is_still: Box<dyn Fn() -> bool + Send>,
    rate: Rate,
    pause: Option<Pin<Box<Sleep>>>,
    /// Until the first call: when it is too late for that.
    first_call: Option<Pin<Box<Sleep>>>,
    /// Once it is dismissed: when it is cut.
    farewell: Option<Pin<Box<Sleep>>>,
    counted_calls: u64,
    /// Bytes of this turn, and how many of them are not read yet.
    piece: usize,
    left: usize,
}

impl Stranger {
    pub(in crate::api) fn new(is_still: impl Fn() -> bool + Send + 'static, first_call: Duration) -> Self {
        let first_call = Some(Box::pin(sleep(first_call)));
        Self {
            is_still: Box::new(is_still),
            rate: Rate::default(),
            pause: None,
            first_call,
            farewell: None,
            counted_calls: 0,
            piece: *PIECE.start(),
            left: *PIECE.start(),
        }
    }

    fn poll_turn(&mut self, context: &mut Context<'_>, handle: &ConnectionHandle) -> Poll<()> {
        if handle.is_dismissed.load(Ordering::Acquire) {
            ready!(self.farewell.get_or_insert_with(|| Box::pin(sleep(FAREWELL))).as_mut().poll(context));
            handle.cut("stranger_cut");
            return Poll::Pending;
        }
        self.first_call.take_if(|_| handle.calls.load(Ordering::Relaxed) > 0);
        if self.first_call.as_mut().is_some_and(|late| late.as_mut().poll(context).is_ready()) {
            handle.cut("stranger_cut");
        }
        while self.left == 0 {
            ready!(self.pause.get_or_insert_with(|| Box::pin(sleep(TURN))).as_mut().poll(context));
            let (calls, now) = (handle.calls.load(Ordering::Relaxed), Clock::system().monotonic());
            let calls = calls - std::mem::replace(&mut self.counted_calls, calls);
            let piece = std::mem::take(&mut self.piece);
            self.rate.spend(calls.saturating_mul(CALL_BYTES) + piece as u64, BYTES_PER_SECOND, now);
            self.pause = self.rate.wait(now).map(|wait| Box::pin(sleep(wait.max(PAUSE))));
            if self.pause.is_some() {
                metrics::counter!("quorate_over_limit_total", "limit" => "stranger_rate").increment(1);
            } else {
                self.piece = if calls > 0 { 0 } else { piece * 4 }.clamp(*PIECE.start(), *PIECE.end());
                self.left = self.piece;
            }
        }
        Poll::Ready(())
    }
}

/// A connection as the server gets it.
pub(in crate::api) struct Paced {
    connection: Connection,
    handle: Arc<ConnectionHandle>,
    stranger: Option<Stranger>,
    end: Option<Pin<Box<Sleep>>>,
}

impl Paced {
    pub(in crate::api) fn new(connection: Connection, stranger: Option<Stranger>) -> Self {
        let handle = ConnectionHandle {
            info: connection.info(),
            is_stranger: stranger.is_some().into(),
            calls: 0.into(),
            broken_calls: 0.into(),
            is_dismissed: false.into(),
            is_cut: false.into(),
            task: AtomicWaker::new(),
        };
        Self { connection, handle: Arc::new(handle), stranger, end: None }
    }

    /// Closes the connection after this time, if there is one.
    pub(in crate::api) fn closing_after(self, lifetime: Option<Duration>) -> Self {
        Self { end: lifetime.map(|lifetime| Box::pin(sleep(lifetime))), ..self }
    }

    fn read(&mut self, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.end.as_mut().is_some_and(|end| end.as_mut().poll(context).is_ready()) {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        if self.stranger.take_if(|stranger| !(stranger.is_still)()).is_some() {
            self.handle.is_stranger.store(false, Ordering::Relaxed);
        }
        let connection = Pin::new(&mut self.connection);
        let Some(stranger) = &mut self.stranger else { return connection.poll_read(context, buffer) };
        ready!(stranger.poll_turn(context, &self.handle));
        let mut piece = ReadBuf::new(buffer.initialize_unfilled_to(buffer.remaining().min(stranger.left)));
        ready!(connection.poll_read(context, &mut piece))?;
        let bytes = piece.filled().len();
        buffer.advance(bytes);
        stranger.left -= bytes;
        Poll::Ready(Ok(()))
    }
}

impl Connected for Paced {
    type ConnectInfo = Arc<ConnectionHandle>;

    fn connect_info(&self) -> Self::ConnectInfo {
        Arc::clone(&self.handle)
    }
}

impl AsyncRead for Paced {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let polled = self.read(context, buffer);
        self.handle.unless_cut(context, polled)
    }
}

impl AsyncWrite for Paced {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.connection).poll_write_vectored(context, pieces);
        self.handle.unless_cut(context, polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.connection).poll_flush(context);
        self.handle.unless_cut(context, polled)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.connection).poll_shutdown(context);
        self.handle.unless_cut(context, polled)
    }
}
