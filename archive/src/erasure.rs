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
    hash::{Hash, sha256},
    name::LedgerName,
    position::LogIndex,
    trail::StandIn,
};
use quorate_proto::v1::{Content, LogEntry};

use crate::{
    durable::NEW,
    error::ArchiveError,
    manifest::{ArchivedLedger, PutPosition, Segment},
    segment::{self, Beside, SegmentWriter},
    storage::{self, NEXT, Storage},
};

/// An erasure that a trail's control ledger records: the stand-in of a put, and the log index at which it was erased there.
pub type TrailErasure = (StandIn, LogIndex);

/// Values that segments still hold although they were erased.
#[derive(Debug, Clone, Default)]
pub(crate) struct Erased {
    /// The log index of the write, and its key.
    stored: BTreeMap<LogIndex, BTreeSet<Vec<u8>>>,
    /// Writes that were already without their value when this run stored them, so that their erasure changes nothing. Each has its
    /// position and its value digest.
    never_stored: BTreeMap<(LogIndex, Vec<u8>), (usize, Hash)>,
    /// The puts that the ledger's trail has erased.
    in_trail: BTreeMap<LogIndex, Vec<StandIn>>,
    /// The transactions of which a segment may still hold such a value.
    stored_despite_trail: BTreeSet<LogIndex>,
}

/// The puts of an entry that have no value.
pub(crate) fn puts_without_value(entry: &LogEntry) -> impl Iterator<Item = (PutPosition, Operation)> {
    let writes = entry.operations.iter().zip(&entry.contents).enumerate();
    writes.filter(|(_, (_, content))| content.salt.is_empty()).filter_map(|(position, (operation, _))| {
        let put = Operation::decode(operation).ok().filter(|operation| operation.kind == OpKind::Put)?;
        Some(((LogIndex::new(entry.index), position), put))
    })
}

impl Erased {
    /// Adds what the operations of an entry erase.
    pub(crate) fn add(&mut self, entry: &LogEntry) {
        let missing = puts_without_value(entry);
        self.never_stored
            .extend(missing.map(|((index, at), put)| ((index, put.key), (at, put.value_digest))));
        let operations = entry.operations.iter().filter_map(|operation| Operation::decode(operation).ok());
        for erase in operations.filter(|operation| operation.kind == OpKind::Erase) {
            let Some(write) = erase.prev_index.map(|index| (index, erase.key)) else { continue };
            if self.never_stored.remove(&write).is_none() {
                self.stored.entry(write.0).or_default().insert(write.1);
            }
        }
    }

    /// Adds a put that the trail has erased. `is_stored` says whether a segment may hold its value.
    pub(crate) fn add_in_trail(&mut self, stand_in: &StandIn, is_stored: bool) {
        self.in_trail.entry(stand_in.index).or_default().push(stand_in.clone());
        if is_stored {
            self.stored_despite_trail.insert(stand_in.index);
        }
    }

    fn is_in_trail(&self, (index, position): PutPosition, key: &[u8], digest: &Hash) -> bool {
        let mut stand_ins = self.in_trail.get(&index).into_iter().flatten();
        stand_ins.any(|it| usize::try_from(it.position) == Ok(position) && it.matches(key, digest))
    }

    /// Whether the put at this place is erased.
    pub(crate) fn contains(&self, place: PutPosition, put: &Operation) -> bool {
        self.stored.get(&place.0).is_some_and(|keys| keys.contains(&put.key))
            || self.is_in_trail(place, &put.key, &put.value_digest)
    }

    /// Whether any value of the transaction at this log index may be erased.
    pub(crate) fn concerns(&self, index: LogIndex) -> bool {
        self.stored.contains_key(&index) || self.in_trail.contains_key(&index)
    }

    /// The first write that was added without its value, and that neither an added entry nor the trail erases.
    pub(crate) fn first_unexplained(&self) -> Option<LogIndex> {
        let mut missing = self.never_stored.iter();
        let unexplained =
            missing.find(|((index, key), (at, digest))| !self.is_in_trail((*index, *at), key, digest));
        unexplained.map(|((index, _), _)| *index)
    }

    /// Forgets the values of a segment that was stored without them.
    pub(crate) fn forget(&mut self, segment: &Segment) {
        self.stored.retain(|index, _| !segment.leaves().contains(index));
        self.stored_despite_trail.retain(|index| !segment.leaves().contains(index));
    }

    /// Whether a segment holds any of the values.
    pub(crate) fn is_in(&self, segment: &Segment) -> bool {
        self.stored.range(segment.leaves()).next().is_some()
            || self.stored_despite_trail.range(segment.leaves()).next().is_some()
    }

    /// Takes the erased values out of an entry, and says how many it had.
    pub(crate) fn remove_from(&self, entry: &mut LogEntry) -> u64 {
        let index = LogIndex::new(entry.index);
        if !self.concerns(index) {
            return 0;
        }
        let mut removed = 0_u64;
        for (position, (operation, content)) in entry.operations.iter().zip(&mut entry.contents).enumerate() {
            let is_erased =
                Operation::decode(operation).is_ok_and(|put| self.contains((index, position), &put));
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
