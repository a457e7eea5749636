//! Reads single entries of one ledger in a backup, for a caller that verifies them.

use quorate_core::{name::LedgerName, position::LogIndex};
use quorate_proto::v1::LogEntry;

use crate::{
    error::ArchiveError,
    manifest::{ArchivedLedger, MANIFEST},
    reader::Archive,
};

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
