//! Tests whether a file has the content that was read last.

use std::io;

use bytes::Bytes;

use super::listing::Entry;
use super::log_file::LogFile;
use crate::error::Error;
use crate::lines::{Line, Lines};
use crate::position::Position;

/// A position in the ledger, with the events that were committed with it. There are none if its transaction cannot be read.
#[derive(Debug, Clone)]
pub(super) struct Saved {
    pub(super) position: Position,
    pub(super) events: Vec<Committed>,
}

#[derive(Debug, Clone)]
pub(super) struct Committed {
    pub(super) length: u32,
    /// `None` if it was erased.
    pub(super) value: Option<Bytes>,
}

/// What is known of the content before a position.
#[derive(Clone, Copy)]
pub(super) enum Evidence<'a> {
    /// After a restart.
    Committed(&'a [Committed]),
    /// A file that is open, with the bytes that it remembers.
    Open { file: &'a LogFile, is_truncated: bool },
}

impl Evidence<'_> {
    /// Opens a file that has this content, ready to be read after it.
    pub(super) fn open(self, entry: &Entry, position: &Position) -> Result<Option<LogFile>, Error> {
        let mut file = entry.open()?;
        let is_same = match self {
            Self::Committed(events) => contains(&mut file, position, events),
            Self::Open { file: open, .. } => file.continues(open),
        };
        Ok(is_same.map_err(Error::read(&entry.path))?.then_some(file))
    }

    pub(super) fn has_bytes(self) -> bool {
        match self {
            Self::Committed(events) => events.iter().any(|event| event.value.is_some()),
            Self::Open { .. } => true,
        }
    }

    /// Whether a match identifies a file. In a log whose lines all have the same length, every file matches by lengths.
    pub(super) fn is_distinctive(self, position: &Position) -> bool {
        let Self::Committed(events) = self else { return true };
        self.has_bytes()
            || events.windows(2).any(|pair| pair[0].length != pair[1].length)
            || position.lengths.windows(2).any(|pair| pair[0] != 0 && pair[0] != pair[1])
    }
}

fn contains(file: &mut LogFile, position: &Position, events: &[Committed]) -> io::Result<bool> {
    let lengths: Vec<u64> = position.lengths.into_iter().filter(|length| *length > 0).collect();
    let from = lengths.iter().fold(position.end, |from, length| from.saturating_sub(*length));
    let start = position.start.min(from);
    let (mut cutter, mut lines) = (Lines::new(start, true), Vec::new());
    let is_complete = file.skip_to(start)?
        && file
            .read_to(position.end, |data| cutter.push(Bytes::copy_from_slice(data), &mut lines).is_ok())?
        && cutter.finish(&mut lines).is_ok();
    let Some(last) = lines.last().filter(|last| is_complete && last.end == position.end) else {
        return Ok(false);
    };
    let ends: Vec<u64> = [start].into_iter().chain(lines.iter().map(|line| line.end)).collect();
    let distances: Vec<u64> = ends.windows(2).map(|pair| pair[1] - pair[0]).collect();
    Ok(distances.ends_with(&lengths)
        && ((lengths.is_empty() && !events.is_empty()) || last.is_cut == position.is_cut)
        && lines.len() >= events.len()
        && lines.iter().rev().zip(events.iter().rev()).all(is_same))
}

/// Of an erased event, only the length is known.
fn is_same((line, event): (&Line, &Committed)) -> bool {
    u32::try_from(line.event.len()) == Ok(event.length)
        && event.value.as_ref().is_none_or(|value| *value == line.event)
}
