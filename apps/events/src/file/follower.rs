//! Reads a file to its end, and then moves to the next: a newer rotated file if there is one, or else the log file itself.
//!
//! A restart takes the same path. It only begins with a file that `resume` has found.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::thread::sleep;
use std::time::Duration;

use super::log_file::{Identity, LogFile, Progress};
use super::resume;
use super::rotation::{Rotation, Sibling};
use crate::error::Error;
use crate::options::Options;
use crate::position::{Position, Saved};
use crate::sink::{READ_BYTES, Sink};

const POLL: Duration = Duration::from_millis(100);
/// For this many polls, a program may still write to a file that was rotated, or finish its last line.
const GRACE_POLLS: u32 = 10;
const REMEMBERED_FILES: usize = 16;

pub(crate) struct Follower {
    rotation: Rotation,
    follow: bool,
    options: Options,
    current: Option<LogFile>,
    /// Whether `current` is the copy of a file that has been seen truncated.
    is_copy: bool,
    /// Without a current file, rotated files that were modified after this time are unread.
    after_ns: u64,
    /// The number of polls without new data since there has been a reason to leave the current file.
    quiet_polls: u32,
    finished: VecDeque<Finished>,
}

/// A file that was read, and must not be read again if a late write or compression gives it a newer time.
struct Finished {
    identity: Identity,
    head: Vec<u8>,
    /// `None` if it was compressed already.
    length: Option<u64>,
}

impl Follower {
    pub(crate) const fn new(rotation: Rotation, follow: bool, options: Options) -> Self {
        let finished = VecDeque::new();
        Self {
            rotation,
            follow,
            options,
            current: None,
            is_copy: false,
            after_ns: 0,
            quiet_polls: 0,
            finished,
        }
    }

    pub(crate) fn run(mut self, saved: Option<Saved>, allow_gap: bool, sink: &mut Sink) -> Result<(), Error> {
        match saved {
            Some(saved) => self.resume(&saved, allow_gap, sink)?,
            None => self.begin(sink)?,
        }
        let mut buffer = vec![0; READ_BYTES];
        while !self.options.is_stopped() && !sink.is_closed() {
            if let Some(file) = &mut self.current {
                match file.read(&mut buffer).map_err(Error::read(&file.path))? {
                    Progress::Data(length) => {
                        self.quiet_polls = 0;
                        sink.push(&buffer[..length], &file.path, Some(file.position()))?;
                        continue;
                    }
                    Progress::Truncated => {
                        self.continue_in_copy(sink)?;
                        continue;
                    }
                    Progress::End => {}
                }
            }
            if !self.at_end(sink)? {
                return self.leave(sink);
            }
        }
        Ok(())
    }

    /// Files that were rotated before the first start are not read. That is stored at once, so that later ones are found even if the
    /// process is killed before its first event.
    fn begin(&mut self, sink: &Sink) -> Result<(), Error> {
        let missing =
            || Error::read(self.rotation.path())(io::Error::new(ErrorKind::NotFound, "no such file"));
        self.current = Some(self.rotation.open()?.ok_or_else(missing)?).filter(|file| !file.head.is_empty());
        let siblings = self.rotation.siblings()?;
        let own = self.current.as_ref().map(|file| file.identity);
        let rotated = siblings.iter().filter(|it| it.rank.is_some() && Some(it.identity) != own);
        self.after_ns = rotated.map(|it| it.modified_ns).max().unwrap_or_default();
        sink.send(&[], Some(Position { modified_ns: self.after_ns, ..Position::default() }));
        Ok(())
    }

    fn resume(&mut self, saved: &Saved, allow_gap: bool, sink: &mut Sink) -> Result<(), Error> {
        self.after_ns = saved.position.modified_ns;
        if saved.events.is_empty() {
            return Ok(());
        }
        self.current = resume::find(&self.rotation, saved)?;
        let gap = Error::Gap { path: self.rotation.path().to_owned(), offset: saved.position.end };
        match &self.current {
            Some(file) => sink.restart_at(file.offset),
            None if allow_gap => (self.options.warn)(&format!("{gap}; continuing with the next file")),
            None => return Err(gap),
        }
        Ok(())
    }

    /// Waits, or moves to the next file. Returns false if there is nothing more to read.
    fn at_end(&mut self, sink: &mut Sink) -> Result<bool, Error> {
        // It is opened before the listing, which therefore contains every file that precedes it.
        let live = self.rotation.open()?;
        let identity = |file: &Option<LogFile>| file.as_ref().map(|file| file.identity);
        let is_live = live.is_some() && identity(&live) == identity(&self.current);
        let (next, grace) = if is_live {
            (None, 0)
        } else if let Some(rotated) = self.next_rotated()? {
            (Some(rotated), 1)
        } else {
            // While the new file is empty, the program may still have the old one open.
            (live.filter(|file| !file.head.is_empty()), GRACE_POLLS)
        };
        match next {
            Some(next) if self.current.is_none() || self.quiet_polls >= grace => {
                self.move_to(next, sink)?;
                return Ok(true);
            }
            None if self.follow => self.quiet_polls = 0,
            None if !sink.has_partial_line() || self.quiet_polls >= GRACE_POLLS => return Ok(false),
            _ => self.quiet_polls += 1,
        }
        sleep(POLL);
        Ok(true)
    }

    fn next_rotated(&self) -> Result<Option<LogFile>, Error> {
        'listing: loop {
            let siblings = self.rotation.siblings()?;
            let after = self.current.as_ref().map_or((self.after_ns, i128::MAX), |file| {
                let listed = siblings.iter().find(|it| it.identity == file.identity);
                listed.map_or((file.modified_ns, i128::MAX), Sibling::order)
            });
            let current = self.current.as_ref().map(Finished::of).transpose()?;
            for sibling in siblings.iter().filter(|it| it.rank.is_some() && it.order() > after) {
                let Some(file) = sibling.open()? else { continue 'listing };
                let gzip_length = file.gzip_length().map_err(Error::read(&file.path))?;
                let mut read = self.finished.iter().chain(&current);
                if !read.any(|finished| finished.is_same(&file, gzip_length, &siblings)) {
                    return Ok(Some(file));
                }
            }
            return Ok(None);
        }
    }

    fn move_to(&mut self, next: LogFile, sink: &mut Sink) -> Result<(), Error> {
        if let Some(same) = self.same_content(&next)? {
            let (path, offset) = (same.path.display(), same.offset);
            (self.options.warn)(&format!(
                "{path} begins with lines that were read; continuing at byte {offset}"
            ));
            self.current = Some(same);
        } else {
            self.finished.extend(self.current.as_ref().map(Finished::of).transpose()?);
            self.finished.drain(..self.finished.len().saturating_sub(REMEMBERED_FILES));
            self.leave(sink)?;
            self.current = Some(next);
        }
        (self.is_copy, self.quiet_polls) = (false, 0);
        Ok(())
    }

    /// Returns the log file if it continues the current file. That happens when an editor or rsync replaces it, and when it has been
    /// copied but not truncated.
    fn same_content(&self, next: &LogFile) -> Result<Option<LogFile>, Error> {
        let is_candidate = next.path == self.rotation.path() && !self.is_copy;
        let Some(current) = self.current.as_ref().filter(|_| is_candidate) else { return Ok(None) };
        let is_removed = current.is_removed().map_err(Error::read(&current.path))?;
        let is_older =
            current.identity.created.is_some() && current.identity.created <= next.identity.created;
        if is_older && !is_removed {
            return Ok(None);
        }
        let Some(mut live) = self.rotation.open()? else { return Ok(None) };
        Ok(live.continues(current).map_err(Error::read(&next.path))?.then_some(live))
    }

    /// After copytruncate, the unread lines are in the oldest copy that has the content that was read.
    fn continue_in_copy(&mut self, sink: &mut Sink) -> Result<(), Error> {
        let Some(old) = &self.current else { return Ok(()) };
        let mut shorter_copy = None;
        for sibling in self.rotation.siblings()? {
            if sibling.rank.is_none() || sibling.modified_ns < old.first_modified_ns {
                continue;
            }
            // If it was renamed, the next read reports the truncation again.
            let Some(mut copy) = sibling.open()? else { return Ok(()) };
            if copy.continues(old).map_err(Error::read(&sibling.path))? {
                (self.current, self.is_copy) = (Some(copy), true);
                return Ok(());
            }
            // The last lines that were read can have been written after the copy was made.
            if copy.starts_like(old) && copy.offset < old.offset {
                shorter_copy = shorter_copy.or(Some(sibling.modified_ns));
            }
        }
        if shorter_copy.is_none() {
            let (path, offset) = (old.path.display(), old.offset);
            (self.options.warn)(&format!(
                "{path} was truncated and no copy was found, so any lines after byte {offset} are lost; continuing at its start"
            ));
        }
        self.after_ns = old.modified_ns.max(shorter_copy.unwrap_or_default());
        self.leave(sink)
    }

    /// Closes the current file. Its last line needs no ending.
    fn leave(&mut self, sink: &mut Sink) -> Result<(), Error> {
        if let Some(file) = self.current.take() {
            sink.push(&[], &file.path, Some(file.position()))?;
        }
        sink.restart_at(0);
        Ok(())
    }
}

impl Finished {
    fn of(file: &LogFile) -> Result<Self, Error> {
        let is_plain = file.gzip_length().map_err(Error::read(&file.path))?.is_none();
        Ok(Self { identity: file.identity, head: file.head.clone(), length: is_plain.then_some(file.offset) })
    }

    fn is_same(&self, file: &LogFile, gzip_length: Option<u32>, siblings: &[Sibling]) -> bool {
        let was_compressed = self.length.zip(gzip_length).is_some_and(|(a, b)| a % (1 << 32) == u64::from(b))
            && siblings.iter().all(|it| it.identity != self.identity);
        !self.head.is_empty()
            && file.head.starts_with(&self.head)
            && (file.identity == self.identity || was_compressed)
    }
}
