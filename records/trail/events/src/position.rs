//! The position in a file, which is committed with each batch of its events (`docs/reference/formats.md`).
//!
//! A position holds no hash or piece of the file, since either would let a reader confirm a guess of an erased event. Instead, a restart
//! compares files with the events in the position's own transaction, and with the lengths of the last lines.

use quorate_client::{
    Error as ClientError, EventStream, Ledger, LogIndex, Precondition, PutOptions, Transaction,
};
use quorate_keys::Key;
use quorate_keys::registry::EVENT_POSITION;
use serde::{Deserialize, Serialize};

use crate::error::Error;

/// The range of a file that a batch was read from. Earlier releases wrote only the first four fields, and ignore the others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) inode: u64,
    pub(crate) start: u64,
    /// Zero if no line of the file was read.
    pub(crate) end: u64,
    pub(crate) modified_ns: u64,
    /// Zero if it is unknown.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) created_ns: u64,
    /// The distances between the ends of the last lines before `end`, padded with leading zeros.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) lengths: [u64; 8],
    /// Whether the last event has no line ending.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_cut: bool,
    /// Whether the events of the batch are late lines of a rotated file, and so not those before `end`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_late: bool,
    /// The rotated file before this one, with the length that was read.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) previous: Option<Stamp>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) finished: Option<Finished>,
}

/// Says that the file was rotated and read to its end, so that its removal is not a gap.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Finished {
    /// The newest rotated file that has no unread lines.
    pub(crate) last: Option<Stamp>,
    /// The file after it.
    pub(crate) next: Option<Stamp>,
    /// The latest modification of the files that were passed over, as copies or for their names.
    pub(crate) listed_ns: u64,
}

/// Describes a file without its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stamp {
    pub(crate) inode: u64,
    pub(crate) created_ns: u64,
    pub(crate) modified_ns: u64,
    /// The length after decompression, modulo 2³² as gzip stores it.
    pub(crate) length: u64,
    /// The digits of the date in its name, or zero.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) date: u64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Position {
    /// The position of one batch with the lines of both, if they are adjacent in one file.
    pub(crate) fn join(self, next: Self) -> Option<Self> {
        ((self.inode, self.end, self.is_late) == (next.inode, next.start, next.is_late))
            .then_some(Self { start: self.start, ..next })
    }

    /// Moves past a line.
    pub(crate) fn advance(&mut self, end: u64, is_cut: bool) {
        // The rest of a line that was cut cannot be told from its start when the file is cut into lines again.
        if self.is_cut {
            self.lengths = Default::default();
        }
        self.lengths[0] = end - self.end;
        self.lengths.rotate_left(1);
        (self.end, self.is_cut, self.finished) = (end, is_cut, None);
    }
}

/// The key of a position, and the revision that the next batch replaces.
#[derive(Debug, Clone)]
pub(crate) struct Cursor {
    pub(crate) key: Key,
    pub(crate) revision: u64,
}

/// Outside `events/`, so that erasing old events by their prefix does not erase positions.
pub(crate) fn key(stream: &EventStream, source: &[u8]) -> Key {
    EVENT_POSITION.key(format!("{}/", stream.name())).join(source)
}

/// Checks that the caller can write this key now, and returns the log index of its newest write.
///
/// The transaction contradicts itself, so it is always rejected. Unlike a read, it needs only the role `writer`.
pub(crate) async fn probe(ledger: &Ledger, key: &Key) -> Result<Option<LogIndex>, Error> {
    let impossible = Transaction::new()
        .precondition(Precondition::Absent(key.clone().into()))
        .precondition(Precondition::Exists(key.clone().into()))
        .put_reserved(key.clone(), "", PutOptions::new());
    match ledger.commit(impossible).await {
        Err(ClientError::Rejected(why)) if let Some(failed) = why.precondition => Ok(failed.index),
        Err(error) => Err(error.of_read().into()),
        Ok(_) => Err(Error::Contradiction("it committed a transaction whose preconditions cannot hold")),
    }
}
