//! The open segments of a store and what they hold, shared by writers, readers and the flush thread.
//!
//! The lock on the appender is held until a write is part of the contents, so both see changes in one order. Readers
//! take only the lock on the contents, which is never held while the disk is waited for.

use std::{
    collections::BTreeMap,
    fs, mem,
    ops::Range,
    sync::{Mutex, MutexGuard},
};

use quorate_runtime::sync::lock;

use super::{
    change::{Change, Head},
    contents::{Contents, Held},
    fault::LogFault,
    index::Index,
    segment::{Appender, Folder, Frames, Place, Reader},
    tail::Tail,
    types::LogEntry,
};

#[derive(Debug)]
pub(super) struct Journal {
    pub(super) folder: Folder,
    appender: Mutex<Appender>,
    state: Mutex<State>,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) contents: Contents,
    pub(super) tail: Tail,
    /// The length of each segment.
    pub(super) segments: BTreeMap<u64, u64>,
    /// Bytes of all entries appended since the store was opened.
    pub(super) appended_bytes: u64,
    /// Whether the start relied on the index of a segment instead of reading it.
    pub(super) skipped_segments: bool,
}

/// The right to write. What is done while it is held is in the order of the writes.
pub(super) struct Writer<'a> {
    journal: &'a Journal,
    appender: MutexGuard<'a, Appender>,
}

impl Journal {
    /// Makes the folder, with one segment that holds `head`, synced. The folder's own name is not.
    pub(super) fn create(folder: Folder, head: Head) -> Result<Self, LogFault> {
        fs::create_dir(folder.path()).map_err(LogFault::io(folder.path()))?;
        let mut appender = Appender::create(&folder, 1)?;
        appender.append(&[Change::Head(Box::new(head.clone()))])?;
        appender.sync()?;
        let segments = [(1, appender.end().offset)].into();
        Ok(Self::new(folder, appender, Contents::from_head(head), segments, Tail::new(0, 0)))
    }

    pub(super) fn new(
        folder: Folder,
        appender: Appender,
        contents: Contents,
        segments: BTreeMap<u64, u64>,
        tail: Tail,
    ) -> Self {
        let state = State { contents, tail, segments, appended_bytes: 0, skipped_segments: false };
        Self { folder, appender: Mutex::new(appender), state: Mutex::new(state) }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    pub(super) fn writer(&self) -> Writer<'_> {
        Writer { journal: self, appender: lock(&self.appender) }
    }

    /// Where the next change goes.
    pub(super) fn end(&self) -> Place {
        lock(&self.appender).end()
    }

    /// The writes that are not synced, if there are some, and few enough for the floor to carry.
    pub(super) fn unsynced(&self) -> Option<Frames> {
        lock(&self.appender).unsynced()
    }

    /// Makes all writes so far durable. Writers go on meanwhile. One thread calls this, [`Journal::unsynced`] and
    /// [`Journal::begin_segment`], and none of them after an error.
    pub(super) fn sync(&self) -> Result<(), LogFault> {
        let appender = lock(&self.appender).begin_sync();
        appender.sync()
    }

    /// Goes on in a new segment. Gives those that are needed no more, which the caller removes, and the index of the one that ended.
    ///
    /// **If we crash** before both syncs, the new segment may lack its head, or the old one its end. The store then ends
    /// there, and nothing behind it was acknowledged.
    pub(super) fn begin_segment(&self) -> Result<(Range<u64>, Index), LogFault> {
        let number = self.end().segment + 1;
        let next = Appender::create(&self.folder, number)?;
        let mut writer = self.writer();
        let previous = mem::replace(&mut *writer.appender, next);
        // As of this head: a later purge may not be durable when the segments go.
        let (index, needed) = {
            let (contents, Place { segment, offset }) = (&self.state().contents, previous.end());
            let index =
                Index { segment, entries: contents.held_in(segment), next_head: contents.head(offset) };
            (index, contents.oldest_needed().unwrap_or(number))
        };
        writer.write(vec![Change::Head(Box::new(index.next_head.clone()))]);
        drop(writer);
        previous.sync()?;
        self.sync()?;
        let segments = &mut self.state().segments;
        let oldest = segments.keys().next().copied().unwrap_or(needed);
        *segments = segments.split_off(&needed);
        Ok((oldest..needed, index))
    }

    /// Entries from their segments.
    pub(super) fn read(&self, held: &[Held]) -> Result<Vec<LogEntry>, LogFault> {
        let mut entries = Vec::with_capacity(held.len());
        for together in held.chunk_by(|one, next| one.place.segment == next.place.segment) {
            let mut reader = Reader::open(&self.folder, together[0].place.segment)?;
            let changes = reader.expect_at(together.iter().map(|held| held.place.offset))?;
            for (held, change) in together.iter().zip(changes) {
                match change {
                    Change::Entry(entry) if entry.id == held.id => entries.push(entry),
                    _ => {
                        let name = reader.name_of(held.place.offset);
                        return Err(LogFault::undecodable(&name, "another entry was expected"));
                    }
                }
            }
        }
        Ok(entries)
    }
}

impl Writer<'_> {
    /// A failed write stops the process, before anything can be written behind it.
    pub(super) fn write(&mut self, changes: Vec<Change>) {
        if let Err(fault) = self.try_write(changes) {
            quorate_runtime::abort::fatal("log store", fault);
        }
    }

    /// After an error, nothing more may be written.
    pub(super) fn try_write(&mut self, changes: Vec<Change>) -> Result<(), LogFault> {
        let start = self.appender.end();
        let places = self.appender.append(&changes)?;
        let end = self.appender.end();
        let mut state = self.journal.state();
        state.segments.insert(end.segment, end.offset);
        if matches!(changes.first(), Some(Change::Entry(_))) {
            state.appended_bytes += end.offset - start.offset;
        }
        for (change, place) in changes.into_iter().zip(places) {
            state.contents.apply(&change, place);
            state.tail.apply(change);
        }
        Ok(())
    }
}
