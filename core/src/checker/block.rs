//! Checks a block against the state that the earlier blocks have left, and what a transaction proves on its own.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use getter_methods::Getters;

use super::rule::{KeyRule, Rule, Violation};
use crate::entry::{CommitLeaf, MAX_NOT_AFTER, OpKind, Operation, TransactionLeaf, ops_root};
use crate::hash::Hash;
use crate::position::{Epoch, LogIndex, Micros, Revision, TreeSize};
use crate::state_tree::StateLeaf;

/// What the user of the checker stores about one ledger. Every question is about the blocks before the one that is checked.
pub trait LedgerState {
    /// The state cannot be read or written.
    type Error;

    /// The newest write of a key.
    fn newest(&mut self, key: &[u8]) -> Result<Option<Newest>, Self::Error>;

    /// The `not_after` of the newest transaction with this request id. One that is before the block's time may be forgotten.
    fn not_after(&mut self, request: &Hash) -> Result<Option<Micros>, Self::Error>;

    /// Whether an erase can be right about the log index of a revision that has been overwritten. A state that keeps only the
    /// newest writes answers `true`: the checker has already established that the revision and the index are both older.
    fn may_have_written(&mut self, erase: &Operation) -> Result<bool, Self::Error>;

    /// Adds a block that has passed all other checks, and returns the new state root.
    fn apply(&mut self, changes: &Changes<'_>) -> Result<Hash, Self::Error>;
}

/// Where the previous block has left the log. The default is an empty log.
#[derive(Debug, Clone, Copy, Default)]
pub struct Predecessor {
    /// The size of the log.
    pub size: TreeSize,
    /// The time in its commit leaf.
    pub time: Micros,
    /// The epoch in its commit leaf.
    pub epoch: Epoch,
}

/// The newest write of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Newest {
    /// The log index of its transaction.
    pub index: LogIndex,
    /// A put or a delete.
    pub kind: OpKind,
    /// Its revision.
    pub revision: Revision,
}

impl Newest {
    /// The summary of a write at this log index.
    pub const fn of(index: LogIndex, write: &Operation) -> Self {
        Self { index, kind: write.kind, revision: write.revision }
    }

    /// The summary of a leaf of the state tree. `None` if it holds no operation, which is never so for [`Write::state_leaf`].
    pub fn in_leaf(leaf: &StateLeaf) -> Option<Self> {
        Operation::decode(leaf.op()).ok().map(|write| Self::of(leaf.index(), &write))
    }
}

/// What a block changes.
#[derive(Debug, Default)]
pub struct Changes<'a> {
    /// The last write of each key.
    pub writes: BTreeMap<&'a [u8], Write<'a>>,
    /// The log index and the `not_after` of each request id.
    pub requests: BTreeMap<Hash, (LogIndex, Micros)>,
}

/// A put or a delete in a block.
#[derive(Debug, Clone, Copy)]
pub struct Write<'a> {
    /// The log index of its transaction.
    pub index: LogIndex,
    /// Its position in that transaction.
    pub position: u16,
    operation: &'a Operation,
}

impl Write<'_> {
    /// Its kind, revision and log index.
    pub const fn newest(&self) -> Newest {
        Newest::of(self.index, self.operation)
    }

    /// What it puts into the state tree.
    pub fn state_leaf(&self) -> StateLeaf {
        StateLeaf::of(self.index, self.operation)
    }
}

/// Why a block was not accepted. The state must not be used afterwards.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CheckError<E> {
    /// The block is wrong.
    #[error(transparent)]
    Violation(#[from] Violation),
    /// The state has failed, which says nothing about the block.
    #[error(transparent)]
    State(E),
}

/// Checks that a commit leaf describes these transactions, which begin at `first`, and returns its log index. This is the part of
/// [`check_block`] that needs no earlier block.
pub fn check_frame(
    first: LogIndex,
    transactions: &[&Transaction],
    commit: &CommitLeaf,
) -> Result<LogIndex, Violation> {
    let at = LogIndex::new(first.get().saturating_add(transactions.len() as u64));
    if commit.first_index != first {
        return Err(Rule::FirstIndex { claimed: commit.first_index, found: first }.at(at));
    }
    if usize::try_from(commit.tx_count) != Ok(transactions.len()) {
        return Err(Rule::TxCount { claimed: commit.tx_count, found: transactions.len() }.at(at));
    }
    for (index, transaction) in (first.get()..at.get()).map(LogIndex::new).zip(transactions) {
        let time = transaction.leaf().time;
        if time != commit.time {
            return Err(Rule::TransactionTime { index, time, block: commit.time }.at(index));
        }
    }
    Ok(at)
}

/// Checks the next block of a ledger, and adds it to `state`.
pub fn check_block<S: LedgerState>(
    state: &mut S,
    previous: Predecessor,
    transactions: &[&Transaction],
    commit: &CommitLeaf,
) -> Result<(), CheckError<S::Error>> {
    let first = previous.size.next_index();
    let at = check_frame(first, transactions, commit)?;
    if transactions.is_empty() && previous.size != TreeSize::ZERO {
        return Err(Rule::EmptyBlock.at(at).into());
    }
    if commit.time < previous.time {
        return Err(Rule::BlockTime { time: commit.time, previous: previous.time }.at(at).into());
    }
    if commit.epoch < previous.epoch {
        return Err(Rule::Epoch { epoch: commit.epoch, previous: previous.epoch }.at(at).into());
    }
    let mut block = OpenBlock { state, first, transactions, changes: Changes::default() };
    for (index, transaction) in (first.get()..at.get()).map(LogIndex::new).zip(transactions) {
        block.add_request(index, transaction.leaf())?;
        for (position, operation) in (0..).zip(transaction.operations()) {
            block.add_operation(index, position, operation)?;
        }
    }
    let computed = block.state.apply(&block.changes).map_err(CheckError::State)?;
    if computed != commit.state_root {
        return Err(Rule::StateRoot { claimed: commit.state_root, computed }.at(at).into());
    }
    Ok(())
}

/// The state before a block, overlaid with the block's changes so far.
struct OpenBlock<'a, S> {
    state: &'a mut S,
    first: LogIndex,
    transactions: &'a [&'a Transaction],
    changes: Changes<'a>,
}

impl<'a, S: LedgerState> OpenBlock<'a, S> {
    /// A request id may return only after the `not_after` of its newest transaction.
    fn add_request(&mut self, index: LogIndex, leaf: &TransactionLeaf) -> Result<(), CheckError<S::Error>> {
        let TransactionLeaf { time, not_after, request_id: request, .. } = *leaf;
        let ahead = not_after.since(time).ok_or_else(|| Rule::Expired { not_after, time }.at(index))?;
        if ahead > MAX_NOT_AFTER.get() {
            return Err(Rule::TooFarAhead(ahead).at(index).into());
        }
        let known = match self.changes.requests.insert(request, (index, not_after)) {
            Some((_, until)) => Some(until),
            None => self.state.not_after(&request).map_err(CheckError::State)?,
        };
        match known {
            Some(until) if time <= until => Err(Rule::RepeatedRequest { request, until }.at(index).into()),
            _ => Ok(()),
        }
    }

    fn add_operation(
        &mut self,
        index: LogIndex,
        position: u16,
        operation: &'a Operation,
    ) -> Result<(), CheckError<S::Error>> {
        let key = operation.key.as_slice();
        let broken = if operation.kind.is_write() {
            let newest = match self.changes.writes.insert(key, Write { index, position, operation }) {
                Some(earlier) => Some(earlier.newest()),
                None => self.state.newest(key).map_err(CheckError::State)?,
            };
            broken_by_write(operation, newest)
        } else {
            self.broken_by_erase(index, operation).map_err(CheckError::State)?
        };
        broken.map_or(Ok(()), |rule| Err(Rule::Key(key.to_vec(), rule).at(index).into()))
    }

    /// An erase names the revision and the log index of an earlier write of its key.
    fn broken_by_erase(&mut self, at: LogIndex, erase: &Operation) -> Result<Option<KeyRule>, S::Error> {
        let stored = self.state.newest(&erase.key)?;
        if stored.is_none() && !self.changes.writes.contains_key(erase.key.as_slice()) {
            return Ok(Some(KeyRule::EraseOfUnwritten));
        }
        let Some(index) = erase.prev_index.filter(|index| *index < at) else {
            return Ok(Some(KeyRule::EraseIndex));
        };
        let revision = erase.revision;
        let is_written = match (index.since(self.first), stored) {
            (Some(offset), _) => self.has_written(offset, erase),
            (None, None) => false,
            (None, Some(newest)) => match revision.cmp(&newest.revision) {
                Ordering::Less => index < newest.index && self.state.may_have_written(erase)?,
                Ordering::Equal => index == newest.index,
                Ordering::Greater => false,
            },
        };
        Ok((!is_written).then_some(KeyRule::EraseOfUnknown { revision, index }))
    }

    /// Whether the block's transaction at this offset wrote the revision that an erase names.
    fn has_written(&self, offset: u64, erase: &Operation) -> bool {
        let transaction = usize::try_from(offset).ok().and_then(|offset| self.transactions.get(offset));
        let is_target =
            |it: &Operation| it.kind.is_write() && it.revision == erase.revision && it.key == erase.key;
        transaction.is_some_and(|transaction| transaction.operations().iter().any(is_target))
    }
}

/// A write has the revision after the key's newest write, and names its log index. Only a value can be deleted.
fn broken_by_write(write: &Operation, newest: Option<Newest>) -> Option<KeyRule> {
    let previous = newest.map(|newest| newest.revision);
    if Some(write.revision) != previous.map_or(Some(Revision::FIRST), Revision::next) {
        return Some(KeyRule::Revision { found: write.revision, previous });
    }
    let previous = newest.map(|newest| newest.index);
    if write.prev_index != previous {
        return Some(KeyRule::PrevIndex { found: write.prev_index, previous });
    }
    match (write.kind, newest.map(|newest| newest.kind)) {
        (OpKind::Delete, None) => Some(KeyRule::DeleteOfUnwritten),
        (OpKind::Delete, Some(kind)) if kind != OpKind::Put => Some(KeyRule::DeletedTwice),
        _ => None,
    }
}

/// A transaction leaf with all its operations, which lead to its `ops_root` and name each key once.
#[derive(Debug, Clone, Getters)]
pub struct Transaction {
    /// The leaf in the log.
    leaf: TransactionLeaf,
    /// The operations, in request order.
    operations: Vec<Operation>,
}

impl Transaction {
    /// Checks the encoded operations against their leaf, and decodes them.
    pub fn open(leaf: TransactionLeaf, encoded: &[impl AsRef<[u8]>]) -> Result<Self, Rule> {
        if usize::try_from(leaf.op_count) != Ok(encoded.len()) {
            return Err(Rule::OpCount { claimed: leaf.op_count, found: encoded.len() });
        }
        if ops_root(encoded) != leaf.ops_root {
            return Err(Rule::OpsRoot);
        }
        let mut operations = Vec::with_capacity(encoded.len());
        for (position, bytes) in encoded.iter().enumerate() {
            operations
                .push(Operation::decode(bytes.as_ref()).map_err(|error| Rule::Operation(position, error))?);
        }
        let mut keys = BTreeSet::new();
        if let Some(repeated) = operations.iter().find(|operation| !keys.insert(operation.key.as_slice())) {
            return Err(Rule::Key(repeated.key.clone(), KeyRule::Repeated));
        }
        Ok(Self { leaf, operations })
    }
}
