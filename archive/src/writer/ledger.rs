//! Writing one ledger of an archive.

use std::{borrow::Cow, mem, ops::Range};

use quorate_core::{hash::leaf_hash, name::LedgerName, note::SignedNote, position::LogIndex};
use quorate_proto::v1::LogEntry;

use super::{Continued, Writer};
use crate::{
    block::check_entry,
    erasure::{TrailErasure, puts_without_value},
    error::ArchiveError,
    manifest::{ArchivedLedger, Segment},
    merge::Merge,
    segment::{self, Beside, SegmentWriter},
    storage,
};

/// A ledger of an archive that is being written.
pub struct LedgerWriter<'w> {
    writer: &'w mut Writer,
    name: LedgerName,
    continued: Continued,
    open: Option<SegmentWriter>,
    is_dropped: bool,
}

impl Writer {
    /// Continues a ledger after the leaves that the archive has and those that an interrupted run left.
    pub fn ledger(&mut self, name: &LedgerName) -> LedgerWriter<'_> {
        let left = self.left.remove(name);
        let continued = left.unwrap_or_else(|| Continued::of(self.before.as_ref(), name));
        let left: u64 = continued.segments.iter().rev().take(continued.left).map(|one| one.entries).sum();
        self.unfinished = Some((name.clone(), self.added, self.erased));
        self.added = self.added.saturating_add(left);
        LedgerWriter { writer: self, name: name.clone(), continued, open: None, is_dropped: false }
    }

    /// The same for a ledger that the `_system` of this run says was dropped.
    pub fn dropped_ledger(&mut self, name: &LedgerName) -> LedgerWriter<'_> {
        LedgerWriter { is_dropped: true, ..self.ledger(name) }
    }

    /// Keeps what the archive has of a dropped ledger, if anything, and discards an attempt to continue it that has failed. Erased
    /// values are removed. An encrypted segment has to keep them, so its retention lock is no longer renewed.
    ///
    /// # Errors
    /// A segment is damaged, or the disk failed.
    pub fn keep_dropped(&mut self, name: &LedgerName, erasures: &[TrailErasure]) -> Result<(), ArchiveError> {
        let attempt = self.unfinished.take().filter(|(attempted, ..)| attempted == name);
        if attempt.is_some() | self.left.remove(name).is_some() {
            self.to_sweep.insert(name.clone());
        }
        if let Some((_, added, erased)) = attempt {
            (self.added, self.erased) = (added, erased);
            let folder = format!("{}/", storage::folder_of(name));
            self.merged.retain(|file| !file.starts_with(&folder));
            for file in self.replaced.extract_if(.., |file| file.starts_with(&folder)) {
                self.storage.remove(&format!("{file}{}", storage::NEXT))?;
            }
        }
        let Some(copy) = self.before.as_ref().and_then(|before| before.ledger(name)).cloned() else {
            return Ok(());
        };
        let mut ledger = self.dropped_ledger(name);
        ledger.erase_in_trail(erasures);
        let stale = ledger.segments_to_fetch()?;
        if stale.is_empty() {
            return ledger.finish(copy.note);
        }
        self.unfinished = None;
        self.not_retained.extend(stale.iter().map(|leaves| storage::segment_of(name, leaves.start)));
        self.dropped.push(copy);
        Ok(())
    }
}

impl LedgerWriter<'_> {
    /// Removes the values that the ledger's trail has erased, from stored and from new entries. Call it before the first
    /// [`LedgerWriter::push`], with all erasures up to the control ledger's checkpoint in this run, and only if `_system` in this run
    /// shows the rotation. Otherwise the archive could not prove why the values are missing.
    pub fn erase_in_trail(&mut self, erasures: &[TrailErasure]) {
        let Continued { edge, erased, without_value, erasures_applied, .. } = &mut self.continued;
        let applied_before = *erasures_applied;
        for (stand_in, at) in erasures {
            let is_gone =
                *at < applied_before || without_value.contains(&(stand_in.index, stand_in.position as usize));
            erased.add_in_trail(stand_in, !is_gone && edge.size().contains(stand_in.index));
            *erasures_applied = at.next().unwrap_or(*at).max(*erasures_applied);
        }
    }

    /// Log index of the next leaf.
    #[must_use]
    pub fn next(&self) -> LogIndex {
        self.continued.edge.size().next_index()
    }

    /// Adds the next leaf, with its contents.
    ///
    /// # Errors
    /// The leaf is out of order, or the disk failed.
    pub fn push(&mut self, entry: &LogEntry) -> Result<(), ArchiveError> {
        let index = self.next();
        if entry.index != index.get() {
            let problem = format!("leaf {} was to be written, and {} comes next", entry.index, index);
            let folder = self.writer.storage.path(&storage::folder_of(&self.name));
            return Err(ArchiveError::file(folder, problem));
        }
        let mut entry = Cow::Borrowed(entry);
        // The nodes of a cluster without signed writes, and old archives, still have values that a trail has erased.
        if self.continued.erased.concerns(index) {
            self.continued.erased.remove_from(entry.to_mut());
        }
        let entry = &*entry;
        let mut segment = match self.open.take() {
            Some(segment) => segment,
            None => SegmentWriter::begin(&self.name, index),
        };
        let beside =
            if self.name.is_registry() { mem::take(&mut self.writer.epochs) } else { Beside::default() };
        let is_full = segment.push(entry, &beside)?;
        self.continued.erased.add(entry);
        if self.writer.recipients.is_some() {
            self.continued.without_value.extend(puts_without_value(entry).map(|(put, _)| put));
        }
        self.continued.edge.push(leaf_hash(&entry.leaf));
        self.writer.added = self.writer.added.saturating_add(1);
        self.open = Some(segment);
        if is_full { self.close_segment() } else { Ok(()) }
    }

    fn close_segment(&mut self) -> Result<(), ArchiveError> {
        if let Some(segment) = self.open.take() {
            self.continued
                .segments
                .push(segment.finish(&*self.writer.storage, self.writer.recipients.as_ref())?);
        }
        Ok(())
    }

    /// The leaves of each encrypted segment that holds an erased value. Call it after the last [`LedgerWriter::push`], and pass
    /// the entries of each range to [`LedgerWriter::replace_segment`].
    ///
    /// # Errors
    /// The disk failed.
    pub fn segments_to_fetch(&mut self) -> Result<Vec<Range<LogIndex>>, ArchiveError> {
        self.close_segment()?;
        let Continued { segments, erased, .. } = &self.continued;
        let stale =
            segments.iter().filter(|segment| self.writer.recipients.is_some() && erased.is_in(segment));
        Ok(stale.map(Segment::leaves).collect())
    }

    /// Stores a segment again without its erased values. The caller must have proven that the entries are this ledger's.
    ///
    /// # Errors
    /// The entries are not those of one segment, or lack a value that the archive has and no leaf erases; or the disk failed.
    pub fn replace_segment(&mut self, mut entries: Vec<LogEntry>) -> Result<(), ArchiveError> {
        let first = LogIndex::new(entries.first().map_or(0, |entry| entry.index));
        let segments = &self.continued.segments;
        let found = segments.iter().position(|segment| are_leaves(&entries, &segment.leaves()));
        let position = found.ok_or_else(|| self.cannot_replace(first, "the entries are not its own"))?;
        if let Some(leaf) = self.first_withheld(&entries) {
            let problem = format!(
                "the replica withheld a value of leaf {leaf}, or it was erased during this run; run the command again"
            );
            return Err(self.cannot_replace(first, &problem));
        }
        self.accept_fetched(first, &mut entries)?;
        self.store_in_place_of(position..position.saturating_add(1), &entries)
    }

    /// The first leaf that was pushed without a value, although no pushed leaf erases it. The archive would not verify if the
    /// ledger ended here. Unless the replica withheld the value, the leaf that erases it follows a later checkpoint.
    #[must_use]
    pub fn awaits_erasure(&self) -> Option<LogIndex> {
        self.continued.erased.first_unexplained()
    }

    /// The segments that should be merged. Call it after the last [`LedgerWriter::push`] and before
    /// [`LedgerWriter::segments_to_fetch`].
    ///
    /// # Errors
    /// The disk failed.
    pub fn merge_due(&mut self) -> Result<Option<Merge>, ArchiveError> {
        self.close_segment()?;
        let segments = &self.continued.segments;
        let is_registry = self.name.is_registry();
        // What an interrupted run left is not proven yet, and the proofs in `_system` must not be lost.
        if self.continued.left > 0 || (is_registry && self.writer.newest_epochs.epochs.is_empty()) {
            return Ok(None);
        }
        let due = Merge::due(segments);
        if due.is_none() && is_registry && !self.writer.epochs.epochs.is_empty() {
            // New proofs came without a new leaf, so the last segment has to take them.
            return Ok(Merge::starting_at(segments, segments.len().saturating_sub(1)));
        }
        Ok(due)
    }

    /// Whether [`LedgerWriter::merge`] needs the entries from the cluster.
    #[must_use]
    pub const fn is_encrypted(&self) -> bool {
        self.writer.recipients.is_some()
    }

    /// Stores the segments of [`LedgerWriter::merge_due`] as one, without erased values. For an encrypted archive, `fetched` has
    /// their entries, which the caller must have proven to be this ledger's. If those lack a value that the archive has and no
    /// leaf erases yet, nothing is merged.
    ///
    /// # Errors
    /// The entries are not those of the segments, a segment is damaged, or the disk failed.
    pub fn merge(&mut self, merge: &Merge, fetched: Option<Vec<LogEntry>>) -> Result<(), ArchiveError> {
        let first = merge.leaves.start;
        let parts = merge.position..self.continued.segments.len();
        let mut entries = match fetched {
            Some(entries) => entries,
            None => self.read_stored(merge.position)?,
        };
        if !are_leaves(&entries, &merge.leaves) {
            return Err(self.cannot_replace(first, "the entries are not its own"));
        }
        if !self.is_encrypted() {
            let removed: u64 = entries.iter_mut().map(|entry| self.continued.erased.remove_from(entry)).sum();
            self.writer.erased = self.writer.erased.saturating_add(removed);
        } else if self.first_withheld(&entries).is_some() {
            return Ok(());
        } else {
            self.accept_fetched(first, &mut entries)?;
        }
        self.store_in_place_of(parts, &entries)
    }

    /// The entries of the unencrypted segments from a position on.
    fn read_stored(&self, position: usize) -> Result<Vec<LogEntry>, ArchiveError> {
        let storage = &*self.writer.storage;
        let mut entries = Vec::new();
        for part in self.continued.segments.iter().skip(position) {
            let name = storage::segment_of(&self.name, part.first);
            let decoded = segment::decode::<LogEntry>(segment::read_named(storage, &name, part)?);
            entries.extend(decoded.map_err(|error| ArchiveError::file(storage.path(&name), error))?);
        }
        Ok(entries)
    }

    /// The first of these entries, fetched again for an encrypted archive, that lacks a value which the archive has and no pushed
    /// leaf erases.
    #[must_use]
    pub fn first_withheld(&self, entries: &[LogEntry]) -> Option<LogIndex> {
        let Continued { erased, without_value, .. } = &self.continued;
        let mut missing = entries.iter().flat_map(puts_without_value);
        let withheld =
            missing.find(|(place, put)| !without_value.contains(place) && !erased.contains(*place, put));
        withheld.map(|((index, _), _)| index)
    }

    /// Checks entries that were fetched again, and takes every erased value out of them.
    fn accept_fetched(&mut self, first: LogIndex, entries: &mut [LogEntry]) -> Result<(), ArchiveError> {
        for entry in entries {
            check_entry(entry)
                .map_err(|problem| self.cannot_replace(first, &format!("leaf {}: {problem}", entry.index)))?;
            let Continued { erased, without_value, .. } = &mut self.continued;
            erased.remove_from(entry);
            for (put, _) in puts_without_value(entry) {
                if without_value.insert(put) {
                    self.writer.erased = self.writer.erased.saturating_add(1);
                }
            }
            // A replica that has not destroyed a value yet must not bring it back.
            let index = LogIndex::new(entry.index);
            for (_, position) in without_value.range((index, 0)..=(index, usize::MAX)) {
                entry.contents.get_mut(*position).map(mem::take);
            }
        }
        Ok(())
    }

    /// Stores entries as one segment beside the first of the segments at these positions, whose place it takes at the commit.
    fn store_in_place_of(&mut self, parts: Range<usize>, entries: &[LogEntry]) -> Result<(), ArchiveError> {
        let first = LogIndex::new(entries.first().map_or(0, |entry| entry.index));
        let mut beside = Beside::default();
        if self.name.is_registry() {
            beside = self.writer.newest_epochs.clone();
            self.writer.epochs = Beside::default();
        }
        let mut next = SegmentWriter::begin(&self.name, first);
        for entry in entries {
            next.push(entry, &mem::take(&mut beside))?;
        }
        let name = storage::segment_of(&self.name, first);
        if self.writer.replaced.contains(&name) {
            self.writer.storage.remove(&format!("{name}{}", storage::NEXT))?;
        }
        let stored = next.finish_as_next(&*self.writer.storage, self.writer.recipients.as_ref())?;
        self.continued.erased.forget(&stored);
        for part in self.continued.segments.splice(parts, [stored]).skip(1) {
            self.writer.merged.push(storage::segment_of(&self.name, part.first));
        }
        self.writer.replaced.push(name);
        Ok(())
    }

    fn cannot_replace(&self, first: LogIndex, problem: &str) -> ArchiveError {
        let path = self.writer.storage.path(&storage::segment_of(&self.name, first));
        ArchiveError::io("replace", path)(std::io::Error::other(problem.to_owned()))
    }

    /// Ends the ledger at its certified checkpoint. The leaves must lead to it.
    ///
    /// # Errors
    /// [`ArchiveError::OtherHistory`], [`ArchiveError::Behind`]; or the disk failed.
    pub fn finish(mut self, note: SignedNote) -> Result<(), ArchiveError> {
        if let Some(stale) = self.segments_to_fetch()?.first() {
            let path = self.writer.storage.path(&storage::segment_of(&self.name, stale.start));
            return Err(ArchiveError::file(path, "it would keep a value that was erased"));
        }
        let checkpoint = note.checkpoint();
        let (size, ledger) = (checkpoint.size, self.name.clone());
        let (archived, found) = (self.continued.edge.size(), self.continued.edge.root());
        if archived > size {
            return Err(ArchiveError::Behind { ledger, archived, size });
        }
        if archived < size || found != checkpoint.root {
            self.discard_left()?;
            return Err(ArchiveError::OtherHistory { ledger, size, expected: checkpoint.root, found });
        }
        let Continued { edge, mut segments, erased, without_value, erasures_applied, .. } = self.continued;
        if self.writer.recipients.is_none() {
            let (replaced, removed) = erased.remove(&*self.writer.storage, &self.name, &mut segments)?;
            self.writer.replaced.extend(replaced);
            self.writer.erased = self.writer.erased.saturating_add(removed);
        }
        self.writer.unfinished = None;
        let ledgers = if self.is_dropped { &mut self.writer.dropped } else { &mut self.writer.ledgers };
        ledgers.push(ArchivedLedger {
            name: self.name,
            note,
            edge,
            segments,
            without_value,
            erasures_applied,
        });
        Ok(())
    }

    /// Removes what an interrupted run left, if there is any: it may be why the leaves do not lead to the root.
    fn discard_left(&self) -> Result<(), ArchiveError> {
        let storage = &*self.writer.storage;
        if self.continued.left == 0 {
            return Ok(());
        }
        let archived = Continued::of(self.writer.before.as_ref(), &self.name).segments.len();
        for segment in self.continued.segments.iter().skip(archived) {
            storage.remove(&storage::segment_of(&self.name, segment.first))?;
        }
        let why = "it does not belong to this history, and was removed; run the command again";
        let place = storage.path(&storage::folder_of(&self.name));
        Err(ArchiveError::io("continue what an interrupted run left", place)(std::io::Error::other(why)))
    }
}

fn are_leaves(entries: &[LogEntry], leaves: &Range<LogIndex>) -> bool {
    entries.iter().map(|entry| entry.index).eq(leaves.start.get()..leaves.end.get())
}
