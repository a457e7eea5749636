//! Which streams a range has, and which keys those are.

use std::collections::BTreeSet;
use std::fmt;

use quorate_client::EventStream;
use quorate_core::answer::KeyRange;
use quorate_core::display::{line, shorten};
use quorate_core::entry::{MAX_KEY_LEN, Operation};

/// Bounds the memory that a proof file can make a verifier use.
pub(crate) const MAX_STREAMS: usize = 1_000;

/// The operations that a range has: all of them, which is the default, or the puts and deletes of some streams.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Streams {
    names: BTreeSet<String>,
    prefixes: BTreeSet<Vec<u8>>,
}

/// A range cannot be limited to this number of streams.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("a range can be limited to between 1 and {MAX_STREAMS} streams")]
pub struct StreamCount;

impl Streams {
    /// Every operation, whatever its key.
    #[must_use]
    pub fn all() -> Self {
        Self::default()
    }

    /// These streams, in any order.
    ///
    /// # Errors
    /// [`StreamCount`]. An empty list is an error, so that it cannot export every stream by accident.
    pub fn only(streams: impl IntoIterator<Item = EventStream>) -> Result<Self, StreamCount> {
        let mut chosen = Self::all();
        for stream in streams {
            chosen.add(&stream)?;
        }
        if chosen.is_all() { Err(StreamCount) } else { Ok(chosen) }
    }

    pub(crate) fn add(&mut self, stream: &EventStream) -> Result<(), StreamCount> {
        self.names.insert(stream.name().to_owned());
        self.prefixes.insert(stream.prefix().into_bytes());
        if self.names.len() > MAX_STREAMS { Err(StreamCount) } else { Ok(()) }
    }

    /// Whether the range is not limited.
    #[must_use]
    pub fn is_all(&self) -> bool {
        self.names.is_empty()
    }

    /// The names in ascending order; none if the range is not limited.
    pub fn names(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.names.iter().map(String::as_str)
    }

    /// Whether an operation has a row. An erase leaves no trace in the state tree, so a limited range could not prove that it has them all.
    pub(crate) fn selects(&self, operation: &Operation) -> bool {
        // No prefix begins with another, so only the nearest one can match.
        let nearest = self.prefixes.range::<Vec<u8>, _>(..=&operation.key).next_back();
        self.is_all()
            || (operation.kind.is_write() && nearest.is_some_and(|prefix| operation.key.starts_with(prefix)))
    }

    /// The keys of each stream, in ascending order. The usual end of a prefix would make the proof of `app` reveal a key of `app2`,
    /// so each range ends at the prefix itself, padded beyond the highest possible key.
    pub(crate) fn key_ranges(&self) -> impl Iterator<Item = KeyRange> {
        self.prefixes.iter().map(|prefix| {
            let mut end = prefix.clone();
            end.resize(MAX_KEY_LEN + 1, u8::MAX);
            KeyRange::new(prefix.clone(), Some(end)).unwrap_or_else(|_| KeyRange::prefix(prefix))
        })
    }
}

/// The text is safe to print, and short.
impl fmt::Display for Streams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = line(&shorten(&self.names().collect::<Vec<_>>().join(", "), 300));
        match self.names.len() {
            0 => f.write_str("all keys"),
            1 => write!(f, "the stream {names}"),
            count => write!(f, "the {count} streams {names}"),
        }
    }
}
