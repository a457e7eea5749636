//! The bounded channel from the thread that reads to the writer. When it is full, reading pauses.

use std::path::Path;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::error::Error;
use crate::lines::{Line, Lines};
use crate::position::Position;

pub(crate) const READ_BYTES: usize = 256 << 10;
/// Batches consist of whole chunks, so chunks are much smaller.
pub(crate) const CHUNK_EVENTS: usize = 255;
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
}

/// Runs `read` on its own thread, because a read from a pipe may never return and must not delay the end of the runtime.
pub(crate) fn spawn(
    split: bool,
    read: impl FnOnce(&mut Sink) -> Result<(), Error> + Send + 'static,
) -> Chunks {
    let (sender, chunks) = mpsc::channel(CHUNKS);
    std::thread::spawn(move || {
        let mut sink = Sink { sender, lines: Lines::new(0, split) };
        if let Err(error) = read(&mut sink) {
            sink.sender.blocking_send(Err(error)).ok();
        }
    });
    chunks
}

impl Chunk {
    pub(crate) fn new(lines: &[Line], position: Option<Position>) -> Self {
        let events: Vec<Bytes> = lines.iter().map(|line| line.event.clone()).collect();
        Self { bytes: events.iter().map(Bytes::len).sum(), events, position }
    }
}

impl Sink {
    /// Whether the writer has given up.
    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Sends the lines of a pipe that `data` completes. Empty data is the end of the input.
    pub(crate) fn push(&mut self, data: &[u8], path: &Path) -> Result<(), Error> {
        let mut lines = Vec::new();
        let cut = match data {
            [] => self.lines.finish(&mut lines),
            _ => self.lines.push(Bytes::copy_from_slice(data), &mut lines),
        };
        lines.chunks(CHUNK_EVENTS).for_each(|lines| self.send(Chunk::new(lines, None)));
        cut.map_err(|source| Error::Line { path: path.to_owned(), source })
    }

    pub(crate) fn send(&self, chunk: Chunk) {
        self.sender.blocking_send(Ok(chunk)).ok();
    }
}
