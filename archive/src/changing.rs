//! Reads a ledger while a writer merges or replaces its segments.
//!
//! Contract: a reader keeps the checkpoints of the manifest that it opened. If a segment has changed, it takes the same leaves from
//! the segments of the newest manifest. If those no longer hold everything that its checkpoint needs, the read fails with an error
//! that is not a [refusal](ArchiveError::is_refusal).

use std::{borrow::Cow, io};

use quorate_core::{hash::leaf_hash, position::LogIndex, tree::Frontier};
use quorate_proto::v1::LogEntry;

use crate::{
    erasure::Erased,
    error::ArchiveError,
    manifest::{ArchivedLedger, MANIFEST, Manifest, Segment},
    storage::Storage,
};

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
