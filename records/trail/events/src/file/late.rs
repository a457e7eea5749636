//! Reads the lines that are added to a file after the next one was begun, as the old workers of a server do during a graceful reload.

use bytes::Bytes;

use super::listing::Entry;
use super::log_file::{Identity, LogFile, Progress, SHORT};
use crate::error::Error;
use crate::lines::{Line, LineError, Lines};
use crate::position::Stamp;

/// The number of files that stay open. Each costs a file descriptor, and a system call in every step.
const FILES: usize = 8;

/// The files that were left last, oldest first.
#[derive(Default)]
pub(super) struct LeftFiles(Vec<Left>);

struct Left {
    file: LogFile,
    lines: Lines,
    /// The offset after the last line that was returned.
    end: u64,
}

impl LeftFiles {
    /// Watches a file whose lines up to its offset are stored.
    pub(super) fn add(&mut self, file: LogFile, splits_lines: bool) {
        self.remove(file.identity);
        self.0.push(Left { lines: Lines::new(file.offset, splits_lines), end: file.offset, file });
        if self.0.len() > FILES {
            self.0.remove(0);
        }
    }

    /// Watches a file that an earlier run has read as far as `stamp` says. Returns whether that is possible.
    pub(super) fn reopen(&mut self, entry: &Entry, stamp: &Stamp, splits_lines: bool) -> bool {
        let unread = entry.size.wrapping_sub(stamp.length) % SHORT;
        let Some(offset) = entry.size.checked_sub(unread).filter(|_| !entry.name.is_compressed) else {
            return false;
        };
        let Ok(mut file) = entry.open() else { return false };
        let is_open = file.skip_to(offset).is_ok_and(|has_offset| has_offset);
        if is_open {
            self.add(file, splits_lines);
        }
        is_open
    }

    pub(super) fn remove(&mut self, identity: Identity) {
        self.0.retain(|left| left.file.identity != identity);
    }

    /// The stamp with the length that was read. A restart continues there.
    pub(super) fn as_read(&self, stamp: Stamp) -> Stamp {
        let identity = Identity::of_stamp(&stamp);
        self.0.iter().find(|left| left.file.identity == identity).map_or(stamp, |left| left.stamped(stamp))
    }

    pub(super) fn has_partial(&self) -> bool {
        self.0.iter().any(|left| left.lines.has_partial())
    }

    /// Reads once from the oldest file that has changed, and returns its identity. After an error, `lines` must be discarded.
    pub(super) fn read(
        &mut self,
        buffer: &mut [u8],
        lines: &mut Vec<Line>,
    ) -> Result<Option<Identity>, Error> {
        for (index, left) in self.0.iter_mut().enumerate() {
            let (identity, path) = (left.file.identity, left.file.path.clone());
            let progress = match left.file.has_grown().map_err(Error::read(&path))? {
                true => left.file.read(buffer).map_err(Error::read(&path))?,
                false => Progress::End,
            };
            let cut = match progress {
                Progress::Data(length) => left.push(&buffer[..length], lines),
                Progress::End if !left.file.is_removed().map_err(Error::read(&path))? => continue,
                // An open file would keep its space on the disk.
                Progress::End | Progress::Truncated => self.0.remove(index).lines.finish(lines),
            };
            return cut.map(|()| Some(identity)).map_err(|source| Error::Line { path, source });
        }
        Ok(None)
    }
}

impl Left {
    fn push(&mut self, data: &[u8], lines: &mut Vec<Line>) -> Result<(), LineError> {
        let cut = self.lines.push(Bytes::copy_from_slice(data), lines);
        self.end = lines.last().map_or(self.end, |line| line.end);
        cut
    }

    fn stamped(&self, stamp: Stamp) -> Stamp {
        Stamp { length: self.end % SHORT, modified_ns: self.file.modified_ns, ..stamp }
    }
}
