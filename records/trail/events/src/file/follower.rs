//! Reads a file to its end, and then carries out a `plan`. A restart takes the same path, with no file open.
//!
//! The follower neither sleeps nor reads a clock. Its caller calls [`Follower::step`] with the time, and commits the chunks.

use std::io::{self, ErrorKind};
use std::time::Duration;

use bytes::Bytes;

use super::late::LeftFiles;
use super::listing::Listing;
use super::locate::{Doubt, Search};
use super::log_file::{Identity, LogFile, Progress, SHORT};
use super::plan::{self, Action, Plan};
use super::resume::{Committed, Evidence, Saved};
use super::rotation::Rotation;
use crate::error::Error;
use crate::lines::{Line, Lines};
use crate::options::{FileOptions, UnfinishedLine};
use crate::position::{Finished, Position, Stamp};
use crate::sink::{CHUNK_EVENTS, Chunk, READ_BYTES};

/// For this long, a program may still write to a file that was rotated or finish its last line, and a rotation may be in progress.
const GRACE: Duration = Duration::from_secs(1);
/// After this long, a temporary file of logrotate is taken to have been left behind.
const COPYING: Duration = Duration::from_secs(60);
/// No file is assumed to be created, rotated and removed within this time.
const WATCHED: Duration = Duration::from_secs(2);
/// How often the directory is listed while nothing changes.
const IDLE_LISTING: Duration = Duration::from_millis(500);

/// When the next step is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Now,
    Later,
    Never,
}

/// What steps have produced.
#[derive(Default)]
pub(super) struct Output {
    pub(super) chunks: Vec<Chunk>,
    pub(super) warnings: Vec<String>,
}

#[derive(PartialEq, Eq)]
enum Awaited {
    LineEnding,
    /// A plan, described by the file that it opens and by its doubt.
    Plan(Option<Identity>, Option<Doubt>),
}

pub(super) struct Follower {
    pub(super) output: Output,
    rotation: Rotation,
    options: FileOptions,
    splits_lines: bool,
    /// After the last line in `output`. `None` before the first run has listed the files.
    position: Option<Position>,
    /// The events before a stored position, until its file is open.
    committed: Vec<Committed>,
    current: Option<Current>,
    left: LeftFiles,
    /// When no file was last known to have gone unseen.
    watched_at: Option<Duration>,
    awaited: Option<(Awaited, Duration)>,
    /// A listing in which there was nothing to read, and its time.
    idle: Option<(Listing, Duration)>,
    buffer: Vec<u8>,
}

struct Current {
    file: LogFile,
    lines: Lines,
    is_truncated: bool,
    is_original: bool,
}

impl Follower {
    pub(super) fn new(
        rotation: Rotation,
        options: FileOptions,
        splits_lines: bool,
        saved: Option<Saved>,
    ) -> Self {
        let (position, committed) =
            saved.map(|saved| (Position { is_late: false, ..saved.position }, saved.events)).unzip();
        Self {
            output: Output::default(),
            rotation,
            options,
            splits_lines,
            position,
            committed: committed.unwrap_or_default(),
            current: None,
            left: LeftFiles::default(),
            watched_at: None,
            awaited: None,
            idle: None,
            buffer: vec![0; READ_BYTES],
        }
    }

    /// `output` is valid after an error too.
    pub(super) fn step(&mut self, now: Duration) -> Result<Step, Error> {
        if self.read_late_lines()? {
            return Ok(Step::Now);
        }
        if let Some(Current { file, lines, is_truncated: is_truncated @ false, .. }) = &mut self.current {
            let is_live = self.rotation.is_live(file.identity);
            let progress = file.read(&mut self.buffer).map_err(Error::read(&file.path))?;
            if is_live && !matches!(progress, Progress::Truncated) {
                self.watched_at = Some(now);
            }
            match progress {
                Progress::Data(length) => {
                    let mut complete = Vec::new();
                    let cut = lines.push(Bytes::copy_from_slice(&self.buffer[..length]), &mut complete);
                    let result = cut.map_err(|source| Error::Line { path: file.path.clone(), source });
                    (self.awaited, self.idle) = (None, None);
                    self.send(&complete);
                    return result.map(|()| Step::Now);
                }
                Progress::Truncated => (*is_truncated, self.idle) = (true, None),
                Progress::End if is_live => return self.at_end(now),
                Progress::End => {}
            }
        }
        self.survey(now)
    }

    fn survey(&mut self, now: Duration) -> Result<Step, Error> {
        if self.idle.as_ref().is_some_and(|(_, listed_at)| now < *listed_at + IDLE_LISTING) {
            return self.at_end(now);
        }
        let listing = match self.rotation.list() {
            Err(Error::Read { source, .. }) if source.kind() == ErrorKind::NotFound => {
                return Ok(Step::Later);
            }
            listing => listing?,
        };
        if self.idle.take().is_some_and(|(idle, _)| idle.files == listing.files && self.is_watched(now)) {
            return self.rest(listing, now);
        }
        let plan = self.plan(&listing);
        // A file that is renamed during a listing can be missing from it under both names.
        if !self.rotation.list().is_ok_and(|again| again.has_same_names(&listing)) {
            return Ok(Step::Later);
        }
        let Plan { action, doubt } = plan?;
        let is_harmless = matches!(doubt, Some(Doubt::Unproven(_) | Doubt::Gone)) && self.is_watched(now);
        let doubt = doubt.filter(|_| !is_harmless);
        // A rotated file that is still unread may be the next to be removed.
        let is_behind =
            matches!(action, Action::Learn(_) | Action::Leave { next: Some(_), is_newest: false, .. });
        if doubt.is_none() && !is_behind {
            self.watched_at = Some(now);
        }
        if !self.is_due(&action, doubt.as_ref(), now) {
            return Ok(Step::Later);
        }
        if let Some(doubt) = &doubt {
            self.report(doubt)?;
            self.watched_at = Some(now);
        }
        self.perform(action, doubt.is_some(), listing, now)
    }

    fn perform(
        &mut self,
        action: Action,
        is_doubtful: bool,
        listing: Listing,
        now: Duration,
    ) -> Result<Step, Error> {
        match action {
            Action::Learn(scheme) => self.rotation.learn(scheme),
            Action::Stay => return self.rest(listing, now),
            Action::Continue { file, previous, is_original } => {
                self.reopen_previous(&listing, file.identity);
                self.enter(*file, previous, is_original);
            }
            Action::Leave { finished, next: Some(next), is_newest } => {
                self.close(*finished)?;
                // A file that was rotated while it was empty was never opened. One that is newer than the next is a copy that has begun.
                if let Some(empty) =
                    finished.last.filter(|it| it.length == 0 && it.created_ns <= next.identity.created_ns)
                    && let Some(entry) = listing.rotated().iter().find(|entry| entry.is_certainly(&empty))
                {
                    self.left.reopen(entry, &empty, self.splits_lines);
                }
                self.position = Some(Position::default());
                self.enter(*next, finished.last, is_newest);
            }
            Action::Leave { finished, next: None, .. } => {
                match &self.current {
                    Some(current) if current.is_truncated || is_doubtful => self.close(*finished)?,
                    Some(current) if current.lines.has_partial() => {}
                    // The file stays open, because the program may not have opened the new one yet.
                    _ => self.finish(*finished),
                }
                return self.rest(listing, now);
            }
        }
        self.awaited = None;
        Ok(Step::Now)
    }

    fn plan(&self, listing: &Listing) -> Result<Plan, Error> {
        let Some(position) = &self.position else {
            if listing.live.is_none() {
                let missing = io::Error::new(ErrorKind::NotFound, "no such file");
                return Err(Error::read(self.rotation.path())(missing));
            }
            let named =
                listing.files.iter().position(|it| it.path.file_name() == self.rotation.path().file_name());
            return plan::begin(listing, self.rotation.is_series().then(|| named.unwrap_or_default()));
        };
        let evidence = self.current.as_ref().map_or(Evidence::Committed(&self.committed), |current| {
            Evidence::Open { file: &current.file, is_truncated: current.is_truncated }
        });
        let is_original = self.current.as_ref().is_some_and(|current| current.is_original);
        plan::resume(&Search { listing, position, evidence }, is_original)
    }

    fn is_watched(&self, now: Duration) -> bool {
        self.watched_at.is_some_and(|time| now <= time + WATCHED)
    }

    /// A doubt may be due to a rotation in progress, and a file is read once more before it is left.
    fn is_due(&mut self, action: &Action, doubt: Option<&Doubt>, now: Duration) -> bool {
        let current = self.current.as_ref().filter(|current| !current.is_truncated);
        let stored = self.position.and_then(|position| position.finished);
        let is_finished = stored.is_some();
        let is_new = |last: &Stamp| stored.is_none_or(|stored| stored.last != Some(*last));
        let (next, wait) = match action {
            _ if doubt.is_some() => (None, GRACE),
            // Its copy will share nothing with it that a position could hold.
            Action::Leave { finished, .. }
                if finished.last.is_some_and(|last| is_new(&last) && self.rotation.is_temporary(&last)) =>
            {
                (None, COPYING)
            }
            Action::Leave { next: None, .. }
                if is_finished || current.is_some_and(|it| it.lines.has_partial()) =>
            {
                return true;
            }
            Action::Leave { next, is_newest, finished } if let Some(current) = current => {
                let is_copy =
                    finished.next.is_some_and(|it| it.created_ns < current.file.identity.created_ns);
                let is_written = *is_newest && !is_copy;
                (next.as_ref().map(|next| next.identity), if is_written { GRACE } else { Duration::ZERO })
            }
            _ => return true,
        };
        self.has_waited(Awaited::Plan(next, doubt.cloned()), wait, now)
    }

    /// Never true in the step that begins to wait.
    fn has_waited(&mut self, awaited: Awaited, wait: Duration, now: Duration) -> bool {
        match &self.awaited {
            Some((same, since)) if *same == awaited => now >= *since + wait,
            _ => {
                self.awaited = Some((awaited, now));
                false
            }
        }
    }

    /// Fails if something suggests that lines are missing. The position stays, so the user can still supply them.
    fn report(&mut self, doubt: &Doubt) -> Result<(), Error> {
        let path = self.rotation.path().to_owned();
        let offset = self.position.unwrap_or_default().end;
        let undecided = |reason: &str| Error::Undecided { path: path.clone(), reason: reason.to_owned() };
        let error = match doubt {
            Doubt::Unproven(reason) => {
                let name = path.display();
                self.output
                    .warnings
                    .push(format!("cannot rule out that lines of {name} are missing: {reason}"));
                return Ok(());
            }
            Doubt::Undecided(reason) => undecided(reason),
            Doubt::Truncated => Error::Gap { path, offset },
            Doubt::Gone if self.current.is_some() => {
                undecided("the file that was read last was removed while reading was behind")
            }
            Doubt::Gone if offset > 0 && self.position.is_some_and(|it| it.finished.is_none()) => {
                Error::Gap { path, offset }
            }
            Doubt::Gone => undecided("all files that were seen last are gone"),
        };
        if !self.options.allow_gap {
            return Err(error);
        }
        self.output.warnings.push(format!("{error}; continuing with the next file"));
        Ok(())
    }

    fn rest(&mut self, listing: Listing, now: Duration) -> Result<Step, Error> {
        (self.idle, self.watched_at) = (Some((listing, now)), Some(now));
        self.at_end(now)
    }

    /// There is nothing more to read.
    fn at_end(&mut self, now: Duration) -> Result<Step, Error> {
        let has_partial = self.current.as_ref().is_some_and(|current| current.lines.has_partial());
        if !matches!(self.awaited, Some((Awaited::LineEnding, _))) {
            self.awaited = None;
        }
        if self.options.follow || (has_partial && !self.has_waited(Awaited::LineEnding, GRACE, now)) {
            return Ok(Step::Later);
        }
        if self.left.has_partial() {
            let path = self.rotation.path().display();
            self.output.warnings.push(format!(
                "the last line of a rotated file of {path} has no line ending, so it is left for the next run"
            ));
        }
        let Some(Current { file, .. }) = self.current.as_ref().filter(|_| has_partial) else {
            return Ok(Step::Never);
        };
        let subject = format!("the last line of {} has no line ending", file.path.display());
        match self.options.unfinished_line {
            UnfinishedLine::Hold => {}
            UnfinishedLine::Append => self.flush(None)?,
            UnfinishedLine::Auto if file.is_open_for_writing() => self.output.warnings.push(format!(
                "{subject} and the file is open for writing, so it is left for the next run; --unfinished-line append would append it"
            )),
            UnfinishedLine::Auto => self.flush(Some(format!(
                "{subject} and was appended as it is; if it may be unfinished, use --unfinished-line hold"
            )))?,
        }
        Ok(Step::Never)
    }

    /// Goes on in `file`, whose offset is the one that was reached.
    fn enter(&mut self, file: LogFile, previous: Option<Stamp>, is_original: bool) {
        self.left.remove(file.identity);
        let previous = previous.map(|stamp| self.left.as_read(stamp));
        let position = self.position.get_or_insert_default();
        (position.inode, position.created_ns) = (file.identity.inode, file.identity.created_ns);
        (position.modified_ns, position.previous) = (file.modified_ns, previous);
        let lines =
            self.current.take().map_or_else(|| Lines::new(file.offset, self.splits_lines), |it| it.lines);
        self.current = Some(Current { file, lines, is_truncated: false, is_original });
        self.committed.clear();
    }

    /// Leaves the current file for good.
    fn close(&mut self, finished: Finished) -> Result<(), Error> {
        let path = self.rotation.path().display();
        let warning = format!(
            "a rotated file of {path} ends without a line ending, so its last event may be part of a record"
        );
        self.flush(Some(warning))?;
        if let Some(current) = self.current.take() {
            // The log file has the position's inode, but no longer its lines.
            if current.is_truncated {
                self.position = None;
            } else if !current.file.is_compressed() {
                self.left.add(current.file, self.splits_lines);
            }
        }
        self.finish(finished);
        Ok(())
    }

    /// Stores that everything before `finished.next` was read.
    fn finish(&mut self, finished: Finished) {
        let position = self.position.get_or_insert_default();
        if position.finished.is_some_and(|old| (old.last, old.next) == (finished.last, finished.next)) {
            return;
        }
        (position.start, position.finished) = (position.end, Some(finished));
        self.output.chunks.push(Chunk { position: Some(*position), ..Chunk::default() });
    }

    /// Sends a last line that has no ending.
    fn flush(&mut self, warning: Option<String>) -> Result<(), Error> {
        let Some(Current { file, lines, .. }) = &mut self.current else { return Ok(()) };
        let mut last = Vec::new();
        lines.finish(&mut last).map_err(|source| Error::Line { path: file.path.clone(), source })?;
        self.output.warnings.extend(warning.filter(|_| !last.is_empty()));
        self.send(&last);
        Ok(())
    }

    fn send(&mut self, lines: &[Line]) {
        let Some((position, current)) = self.position.as_mut().zip(self.current.as_ref()) else { return };
        position.modified_ns = current.file.modified_ns;
        for lines in lines.chunks(CHUNK_EVENTS) {
            position.start = position.end;
            lines.iter().for_each(|line| position.advance(line.end, line.is_cut));
            self.output.chunks.push(Chunk::new(lines, Some(*position)));
        }
    }

    /// Returns whether a file that was left has changed. Its lines need a position to be committed with, so they wait for the first line
    /// of the current file.
    fn read_late_lines(&mut self) -> Result<bool, Error> {
        let Some(position) = self.position.as_mut().filter(|it| it.end > 0 && self.current.is_some()) else {
            return Ok(false);
        };
        let mut late = Vec::new();
        let Some(identity) = self.left.read(&mut self.buffer, &mut late)? else { return Ok(false) };
        for lines in late.chunks(CHUNK_EVENTS) {
            if let Some(previous) = position.previous.as_mut().filter(|it| Identity::of_stamp(it) == identity)
            {
                let length = lines.last().map_or(previous.length, |line| line.end % SHORT);
                *previous = Stamp { length, ..self.left.as_read(*previous) };
            }
            let stored = Position { start: position.end, is_late: true, ..*position };
            self.output.chunks.push(Chunk::new(lines, Some(stored)));
        }
        Ok(true)
    }

    /// After a restart, watches the file before `current` again.
    fn reopen_previous(&mut self, listing: &Listing, current: Identity) {
        let Some(position) = self.position.filter(|_| self.current.is_none()) else { return };
        // One that was created later is a copy, which may have been incomplete.
        let Some(previous) = position.previous.filter(|it| it.created_ns <= position.created_ns) else {
            return;
        };
        let Some(index) = listing.rotated().iter().position(|entry| entry.is_certainly(&previous)) else {
            return;
        };
        // A file that now follows the current one was emptied and used again.
        let is_older = listing.files[index + 1..].iter().any(|entry| entry.identity == current);
        let entry = &listing.files[index];
        let is_watched = is_older && self.left.reopen(entry, &previous, self.splits_lines);
        if !is_watched && entry.is_unchanged(&previous).is_ok_and(|is_unchanged| !is_unchanged) {
            self.output.warnings.push(format!(
                "a rotated file of {} was changed after the next file was begun; its lines after byte {} may be missing",
                self.rotation.path().display(),
                previous.length
            ));
        }
    }
}
