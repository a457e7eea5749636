//! Reading an archive: its manifest and files, and its blocks in log order. [`SegmentEntries`] reads single entries of one ledger,
//! for a caller that verifies them.
//!
//! A writer may merge or replace the segments of a ledger while it is read.
//!
//! Contract: a reader keeps the checkpoints of the manifest that it opened. If a segment has changed, it takes the same leaves from
//! the segments of the newest manifest. If those no longer hold everything that its checkpoint needs, the read fails with an error
//! that is not a [refusal](ArchiveError::is_refusal).

use std::{
    borrow::Cow,
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        mpsc::{self, SyncSender},
    },
    thread,
};

use bytes::Bytes;
use prost::Message as _;
use quorate_core::{
    hash::leaf_hash,
    name::LedgerName,
    policy::{CertifiedCheckpoint, Policy, PolicyFileError},
    position::LogIndex,
    tree::Frontier,
};
use quorate_proto::v1::{ListEpochsResponse, LogEntry};

use crate::{
    block::{Block, Blocks},
    durable::NEW,
    encryption::Identities,
    epochs,
    erasure::Erased,
    error::ArchiveError,
    folder::Folder,
    manifest::{ArchivedLedger, MANIFEST, Manifest, Segment},
    segment::{self, Beside},
    storage::{self, Item, NEXT, Storage},
};

/// The most blocks and bytes in a batch, and how many batches may wait. This bounds memory, together with the one segment being
/// read.
const BATCH_BLOCKS: usize = 64;
const BATCH_BYTES: usize = 256 << 10;
const BATCHES: usize = 4;

/// An archive whose manifest was read and whose files are all there. Their contents are not checked yet.
#[derive(Debug)]
pub struct Archive {
    storage: Arc<dyn Storage>,
    manifest: Manifest,
    unfinished: bool,
    /// `None` if the archive is not encrypted.
    identities: Option<Identities>,
}

impl Archive {
    /// Opens the archive in a directory. Changes nothing.
    ///
    /// # Errors
    /// As [`Archive::open_in`].
    pub fn open(dir: &Path) -> Result<Self, ArchiveError> {
        Self::open_in(Arc::new(Folder::new(dir)))
    }

    /// Opens the archive in this storage. Changes nothing.
    ///
    /// # Errors
    /// [`ArchiveError::Absent`] if there is none. Another [`ArchiveError`] if its manifest is not as it was written, or if a
    /// file is missing, has another length or does not belong there.
    pub fn open_in(storage: Arc<dyn Storage>) -> Result<Self, ArchiveError> {
        Self::open_as(storage, false)
    }

    /// With `unfinished`, it accepts what an interrupted run may leave even if the mark is missing.
    pub(crate) fn open_as(storage: Arc<dyn Storage>, unfinished: bool) -> Result<Self, ArchiveError> {
        let manifest = Manifest::load(&*storage)?;
        let top = storage.list("")?;
        let Some(manifest) = manifest else {
            if !top.iter().any(|item| item.name == storage::LEDGERS) {
                return Err(ArchiveError::absent("backup", storage.path(""), top.is_empty()));
            }
            let problem = "there is no manifest: it was lost, or no backup was completed";
            return Err(ArchiveError::file(storage.path(MANIFEST), problem));
        };
        let unfinished = unfinished || top.iter().any(|item| item.name == storage::UNFINISHED);
        let identities = (!manifest.recipients.is_empty()).then(Identities::default);
        let archive = Self { storage, manifest, unfinished, identities };
        archive.check_files(&top)?;
        Ok(archive)
    }

    /// Sets the keys with which an encrypted archive is read.
    ///
    /// # Errors
    /// [`ArchiveError::Encrypted`] if it is encrypted, and none of them can decrypt it.
    pub fn decrypt_with(mut self, identities: Identities) -> Result<Self, ArchiveError> {
        if let Some(own) = &mut self.identities {
            *own = identities;
            if let Some(ledger) = self.manifest.ledgers.first() {
                self.bytes_at(ledger, LogIndex::new(0))?;
            }
        }
        Ok(self)
    }

    /// The plaintext of the segment that holds a leaf.
    fn bytes_at(&self, ledger: &ArchivedLedger, index: LogIndex) -> Result<Bytes, ArchiveError> {
        ChangingLedger::new(&*self.storage, ledger).read_at(index, |ledger, segment| {
            segment::read_bytes(&*self.storage, ledger, segment, self.identities.as_ref())
        })
    }

    /// Whether its segments are encrypted.
    #[must_use]
    pub const fn is_encrypted(&self) -> bool {
        self.identities.is_some()
    }

    /// Where it is, for messages.
    #[must_use]
    pub fn place(&self) -> PathBuf {
        self.storage.path("")
    }

    /// The name of one of its files, for messages.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.storage.path(name)
    }

    #[must_use]
    pub const fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Whether a backup into it is running or was interrupted. Then there may be more files than the manifest
    /// names; they are not read.
    #[must_use]
    pub const fn is_unfinished(&self) -> bool {
        self.unfinished
    }

    /// `policy` extended to all ledgers of the archive: its own cosigners, quorum and logs, and from the
    /// manifest the logs that it does not list. (A log key carries no trust, because every replica holds it.) If the
    /// replicas have changed since, and the archive proves each change, it names those of the archive.
    ///
    /// # Errors
    /// If the two together are not a valid policy.
    pub fn policy_over(&self, policy: &Policy) -> Result<Policy, PolicyFileError> {
        let policy = policy_over(&self.manifest.policy, policy)?;
        if self.certify(&policy).is_ok() {
            return Ok(policy);
        }
        let follow = |changes| epochs::follow(&policy, &self.manifest.cluster, changes);
        Ok(self.changes_of_replicas().and_then(follow).unwrap_or(policy))
    }

    /// The newest list of epochs that is stored beside the entries of `_system`.
    pub(crate) fn changes_of_replicas(&self) -> Option<ListEpochsResponse> {
        let system = self.manifest.ledgers.first()?;
        let newest = |segment: &Segment| {
            let bytes = self.bytes_at(system, segment.first).ok()?;
            let messages: Vec<Beside> = segment::decode(bytes).ok()?;
            messages.into_iter().rev().find(|beside| !beside.epochs.is_empty())
        };
        let beside = system.segments.iter().rev().find_map(newest)?;
        ListEpochsResponse::decode(beside.epochs).ok()
    }

    /// The checkpoint of each ledger that was not dropped, in the order of the manifest, if `policy` accepts all of them.
    ///
    /// # Errors
    /// [`ArchiveError::Policy`].
    pub fn certify(&self, policy: &Policy) -> Result<Vec<CertifiedCheckpoint>, ArchiveError> {
        self.manifest.ledgers.iter().map(|ledger| self.certify_ledger(policy, ledger)).collect()
    }

    pub(crate) fn certify_ledger(
        &self,
        policy: &Policy,
        ledger: &ArchivedLedger,
    ) -> Result<CertifiedCheckpoint, ArchiveError> {
        policy.certify(ledger.note.clone()).map_err(|source| ArchiveError::Policy {
            path: self.path(MANIFEST),
            ledger: ledger.name.clone(),
            source,
        })
    }

    /// The entries of the segment that holds a leaf, and the log index of the first.
    pub(crate) fn entries_at(
        &self,
        ledger: &ArchivedLedger,
        index: LogIndex,
    ) -> Result<(LogIndex, Vec<LogEntry>), ArchiveError> {
        ChangingLedger::new(&*self.storage, ledger).read_at(index, |ledger, segment| {
            Ok((segment.first, segment::read(&*self.storage, ledger, segment, self.identities.as_ref())?))
        })
    }

    /// Passes every block of a ledger to `each`, in log order. Reading and hashing run on another thread.
    ///
    /// # Errors
    /// The first thing that is wrong with a file, or the first error of `each`. No block is passed after it.
    pub fn walk<E: From<ArchiveError>>(
        &self,
        ledger: &ArchivedLedger,
        mut each: impl FnMut(Block) -> Result<(), E>,
    ) -> Result<(), E> {
        thread::scope(|scope| {
            let (sender, receiver) = mpsc::sync_channel(BATCHES);
            scope.spawn(move || {
                let read = self.read_blocks(ledger, &sender);
                if let Err(error) = read {
                    // The receiver is gone if `each` failed.
                    sender.send(Err(error)).ok();
                }
            });
            for batch in receiver {
                batch?.into_iter().try_for_each(&mut each)?;
            }
            Ok(())
        })
    }

    /// Reads segment after segment. Ends early, without an error, if nobody takes the blocks.
    fn read_blocks(
        &self,
        ledger: &ArchivedLedger,
        sender: &SyncSender<Result<Vec<Block>, ArchiveError>>,
    ) -> Result<(), ArchiveError> {
        let mut blocks = Blocks::default();
        let mut batch = Vec::new();
        let mut batch_bytes = 0;
        let mut changing = ChangingLedger::new(&*self.storage, ledger);
        let end = ledger.checkpoint().size.next_index();
        while blocks.next() < end {
            let (file, entries) = changing.read_at(blocks.next(), |ledger, segment| {
                let entries = segment::read(&*self.storage, ledger, segment, self.identities.as_ref())?;
                // A merged segment may begin before the next leaf, and end after the checkpoint.
                let wanted = blocks.next().get()..end.get();
                let numbered = (segment.first.get()..).zip(entries);
                let entries = numbered.filter(|(index, _)| wanted.contains(index)).map(|(_, entry)| entry);
                Ok((ledger.file(segment), entries.collect::<Vec<_>>()))
            })?;
            for entry in entries {
                let index = blocks.next();
                changing.note(&entry);
                batch_bytes += entry.encoded_len();
                let pushed = blocks.push(entry).map_err(|problem| ArchiveError::Entry {
                    path: self.path(&file),
                    ledger: ledger.name.clone(),
                    index,
                    problem: problem.to_string(),
                });
                batch.extend(pushed?);
                if batch.len() >= BATCH_BLOCKS || (batch_bytes >= BATCH_BYTES && !batch.is_empty()) {
                    batch_bytes = 0;
                    if sender.send(Ok(std::mem::take(&mut batch))).is_err() {
                        return Ok(());
                    }
                }
            }
        }
        if !blocks.is_between_blocks() {
            let problem = "the last leaf is not a commit leaf".to_owned();
            let (path, ledger) = (self.path(MANIFEST), ledger.name.clone());
            return Err(ArchiveError::Ledger { path, ledger, problem });
        }
        changing.finish()?;
        sender.send(Ok(batch)).ok();
        Ok(())
    }

    /// Checks that all files are there, with their lengths, and no others.
    fn check_files(&self, top: &[Item]) -> Result<(), ArchiveError> {
        let known = [MANIFEST, storage::LOCK, storage::LEDGERS, storage::UNFINISHED];
        for Item { name, .. } in top {
            let left_over = self.unfinished && name.strip_suffix(NEW) == Some(MANIFEST);
            if !(known.contains(&name.as_str()) || left_over) {
                return Err(ArchiveError::file(self.path(name), "it does not belong to the archive"));
            }
        }
        for ledger in self.manifest.all_ledgers() {
            ChangingLedger::new(&*self.storage, ledger).retry(|ledger| self.check_segments(ledger))?;
        }
        for Item { name, bytes } in self.storage.list(storage::LEDGERS)? {
            let ledger = LedgerName::new(&name).ok();
            let known = ledger.as_ref().is_some_and(|name| self.manifest.ledger(name).is_some());
            let left_over = self.unfinished && ledger.is_some();
            // MinIO still lists a folder whose objects are all deleted, as long as it has their old versions.
            let is_empty =
                || self.storage.list(&format!("{}/{name}", storage::LEDGERS)).map(|items| items.is_empty());
            if !(known || left_over || (bytes.is_none() && is_empty()?)) {
                let path = self.path(&format!("{}/{name}", storage::LEDGERS));
                return Err(ArchiveError::file(path, "the manifest names no such ledger"));
            }
        }
        Ok(())
    }

    fn check_segments(&self, ledger: &ArchivedLedger) -> Result<(), ArchiveError> {
        let folder = storage::folder_of(&ledger.name);
        let mut wanted: BTreeMap<LogIndex, &Segment> =
            ledger.segments.iter().map(|segment| (segment.first, segment)).collect();
        let items = self.storage.list(&folder)?;
        for Item { name, bytes } in &items {
            let path = self.path(&format!("{folder}/{name}"));
            if self.unfinished && is_replacing(name) {
                continue;
            }
            let first = storage::first_of(name);
            let Some(segment) = first.and_then(|first| wanted.remove(&first)) else {
                if self.unfinished && first.is_some() {
                    continue;
                }
                return Err(ArchiveError::file(path, "the manifest names no such segment"));
            };
            let found = bytes.unwrap_or_default();
            let is_next =
                |item: &Item| item.name.strip_suffix(NEXT) == Some(name) && item.bytes == Some(segment.bytes);
            if found != segment.bytes && !(self.unfinished && items.iter().any(is_next)) {
                let problem = format!("it has {found} bytes, and had {} when it was written", segment.bytes);
                return Err(ArchiveError::file(path, problem));
            }
        }
        match wanted.into_values().next() {
            Some(missing) => {
                Err(ArchiveError::file(self.path(&ledger.file(missing)), "the segment is missing"))
            }
            None => Ok(()),
        }
    }
}

/// Whether this is the name of a segment that takes the place of another.
fn is_replacing(name: &str) -> bool {
    let segment = name.strip_suffix(NEXT).or_else(|| name.strip_suffix(NEW));
    segment.and_then(storage::first_of).is_some()
}

/// `policy` with the logs that only `own` lists, if they are of a cluster that it names. Its witnesses may also sign for others.
pub(crate) fn policy_over(own: &Policy, policy: &Policy) -> Result<Policy, PolicyFileError> {
    let mut text = Vec::new();
    let cluster_of = |origin: &str| origin.rsplit_once('/').map(|(cluster, _)| cluster.to_owned());
    let clusters: Vec<_> = policy.logs().iter().map(|log| cluster_of(log.key().name())).collect();
    let is_added = |origin: &str| policy.log(origin).is_none() && clusters.contains(&cluster_of(origin));
    for log in own.logs().iter().filter(|log| is_added(log.key().name())) {
        text.extend_from_slice(format!("log {}\n", log.key()).as_bytes());
    }
    text.extend(policy.to_bytes());
    Policy::parse(text)
}

/// How many times one step of a reader is tried.
const ATTEMPTS: usize = 10;

/// A ledger as the newest manifest that the reader has seen describes it.
pub(crate) struct ChangingLedger<'a> {
    storage: &'a dyn Storage,
    opened: &'a ArchivedLedger,
    /// Owned once the segments have changed.
    newest: Cow<'a, ArchivedLedger>,
    edge: Frontier,
    erased: Erased,
}

impl<'a> ChangingLedger<'a> {
    pub(crate) fn new(storage: &'a dyn Storage, opened: &'a ArchivedLedger) -> Self {
        let newest = Cow::Borrowed(opened);
        Self { storage, opened, newest, edge: Frontier::default(), erased: Erased::default() }
    }

    /// Runs `step`, and repeats it with the newest manifest if a writer may have caused its failure.
    pub(crate) fn retry<T>(
        &mut self,
        step: impl Fn(&ArchivedLedger) -> Result<T, ArchiveError>,
    ) -> Result<T, ArchiveError> {
        let mut was_unchanged = false;
        for _ in 0..ATTEMPTS {
            let error = match step(&self.newest) {
                Err(error) if error.is_refusal() => error,
                result => return result,
            };
            let Some(manifest) = Manifest::load(self.storage)? else { return Err(error) };
            let ledger = manifest.ledger(&self.opened.name);
            let ledger = ledger.ok_or_else(|| changed(self.storage, "a ledger has expired"))?;
            // A segment moves into its place once without a change to the manifest, so one failure proves nothing.
            let is_unchanged = ledger.segments == self.newest.segments;
            if is_unchanged && was_unchanged {
                return Err(error);
            }
            if !is_unchanged {
                self.newest = Cow::Owned(ledger.clone());
            }
            was_unchanged = is_unchanged;
        }
        Err(changed(self.storage, "its segments were replaced repeatedly"))
    }

    /// Passes the segment that holds a leaf to `read`.
    pub(crate) fn read_at<T>(
        &mut self,
        index: LogIndex,
        read: impl Fn(&ArchivedLedger, &Segment) -> Result<T, ArchiveError>,
    ) -> Result<T, ArchiveError> {
        let storage = self.storage;
        self.retry(|ledger| {
            let position = ledger.segments.partition_point(|segment| segment.leaves().end <= index);
            let segment = ledger.segments.get(position);
            read(ledger, segment.ok_or_else(|| changed(storage, "an older backup replaced it"))?)
        })
    }

    /// Notes the next entry that is read, for [`ChangingLedger::finish`].
    pub(crate) fn note(&mut self, entry: &LogEntry) {
        self.edge.push(leaf_hash(&entry.leaf));
        if matches!(self.newest, Cow::Owned(_)) {
            self.erased.add(entry);
        }
    }

    /// Checks the entries that the digests in the opened manifest do not vouch for.
    pub(crate) fn finish(self) -> Result<(), ArchiveError> {
        if matches!(self.newest, Cow::Borrowed(_)) {
            return Ok(());
        }
        if self.edge.root() != self.opened.checkpoint().root {
            let problem = "it was replaced by the manifest of another history while the backup was read";
            return Err(ArchiveError::file(self.storage.path(MANIFEST), problem));
        }
        match self.erased.first_unexplained() {
            Some(_) => Err(changed(self.storage, "a value was erased")),
            None => Ok(()),
        }
    }
}

fn changed(storage: &dyn Storage, how: &str) -> ArchiveError {
    let why = format!("the backup changed while it was read ({how}); run the command again");
    ArchiveError::io("read", storage.path(""))(io::Error::other(why))
}

/// The entries of a ledger. It holds the segment that was read last, so reading in log order is much faster than any other.
#[derive(Debug)]
pub struct SegmentEntries {
    archive: Archive,
    ledger: ArchivedLedger,
    first: LogIndex,
    entries: Vec<LogEntry>,
}

impl SegmentEntries {
    /// # Errors
    /// [`ArchiveError::Ledger`] if the backup does not have this ledger.
    pub fn open(archive: Archive, name: &LedgerName) -> Result<Self, ArchiveError> {
        let ledger = archive.manifest().ledger(name).cloned();
        let ledger = ledger.ok_or_else(|| lacks(&archive, name, "the backup does not have it".to_owned()))?;
        Ok(Self { archive, ledger, first: LogIndex::default(), entries: Vec::new() })
    }

    /// # Errors
    /// [`ArchiveError`] if the backup ends before this log index, or its segment cannot be read.
    pub fn get(&mut self, index: LogIndex) -> Result<LogEntry, ArchiveError> {
        if self.loaded(index).is_none() && self.ledger.checkpoint().size.contains(index) {
            (self.first, self.entries) = self.archive.entries_at(&self.ledger, index)?;
        }
        let ends = || lacks(&self.archive, &self.ledger.name, format!("the backup ends before leaf {index}"));
        self.loaded(index).cloned().ok_or_else(ends)
    }

    fn loaded(&self, index: LogIndex) -> Option<&LogEntry> {
        self.entries.get(usize::try_from(index.since(self.first)?).ok()?)
    }
}

fn lacks(archive: &Archive, ledger: &LedgerName, problem: String) -> ArchiveError {
    ArchiveError::Ledger { path: archive.path(MANIFEST), ledger: ledger.clone(), problem }
}
