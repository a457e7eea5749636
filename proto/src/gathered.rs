//! Sends the small messages of an HTTP/2 connection together.
//!
//! The crate h2 writes and flushes each message of more than a few hundred bytes by itself: a TLS record, a system call and a
//! wake-up of the other side for each answer, although those of a block are ready at once.
//!
//! Contract: what is written is held back until the connection's task runs the next time, which it is asked to at once, behind
//! the tasks that are ready. No timer is involved. That task begins each run by reading, so the bytes leave with the next *read*,
//! and flushing does nothing: this is for HTTP/2 only.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Bytes that are held back at most: one TLS record.
const LIMIT: usize = 16 << 10;

/// A connection whose small writes are gathered.
#[derive(Debug)]
pub struct Gathered<T> {
    connection: T,
    held: BytesMut,
    /// Whether anything was written since `connection` was last flushed.
    is_dirty: bool,
}

impl<T: AsyncWrite + Unpin> Gathered<T> {
    /// Goes between HTTP/2 and `connection`.
    pub fn new(connection: T) -> Self {
        Self { connection, held: BytesMut::new(), is_dirty: false }
    }

    fn poll_release(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.held.is_empty() {
            match ready!(Pin::new(&mut self.connection).poll_write(context, &self.held))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.held.advance(written),
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_release(context))?;
        ready!(Pin::new(&mut self.connection).poll_flush(context))?;
        // An idle connection keeps no memory.
        (self.held, self.is_dirty) = (BytesMut::new(), false);
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for Gathered<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let sent = if self.is_dirty { self.poll_send(context) } else { Poll::Ready(Ok(())) };
        // Also when the other side takes nothing: it may wait for the same, or have said why before it left.
        match Pin::new(&mut self.connection).poll_read(context, buffer) {
            Poll::Pending if matches!(sent, Poll::Ready(Err(_))) => sent,
            read => read,
        }
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Gathered<T> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let length: usize = pieces.iter().map(|piece| piece.len()).sum();
        if self.held.len() + length > LIMIT {
            ready!(self.poll_release(context))?;
        }
        let written = if length > LIMIT {
            ready!(Pin::new(&mut self.connection).poll_write_vectored(context, pieces))?
        } else {
            self.held.reserve(length);
            pieces.iter().for_each(|piece| self.held.extend_from_slice(piece));
            length
        };
        self.is_dirty = true;
        context.waker().wake_by_ref();
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(context))?;
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}

impl<T: tonic::transport::server::Connected> tonic::transport::server::Connected for Gathered<T> {
    type ConnectInfo = T::ConnectInfo;

    fn connect_info(&self) -> T::ConnectInfo {
        self.connection.connect_info()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex, empty, join};

    use super::*;

    #[tokio::test]
    async fn small_writes_leave_together_with_the_next_read() {
        let mut gathered = Gathered::new(join(empty(), Vec::new()));
        for message in ["one", "two"] {
            gathered.write_all(message.as_bytes()).await.unwrap();
            gathered.flush().await.unwrap();
        }
        assert_eq!(gathered.connection.writer(), b"");
        assert_eq!(gathered.read(&mut [0]).await.unwrap(), 0);
        assert_eq!(gathered.connection.writer(), b"onetwo");
    }

    #[tokio::test]
    async fn writes_of_all_sizes_reach_a_slow_reader_in_order_and_few_are_held() {
        let (near, mut far) = duplex(100);
        let sizes = [1, 300, LIMIT, 1, LIMIT + 1, LIMIT - 1, 2, 3 * LIMIT, 5];
        let messages: Vec<Vec<u8>> =
            sizes.into_iter().zip(0..).map(|(size, byte)| vec![byte; size]).collect();
        let writing = async {
            let mut gathered = Gathered::new(near);
            for message in &messages {
                gathered.write_all(message).await.unwrap();
                assert!(gathered.held.len() <= LIMIT);
            }
            gathered.shutdown().await.unwrap();
        };
        let mut arrived = Vec::new();
        tokio::join!(writing, far.read_to_end(&mut arrived)).1.unwrap();
        assert!(arrived == messages.concat());
    }
}
