//! The records and the trees, and the blocks that add to them.

use std::{collections::BTreeMap, sync::Arc};

use quorate_core::answer::{Contents, Meta};
use quorate_core::checkpoint::Checkpoint;
use quorate_core::entry::{
    CommitLeaf, OpKind, Operation, TransactionLeaf, meta_digest, ops_root, request_id,
};
use quorate_core::hash::Hash;
use quorate_core::key::{CosignerKey, LogKey, VerifierKey};
use quorate_core::note::SignedNote;
use quorate_core::policy::{CertifiedCheckpoint, Policy};
use quorate_core::position::{Epoch, LogIndex, Micros, Revision, TreeSize};
use quorate_core::tree::{MemoryTree, root_at};

use crate::ClusterKeys;
use crate::state_tree::MemoryStateTree;

const SECOND: u64 = Micros::PER_SECOND;

/// What a client asks for.
#[derive(Debug, Clone)]
pub enum Op {
    /// Put a value, until it expires if a time is given. The ledger chooses salt and attributes.
    Put(Vec<u8>, Vec<u8>, Option<u64>),
    /// The same with the salt and the attributes that the client chose.
    PutContents(Vec<u8>, Contents, Option<u64>),
    Delete(Vec<u8>),
    /// Erase the value of this revision of a key.
    Erase(Vec<u8>, u64),
}

/// Puts a value that does not expire.
pub fn put(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Op {
    Op::Put(key.into(), value.into(), None)
}

impl Op {
    pub fn key(&self) -> &[u8] {
        match self {
            Self::Put(key, ..) | Self::PutContents(key, ..) | Self::Delete(key) | Self::Erase(key, _) => key,
        }
    }
}

/// A write as it happened: what is true.
#[derive(Debug, Clone)]
pub struct Record {
    pub index: u64,
    pub operation: Operation,
    pub contents: Option<Contents>,
    pub erased_at: Option<u64>,
}

/// What is stored of a transaction beside its leaf.
#[derive(Debug, Clone)]
pub struct Stored {
    pub operations: Vec<Operation>,
    pub contents: Vec<Option<Contents>>,
    pub meta: Meta,
}

/// A ledger. A clone is a fork: the same keys, another future.
#[derive(Debug, Clone)]
pub struct Ledger {
    pub log_key: Arc<LogKey>,
    /// Of nodes 1, 2 and 3. Where nodes are named, it is by their places here.
    pub nodes: Vec<Arc<CosignerKey>>,
    pub origin: String,
    /// Who sends the transactions.
    pub author: &'static str,
    pub tree: MemoryTree,
    pub leaves: Vec<Vec<u8>>,
    pub state: MemoryStateTree,
    /// By log index.
    pub transactions: BTreeMap<u64, Stored>,
    /// All writes of each key, in their order.
    pub records: BTreeMap<Vec<u8>, Vec<Record>>,
    /// Time of each leaf.
    pub times: Vec<u64>,
    /// When its nodes sign.
    pub cosign_seconds: u64,
    requests: u64,
}

impl Ledger {
    /// The ledger `default`, born with its first block, at 1,000 seconds, cosigned by three nodes.
    pub fn new(seed: u8) -> Self {
        Self::named(seed, "default")
    }

    /// The same with another name.
    pub fn named(seed: u8, name: &str) -> Self {
        let keys = ClusterKeys::new(seed);
        let mut ledger = Self::empty(keys.log_key(name), (1..=3).map(|node| keys.node_key(node)));
        ledger.block(1_000 * SECOND, &[]);
        ledger
    }

    /// A ledger without leaves, which signs with these keys.
    pub fn empty(log_key: LogKey, nodes: impl IntoIterator<Item = CosignerKey>) -> Self {
        Self {
            origin: log_key.verifier().name().to_owned(),
            log_key: Arc::new(log_key),
            nodes: nodes.into_iter().map(Arc::new).collect(),
            author: "alice",
            tree: MemoryTree::new(),
            leaves: Vec::new(),
            state: MemoryStateTree::new(),
            transactions: BTreeMap::new(),
            records: BTreeMap::new(),
            times: Vec::new(),
            cosign_seconds: 0,
            requests: 0,
        }
    }

    /// A ledger with a story: every kind of write, on few keys, and two values erased.
    pub fn with_story() -> Self {
        let mut ledger = Self::new(1);
        ledger.next_block(&[vec![put("a/1", "one"), put("a/2", "two")], vec![put("b", "bee")]]);
        ledger.next_block(&[vec![put("a/1", "one again")]]);
        ledger.next_block(&[vec![Op::Delete("a/2".into()), put("c", "sea"), put("d", "dee")]]);
        ledger.next_block(&[vec![Op::Put("e".into(), "short-lived".into(), Some(1_005 * SECOND))]]);
        ledger.next_block(&[vec![put("a/1", "one at last"), Op::Erase("c".into(), 1)]]);
        ledger.next_block(&[vec![Op::Erase("a/1".into(), 1)], vec![put("a/2", "two is back")]]);
        ledger
    }

    /// Commits a block at this time, or at that of the last one if it is later. Operations that a server would reject
    /// are left out.
    pub fn block(&mut self, time: u64, transactions: &[Vec<Op>]) {
        let time = time.max(self.last_time());
        let first_index = self.size();
        for operations in transactions {
            let request = (self.requests + 1).to_be_bytes();
            self.transaction(time, &request, time + 60 * SECOND, operations);
        }
        self.end_block(time, first_index);
    }

    /// Commits a block one second after the last.
    pub fn next_block(&mut self, transactions: &[Vec<Op>]) {
        self.block(self.last_time() + SECOND, transactions);
    }

    /// Commits one request in a block of its own, one second after the last. Gives its log index.
    pub fn commit(&mut self, idempotency_key: &[u8], not_after: u64, operations: &[Op]) -> u64 {
        let (time, index) = (self.last_time() + SECOND, self.size());
        self.transaction(time, idempotency_key, not_after, operations);
        self.end_block(time, index);
        index
    }

    fn last_time(&self) -> u64 {
        self.times.last().copied().unwrap_or_default()
    }

    fn end_block(&mut self, time: u64, first_index: u64) {
        let tx_count = u32::try_from(self.size() - first_index).unwrap();
        let commit = self.commit_leaf(time, first_index, tx_count);
        self.append(time, commit.encode().to_vec());
        self.cosign_seconds = self.cosign_seconds.max(time / SECOND);
    }

    fn commit_leaf(&self, time: u64, first_index: u64, tx_count: u32) -> CommitLeaf {
        CommitLeaf {
            time: Micros::new(time),
            first_index: LogIndex::new(first_index),
            tx_count,
            state_root: self.state.root(),
            epoch: Epoch::new(1),
        }
    }

    fn transaction(&mut self, time: u64, idempotency_key: &[u8], not_after: u64, operations: &[Op]) {
        let index = self.size();
        let author = self.author.as_bytes();
        // `TransactionMeta { author }`
        let meta = [&[0x0a, u8::try_from(author.len()).unwrap()], author].concat();
        let meta = Meta { salt: [7; 16], bytes: meta };
        let mut stored = Stored { operations: Vec::new(), contents: Vec::new(), meta };
        for op in operations {
            if stored.operations.iter().all(|other| other.key != op.key()) {
                self.operation(index, op, &mut stored);
            }
        }
        if stored.operations.is_empty() {
            return;
        }
        self.requests += 1;
        let leaf = TransactionLeaf {
            time: Micros::new(time),
            not_after: Micros::new(not_after),
            op_count: u32::try_from(stored.operations.len()).unwrap(),
            ops_root: ops_root(stored.operations.iter().map(Operation::encode)),
            request_id: request_id(self.author, idempotency_key).unwrap(),
            meta_digest: meta_digest(&stored.meta.salt, &stored.meta.bytes),
        };
        self.append(time, leaf.encode().to_vec());
        self.transactions.insert(index, stored);
    }

    /// Adds one operation to a transaction, unless a server would reject it.
    fn operation(&mut self, index: u64, op: &Op, stored: &mut Stored) {
        let last = self.records(op.key()).last();
        let next = Operation {
            kind: OpKind::Put,
            revision: last.map_or(Revision::FIRST, |last| last.operation.revision.next().unwrap()),
            prev_index: last.map(|last| LogIndex::new(last.index)),
            expires_at: None,
            value_len: 0,
            value_digest: Hash::ZERO,
            key: op.key().to_vec(),
        };
        let (operation, contents) = match op {
            Op::Put(_, value, expires_at) => {
                let mut salt = [0; 16];
                salt[..8].copy_from_slice(&index.to_be_bytes());
                salt[8..].copy_from_slice(&(stored.operations.len() as u64).to_be_bytes());
                let contents = Contents { salt, attributes: b"text".to_vec(), value: value.clone() };
                (writes(next, &contents, *expires_at), Some(contents))
            }
            Op::PutContents(_, contents, expires_at) => {
                (writes(next, contents, *expires_at), Some(contents.clone()))
            }
            Op::Delete(_) if last.is_none_or(|last| last.operation.kind == OpKind::Delete) => return,
            Op::Delete(_) => (Operation { kind: OpKind::Delete, ..next }, None),
            Op::Erase(key, revision) => {
                let Some(written) = self.erase(key, *revision, index) else { return };
                let (revision, prev_index) = (Revision::new(*revision), Some(LogIndex::new(written)));
                (Operation { kind: OpKind::Erase, revision, prev_index, ..next }, None)
            }
        };
        if operation.kind.is_write() {
            self.record(index, operation.clone(), contents.clone());
        }
        stored.operations.push(operation);
        stored.contents.push(contents);
    }

    fn record(&mut self, index: u64, operation: Operation, contents: Option<Contents>) {
        self.state.insert(LogIndex::new(index), operation.encode()).unwrap();
        let writes = self.records.entry(operation.key.clone()).or_default();
        writes.push(Record { index, operation, contents, erased_at: None });
    }

    /// Forgets the value of a revision. Gives the log index at which it was written; `None` if there is no value.
    fn erase(&mut self, key: &[u8], revision: u64, at: u64) -> Option<u64> {
        let mut writes = self.records.get_mut(key)?.iter_mut();
        let record = writes.find(|record| record.operation.revision.get() == revision)?;
        record.contents.take()?;
        record.erased_at = Some(at);
        let stored = self.transactions.get_mut(&record.index).unwrap();
        let place = stored.operations.iter().position(|operation| operation.key == key).unwrap();
        stored.contents[place] = None;
        Some(record.index)
    }

    /// Appends a transaction that was executed elsewhere, and applies its operations.
    pub fn import_transaction(&mut self, time: u64, leaf: Vec<u8>, stored: Stored) {
        let index = self.size();
        self.append(time, leaf);
        self.transactions.insert(index, stored.clone());
        for (operation, contents) in stored.operations.into_iter().zip(stored.contents) {
            if operation.kind.is_write() {
                self.record(index, operation, contents);
            } else {
                self.erase(&operation.key, operation.revision.get(), index);
            }
        }
    }

    /// Appends the commit leaf of a block that was executed elsewhere.
    pub fn import_commit(&mut self, time: u64, leaf: Vec<u8>) {
        self.append(time, leaf);
    }

    /// A block with one transaction of these encoded operations, whatever they say. The state stays as it is.
    pub fn raw_transaction(&mut self, operations: &[Vec<u8>]) -> u64 {
        let (time, first_index) = (self.last_time(), self.size());
        let leaf = TransactionLeaf {
            time: Micros::new(time),
            not_after: Micros::new(time),
            op_count: u32::try_from(operations.len()).unwrap(),
            ops_root: ops_root(operations),
            request_id: Hash::ZERO,
            meta_digest: Hash::ZERO,
        };
        let known = operations.iter().filter_map(|operation| Operation::decode(operation).ok());
        let contents = vec![None; operations.len()];
        let stored = Stored { operations: known.collect(), contents, meta: Meta::default() };
        self.append(time, leaf.encode().to_vec());
        self.transactions.insert(first_index, stored);
        self.end_block(time, first_index);
        first_index
    }

    /// A commit leaf of a block that is said to begin at this index.
    pub fn raw_commit(&mut self, first_index: u64) {
        let time = self.last_time();
        let commit = self.commit_leaf(time, first_index, 0);
        self.append(time, commit.encode().to_vec());
    }

    fn append(&mut self, time: u64, leaf: Vec<u8>) {
        self.tree.append(&leaf);
        self.leaves.push(leaf);
        self.times.push(time);
    }

    pub fn size(&self) -> u64 {
        self.leaves.len() as u64
    }

    pub fn last_index(&self) -> u64 {
        self.size() - 1
    }

    pub fn head(&self) -> Checkpoint {
        self.checkpoint(self.size())
    }

    /// The checkpoint of an earlier size.
    pub fn checkpoint(&self, size: u64) -> Checkpoint {
        let size = TreeSize::new(size);
        Checkpoint { origin: self.origin.clone(), size, root: root_at(&self.tree, size).unwrap() }
    }

    /// The head, signed by the log and all three nodes.
    pub fn note(&self) -> SignedNote {
        self.note_by(&[0, 1, 2])
    }

    /// The head, signed by the log and these nodes.
    pub fn note_by(&self, nodes: &[usize]) -> SignedNote {
        self.sign(&self.head(), nodes, self.cosign_seconds)
    }

    /// A checkpoint signed by the log and these nodes.
    pub fn sign(&self, checkpoint: &Checkpoint, nodes: &[usize], time: u64) -> SignedNote {
        let mut note = SignedNote::new(checkpoint.clone());
        note.add(self.log_key.sign(checkpoint));
        for node in nodes {
            note.add(self.nodes[*node].cosign(checkpoint, time).unwrap().to_line());
        }
        note
    }

    pub fn node_keys(&self) -> Vec<VerifierKey> {
        self.nodes.iter().map(|node| node.verifier().clone()).collect()
    }

    /// The log, and a majority of its nodes.
    pub fn policy(&self) -> Policy {
        Policy::majority(self.log_key.verifier(), &self.node_keys()).unwrap()
    }

    /// A policy that asks for every key, so that a spoilt signature never goes unnoticed.
    pub fn strict_policy(&self) -> Policy {
        Policy::k_of_n(self.log_key.verifier(), &self.node_keys(), 3).unwrap()
    }

    pub fn certified(&self) -> CertifiedCheckpoint {
        self.policy().certify(self.note()).unwrap()
    }

    /// All writes of a key.
    pub fn records(&self, key: &[u8]) -> &[Record] {
        self.records.get(key).map_or(&[], Vec::as_slice)
    }

    /// The newest write of a key at or before a log index.
    pub fn as_of(&self, key: &[u8], index: u64) -> Option<&Record> {
        self.records(key).iter().rfind(|record| record.index <= index)
    }
}

/// The put of these contents.
fn writes(next: Operation, contents: &Contents, expires_at: Option<u64>) -> Operation {
    Operation {
        expires_at: expires_at.map(Micros::new),
        value_len: u32::try_from(contents.value.len()).unwrap(),
        value_digest: contents.digest(),
        ..next
    }
}
