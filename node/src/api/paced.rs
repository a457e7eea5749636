//! A client's connection that can be slowed down and cut.
//!
//! Contract: a *stranger*, who can do nothing here but log in, is read slowly. Whatever it sends beyond that waits in the kernel,
//! where it costs no decryption, no parsing and no refusal. That ends as soon as the node knows the caller. Everybody else is
//! read at full speed.

use std::{
    io,
    num::NonZeroU64,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::task::AtomicWaker;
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
/// Bytes that are read of a stranger at once.
const PIECE: usize = 1 << 10;
/// The shortest pause, so that a flood wakes the node seldom.
const PAUSE: Duration = Duration::from_millis(250);

/// What the requests of a connection have of it.
#[derive(Debug)]
pub(super) struct ConnectionHandle {
    pub(super) info: ConnectionInfo,
    is_stranger: AtomicBool,
    /// Calls of a stranger that its rate does not count yet.
    calls: AtomicU64,
    is_cut: AtomicBool,
    task: AtomicWaker,
}

impl ConnectionHandle {
    /// Notes a new call. True if it is a stranger's.
    pub(super) fn begin_call(&self) -> bool {
        let is_stranger = self.is_stranger.load(Ordering::Relaxed);
        self.calls.fetch_add(is_stranger.into(), Ordering::Relaxed);
        is_stranger
    }

    /// Ends the connection with all its calls, because of this limit.
    pub(super) fn cut(&self, limit: &'static str) {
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

/// How a stranger is read.
pub(super) struct Stranger {
    is_still: Box<dyn Fn() -> bool + Send>,
    rate: Rate,
    pause: Option<Pin<Box<Sleep>>>,
    /// Until the first call: when it is too late for that.
    first_call: Option<Pin<Box<Sleep>>>,
    has_read: bool,
}

impl Stranger {
    pub(super) fn new(is_still: impl Fn() -> bool + Send + 'static, first_call: Duration) -> Self {
        let first_call = Some(Box::pin(sleep(first_call)));
        Self { is_still: Box::new(is_still), rate: Rate::default(), pause: None, first_call, has_read: false }
    }

    fn poll_turn(&mut self, context: &mut Context<'_>, handle: &ConnectionHandle) -> Poll<()> {
        if std::mem::take(&mut self.has_read) {
            // HTTP/2 reads all that it can before it begins any call, and those of the last piece have to count.
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let (calls, now) = (handle.calls.swap(0, Ordering::Relaxed), Clock::system().monotonic());
        self.rate.spend(calls.saturating_mul(CALL_BYTES), BYTES_PER_SECOND, now);
        self.first_call.take_if(|_| calls > 0);
        if self.first_call.as_mut().is_some_and(|late| late.as_mut().poll(context).is_ready()) {
            handle.cut("silent_stranger");
        }
        if self.pause.is_none()
            && let Some(wait) = self.rate.wait(now)
        {
            metrics::counter!("quorate_over_limit_total", "limit" => "stranger_rate").increment(1);
            self.pause = Some(Box::pin(sleep(wait.max(PAUSE))));
        }
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(context));
            self.pause = None;
        }
        Poll::Ready(())
    }
}

/// A connection as the server gets it.
pub(super) struct Paced {
    connection: Connection,
    handle: Arc<ConnectionHandle>,
    stranger: Option<Stranger>,
}

impl Paced {
    pub(super) fn new(connection: Connection, stranger: Option<Stranger>) -> Self {
        let handle = ConnectionHandle {
            info: connection.info(),
            is_stranger: stranger.is_some().into(),
            calls: 0.into(),
            is_cut: false.into(),
            task: AtomicWaker::new(),
        };
        Self { connection, handle: Arc::new(handle), stranger }
    }

    fn read(&mut self, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.stranger.take_if(|stranger| !(stranger.is_still)()).is_some() {
            self.handle.is_stranger.store(false, Ordering::Relaxed);
        }
        let connection = Pin::new(&mut self.connection);
        let Some(stranger) = &mut self.stranger else { return connection.poll_read(context, buffer) };
        ready!(stranger.poll_turn(context, &self.handle));
        let mut piece = ReadBuf::new(buffer.initialize_unfilled_to(buffer.remaining().min(PIECE)));
        ready!(connection.poll_read(context, &mut piece))?;
        let bytes = piece.filled().len();
        buffer.advance(bytes);
        stranger.rate.spend(bytes as u64, BYTES_PER_SECOND, Clock::system().monotonic());
        stranger.has_read = true;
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
