//! What an interrupted run left in the storage: segments that the manifest does not name. The next run goes on after
//! them instead of reading and storing the same again.
//!
//! They are believed as little as the storage itself: their contents are checked here, and that they belong to the
//! history is known when the ledger's leaves lead to its certified root. Encrypted segments cannot be checked, so they are removed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_core::{
    hash::{leaf_hash, sha256},
    name::LedgerName,
    position::LogIndex,
    tree::Frontier,
};
use quorate_proto::v1::LogEntry;

use crate::{
    block::Blocks,
    durable::NEW,
    erasure::{self, Erased},
    error::ArchiveError,
    manifest::{MANIFEST, Manifest, PutPosition, Segment},
    segment,
    storage::{self, NEXT, Storage},
};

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
pub(crate) fn take_over(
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
pub(crate) fn sweep(storage: &dyn Storage, manifest: &Manifest) -> Result<(), ArchiveError> {
    let mut names =
        storage.list(storage::LEDGERS)?.into_iter().filter_map(|item| LedgerName::new(&item.name).ok());
    names.try_for_each(|name| sweep_ledger(storage, manifest, &name))
}

/// The same for one ledger. If the manifest does not name it, all its files are removed.
pub(crate) fn sweep_ledger(
    storage: &dyn Storage,
    manifest: &Manifest,
    name: &LedgerName,
) -> Result<(), ArchiveError> {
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
