//! Writing an archive: a new one, or more leaves for an existing one.
//!
//! The order decides what a crash leaves behind: first the mark `UNFINISHED`, then the segments and their
//! names, synced, then the manifest by rename, and last the mark is removed. Until the rename the archive is
//! the old one. Segments with values that were erased since are [replaced](crate::erasure) after it, and so are
//! segments that were [merged](crate::merge).

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, mem,
    ops::Range,
    path::Path,
    sync::Arc,
};

use quorate_core::{
    hash::leaf_hash,
    name::{ClusterOrigin, LedgerName},
    note::SignedNote,
    policy::Policy,
    position::LogIndex,
};
use quorate_proto::v1::LogEntry;

use crate::{
    block::check_entry,
    durable::NEW,
    encryption::Recipients,
    erasure::{self, puts_without_value},
    error::ArchiveError,
    folder::Folder,
    leftover::{self, Continued},
    manifest::{ArchivedLedger, MANIFEST, Manifest, Segment},
    merge::Merge,
    reader::Archive,
    segment::{self, Beside, SegmentWriter},
    storage::{self, Storage},
};

/// An archive that is being written. Dropping it before [`Writer::publish`] leaves the archive as it was.
pub struct Writer {
    storage: Arc<dyn Storage>,
    cluster: ClusterOrigin,
    recipients: Option<Recipients>,
    before: Option<Manifest>,
    /// Ledgers that an interrupted run may have continued.
    left: BTreeMap<LedgerName, Continued>,
    ledgers: Vec<ArchivedLedger>,
    /// Dropped ledgers of which the storage still has files.
    dropped: Vec<LedgerName>,
    /// The proofs that are not stored yet.
    epochs: Beside,
    /// The newest proofs, which a merged segment of `_system` must keep.
    newest_epochs: Beside,
    added: u64,
    /// Segments that lack values which were erased since, and how many values that are.
    replaced: Vec<String>,
    erased: u64,
    /// Segments whose leaves are now in an earlier one.
    merged: Vec<String>,
    // Released when the writer is dropped.
    _lock: Box<dyn Send + Sync>,
}

impl fmt::Debug for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Writer")
            .field("storage", &self.storage)
            .field("added", &self.added)
            .finish_non_exhaustive()
    }
}

/// What a run changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Published {
    /// Number of leaves that were added.
    pub added: u64,
    /// Whether there was an archive before.
    pub continued: bool,
    /// Number of values that the archive had, and that were erased since.
    pub erased: u64,
}

impl Writer {
    /// Begins a run in a directory.
    ///
    /// # Errors
    /// As [`Writer::open_in`].
    pub fn open(dir: &Path, cluster: &ClusterOrigin) -> Result<Self, ArchiveError> {
        Self::open_in(Arc::new(Folder::new(dir)), cluster)
    }

    /// Begins a run: takes the lock, and takes over what an interrupted run left.
    ///
    /// # Errors
    /// [`ArchiveError::NotAnArchive`], [`ArchiveError::OtherCluster`], [`ArchiveError::Busy`]; or the archive
    /// is damaged, as far as its manifest and the lengths of its files show.
    pub fn open_in(storage: Arc<dyn Storage>, cluster: &ClusterOrigin) -> Result<Self, ArchiveError> {
        Self::open_for(storage, cluster, None)
    }

    /// Begins a run that encrypts to these recipients, if there are any.
    ///
    /// They must be those of the archive. The manifest is not asked who they are, because anyone who can write to the storage could
    /// add a recipient to it.
    ///
    /// # Errors
    /// As [`Writer::open_in`], and [`ArchiveError::OtherRecipients`].
    pub fn open_for(
        storage: Arc<dyn Storage>,
        cluster: &ClusterOrigin,
        recipients: Option<Recipients>,
    ) -> Result<Self, ArchiveError> {
        load_own(&*storage, cluster)?;
        let lock = storage.lock(storage::LOCK)?;
        // Read again under the lock, because another run may have ended in the meantime.
        let before = load_own(&*storage, cluster)?;
        if let Some(before) = &before {
            if before.recipients != recipients.as_ref().map(Recipients::names).unwrap_or_default() {
                return Err(ArchiveError::OtherRecipients {
                    path: storage.path(""),
                    archived: before.recipients.clone(),
                });
            }
            // An upload of a run that lost its lock may have arrived after the mark was removed.
            Archive::open_as(Arc::clone(&storage), true)?;
        }
        storage.write(storage::UNFINISHED, b"")?;
        let left = leftover::take_over(&*storage, before.as_ref(), recipients.is_some())?;
        let (cluster, ledgers, epochs) = (cluster.clone(), Vec::new(), Beside::default());
        let (replaced, added, erased) = (Vec::new(), 0, 0);
        Ok(Self {
            storage,
            cluster,
            recipients,
            before,
            left,
            ledgers,
            dropped: Vec::new(),
            epochs,
            newest_epochs: Beside::default(),
            added,
            replaced,
            erased,
            merged: Vec::new(),
            _lock: lock,
        })
    }

    /// Stores the proofs of how the cosigner set changed, a `quorate.v1.ListEpochsResponse`, with what is new in
    /// `_system`. With them, policies from before a change verify the archive.
    pub fn keep_epochs(&mut self, proofs: Vec<u8>) {
        self.epochs = Beside { epochs: proofs.into() };
        self.newest_epochs = self.epochs.clone();
    }

    /// What the archive held before this run.
    #[must_use]
    pub const fn before(&self) -> Option<&Manifest> {
        self.before.as_ref()
    }

    /// Continues a ledger after the leaves that the archive has and those that an interrupted run left. `_system` must
    /// come first, then the others by name.
    pub fn ledger(&mut self, name: &LedgerName) -> LedgerWriter<'_> {
        let left = self.left.remove(name);
        let continued = left.unwrap_or_else(|| Continued::of(self.before.as_ref(), name));
        let left: u64 = continued.segments.iter().rev().take(continued.left).map(|one| one.entries).sum();
        self.added = self.added.saturating_add(left);
        LedgerWriter { writer: self, name: name.clone(), continued, open: None }
    }

    /// Removes a ledger that the `_system` of this run says was dropped. What an earlier run copied of it may hold values that
    /// were erased later. Its files are removed after the manifest was replaced.
    pub fn leave_out(&mut self, name: &LedgerName) {
        let is_archived = self.before.as_ref().is_some_and(|before| before.ledger(name).is_some());
        if self.left.remove(name).is_some() || is_archived {
            self.dropped.push(name.clone());
        }
    }

    /// Publishes what was written as the archive. `policy` is the one by which the checkpoints were accepted.
    ///
    /// # Errors
    /// [`ArchiveError::Ledger`] if a ledger of the archive was left out; or the disk failed. The archive is
    /// then still the old one, or whole and the new one.
    pub fn publish(mut self, policy: &Policy) -> Result<Published, ArchiveError> {
        let published = self.commit(policy)?;
        self.close()?;
        Ok(published)
    }

    /// Publishes like [`Writer::publish`], but keeps the lock and the mark, and begins the next run.
    ///
    /// # Errors
    /// As [`Writer::publish`]. The writer must then be dropped.
    pub fn commit(&mut self, policy: &Policy) -> Result<Published, ArchiveError> {
        let before = self.before.iter().flat_map(|manifest| &manifest.ledgers);
        let mut kept = before.map(|old| &old.name).filter(|name| !self.dropped.contains(name));
        let written: BTreeSet<_> = self.ledgers.iter().map(|new| &new.name).collect();
        let lost = kept.find(|name| !written.contains(name));
        if let Some(lost) = lost {
            let problem = "the archive has it, and the cluster does not show it any more".to_owned();
            let (path, ledger) = (self.storage.path(MANIFEST), lost.clone());
            return Err(ArchiveError::Ledger { path, ledger, problem });
        }
        let path = || self.storage.path(MANIFEST);
        let wrong = |error: serde_json::Error| ArchiveError::file(path(), error);
        let old = self.before.as_ref().map(Manifest::encode).transpose().map_err(wrong)?;
        let recipients = self.recipients.as_ref().map(Recipients::names).unwrap_or_default();
        let ledgers = mem::take(&mut self.ledgers);
        let manifest =
            Manifest { cluster: self.cluster.clone(), policy: policy.clone(), recipients, ledgers };
        self.storage.replace(MANIFEST, old.as_deref(), &manifest.encode().map_err(wrong)?)?;
        let replaced = mem::take(&mut self.replaced);
        for ledger in manifest.ledgers.iter().filter(|_| !replaced.is_empty()) {
            for segment in ledger.segments.iter().filter(|segment| replaced.contains(&ledger.file(segment))) {
                erasure::put_in_place(&*self.storage, &ledger.file(segment), segment)?;
            }
        }
        let continued = self.before.replace(manifest).is_some();
        for segment in mem::take(&mut self.merged) {
            self.storage.remove(&segment)?;
        }
        for ledger in mem::take(&mut self.dropped) {
            self.storage.remove_folder(&storage::folder_of(&ledger))?;
        }
        Ok(Published { added: mem::take(&mut self.added), continued, erased: mem::take(&mut self.erased) })
    }

    /// Removes the mark and releases the lock. Call it only directly after a successful [`Writer::commit`].
    ///
    /// # Errors
    /// The disk failed.
    pub fn close(self) -> Result<(), ArchiveError> {
        let retained = self.retain();
        self.storage.remove(storage::UNFINISHED).and(retained)
    }

    /// Renews the [retention locks](Storage::retain) of all files. Call it only directly after a successful [`Writer::commit`], when
    /// none of them has an erased value.
    ///
    /// # Errors
    /// The store failed or refused.
    pub fn retain(&self) -> Result<(), ArchiveError> {
        let ledgers = self.before.iter().flat_map(|manifest| &manifest.ledgers);
        let segments: Vec<_> =
            ledgers.flat_map(|ledger| ledger.segments.iter().map(|segment| ledger.file(segment))).collect();
        self.storage.retain(&segments)
    }

    /// Removes uploads of an earlier writer that arrived after it had lost its lock. Call it only directly after a successful
    /// [`Writer::commit`].
    ///
    /// # Errors
    /// The disk failed.
    pub fn sweep(&mut self) -> Result<(), ArchiveError> {
        self.left.clear();
        // Segments that this writer does not know must not be a successor's.
        self.check_present()?;
        self.before.iter().try_for_each(|manifest| leftover::sweep(&*self.storage, manifest))
    }

    /// Checks that the lock is still held and the manifest is still this writer's, without writing.
    ///
    /// # Errors
    /// [`ArchiveError::Busy`] if another manifest is stored, or none; or the disk failed.
    pub fn check_present(&self) -> Result<(), ArchiveError> {
        self.storage.confirm_lock()?;
        let own = self.before.as_ref().map(Manifest::encode).transpose();
        let own = own.map_err(|error| ArchiveError::file(self.storage.path(MANIFEST), error))?;
        if self.storage.read(MANIFEST)? == own {
            return Ok(());
        }
        let hint = format!("; it has replaced or removed {MANIFEST}");
        Err(ArchiveError::Busy { path: self.storage.path(""), hint })
    }
}

/// A ledger of an archive that is being written.
pub struct LedgerWriter<'w> {
    writer: &'w mut Writer,
    name: LedgerName,
    continued: Continued,
    open: Option<SegmentWriter>,
}

impl LedgerWriter<'_> {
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
            missing.find(|(put, key)| !without_value.contains(put) && !erased.contains(put.0, key));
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
        let Continued { edge, mut segments, erased, without_value, .. } = self.continued;
        if self.writer.recipients.is_none() {
            let (replaced, removed) = erased.remove(&*self.writer.storage, &self.name, &mut segments)?;
            self.writer.replaced.extend(replaced);
            self.writer.erased = self.writer.erased.saturating_add(removed);
        }
        self.writer.ledgers.push(ArchivedLedger { name: self.name, note, edge, segments, without_value });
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

/// The manifest, if there is one. Refuses storage that holds anything but a backup of this cluster.
fn load_own(storage: &dyn Storage, cluster: &ClusterOrigin) -> Result<Option<Manifest>, ArchiveError> {
    match Manifest::load(storage)? {
        None => refuse_foreign(storage).map(|()| None),
        Some(manifest) if manifest.cluster != *cluster => {
            let (archived, cluster) = (manifest.cluster.to_string(), cluster.to_string());
            Err(ArchiveError::OtherCluster { path: storage.path(""), archived, cluster })
        }
        own => Ok(own),
    }
}

/// Storage without a manifest must be empty, or hold only what an interrupted first run left.
fn refuse_foreign(storage: &dyn Storage) -> Result<(), ArchiveError> {
    let names: Vec<String> = storage.list("")?.into_iter().map(|item| item.name).collect();
    let unfinished = names.iter().any(|name| name == storage::UNFINISHED);
    let ours = |name: &String| {
        let left = [storage::LEDGERS, storage::UNFINISHED].contains(&name.as_str())
            || name.strip_suffix(NEW) == Some(MANIFEST);
        name == storage::LOCK || (unfinished && left)
    };
    match names.into_iter().find(|name| !ours(name)) {
        Some(found) => Err(ArchiveError::NotAnArchive { path: storage.path(""), found }),
        None => Ok(()),
    }
}
