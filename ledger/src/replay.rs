//! Replays the stored blocks of a ledger: recomputes the effects they once had, with the ledger's whole state in memory.
//!
//! Contract: for each block of an archive, [`Replay::push`] returns what [`apply`](crate::apply::apply) returned when
//! the block was applied, except for the state; [`Replay::into_state`] returns that once, at the end, in key order. So
//! a store filled with both equals the store of a node that applied every block. Each block passes
//! [`check_block`] first. The caller has checked that contents match their digests.
//!
//! A put whose contents were erased has `None` for them; the caller checks that an operation erased them.
//!
//! Memory: about 250 bytes and the key for each key ever written, and at most 18 bytes for each transaction.

use std::collections::{BTreeSet, HashSet};

use prost::bytes::Bytes;
use quorate_core::{
    checker::{Changes, CheckError, LedgerState, Newest, Predecessor, Transaction, check_block},
    entry::{CommitLeaf, OpKind, Operation},
    hash::{Hash, leaf_hash},
    position::{Epoch, LogIndex, Micros, Revision, TreeSize},
    state_tree::{CritTree, StateLeaf, StateTip, StateTreeError, Tip},
};

use crate::{
    effects::{BucketSummary, Erasure, LedgerEffects, NewRequest, TransactionRecord},
    lanes::Lanes,
    log_hashes,
    state_tree::MAX_BUCKET_KEYS,
    view::{KnownRequest, LedgerHead},
};

#[derive(Debug, Clone)]
pub struct StoredBlock {
    /// In log order.
    pub transactions: Vec<StoredTransaction>,
    pub commit: CommitLeaf,
}

#[derive(Debug, Clone)]
pub struct StoredTransaction {
    pub checked: Transaction,
    /// The same, encoded, with the contents.
    pub record: TransactionRecord,
}

/// The state of a replay has failed.
#[derive(Debug, thiserror::Error)]
pub enum ReplayFault<E> {
    /// What was written before could not be read.
    #[error(transparent)]
    History(E),
    #[error(transparent)]
    Tree(#[from] StateTreeError),
}

/// What earlier blocks wrote, for the few questions that the state does not answer: for erases, and for requests that may have
/// been executed before.
pub trait History {
    type Error;

    /// The newest transaction with this request id, even if its `not_after` has passed.
    fn request(&self, request_id: &Hash) -> Result<Option<KnownRequest>, Self::Error>;

    /// The log index of a revision of a key that has later ones.
    fn overwritten(&self, key: &[u8], revision: Revision) -> Result<Option<LogIndex>, Self::Error>;
}

/// A ledger as of the last replayed block.
#[derive(Debug)]
pub struct Replay {
    head: LedgerHead,
    epoch: Epoch,
    tree: CritTree<PlacedTip>,
    /// The first eight bytes of every request id so far. An id that is not here was never executed.
    seen: HashSet<u64>,
}

/// A bucket of the state tree.
#[derive(Debug, Clone)]
pub struct StatePart {
    pub bucket: BucketSummary,
    /// In key order, each with the write's position in its transaction.
    pub leaves: Vec<(StateLeaf, u16)>,
}

#[derive(Debug, Clone)]
struct PlacedTip {
    tip: StateTip,
    position: u16,
}

impl Tip for PlacedTip {
    fn key(&self) -> &[u8] {
        self.tip.key()
    }

    fn hash(&self) -> Hash {
        self.tip.hash()
    }
}

impl Replay {
    /// A ledger in which no key was written yet.
    #[must_use]
    pub fn new(head: LedgerHead) -> Self {
        Self { head, epoch: Epoch::default(), tree: CritTree::new(), seen: HashSet::new() }
    }

    /// The ledger after the replayed blocks.
    #[must_use]
    pub const fn head(&self) -> &LedgerHead {
        &self.head
    }

    /// Replays the next block. Its effects have neither state leaves nor buckets.
    /// The replay must not be continued after an error.
    pub fn push<H: History>(
        &mut self,
        history: &H,
        block: StoredBlock,
    ) -> Result<LedgerEffects, CheckError<ReplayFault<H::Error>>> {
        let previous =
            Predecessor { size: self.head.frontier.size(), time: self.head.time, epoch: self.epoch };
        let transactions: Vec<_> = block.transactions.iter().map(|stored| &stored.checked).collect();
        let mut state = State { replay: self, history, again: BTreeSet::new(), requests: Vec::new() };
        check_block(&mut state, previous, &transactions, &block.commit)?;
        let requests = state.requests;
        Ok(self.close(block, requests))
    }

    fn close(&mut self, block: StoredBlock, requests: Vec<NewRequest>) -> LedgerEffects {
        let commit = block.commit;
        let (transactions, erased) = erase(commit.first_index, block.transactions);
        let commit_leaf = commit.encode().to_vec();
        let leaves = transactions.iter().map(|transaction| &transaction.leaf).chain([&commit_leaf]);
        let leaf_hashes: Vec<Hash> = leaves.map(|leaf| leaf_hash(leaf)).collect();
        let born = self.head.frontier.size() == TreeSize::ZERO;
        self.epoch = commit.epoch;
        (self.head.time, self.head.state_root) = (commit.time, commit.state_root);
        let node_hashes = log_hashes::extend(Lanes::if_quicker(), &mut self.head.frontier, &leaf_hashes);
        LedgerEffects {
            head: self.head.clone(),
            born,
            first_index: commit.first_index,
            transactions,
            commit_leaf,
            leaf_hashes,
            node_hashes,
            state_leaves: Vec::new(),
            buckets: Vec::new(),
            erased,
            requests,
        }
    }

    /// The state after the last block, in key order. It leads to the head's state root.
    pub fn into_state(self) -> impl Iterator<Item = StatePart> {
        self.tree.into_parts(MAX_BUCKET_KEYS).into_iter().map(|part| {
            let count = u32::try_from(part.len()).unwrap_or(u32::MAX);
            // The keys are in order: they are those of a tree.
            let hash = CritTree::from_sorted(part.iter().map(|newest| newest.tip.clone()));
            let hash = hash.map_or(Hash::ZERO, |tree| tree.root_hash());
            let leaves = part.into_iter().map(|newest| (newest.tip.into_leaf(), newest.position));
            StatePart { bucket: BucketSummary { hash, count }, leaves: leaves.collect() }
        })
    }
}

/// A replay and its history, as the checker sees them during one block.
struct State<'a, H> {
    replay: &'a mut Replay,
    history: &'a H,
    /// The block's request ids that an earlier block has too.
    again: BTreeSet<Hash>,
    requests: Vec<NewRequest>,
}

impl<H: History> LedgerState for State<'_, H> {
    type Error = ReplayFault<H::Error>;

    fn newest(&mut self, key: &[u8]) -> Result<Option<Newest>, Self::Error> {
        Ok(self.replay.tree.get(key).and_then(|placed| Newest::in_leaf(placed.tip.leaf())))
    }

    fn not_after(&mut self, request: &Hash) -> Result<Option<Micros>, Self::Error> {
        if !self.replay.seen.contains(&prefix(request)) {
            return Ok(None);
        }
        let known = self.history.request(request).map_err(ReplayFault::History)?;
        self.again.extend(known.map(|_| *request));
        Ok(known.map(|known| known.not_after))
    }

    fn may_have_written(&mut self, erase: &Operation) -> Result<bool, Self::Error> {
        let index = self.history.overwritten(&erase.key, erase.revision).map_err(ReplayFault::History)?;
        Ok(index.is_some() && index == erase.prev_index)
    }

    fn apply(&mut self, changes: &Changes<'_>) -> Result<Hash, Self::Error> {
        for (&id, &(index, not_after)) in &changes.requests {
            self.replay.seen.insert(prefix(&id));
            let known = KnownRequest { index, not_after };
            self.requests.push(NewRequest { id, known, again: self.again.contains(&id) });
        }
        let mut edit = self.replay.tree.edit();
        for write in changes.writes.values() {
            edit.insert(PlacedTip { tip: StateTip::new(write.state_leaf()), position: write.position })?;
        }
        Ok(edit.finish())
    }
}

fn prefix(request: &Hash) -> u64 {
    request.as_bytes().first_chunk::<8>().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Destroys what a block erases: at once if the block itself wrote it, and otherwise through the store.
fn erase(first: LogIndex, transactions: Vec<StoredTransaction>) -> (Vec<TransactionRecord>, Vec<Erasure>) {
    let mut records: Vec<TransactionRecord> = Vec::with_capacity(transactions.len());
    let mut erased = Vec::new();
    for StoredTransaction { checked, record } in transactions {
        for operation in checked.operations() {
            let (OpKind::Erase, Some(index)) = (operation.kind, operation.prev_index) else { continue };
            let offset = index.since(first).and_then(|offset| usize::try_from(offset).ok());
            match offset.and_then(|offset| records.get_mut(offset)) {
                Some(earlier) => forget(earlier, &operation.key),
                None => erased.push(Erasure { index, key: Bytes::copy_from_slice(&operation.key) }),
            }
        }
        records.push(record);
    }
    (records, erased)
}

/// Removes what a transaction of the same block wrote to a key.
fn forget(transaction: &mut TransactionRecord, key: &[u8]) {
    let writes = |operation: &Bytes| {
        let kind = operation.first().and_then(|byte| OpKind::from_byte(*byte).ok());
        kind.is_some_and(OpKind::is_write) && operation.get(Operation::FIXED_LEN..) == Some(key)
    };
    let written = transaction.operations.iter().position(writes);
    if let Some(content) = written.and_then(|position| transaction.contents.get_mut(position)) {
        *content = None;
    }
}
