//! Removes values from segments that were written before the values were erased.
//!
//! The manifest names the digest of each segment, and the two cannot change at once. So the segment without the values is stored
//! beside the present one, the manifest names it, and then it takes the place. **If we crash** before the manifest is replaced,
//! nothing has changed; after that, readers take what the manifest names, and the next run finishes.
//!
//! A writer cannot read an encrypted segment, so its caller fetches the segment's entries from the cluster again.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{
    entry::{OpKind, Operation},
    hash::sha256,
    name::LedgerName,
    position::LogIndex,
};
use quorate_proto::v1::{Content, LogEntry};

use crate::{
    durable::NEW,
    error::ArchiveError,
    manifest::{ArchivedLedger, PutPosition, Segment},
    segment::{self, Beside, SegmentWriter},
    storage::{self, NEXT, Storage},
};

/// Values that segments still hold although they were erased.
#[derive(Debug, Clone, Default)]
pub(crate) struct Erased {
    /// The log index of the write, and its key.
    stored: BTreeMap<LogIndex, BTreeSet<Vec<u8>>>,
    /// Writes that were already without their value when this run stored them, so that their erasure changes nothing.
    never_stored: BTreeSet<(LogIndex, Vec<u8>)>,
}

/// The puts of an entry that have no value, with their keys.
pub(crate) fn puts_without_value(entry: &LogEntry) -> impl Iterator<Item = (PutPosition, Vec<u8>)> {
    let writes = entry.operations.iter().zip(&entry.contents).enumerate();
    writes.filter(|(_, (_, content))| content.salt.is_empty()).filter_map(|(position, (operation, _))| {
        let put = Operation::decode(operation).ok().filter(|operation| operation.kind == OpKind::Put)?;
        Some(((LogIndex::new(entry.index), position), put.key))
    })
}

impl Erased {
    /// Adds what the operations of an entry erase.
    pub(crate) fn add(&mut self, entry: &LogEntry) {
        self.never_stored.extend(puts_without_value(entry).map(|((index, _), key)| (index, key)));
        let operations = entry.operations.iter().filter_map(|operation| Operation::decode(operation).ok());
        for erase in operations.filter(|operation| operation.kind == OpKind::Erase) {
            let Some(write) = erase.prev_index.map(|index| (index, erase.key)) else { continue };
            if !self.never_stored.remove(&write) {
                self.stored.entry(write.0).or_default().insert(write.1);
            }
        }
    }

    pub(crate) fn contains(&self, index: LogIndex, key: &[u8]) -> bool {
        self.stored.get(&index).is_some_and(|keys| keys.contains(key))
    }

    /// The first write that was added without its value, and that no added entry erases.
    pub(crate) fn first_unexplained(&self) -> Option<LogIndex> {
        self.never_stored.first().map(|(index, _)| *index)
    }

    /// Forgets the values of a segment that was stored without them.
    pub(crate) fn forget(&mut self, segment: &Segment) {
        self.stored.retain(|index, _| !segment.leaves().contains(index));
    }

    /// Whether a segment holds any of the values.
    pub(crate) fn is_in(&self, segment: &Segment) -> bool {
        self.stored.range(segment.leaves()).next().is_some()
    }

    /// Takes the erased values out of an entry, and says how many it had.
    pub(crate) fn remove_from(&self, entry: &mut LogEntry) -> u64 {
        let Some(keys) = self.stored.get(&LogIndex::new(entry.index)) else { return 0 };
        let mut removed = 0_u64;
        for (operation, content) in entry.operations.iter().zip(&mut entry.contents) {
            let is_erased = Operation::decode(operation).is_ok_and(|write| keys.contains(&write.key));
            if is_erased && !content.salt.is_empty() {
                *content = Content::default();
                removed = removed.saturating_add(1);
            }
        }
        removed
    }

    /// Stores the segments that hold erased values again, without these, beside the present ones. `segments` describes the new
    /// ones after that. Gives their names, and how many values they lack.
    pub(crate) fn remove(
        &self,
        storage: &dyn Storage,
        ledger: &LedgerName,
        segments: &mut [Segment],
    ) -> Result<(Vec<String>, u64), ArchiveError> {
        let (mut names, mut removed) = (Vec::new(), 0_u64);
        for segment in segments.iter_mut().filter(|segment| self.is_in(segment)) {
            let name = storage::segment_of(ledger, segment.first);
            let wrong = |problem: String| ArchiveError::file(storage.path(&name), problem);
            let mut entries: Vec<LogEntry> = segment::decode(segment::read_named(storage, &name, segment)?)
                .map_err(|error| wrong(error.to_string()))?;
            let here: u64 = entries.iter_mut().map(|entry| self.remove_from(entry)).sum();
            if here > 0 {
                let mut next = SegmentWriter::begin(ledger, segment.first);
                for entry in &entries {
                    next.push(entry, &Beside::default())?;
                }
                *segment = next.finish_as_next(storage, None)?;
                names.push(name);
                removed = removed.saturating_add(here);
            }
        }
        Ok((names, removed))
    }
}

/// Puts a segment in its place that the manifest names already. It fails if the segment is not stored as the manifest says, so that
/// the caller removes nothing that may be the only copy.
pub(crate) fn put_in_place(storage: &dyn Storage, name: &str, segment: &Segment) -> Result<(), ArchiveError> {
    let next = format!("{name}{NEXT}");
    match segment::read_named(storage, &next, segment) {
        Ok(bytes) => {
            storage.replace(name, storage.read(name)?.as_deref(), &bytes)?;
            storage.remove(&next)
        }
        // A successor may have done it already.
        Err(error) => segment::read_named(storage, name, segment).map(drop).map_err(|_| error),
    }
}

/// Finishes what an interrupted run began in a ledger: puts segments in their place that the manifest names, and removes others.
pub(crate) fn finish(storage: &dyn Storage, ledger: &ArchivedLedger) -> Result<(), ArchiveError> {
    for segment in &ledger.segments {
        let name = ledger.file(segment);
        let next = format!("{name}{NEXT}");
        storage.remove(&format!("{name}{NEW}"))?;
        match storage.read(&next)? {
            Some(bytes) if sha256(&[&bytes]) == segment.sha256 => put_in_place(storage, &name, segment)?,
            Some(_) => storage.remove(&next)?,
            None => {}
        }
    }
    Ok(())
}
