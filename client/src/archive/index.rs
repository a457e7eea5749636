//! An archived ledger with its index, which is read from the archive or else built in a temporary file.
//!
//! The index is trusted as little as the entries. Paths, state proofs and [streamed entries](Index::unproven_entry) are verified
//! by the calls. Everything else is verified here against the final root and state root, because an unproven read relies on it.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_core::answer::{AnswerError, LeafProof};
use quorate_core::entry::{Leaf, OpKind, Operation, ops_root};
use quorate_core::hash::{Hash, leaf_hash};
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::proof::inclusion;
use quorate_core::state_tree::{self, Query};
use quorate_core::system::dropped::DroppedLedger;
use quorate_core::tree::{Frontier, TreeError, consistency_path, inclusion_path};
use quorate_proto::convert::EntryParts;

use super::source::{ArchiveSource, ArchivedLog};
use super::tables::Tables;
use super::writer::ArchiveIndexWriter;
use crate::credentials::Warnings;
use crate::error::{Distrust, Error, OrUntrusted as _};
use crate::transport::Replica;

#[derive(derive_more::Debug)]
#[debug("Index({:?})", replica.endpoint())]
pub(crate) struct Index {
    pub(crate) ledger: Arc<DroppedLedger>,
    /// Names the archive in errors.
    pub(crate) replica: Arc<Replica>,
    log: Box<dyn ArchivedLog>,
    source: Mutex<Source>,
    warnings: Warnings,
}

enum Source {
    Stored(Tables),
    Built(Tables),
    Missing,
}

impl Index {
    pub(super) fn open(
        source: &dyn ArchiveSource,
        ledger: Arc<DroppedLedger>,
        warnings: Warnings,
    ) -> Result<Self, Error> {
        let (name, location) = (ledger.name(), source.location(&ledger));
        let log = source.open(&ledger).map_err(|error| {
            Error::unreadable_archive(format!(
                "ledger {name} was dropped, and its archive at {location} cannot be read: {error}"
            ))
        })?;
        let replica = Arc::new(Replica::stand_in(format!("the archive at {location}"))?);
        let mut index = Self { ledger, replica, log, source: Mutex::new(Source::Missing), warnings };
        let stored = index.log.index().transpose();
        match stored.map(|file| Tables::open(file?, index.ledger.root(), index.ledger.commit().state_root)) {
            Some(Ok(tables)) => index.source = Mutex::new(Source::Stored(tables)),
            Some(Err(error)) => index.report_damage(&error),
            None => {}
        }
        // A truncated archive must not appear to work for some keys.
        index.read(|_| Ok(()))?;
        index.entry(index.size().last_index().unwrap_or_default())?;
        Ok(index)
    }

    fn report_damage(&self, error: &io::Error) {
        let archive = self.replica.endpoint();
        self.warnings
            .send(&format!("the index of {archive} is unusable, so the whole archive is read: {error}"));
    }

    /// Reads from the index, which is built first if it is missing or turns out to be damaged.
    pub(super) fn read<T>(&self, read: impl Fn(&Tables) -> io::Result<T>) -> Result<T, Error> {
        let mut source = self.source.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            match &*source {
                Source::Stored(tables) => match read(tables) {
                    Err(error) if is_damage(&error) => {
                        self.report_damage(&error);
                        *source = Source::Missing;
                    }
                    result => return result.map_err(|error| self.unreadable("its index", &error)),
                },
                Source::Built(tables) => {
                    return read(tables).map_err(|error| self.unreadable(TEMPORARY, &error));
                }
                Source::Missing => *source = Source::Built(self.build()?),
            }
        }
    }

    fn build(&self) -> Result<Tables, Error> {
        let failed = |error: io::Error| self.unreadable(TEMPORARY, &error);
        let temporary = || self.log.temporary_file().map_err(failed);
        let mut writer = ArchiveIndexWriter::new(temporary()?, temporary()?);
        let mut log = Frontier::new();
        for at in (0..self.size().get()).map(LogIndex::new) {
            let entry = self.stored(at)?;
            self.check_operations(&entry)?;
            log.push(leaf_hash(&entry.leaf));
            writer.push(&entry.leaf, &entry.operations).map_err(failed)?;
        }
        let (expected, computed) = (self.ledger.root(), log.root());
        if computed != expected {
            return Err(self.distrust(Distrust::WrongLeaves {
                first: LogIndex::default(),
                expected,
                computed,
            }));
        }
        let file = writer.finish().map_err(failed)?;
        Tables::open(Box::new(file), expected, self.ledger.commit().state_root)
            .map_err(|error| if is_damage(&error) { self.distrust(WRONG_STATE) } else { failed(error) })
    }

    pub(crate) fn size(&self) -> TreeSize {
        self.ledger.size()
    }

    fn distrust(&self, what: Distrust) -> Error {
        Error::untrusted(self.replica.endpoint(), what)
    }

    /// The error for an archive that contradicts its index or its log.
    pub(super) fn lacks(&self, part: &'static str) -> Error {
        self.distrust(Distrust::Missing { part })
    }

    fn unreadable(&self, part: &str, error: &io::Error) -> Error {
        Error::unreadable_archive(format!("{} cannot be read: {part}: {error}", self.replica.endpoint()))
    }

    fn stored(&self, index: LogIndex) -> Result<EntryParts, Error> {
        if !self.size().contains(index) {
            return Err(self.beyond_end());
        }
        let entry =
            self.log.entry(index).map_err(|error| self.unreadable(&format!("leaf {index}"), &error))?;
        Ok(EntryParts { index, ..EntryParts::try_from(entry).or_untrusted(self.replica.endpoint())? })
    }

    fn check_operations(&self, entry: &EntryParts) -> Result<(), Error> {
        let matches = match Leaf::decode(&entry.leaf)
            .map_err(|error| self.distrust(AnswerError::from(error).into()))?
        {
            Leaf::Transaction(leaf) => ops_root(&entry.operations) == leaf.ops_root,
            _ => entry.operations.is_empty(),
        };
        if matches {
            Ok(())
        } else {
            Err(self.distrust(AnswerError::OperationsRoot { index: entry.index }.into()))
        }
    }

    /// An entry whose leaf and operations are proven. It may hold values that were erased, and no value is verified.
    pub(super) fn entry(&self, index: LogIndex) -> Result<EntryParts, Error> {
        let entry = self.stored(index)?;
        let path = self.path(index, self.size())?;
        inclusion::verify(&leaf_hash(&entry.leaf), index, self.size(), &path, &self.ledger.root())
            .map_err(|_| self.lacks("a leaf that leads to the final root"))?;
        self.check_operations(&entry).map(|()| entry)
    }

    /// An entry for a caller that verifies it, without the values that were erased even if the archive has them.
    pub(super) fn unproven_entry(&self, index: LogIndex) -> Result<EntryParts, Error> {
        let mut entry = self.stored(index)?;
        for (operation, contents) in entry.operations.iter().zip(&mut entry.contents) {
            if contents.is_some()
                && let Some(by) = self.read(|tables| tables.erased_by(index, key_of(operation)))?
            {
                self.check_erasure(&self.entry(by)?, index, key_of(operation))?;
                *contents = None;
            }
        }
        Ok(entry)
    }

    /// Checks the index's claim that a proven entry erases a write.
    pub(super) fn check_erasure(&self, by: &EntryParts, written: LogIndex, key: &[u8]) -> Result<(), Error> {
        let on_key = by.operations.iter().filter(|operation| key_of(operation) == key);
        let mut operations = on_key.filter_map(|operation| Operation::decode(operation).ok());
        match operations
            .any(|operation| operation.kind == OpKind::Erase && operation.prev_index == Some(written))
        {
            true => Ok(()),
            false => Err(self.lacks("the erasure that its index names")),
        }
    }

    /// The newest transaction of a request. No index could prove that there is none, so this reads the whole log.
    pub(super) fn find_request(&self, id: Hash) -> Result<Option<LogIndex>, Error> {
        let mut log = Frontier::new();
        let mut found = None;
        for at in (0..self.size().get()).map(LogIndex::new) {
            let leaf = self.stored(at)?.leaf;
            log.push(leaf_hash(&leaf));
            if matches!(Leaf::decode(&leaf), Ok(Leaf::Transaction(leaf)) if leaf.request_id == id) {
                found = Some(at);
            }
        }
        if log.root() == self.ledger.root() {
            Ok(found)
        } else {
            Err(self.lacks("leaves that lead to the final root"))
        }
    }

    pub(super) fn state_proof(&self, query: &Query) -> Result<Vec<u8>, Error> {
        self.read(|tables| state_tree::prove(tables, query))
    }

    /// Checks that a query has exactly this many keys.
    pub(super) fn check_complete(&self, query: &Query, keys: usize) -> Result<(), Error> {
        match state_tree::verify(&self.ledger.commit().state_root, query, &self.state_proof(query)?) {
            Ok(answer) if answer.leaves().len() == keys => Ok(()),
            _ => Err(self.lacks("all keys of the range")),
        }
    }

    pub(super) fn path(&self, index: LogIndex, size: TreeSize) -> Result<Vec<Hash>, Error> {
        self.prove(size, |tables| inclusion_path(tables, index, size))
    }

    pub(super) fn leaf(&self, index: LogIndex, size: TreeSize) -> Result<LeafProof, Error> {
        Ok(LeafProof { path: self.path(index, size)?, leaf: self.stored(index)?.leaf })
    }

    /// Empty if there is nothing to prove.
    pub(crate) fn consistency(&self, old: TreeSize, new: TreeSize) -> Result<Vec<Hash>, Error> {
        let is_trivial = old == TreeSize::ZERO || old >= new;
        self.prove(new, |tables| if is_trivial { Ok(Vec::new()) } else { consistency_path(tables, old, new) })
    }

    pub(super) fn edge(&self, size: TreeSize) -> Result<Frontier, Error> {
        self.prove(size, |tables| Frontier::read(tables, size))
    }

    /// Reads from the log tree as it was at a size.
    fn prove<T>(
        &self,
        size: TreeSize,
        prove: impl Fn(&Tables) -> Result<T, TreeError<io::Error>>,
    ) -> Result<T, Error> {
        if size > self.size() {
            return Err(self.beyond_end());
        }
        let proof = self.read(|tables| match prove(tables) {
            Err(TreeError::Reader { source, .. }) => Err(source),
            proof => Ok(proof.ok()),
        });
        proof?.ok_or_else(|| self.beyond_end())
    }

    fn beyond_end(&self) -> Error {
        let message = format!("the position is beyond the end: the ledger has size {}", self.size());
        Error::not_found("out_of_range", message)
    }
}

const TEMPORARY: &str = "the temporary file for its index (TMPDIR sets the directory)";
const WRONG_STATE: Distrust = Distrust::NotAsked { what: "operations that do not lead to the state root" };

/// Whether the contents of a file are wrong, rather than the disk or the network.
fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
}

pub(super) fn key_of(operation: &[u8]) -> &[u8] {
    operation.get(Operation::FIXED_LEN..).unwrap_or_default()
}
