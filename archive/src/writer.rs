//! Writing an archive: a new one, or more leaves for an existing one.
//!
//! The order decides what a crash leaves behind: first the mark `UNFINISHED`, then the segments and their
//! names, synced, then the manifest by rename, and last the mark is removed. Until the rename the archive is
//! the old one. Segments with values that were erased since are [replaced](crate::erasure) after it, and so are
//! segments that were [merged](crate::merge).
//!
//! An interrupted run leaves segments that the manifest does not name. The next run goes on after
//! them instead of reading and storing the same again.
//!
//! They are believed as little as the storage itself: their contents are checked here, and that they belong to the
//! history is known when the ledger's leaves lead to its certified root. Encrypted segments cannot be checked, so they are removed.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    path::Path,
    sync::Arc,
};

use bytes::Bytes;
use quorate_core::{
    hash::{leaf_hash, sha256},
    name::{ClusterOrigin, LedgerName},
    policy::Policy,
    position::LogIndex,
    tree::Frontier,
};
use quorate_proto::v1::LogEntry;
use serde::Serialize;

use crate::{
    block::Blocks,
    durable::NEW,
    encryption::Recipients,
    erasure::{self, Erased},
    error::ArchiveError,
    folder::Folder,
    manifest::{ArchivedLedger, MANIFEST, Manifest, PutPosition, Segment, order_of},
    reader::Archive,
    segment::{self, Beside},
    storage::{self, NEXT, Storage},
};

pub(crate) mod ledger;

/// An archive that is being written. Dropping it before [`Writer::publish`] leaves the archive as it was.
#[derive(derive_more::Debug)]
#[debug("Writer {{ storage: {storage:?}, added: {added}, .. }}")]
pub struct Writer {
    storage: Arc<dyn Storage>,
    cluster: ClusterOrigin,
    recipients: Option<Recipients>,
    before: Option<Manifest>,
    /// Ledgers that an interrupted run may have continued.
    left: BTreeMap<LedgerName, Continued>,
    ledgers: Vec<ArchivedLedger>,
    dropped: Vec<ArchivedLedger>,
    /// The ledger that was begun and not finished, with `added` and `erased` from before it.
    unfinished: Option<(LedgerName, u64, u64)>,
    /// Ledgers whose copies are removed on purpose.
    expired: BTreeSet<LedgerName>,
    /// Ledgers that may have files which the next manifest does not name.
    to_sweep: BTreeSet<LedgerName>,
    /// Segments that keep an erased value in this run, and in the one that was committed last.
    not_retained: BTreeSet<String>,
    committed_not_retained: BTreeSet<String>,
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

/// What a run changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Published {
    /// Whether there was an archive before.
    #[serde(rename = "incremental")]
    pub continued: bool,
    /// Number of leaves that were added.
    #[serde(serialize_with = "quorate_core::report::text")]
    pub added: u64,
    /// Number of values that the archive had, and that were erased since.
    #[serde(serialize_with = "quorate_core::report::text")]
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
        let left = take_over(&*storage, before.as_ref(), recipients.is_some())?;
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
            unfinished: None,
            expired: BTreeSet::new(),
            to_sweep: BTreeSet::new(),
            not_retained: BTreeSet::new(),
            committed_not_retained: BTreeSet::new(),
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

    /// Removes a ledger that the `_system` of this run says has expired. Its files are removed after the manifest was replaced.
    pub fn expire(&mut self, name: &LedgerName) {
        let is_archived = self.before.as_ref().is_some_and(|before| before.ledger(name).is_some());
        if self.left.remove(name).is_some() || is_archived {
            self.expired.insert(name.clone());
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
        let written: BTreeSet<_> = self.ledgers.iter().chain(&self.dropped).map(|new| &new.name).collect();
        let is_lost = |name: &&LedgerName| !written.contains(name) && !self.expired.contains(name);
        let lost = self.before.iter().flat_map(Manifest::all_ledgers).map(|old| &old.name).find(is_lost);
        if let Some(lost) = lost {
            let problem = "the archive has it, and the cluster does not show it any more".to_owned();
            let (path, ledger) = (self.storage.path(MANIFEST), lost.clone());
            return Err(ArchiveError::Ledger { path, ledger, problem });
        }
        let path = self.storage.path(MANIFEST);
        let wrong = |error: serde_json::Error| ArchiveError::file(&path, error);
        let old = self.before.as_ref().map(Manifest::encode).transpose().map_err(wrong)?;
        let recipients = self.recipients.as_ref().map(Recipients::names).unwrap_or_default();
        let [ledgers, dropped] = [&mut self.ledgers, &mut self.dropped].map(|ledgers| {
            ledgers.sort_by(|a, b| order_of(&a.name).cmp(&order_of(&b.name)));
            mem::take(ledgers)
        });
        let (cluster, policy) = (self.cluster.clone(), policy.clone());
        let manifest = Manifest { cluster, policy, recipients, ledgers, dropped, is_format_1: false };
        self.storage.replace(MANIFEST, old.as_deref(), &manifest.encode().map_err(wrong)?)?;
        let replaced = mem::take(&mut self.replaced);
        for ledger in manifest.all_ledgers().filter(|_| !replaced.is_empty()) {
            for segment in ledger.segments.iter().filter(|segment| replaced.contains(&ledger.file(segment))) {
                erasure::put_in_place(&*self.storage, &ledger.file(segment), segment)?;
            }
        }
        for segment in mem::take(&mut self.merged) {
            self.storage.remove(&segment)?;
        }
        for ledger in mem::take(&mut self.to_sweep).union(&mem::take(&mut self.expired)) {
            sweep_ledger(&*self.storage, &manifest, ledger)?;
        }
        self.committed_not_retained = mem::take(&mut self.not_retained);
        let continued = self.before.replace(manifest).is_some();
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

    /// Renews the [retention locks](Storage::retain) of all files that have no erased value. Call it only directly after a successful
    /// [`Writer::commit`].
    ///
    /// # Errors
    /// The store failed or refused.
    pub fn retain(&self) -> Result<(), ArchiveError> {
        let ledgers = self.before.iter().flat_map(Manifest::all_ledgers);
        let files = ledgers.flat_map(|ledger| ledger.segments.iter().map(|segment| ledger.file(segment)));
        let segments: Vec<_> = files.filter(|file| !self.committed_not_retained.contains(file)).collect();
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
        self.before.iter().try_for_each(|manifest| sweep(&*self.storage, manifest))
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

/// Where a ledger is continued.
#[derive(Debug, Clone, Default)]
pub(crate) struct Continued {
    pub(crate) edge: Frontier,
    pub(crate) segments: Vec<Segment>,
    /// How many of the segments an interrupted run left.
    pub(crate) left: usize,
    /// What is erased by leaves that the manifest does not know.
    pub(crate) erased: Erased,
    pub(crate) without_value: BTreeSet<PutPosition>,
    pub(crate) erasures_applied: LogIndex,
}

impl Continued {
    /// After what the archive has.
    pub(crate) fn of(manifest: Option<&Manifest>, ledger: &LedgerName) -> Self {
        let archived = manifest.and_then(|manifest| manifest.ledger(ledger));
        archived.map_or_else(Self::default, |ledger| Self {
            edge: ledger.edge.clone(),
            segments: ledger.segments.clone(),
            left: 0,
            erased: Erased::default(),
            without_value: ledger.without_value.clone(),
            erasures_applied: ledger.erasures_applied,
        })
    }
}

/// The ledgers with segments that continue what the archive has without a gap. All other files that an interrupted run
/// left are removed, if their names are ones that this program gives.
fn take_over(
    storage: &dyn Storage,
    manifest: Option<&Manifest>,
    is_encrypted: bool,
) -> Result<BTreeMap<LedgerName, Continued>, ArchiveError> {
    storage.remove(&format!("{MANIFEST}{NEW}"))?;
    for ledger in manifest.into_iter().flat_map(Manifest::all_ledgers) {
        erasure::finish(storage, ledger)?;
    }
    let mut ledgers = BTreeMap::new();
    for item in storage.list(storage::LEDGERS)? {
        let Ok(ledger) = LedgerName::new(&item.name) else { continue };
        let mut continued = Continued::of(manifest, &ledger);
        let archived = continued.edge.size().next_index();
        let mut blocks = Blocks::after(archived);
        // An interrupted first run may have been without encryption, and its segments must not stay.
        let mut fits = !is_encrypted;
        for file in storage.list(&storage::folder_of(&ledger))? {
            if file.name.strip_suffix(NEXT).and_then(storage::first_of).is_some() {
                storage.remove(&format!("{}/{}", storage::folder_of(&ledger), file.name))?;
            }
            let Some(first) = storage::first_of(&file.name) else { continue };
            let name = storage::segment_of(&ledger, first);
            if first < archived {
                if continued.segments.binary_search_by_key(&first, |segment| segment.first).is_err() {
                    storage.remove(&name)?;
                }
                continue;
            }
            fits = fits && first == blocks.next() && read(storage, &name, &mut blocks, &mut continued)?;
            if !fits {
                storage.remove(&name)?;
            }
        }
        ledgers.insert(ledger, continued);
    }
    Ok(ledgers)
}

/// Removes the segments that a manifest does not name, after all that it names were put in their places.
fn sweep(storage: &dyn Storage, manifest: &Manifest) -> Result<(), ArchiveError> {
    let mut names =
        storage.list(storage::LEDGERS)?.into_iter().filter_map(|item| LedgerName::new(&item.name).ok());
    names.try_for_each(|name| sweep_ledger(storage, manifest, &name))
}

/// The same for one ledger. If the manifest does not name it, all its files are removed.
fn sweep_ledger(storage: &dyn Storage, manifest: &Manifest, name: &LedgerName) -> Result<(), ArchiveError> {
    let folder = storage::folder_of(name);
    let Some(ledger) = manifest.ledger(name) else { return storage.remove_folder(&folder) };
    for file in storage.list(&folder)? {
        let is_stray = match storage::first_of(&file.name) {
            Some(first) => ledger.segments.binary_search_by_key(&first, |segment| segment.first).is_err(),
            None => file.name.strip_suffix(NEXT).and_then(storage::first_of).is_some(),
        };
        if is_stray {
            storage.remove(&format!("{folder}/{}", file.name))?;
        }
    }
    Ok(())
}

/// Adds a segment if it is whole, and its entries are the next ones and hold what their leaves say.
fn read(
    storage: &dyn Storage,
    name: &str,
    blocks: &mut Blocks,
    continued: &mut Continued,
) -> Result<bool, ArchiveError> {
    let bytes = Bytes::from(storage.read(name)?.unwrap_or_default());
    let first = blocks.next();
    let entries: Vec<LogEntry> = segment::decode(bytes.clone()).unwrap_or_default();
    let mut erased = continued.erased.clone();
    entries.iter().for_each(|entry| erased.add(entry));
    let hashes: Vec<_> = entries.iter().map(|entry| leaf_hash(&entry.leaf)).collect();
    if entries.is_empty() || entries.into_iter().any(|entry| blocks.push(entry).is_err()) {
        return Ok(false);
    }
    let length = |length: usize| u64::try_from(length).unwrap_or(u64::MAX);
    continued.segments.push(Segment {
        first,
        entries: length(hashes.len()),
        bytes: length(bytes.len()),
        sha256: sha256(&[&bytes]),
    });
    continued.edge.extend(hashes);
    continued.erased = erased;
    continued.left = continued.left.saturating_add(1);
    Ok(true)
}
