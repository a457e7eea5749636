//! The trees and indexes of an archived ledger, built in one pass over its log.
//!
//! An [`Index`] exists only if the log has the proven final root, its operations lead to the final state root, and it has
//! every value that was not erased. Values stay with the [`ArchivedLog`], and are verified when they are read.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use quorate_core::answer::{AnswerError, LeafProof};
use quorate_core::dropped::DroppedLedger;
use quorate_core::entry::{Leaf, OpKind, Operation, ops_root};
use quorate_core::hash::Hash;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::state_tree::{MemoryStateTree, StateLeaf};
use quorate_core::tree::{Frontier, MemoryTree, consistency_path, inclusion_path};
use quorate_proto::convert::EntryParts;

use super::source::{ArchiveSource, ArchivedLog};
use crate::error::{Distrust, Error, OrUntrusted as _};
use crate::transport::Replica;

/// A write: the log index of its transaction, and its key.
type Write = (LogIndex, Vec<u8>);

pub(crate) struct Index {
    pub(crate) ledger: Arc<DroppedLedger>,
    /// Names the archive in errors.
    pub(crate) replica: Arc<Replica>,
    log: Box<dyn ArchivedLog>,
    tree: MemoryTree,
    pub(super) state: MemoryStateTree,
    /// The log index of each revision of each key.
    pub(super) writes: BTreeMap<Vec<u8>, Vec<LogIndex>>,
    /// The first transaction that erased a write.
    erased: BTreeMap<Write, LogIndex>,
    /// The newest transaction of each request.
    pub(super) requests: HashMap<Hash, LogIndex>,
}

impl std::fmt::Debug for Index {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Index").field(self.replica.endpoint()).finish()
    }
}

/// What is needed only while the index is built.
#[derive(Default)]
struct Pass {
    newest: BTreeMap<Vec<u8>, StateLeaf>,
    without_value: BTreeSet<Write>,
}

impl Index {
    pub(super) fn open(source: &dyn ArchiveSource, ledger: Arc<DroppedLedger>) -> Result<Self, Error> {
        let (name, location) = (ledger.name(), source.location(&ledger));
        let log = source.open(&ledger).map_err(|error| {
            Error::unreadable_archive(format!(
                "ledger {name} was dropped, and its archive at {location} cannot be read: {error}"
            ))
        })?;
        let mut index = Self {
            ledger,
            replica: Arc::new(Replica::stand_in(format!("the archive at {location}"))?),
            log,
            tree: MemoryTree::new(),
            state: MemoryStateTree::new(),
            writes: BTreeMap::new(),
            erased: BTreeMap::new(),
            requests: HashMap::new(),
        };
        let (mut pass, endpoint) = (Pass::default(), Arc::clone(index.replica.endpoint()));
        for at in (0..index.size().get()).map(LogIndex::new) {
            let entry = index.stored(at)?;
            index.push(entry, &mut pass).or_untrusted(&endpoint)?;
        }
        index.finish(pass).or_untrusted(&endpoint)?;
        Ok(index)
    }

    fn push(&mut self, entry: EntryParts, pass: &mut Pass) -> Result<(), Distrust> {
        let index = self.tree.append(&entry.leaf);
        let Leaf::Transaction(leaf) = Leaf::decode(&entry.leaf).map_err(AnswerError::from)? else {
            return Ok(());
        };
        if ops_root(&entry.operations) != leaf.ops_root {
            return Err(AnswerError::OperationsRoot { index }.into());
        }
        self.requests.insert(leaf.request_id, index);
        for (position, bytes) in entry.operations.into_iter().enumerate() {
            let Operation { kind, key, prev_index, .. } =
                Operation::decode(&bytes).map_err(AnswerError::from)?;
            if let (OpKind::Erase, Some(written)) = (kind, prev_index) {
                self.erased.entry((written, key)).or_insert(index);
                continue;
            }
            if kind == OpKind::Put && entry.contents.get(position).is_none_or(Option::is_none) {
                pass.without_value.insert((index, key.clone()));
            }
            self.writes.entry(key.clone()).or_default().push(index);
            pass.newest.insert(key, StateLeaf::new(index, bytes).map_err(|_| WRONG_STATE)?);
        }
        Ok(())
    }

    fn finish(&mut self, pass: Pass) -> Result<(), Distrust> {
        let (expected, computed) = (self.ledger.root(), self.tree.root());
        if computed != expected {
            return Err(Distrust::WrongLeaves { first: LogIndex::default(), expected, computed });
        }
        if !pass.without_value.iter().all(|write| self.erased.contains_key(write)) {
            return Err(Distrust::Missing { part: "a value that was not erased" });
        }
        self.state = MemoryStateTree::from_sorted(pass.newest.into_values()).map_err(|_| WRONG_STATE)?;
        if self.state.root() == self.ledger.commit().state_root { Ok(()) } else { Err(WRONG_STATE) }
    }

    pub(crate) fn size(&self) -> TreeSize {
        self.ledger.size()
    }

    /// The error for an archive that is not what it was when it was indexed.
    pub(super) fn lacks(&self, part: &'static str) -> Error {
        Error::untrusted(self.replica.endpoint(), Distrust::Missing { part })
    }

    fn stored(&self, index: LogIndex) -> Result<EntryParts, Error> {
        let endpoint = self.replica.endpoint();
        let entry = self.log.entry(index);
        let entry =
            entry.map_err(|error| Error::unreadable_archive(format!("{endpoint}: leaf {index}: {error}")))?;
        Ok(EntryParts { index, ..EntryParts::try_from(entry).or_untrusted(endpoint)? })
    }

    /// An entry, without the values that were erased even if the archive has them.
    pub(super) fn entry(&self, index: LogIndex) -> Result<EntryParts, Error> {
        self.check_index(index)?;
        let mut entry = self.stored(index)?;
        for (operation, contents) in entry.operations.iter().zip(&mut entry.contents) {
            if self.erased_by(index, key_of(operation)).is_some() {
                *contents = None;
            }
        }
        Ok(entry)
    }

    pub(super) fn erased_by(&self, written: LogIndex, key: &[u8]) -> Option<LogIndex> {
        self.erased.get(&(written, key.to_vec())).copied()
    }

    pub(super) fn check_index(&self, index: LogIndex) -> Result<(), Error> {
        if self.size().contains(index) { Ok(()) } else { Err(self.beyond_end()) }
    }

    pub(super) fn path(&self, index: LogIndex, size: TreeSize) -> Result<Vec<Hash>, Error> {
        self.check_size(size)?;
        inclusion_path(&self.tree, index, size).map_err(|_| self.beyond_end())
    }

    pub(super) fn leaf(&self, index: LogIndex, size: TreeSize) -> Result<LeafProof, Error> {
        Ok(LeafProof { path: self.path(index, size)?, leaf: self.entry(index)?.leaf })
    }

    /// Empty if there is nothing to prove.
    pub(crate) fn consistency(&self, old: TreeSize, new: TreeSize) -> Result<Vec<Hash>, Error> {
        self.check_size(new)?;
        if old == TreeSize::ZERO || old >= new {
            return Ok(Vec::new());
        }
        consistency_path(&self.tree, old, new).map_err(|_| self.beyond_end())
    }

    pub(super) fn edge(&self, size: TreeSize) -> Result<Frontier, Error> {
        self.check_size(size)?;
        Frontier::read(&self.tree, size).map_err(|_| self.beyond_end())
    }

    fn check_size(&self, size: TreeSize) -> Result<(), Error> {
        if size <= self.size() { Ok(()) } else { Err(self.beyond_end()) }
    }

    fn beyond_end(&self) -> Error {
        let message = format!("the position is beyond the end: the ledger has size {}", self.size());
        Error::NotFound { reason: "out_of_range".to_owned(), message }
    }
}

const WRONG_STATE: Distrust = Distrust::NotAsked { what: "operations that do not lead to the state root" };

pub(super) fn key_of(operation: &[u8]) -> &[u8] {
    operation.get(Operation::FIXED_LEN..).unwrap_or_default()
}
