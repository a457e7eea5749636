//! The bounded channel from the thread that reads to the writer. When it is full, reading pauses.

use std::path::Path;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::error::Error;
use crate::lines::{Line, Lines};
use crate::position::Position;

pub(crate) const READ_BYTES: usize = 256 << 10;
/// Batches consist of whole chunks, so chunks are much smaller.
const CHUNK_EVENTS: usize = 255;
const CHUNKS: usize = 8;

/// Consecutive events.
#[derive(Debug, Default)]
pub(crate) struct Chunk {
    pub(crate) events: Vec<Bytes>,
    pub(crate) bytes: usize,
    /// Only for a file.
    pub(crate) position: Option<Position>,
}

/// An error comes after all events that were read before it.
pub(crate) type Chunks = mpsc::Receiver<Result<Chunk, Error>>;

pub(crate) struct Sink {
    sender: mpsc::Sender<Result<Chunk, Error>>,
    lines: Lines,
    /// The offset after the last event that was sent.
    sent: u64,
    split: bool,
}

/// Runs `read` on its own thread, because a read from a pipe may never return and must not delay the end of the runtime.
pub(crate) fn spawn(
    split: bool,
    read: impl FnOnce(&mut Sink) -> Result<(), Error> + Send + 'static,
) -> Chunks {
    let (sender, chunks) = mpsc::channel(CHUNKS);
    std::thread::spawn(move || {
        let mut sink = Sink { sender, lines: Lines::new(0, split), sent: 0, split };
        if let Err(error) = read(&mut sink) {
            sink.sender.blocking_send(Err(error)).ok();
        }
    });
    chunks
}

impl Sink {
    /// Whether the writer has given up.
    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    pub(crate) const fn has_partial_line(&self) -> bool {
        self.lines.has_partial()
    }

    /// Continues at this offset of another file.
    pub(crate) fn restart_at(&mut self, offset: u64) {
        (self.lines, self.sent) = (Lines::new(offset, self.split), offset);
    }

    /// Sends the lines that `data` completes. Empty data is the end of the input. The offsets of `file` are filled in.
    pub(crate) fn push(&mut self, data: &[u8], path: &Path, file: Option<Position>) -> Result<(), Error> {
        let mut lines = Vec::new();
        let cut = match data {
            [] => self.lines.finish(&mut lines),
            _ => self.lines.push(Bytes::copy_from_slice(data), &mut lines),
        };
        for lines in lines.chunks(CHUNK_EVENTS) {
            let (start, end) = (self.sent, lines.last().map_or(self.sent, |line| line.end));
            self.sent = end;
            self.send(lines, file.map(|file| Position { start, end, ..file }));
        }
        cut.map_err(|source| Error::Line { path: path.to_owned(), source })
    }

    pub(crate) fn send(&self, lines: &[Line], position: Option<Position>) {
        let events: Vec<Bytes> = lines.iter().map(|line| line.event.clone()).collect();
        let chunk = Chunk { bytes: events.iter().map(Bytes::len).sum(), events, position };
        self.sender.blocking_send(Ok(chunk)).ok();
    }
}
