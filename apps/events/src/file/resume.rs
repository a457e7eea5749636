//! Finds the file that a stored position refers to: the one that has the position's events in the position's range.

use std::io;

use bytes::Bytes;
use quorate_client::OperationRecord;

use super::log_file::LogFile;
use super::rotation::{Rotation, Sibling};
use crate::error::Error;
use crate::lines::{Line, Lines};
use crate::position::Saved;

/// A search misses a file that is renamed during it.
const SEARCHES: usize = 2;

/// Returns the file, ready to be read after the position.
pub(super) fn find(rotation: &Rotation, saved: &Saved) -> Result<Option<LogFile>, Error> {
    for _ in 0..SEARCHES {
        if let Some(file) = search(rotation, saved)? {
            return Ok(Some(file));
        }
    }
    Ok(None)
}

/// Several files can match if lines repeat, so the likeliest comes first: the renamed file, a copy that was made after the position,
/// the log file itself, and then the remaining rotated files.
fn search(rotation: &Rotation, saved: &Saved) -> Result<Option<LogFile>, Error> {
    let live = rotation.open()?;
    let siblings = rotation.siblings()?;
    let renamed = siblings.iter().filter(|it| it.identity.inode == saved.position.inode);
    let (newer, older): (Vec<&Sibling>, Vec<&Sibling>) = siblings
        .iter()
        .filter(|it| it.rank.is_some())
        .partition(|it| it.modified_ns >= saved.position.modified_ns);
    let files = renamed.chain(newer).map(Sibling::open).chain([Ok(live)]);
    for file in files.chain(older.into_iter().rev().take(1).map(Sibling::open)) {
        if let Some(mut file) = file?
            && contains(&mut file, saved).map_err(Error::read(&file.path))?
        {
            return Ok(Some(file));
        }
    }
    Ok(None)
}

fn contains(file: &mut LogFile, saved: &Saved) -> io::Result<bool> {
    let (mut cutter, mut lines) = (Lines::new(saved.position.start, true), Vec::new());
    let is_complete = file.skip_to(saved.position.start)?
        && file.read_to(saved.position.end, |data| {
            cutter.push(Bytes::copy_from_slice(data), &mut lines).is_ok()
        })?
        && cutter.finish(&mut lines).is_ok();
    Ok(is_complete && lines.len() == saved.events.len() && lines.iter().zip(&saved.events).all(is_same))
}

/// Of an erased event, only the length is known.
fn is_same((line, event): (&Line, &OperationRecord)) -> bool {
    u32::try_from(line.event.len()) == Ok(event.value_len)
        && event.value.as_ref().is_none_or(|value| value.value == line.event)
}
