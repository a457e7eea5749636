//! Verifies the log itself, leaf by leaf, against a certified root.

use std::sync::Arc;

use quorate_core::answer::{AnswerError, Contents};
use quorate_core::entry::{EntryError, Leaf, Operation, TransactionLeaf, meta_digest, ops_root};
use quorate_core::hash::{Hash, leaf_hash};
use quorate_core::mark::Authority;
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::proof::{ProofError, consistency, inclusion};
use quorate_core::tree::{Frontier, FrontierError};
use quorate_proto::convert::{EntryParts, LeafAt};

use crate::error::Distrust;
use crate::values::{CommitRecord, LogRecord, OperationRecord, TransactionRecord, Value, author_from_meta};

/// Verifies consecutive leaves by rebuilding the tree of the log.
///
/// It holds leaves back until [`LeafCheck::prove`] has shown that the rebuilt tree is a prefix of the certified
/// one. So nothing unproven is ever returned.
#[derive(Debug)]
pub struct LeafCheck {
    certified: Arc<CertifiedCheckpoint>,
    tree: Frontier,
    first: LogIndex,
    unproven: Vec<EntryParts>,
}

impl LeafCheck {
    /// Starts at the first leaf of the log.
    pub fn from_start(certified: Arc<CertifiedCheckpoint>) -> Self {
        Self { certified, tree: Frontier::new(), first: LogIndex::default(), unproven: Vec::new() }
    }

    /// Starts at a later leaf. `first` is that leaf as the last one of a tree: then its inclusion path is the right
    /// edge of the tree before it. `path` proves that the tree that ends with it is a prefix of the certified one.
    pub fn from_leaf(
        certified: Arc<CertifiedCheckpoint>,
        first: &LeafAt,
        path: &[Hash],
    ) -> Result<Self, Distrust> {
        let (index, size) = (first.index, first.size);
        if index.size_through() != Some(size) {
            return Err(Distrust::NotAsked { what: "the proof of another leaf" });
        }
        let hash = leaf_hash(&first.proof.leaf);
        let root = inclusion::root_from_path(&hash, index, size, &first.proof.path)?;
        let tree = certified.checkpoint();
        consistency::verify(size, &root, tree.size, &tree.root, path)?;
        let peaks = first.proof.path.iter().rev().copied().collect();
        let before = TreeSize::new(index.get());
        let tree = Frontier::from_parts(before, peaks)
            .map_err(|_| Distrust::Missing { part: "hashes of the right edge of the tree" })?;
        Ok(Self { certified, tree, first: index, unproven: Vec::new() })
    }

    /// Starts at a later leaf with the peaks of the tree before it. [`LeafCheck::prove`] verifies them, even without
    /// any leaves.
    pub fn from_edge(
        certified: Arc<CertifiedCheckpoint>,
        first: LogIndex,
        peaks: Vec<Hash>,
    ) -> Result<Self, Distrust> {
        let tree = Frontier::from_parts(TreeSize::new(first.get()), peaks)
            .map_err(|_| Distrust::Missing { part: "hashes of the right edge of the tree" })?;
        Ok(Self { certified, tree, first, unproven: Vec::new() })
    }

    /// Continues under another certified checkpoint. Nothing is proven under it yet.
    pub fn continue_under(&mut self, certified: Arc<CertifiedCheckpoint>) {
        self.certified = certified;
    }

    /// The size of the rebuilt tree.
    pub const fn size(&self) -> TreeSize {
        self.tree.size()
    }

    /// The size of the certified tree.
    pub fn goal(&self) -> TreeSize {
        self.certified.checkpoint().size
    }

    /// Adds the next leaf.
    pub fn push(&mut self, entry: EntryParts) -> Result<(), Distrust> {
        if entry.index != self.tree.size().next_index() {
            return Err(Distrust::NotAsked { what: "a leaf that is out of order" });
        }
        self.tree.push(leaf_hash(&entry.leaf));
        self.unproven.push(entry);
        Ok(())
    }

    /// Whether the rebuilt tree is as large as the certified one, so that no path is needed.
    pub fn is_at_goal(&self) -> bool {
        self.size() == self.goal()
    }

    /// Proves that all leaves so far are in the log. The path is from [`LeafCheck::size`] to [`LeafCheck::goal`].
    /// Returns the leaves that were added since the last proof.
    pub fn prove(&mut self, path: &[Hash]) -> Result<Vec<ProvenLeaf>, Distrust> {
        let (tree, root) = (self.certified.checkpoint(), self.tree.root());
        match consistency::verify(self.size(), &root, tree.size, &tree.root, path) {
            Ok(()) => Ok(std::mem::take(&mut self.unproven).into_iter().map(ProvenLeaf).collect()),
            Err(ProofError::WrongRoot { expected, computed, .. }) => {
                Err(Distrust::WrongLeaves { first: self.first, expected, computed })
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// The right edge of the log before a leaf, taken from the leaf's inclusion path in a tree of `size` leaves. The caller must have
/// verified that path.
///
/// # Errors
/// [`FrontierError`] if the path is too short.
pub fn edge_before(index: LogIndex, size: TreeSize, path: &[Hash]) -> Result<Frontier, FrontierError> {
    // The edge consists of the siblings on the left. A node that is the last of its level may have no sibling.
    let (mut node, mut last) = (index.get(), size.get().saturating_sub(1));
    let (mut siblings, mut peaks) = (path.iter(), Vec::new());
    while node > 0 {
        if node % 2 == 1 {
            peaks.extend(siblings.next().copied());
        } else if node < last {
            siblings.next();
        }
        (node, last) = (node / 2, last / 2);
    }
    peaks.reverse();
    Frontier::from_parts(TreeSize::new(index.get()), peaks)
}

/// A leaf that [`LeafCheck::prove`] has proven to be in the log.
#[derive(Debug, Clone)]
pub struct ProvenLeaf(EntryParts);

impl ProvenLeaf {
    /// Returns the leaf as it was received. Its operations, contents and metadata are not verified.
    pub fn into_parts(self) -> EntryParts {
        self.0
    }

    /// Decodes the leaf, and verifies everything that was sent with it.
    pub fn into_record(self) -> Result<LogRecord, Distrust> {
        let Self(entry) = self;
        let index = entry.index;
        match Leaf::decode(&entry.leaf).map_err(AnswerError::from)? {
            Leaf::Transaction(leaf) => transaction(&leaf, entry).map(LogRecord::Transaction),
            Leaf::Commit(leaf) => Ok(LogRecord::Commit(CommitRecord { index, leaf })),
            Leaf::Opaque(_) => Ok(LogRecord::Opaque { index, leaf: entry.leaf.into() }),
        }
    }
}

fn transaction(leaf: &TransactionLeaf, entry: EntryParts) -> Result<TransactionRecord, Distrust> {
    let index = entry.index;
    if ops_root(&entry.operations) != leaf.ops_root {
        return Err(AnswerError::OperationsRoot { index }.into());
    }
    let author = match &entry.meta {
        Some(meta) if meta_digest(&meta.salt, &meta.bytes) != leaf.meta_digest => {
            return Err(AnswerError::WrongMeta { index }.into());
        }
        meta => meta.as_ref().and_then(|meta| author_from_meta(&meta.bytes)),
    };
    let contents = entry.contents.into_iter().chain(std::iter::repeat(None));
    let operations = entry.operations.iter().zip(contents).zip(0..);
    let operations = operations
        .filter_map(|((bytes, contents), position)| operation(index, position, bytes, contents).transpose());
    Ok(TransactionRecord {
        index,
        time: leaf.time,
        not_after: leaf.not_after,
        request_id: leaf.request_id,
        author,
        unmarked_authority: entry.meta.as_ref().map(|meta| Authority::of_unmarked(&meta.salt)),
        op_count: leaf.op_count,
        operations: operations.collect::<Result<_, _>>()?,
    })
}

/// `None` for an operation of a kind that this version does not know.
fn operation(
    index: LogIndex,
    position: u32,
    bytes: &[u8],
    contents: Option<Contents>,
) -> Result<Option<OperationRecord>, Distrust> {
    let operation = match Operation::decode(bytes) {
        Err(EntryError::ReservedKind { .. }) => return Ok(None),
        decoded => decoded.map_err(AnswerError::from)?,
    };
    if contents.as_ref().is_some_and(|contents| !contents.opens(&operation)) {
        let key = operation.key.escape_ascii().to_string();
        return Err(AnswerError::WrongContents { key, index }.into());
    }
    let value = contents.map(|contents| Value::new(index, &operation, contents));
    Ok(Some(OperationRecord::new(position, operation, value)))
}
