//! Get and GetMany: what a response says about one key, now or as of a log index.
//!
//! The [`Prover`] shows transactions by their operation on one key.

use std::collections::BTreeMap;

use quorate_core::{
    answer::{RevealedOperation, TransactionProof},
    entry::{OpKind, Operation},
    hash::{Hash, leaf_hash},
    position::{LogIndex, Micros, TreeSize, ValuePlace},
    state_tree::{Query, StateLeaf},
    tree::{MemoryTree, inclusion_path},
};

use super::storage::{AsOf, Held, ReadProblem, Storage};
use crate::{
    convert::ItemParts,
    v1::{self, KeyState},
};

/// Reads keys through one prover.
pub struct Reader<S> {
    /// The storage, and whether the response has proofs.
    pub prover: Prover<S>,
    /// The log index to read as of; `None` for the current state.
    pub at: Option<LogIndex>,
    /// Values that have expired by this time are omitted. With proofs, this is the earliest time by which a
    /// client may judge expiry: an extra value does no harm, because the client rejects it; a missing one
    /// would.
    pub expired_by: Micros,
    /// Whether the written contents are included.
    pub contents: bool,
}

impl<S: Storage> Reader<S> {
    /// The answer to a Get. An item that shows the key's next write needs no state proof.
    pub fn get(&mut self, key: &[u8]) -> Result<v1::KeyAnswer, S::Error> {
        let item = self.item(key)?;
        let state_proof = match item.as_ref().is_some_and(|item| item.superseded_by.is_some()) {
            true => Vec::new(),
            false => self.prover.state_proof(|| Query::Key(key.to_vec()))?,
        };
        Ok(v1::KeyAnswer { state_proof: state_proof.into(), item: item.map(v1::Item::from) })
    }

    /// One answer of a GetMany. Each has its own state proof, also as of a log index, because a client that verifies them
    /// together needs one for each.
    pub fn get_one_of_many(&mut self, key: &[u8], omit_value: bool) -> Result<v1::KeyAnswer, S::Error> {
        let mut item = self.item(key)?;
        // Only the stored value shows whether it was erased, so it is read in any case.
        if let Some(item) = item.as_mut().filter(|_| omit_value) {
            item.contents = None;
        }
        let state_proof = self.prover.state_proof(|| Query::Key(key.to_vec()))?;
        Ok(v1::KeyAnswer { state_proof: state_proof.into(), item: item.map(v1::Item::from) })
    }

    /// `None` if the key was never written.
    fn item(&mut self, key: &[u8]) -> Result<Option<ItemParts>, S::Error> {
        let Some(at) = self.at else {
            let newest = self.prover.storage.newest(key)?;
            return newest.map(|newest| self.item_of(&newest.write, newest.position)).transpose();
        };
        let then = self.prover.storage.as_of(key, at)?;
        let item = self.item_as_of(key, &then)?;
        Ok(match (&then.write, then.next) {
            (Some(write), None) if self.prover.proves() => {
                Some(ItemParts { written: Some(self.prover.showing(write.index(), key)?), ..item })
            }
            (None, None) => None,
            _ => Some(item),
        })
    }

    /// The item of a write that is in force. Its `position` in its transaction saves a read.
    pub fn item_of(&mut self, write: &StateLeaf, position: Option<u16>) -> Result<ItemParts, S::Error> {
        let index = write.index();
        let operation = self.prover.operation(write)?;
        let mut item = ItemParts {
            key: write.key().to_vec(),
            index: Some(index),
            operation: write.op().to_vec(),
            state: self.state_of(&operation),
            ..ItemParts::default()
        };
        if !self.contents || item.state != KeyState::Present {
            return Ok(item);
        }
        let place = position.map(|position| ValuePlace { index, position, len: operation.value_len });
        match self.prover.storage.held(index, write.key(), place)? {
            Held::Nothing => {}
            Held::Value(contents) => item.contents = Some(contents),
            Held::ErasedInTrail => item.state = KeyState::Erased,
            Held::Erased(by) => {
                item.state = KeyState::Erased;
                item.erased_by = Some(self.prover.showing(by, write.key())?);
            }
        }
        Ok(item)
    }

    /// Where the value is that [`Reader::item_of`] would read for a write; `None` if it would read none.
    pub(super) fn value_place(&self, write: &StateLeaf, position: u16) -> Option<ValuePlace> {
        let operation = Operation::decode(write.op()).ok().filter(|_| self.contents)?;
        let place = ValuePlace { index: write.index(), position, len: operation.value_len };
        (self.state_of(&operation) == KeyState::Present).then_some(place)
    }

    fn state_of(&self, operation: &Operation) -> KeyState {
        match operation.kind {
            OpKind::Delete => KeyState::Deleted,
            _ if operation.is_expired_at(self.expired_by) => KeyState::Expired,
            _ => KeyState::Present,
        }
    }

    /// The item of a key as of a log index, shown by the write in force then and the next one, if there is one.
    pub(super) fn item_as_of(&mut self, key: &[u8], then: &AsOf) -> Result<ItemParts, S::Error> {
        let mut item = match &then.write {
            Some(write) => self.item_of(write, None)?,
            None => ItemParts { key: key.to_vec(), state: KeyState::NeverWritten, ..ItemParts::default() },
        };
        if let Some(next) = then.next.filter(|_| self.prover.proves()) {
            item.superseded_by = Some(self.prover.showing(next, key)?);
            if let Some(write) = &then.write {
                item.written = Some(self.prover.showing(write.index(), key)?);
            }
        }
        Ok(item)
    }
}

/// Maximum operations of loaded transactions kept in memory.
const MAX_LOADED: usize = 32_768;

/// Makes the proofs of one response. All of them belong to the checkpoint of one size.
pub struct Prover<S> {
    pub(super) storage: S,
    size: Option<TreeSize>,
    loaded: BTreeMap<LogIndex, Loaded>,
    operations_loaded: usize,
}

/// A transaction that is kept because pages often show many operations of few transactions.
struct Loaded {
    leaf: Vec<u8>,
    operations: Vec<Vec<u8>>,
    path: Vec<Hash>,
    /// The tree of its operations, built only when one of several is shown.
    tree: Option<MemoryTree>,
}

impl<S: Storage> Prover<S> {
    /// Proves at `size`; `None` makes the same responses without proofs.
    pub fn new(storage: S, size: Option<TreeSize>) -> Self {
        Self { storage, size, loaded: BTreeMap::new(), operations_loaded: 0 }
    }

    pub(super) const fn proves(&self) -> bool {
        self.size.is_some()
    }

    /// Empty in a response without proofs.
    pub(super) fn state_proof(&self, query: impl FnOnce() -> Query) -> Result<Vec<u8>, S::Error> {
        if self.proves() { self.storage.state_proof(&query()) } else { Ok(Vec::new()) }
    }

    /// The transaction at `index` with its operation on `key`, and without that operation's contents.
    pub(super) fn showing(&mut self, index: LogIndex, key: &[u8]) -> Result<TransactionProof, S::Error> {
        self.load(index)?;
        let proves = self.proves();
        let shown = self.loaded.get_mut(&index).and_then(|loaded| loaded.showing(index, key, proves));
        shown.ok_or_else(|| self.missing(index, "an operation on the key"))
    }

    pub(super) fn operation(&self, write: &StateLeaf) -> Result<Operation, S::Error> {
        Operation::decode(write.op()).map_err(|_| self.missing(write.index(), "a well-formed operation"))
    }

    pub(super) fn missing(&self, index: LogIndex, part: &'static str) -> S::Error {
        self.storage.error(ReadProblem::Missing { index, part })
    }

    fn load(&mut self, index: LogIndex) -> Result<(), S::Error> {
        if self.loaded.contains_key(&index) {
            return Ok(());
        }
        let entry = self.storage.entry(index)?;
        let path = self.size.map(|size| self.storage.path(index, size)).transpose()?.unwrap_or_default();
        if self.operations_loaded > MAX_LOADED {
            self.loaded.clear();
            self.operations_loaded = 0;
        }
        self.operations_loaded = self.operations_loaded.saturating_add(entry.operations.len());
        self.loaded
            .insert(index, Loaded { leaf: entry.leaf, operations: entry.operations, path, tree: None });
        Ok(())
    }
}

impl Loaded {
    fn showing(&mut self, index: LogIndex, key: &[u8], proves: bool) -> Option<TransactionProof> {
        let operations = &self.operations;
        let (operation, position) = operations
            .iter()
            .zip(0_u32..)
            .find(|(operation, _)| operation.get(Operation::FIXED_LEN..) == Some(key))?;
        let path = if proves && operations.len() > 1 {
            let tree = self
                .tree
                .get_or_insert_with(|| operations.iter().map(|operation| leaf_hash(operation)).collect());
            inclusion_path(tree, LogIndex::new(position.into()), tree.size()).ok()?
        } else {
            Vec::new()
        };
        let shown = RevealedOperation { operation: operation.clone(), position, path, contents: None };
        Some(TransactionProof {
            index,
            leaf: self.leaf.clone(),
            path: self.path.clone(),
            operations: vec![shown],
            meta: None,
        })
    }
}
