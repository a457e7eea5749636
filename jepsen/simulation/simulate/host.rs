//! Turmoil's network and the simulated threads, as nodes and clients want them.

use std::{
    fmt, io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};
use quorate_runtime::host::{Link, Port, Simulator};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil::net::{TcpListener, TcpStream};

use crate::{
    bandwidth::Pacer,
    disk::End,
    kernel::{Process, one_in, random},
};

pub(crate) struct Turmoil;

impl Simulator for Turmoil {
    fn listen(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Arc<dyn Port>>> {
        async move { Ok(Arc::new(Listener(TcpListener::bind(address).await?)) as _) }.boxed()
    }

    fn connect<'a>(&self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Link>>> {
        async move { Socket::of(TcpStream::connect(address).await?) }.boxed()
    }

    /// Now and then a thread is overtaken by several messages.
    fn delay(&self, thread: &str) -> Duration {
        let usual = Duration::from_millis(if one_in(20) { random(0..80) } else { random(0..4) });
        let syncing = Process::current().filter(|_| thread == "log-flush");
        usual + syncing.map_or(Duration::ZERO, |process| process.troubles().sync_delay)
    }
}

struct Listener(TcpListener);

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.local_addr().fmt(f)
    }
}

impl Port for Listener {
    fn accept(&self) -> BoxFuture<'_, io::Result<Box<dyn Link>>> {
        async { Socket::of(self.0.accept().await?.0) }.boxed()
    }
}

/// A connection that falls silent when its process ends.
struct Socket {
    stream: Option<TcpStream>,
    ends: (SocketAddr, SocketAddr),
    pacer: Pacer,
    process: Option<Arc<Process>>,
}

impl Socket {
    fn of(stream: TcpStream) -> io::Result<Box<dyn Link>> {
        let ends = (stream.local_addr()?, stream.peer_addr()?);
        Ok(Box::new(Self {
            stream: Some(stream),
            ends,
            pacer: Pacer::new(ends),
            process: Process::current(),
        }))
    }

    fn end(&self) -> Option<End> {
        self.process.as_ref()?.end.get().copied()
    }

    fn poll<T>(&mut self, poll: impl FnOnce(Pin<&mut TcpStream>, &mut Pacer) -> Poll<T>) -> Poll<T> {
        match (self.end(), &mut self.stream) {
            (None, Some(stream)) => poll(Pin::new(stream), &mut self.pacer),
            _ => Poll::Pending,
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        // A machine without power closes nothing.
        if let Some(End::PowerCut { .. }) = self.end() {
            std::mem::forget(self.stream.take());
        }
    }
}

impl Link for Socket {
    fn ends(&self) -> (SocketAddr, SocketAddr) {
        self.ends
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.get_mut().poll(|stream, _| stream.poll_read(context, buffer))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().poll(|stream, pacer| pacer.poll_write(stream, context, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll(|stream, _| stream.poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll(|stream, _| stream.poll_shutdown(context))
    }
}
