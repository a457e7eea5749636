//! Finds the proof that a value was erased, anywhere in the log after its write, or in the control ledger of its trail.

use std::collections::HashMap;
use std::sync::Arc;

use futures::TryStreamExt as _;
use quorate_client::{KeyState, Ledger, OperationRecord, ReadOptions};
use quorate_core::entry::{OpKind, Operation};
use quorate_core::hash::{Hash, leaf_hash};
use quorate_core::position::{LogIndex, Revision, TreeSize};
use quorate_core::tree::{MemoryTree, inclusion_path};
use quorate_trail::{EventRef, Trail};

use crate::error::ExportError;
use crate::proof_file::{Eraser, erase_of};
use crate::writer::{Erasure, Held};

/// One transaction often erases many values of a range, so this many operations are remembered.
const CACHED_OPERATIONS: usize = 100_000;

struct Cached {
    eraser: Arc<Eraser>,
    operations: MemoryTree,
}

pub(crate) struct Erasures {
    ledger: Ledger,
    /// The size of the range's checkpoint.
    size: TreeSize,
    /// The transaction and position of each operation, by its hash.
    cache: HashMap<Hash, (Arc<Cached>, u64)>,
    /// The log index and revision of each put that those operations erased, by the hash of its key.
    erased: HashMap<Hash, (LogIndex, Revision)>,
    /// The memory that the cache takes, counted in operations.
    weight: usize,
}

impl Erasures {
    pub(crate) fn new(ledger: &Ledger, size: TreeSize) -> Self {
        Self { ledger: ledger.clone(), size, cache: HashMap::new(), erased: HashMap::new(), weight: 0 }
    }

    /// Proves that the value of the put at `index` was erased.
    pub(crate) async fn prove(&mut self, index: LogIndex, put: &Operation) -> Result<Erasure, ExportError> {
        let erase = leaf_hash(&erase_of(index, &put.key, put.revision).encode());
        if !self.cache.contains_key(&erase)
            && let Some(at) = self.erased_at(index, put).await?
        {
            self.load(at).await?;
        }
        self.cached(&erase).ok_or(ExportError::Withheld { index, what: "a value" })
    }

    fn cached(&self, erase: &Hash) -> Option<Erasure> {
        let (cached, position) = self.cache.get(erase)?;
        let tree = &cached.operations;
        let path = inclusion_path(tree, LogIndex::new(*position), tree.size()).ok()?;
        Some(Erasure { eraser: Arc::clone(&cached.eraser), position: *position, path })
    }

    async fn erased_at(&self, index: LogIndex, put: &Operation) -> Result<Option<LogIndex>, ExportError> {
        let options = ReadOptions::new().at(index);
        let read = self.ledger.get(&put.key, options).await?;
        if let KeyState::Erased { at } = read.state {
            return Ok(read.written.filter(|write| !write.erased_in_trail).map(|_| at));
        }
        // A value that had already expired when it was written reads as expired, and only its history shows the erasure.
        let write = self.ledger.history(&put.key).options(options).page_size(1).stream().try_next().await?;
        Ok(write.filter(|write| !write.erased_in_trail).and_then(|write| write.erased_at))
    }

    async fn load(&mut self, index: LogIndex) -> Result<(), ExportError> {
        let size = Some(self.size).filter(|size| size.contains(index));
        let ((record, _), included) = futures::try_join!(
            self.ledger.transaction_without_values(index),
            self.ledger.inclusion_proof(index, size)
        )?;
        if usize::try_from(record.op_count) != Ok(record.operations.len()) {
            return Err(ExportError::Unknown(index));
        }
        let note = if size.is_some() { String::new() } else { included.checkpoint.note().to_string() };
        let eraser = Arc::new(Eraser { index, leaf: included.proof.leaf, path: included.proof.path, note });
        let hashes: Vec<Hash> = record.operations.iter().map(hash_of).collect();
        let cached = Arc::new(Cached { eraser, operations: hashes.iter().copied().collect() });
        // Each transaction also holds a leaf and a path, which take as much memory as several operations.
        self.weight += hashes.len() + 16;
        if self.weight > CACHED_OPERATIONS {
            self.cache.clear();
            self.erased.clear();
            self.weight = hashes.len();
        }
        let erases = record.operations.iter().filter(|operation| operation.kind == OpKind::Erase);
        self.erased.extend(
            erases.filter_map(|erase| Some((leaf_hash(&erase.key), (erase.prev_index?, erase.revision)))),
        );
        self.cache.extend(hashes.into_iter().zip((0..).map(|position| (Arc::clone(&cached), position))));
        Ok(())
    }
}

/// The erasures that the control ledger of a trail records.
pub(crate) struct StandIns {
    trail: Trail,
    recorded: quorate_trail::Erasures,
    control: Erasures,
}

impl StandIns {
    pub(crate) async fn read(trail: &Trail) -> Result<Self, ExportError> {
        let recorded = quorate_trail::Erasures::read(trail).await?;
        // No checkpoint of the range covers the control ledger, so each eraser brings its own.
        Ok(Self { trail: trail.clone(), recorded, control: Erasures::new(&trail.control(), TreeSize::ZERO) })
    }

    pub(crate) async fn update(&mut self) -> Result<(), ExportError> {
        self.recorded.update(&self.trail).await?;
        Ok(())
    }

    pub(crate) fn has_any_in(&self, ledger: &str) -> bool {
        self.recorded.in_ledger(ledger).next().is_some()
    }

    /// Proves that the stand-in of a put was erased. `None` if it was not.
    pub(crate) async fn prove(&mut self, event: &EventRef) -> Result<Option<Held>, ExportError> {
        let Some(at) = self.recorded.erased_at(event) else { return Ok(None) };
        let key = event.stand_in();
        let key_hash = leaf_hash(key.as_ref());
        if !self.control.erased.contains_key(&key_hash) {
            Box::pin(self.control.load(at)).await?;
        }
        let held = self.control.erased.get(&key_hash).and_then(|&(index, revision)| {
            let erase = leaf_hash(&erase_of(index, key.as_ref(), revision).encode());
            Some(Held::StandIn(self.control.cached(&erase)?, (index, revision)))
        });
        held.map(Some).ok_or(ExportError::Withheld { index: event.index, what: "the erasure of a value" })
    }
}

pub(crate) fn hash_of(record: &OperationRecord) -> Hash {
    leaf_hash(&operation_of(record).encode())
}

pub(crate) fn operation_of(record: &OperationRecord) -> Operation {
    let OperationRecord { kind, revision, prev_index, expires_at, value_len, value_digest, .. } = *record;
    let key = record.key.to_vec();
    Operation { kind, revision, prev_index, expires_at, value_len, value_digest, key }
}
