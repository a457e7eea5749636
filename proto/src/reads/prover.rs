//! Shows transactions by their operation on one key.

use std::collections::BTreeMap;

use quorate_core::{
    answer::{RevealedOperation, TransactionProof},
    entry::Operation,
    hash::{Hash, leaf_hash},
    position::{LogIndex, TreeSize},
    state_tree::{Query, StateLeaf},
    tree::{MemoryTree, inclusion_path},
};

use super::storage::{ReadProblem, Storage};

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
