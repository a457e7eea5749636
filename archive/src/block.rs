//! Log entries as blocks, with everything checked that a block proves on its own.
//!
//! A [`Block`] comes only from an archive or an export. Its leaves decode, its operations lead to each leaf's
//! `ops_root`, meta and values match their digests, and the commit leaf is where it says. What depends on
//! earlier blocks (revisions, times, the state root, the log's root) is not checked here.

use bytes::Bytes;
use getter_methods::Getters;
use quorate_core::{
    checker::{self, Rule, check_frame},
    entry::{CommitLeaf, EntryError, Leaf, OpKind, Operation, TransactionLeaf, meta_digest},
    hash::{Hash, leaf_hash},
    position::LogIndex,
};
use quorate_proto::v1::{Content, LogEntry};

/// The leaves that one block added to a ledger.
#[derive(Debug, Clone, Getters)]
pub struct Block {
    transactions: Vec<Transaction>,
    commit: CommitLeaf,
    #[getters(skip)]
    leaf: Bytes,
    /// Hashes of its leaves, the commit leaf's last.
    leaf_hashes: Vec<Hash>,
}

/// A transaction of a block.
#[derive(Debug, Clone, Getters)]
pub struct Transaction {
    #[getters(copy)]
    index: LogIndex,
    #[getters(skip)]
    pub(crate) checked: checker::Transaction,
    entry: LogEntry,
}

impl Block {
    #[must_use]
    pub const fn commit_bytes(&self) -> &Bytes {
        &self.leaf
    }

    /// Log index of its first leaf.
    #[must_use]
    pub const fn first(&self) -> LogIndex {
        self.commit.first_index
    }

    #[must_use]
    pub fn into_parts(self) -> (Vec<Transaction>, CommitLeaf) {
        (self.transactions, self.commit)
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.leaf_hashes.len()
    }

    /// Never true: every block has a commit leaf.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.leaf_hashes.is_empty()
    }
}

impl Transaction {
    #[must_use]
    pub const fn leaf(&self) -> &TransactionLeaf {
        self.checked.leaf()
    }

    #[must_use]
    pub const fn leaf_bytes(&self) -> &Bytes {
        &self.entry.leaf
    }

    #[must_use]
    pub fn operations(&self) -> &[Operation] {
        self.checked.operations()
    }

    #[must_use]
    pub fn operation_bytes(&self) -> &[Bytes] {
        &self.entry.operations
    }

    /// What each operation wrote: `None` for deletes and erases, and for puts whose contents were erased.
    pub fn contents(&self) -> impl Iterator<Item = Option<&Content>> {
        self.entry.contents.iter().map(|content| Some(content).filter(|content| !content.salt.is_empty()))
    }

    /// The bytes of its `TransactionMeta`.
    #[must_use]
    pub const fn meta(&self) -> &Bytes {
        &self.entry.meta
    }

    /// The salt of its meta, 16 bytes.
    #[must_use]
    pub const fn meta_salt(&self) -> &Bytes {
        &self.entry.meta_salt
    }

    /// Its leaf and operations, and the stored entry. A content without a salt in the entry stands for none.
    #[must_use]
    pub fn into_parts(self) -> (checker::Transaction, LogEntry) {
        (self.checked, self.entry)
    }
}

/// Assembles blocks from consecutive entries.
#[derive(Debug, Default)]
pub(crate) struct Blocks {
    next: LogIndex,
    transactions: Vec<Transaction>,
    leaf_hashes: Vec<Hash>,
}

impl Blocks {
    /// Those that begin with this leaf.
    pub(crate) fn after(next: LogIndex) -> Self {
        Self { next, ..Self::default() }
    }

    /// Log index of the next entry.
    pub(crate) const fn next(&self) -> LogIndex {
        self.next
    }

    /// Whether the last entry ended a block.
    pub(crate) fn is_between_blocks(&self) -> bool {
        self.leaf_hashes.is_empty()
    }

    /// Adds the next entry, and gives a block if this entry ends one.
    pub(crate) fn push(&mut self, entry: LogEntry) -> Result<Option<Block>, BlockError> {
        let index = self.next;
        if entry.index != index.get() {
            return Err(BlockError::Index(entry.index));
        }
        self.next = index.next().ok_or(BlockError::LogTooLong)?;
        self.leaf_hashes.push(leaf_hash(&entry.leaf));
        match Leaf::decode(&entry.leaf)? {
            Leaf::Transaction(leaf) => {
                self.transactions.push(transaction(index, leaf, entry)?);
                Ok(None)
            }
            Leaf::Commit(commit) => self.close(index, commit, entry).map(Some),
            Leaf::Opaque(_) => Err(BlockError::UnknownLeaf),
        }
    }

    fn close(&mut self, index: LogIndex, commit: CommitLeaf, entry: LogEntry) -> Result<Block, BlockError> {
        check_commit(&entry)?;
        let transactions = std::mem::take(&mut self.transactions);
        let leaf_hashes = std::mem::take(&mut self.leaf_hashes);
        let first = transactions.first().map_or(index, Transaction::index);
        let checked: Vec<_> = transactions.iter().map(|transaction| &transaction.checked).collect();
        check_frame(first, &checked, &commit).map_err(|violation| violation.rule)?;
        Ok(Block { transactions, commit, leaf: entry.leaf, leaf_hashes })
    }
}

/// Checks an entry without the others of its block.
pub(crate) fn check_entry(entry: &LogEntry) -> Result<(), BlockError> {
    match Leaf::decode(&entry.leaf)? {
        Leaf::Transaction(leaf) => transaction(LogIndex::new(entry.index), leaf, entry.clone()).map(drop),
        Leaf::Commit(_) => check_commit(entry),
        Leaf::Opaque(_) => Err(BlockError::UnknownLeaf),
    }
}

fn check_commit(entry: &LogEntry) -> Result<(), BlockError> {
    let is_bare = entry.operations.is_empty() && entry.contents.is_empty() && entry.meta_salt.is_empty();
    if is_bare { Ok(()) } else { Err(BlockError::CommitWithData) }
}

/// Checks everything that a transaction proves on its own.
fn transaction(index: LogIndex, leaf: TransactionLeaf, entry: LogEntry) -> Result<Transaction, BlockError> {
    let checked = checker::Transaction::open(leaf, &entry.operations)?;
    if entry.contents.len() != entry.operations.len() {
        return Err(BlockError::ContentCount {
            contents: entry.contents.len(),
            operations: entry.operations.len(),
        });
    }
    let salt = entry.meta_salt.as_ref().try_into().map_err(|_| BlockError::MetaSalt)?;
    if meta_digest(&salt, &entry.meta) != checked.leaf().meta_digest {
        return Err(BlockError::MetaDigest);
    }
    for (position, (operation, content)) in checked.operations().iter().zip(&entry.contents).enumerate() {
        check_content(operation, content).map_err(|problem| BlockError::Content(position, problem))?;
    }
    Ok(Transaction { index, checked, entry })
}

fn check_content(operation: &Operation, content: &Content) -> Result<(), ContentError> {
    if content.salt.is_empty() {
        let nothing = content.attributes.is_empty() && content.value.is_empty();
        return if nothing { Ok(()) } else { Err(ContentError::NoSalt) };
    }
    if operation.kind != OpKind::Put {
        return Err(ContentError::NotAPut(operation.kind));
    }
    let salt = content.salt.as_ref().try_into().map_err(|_| ContentError::SaltLength)?;
    if !operation.wrote(&salt, &content.attributes, &content.value) {
        return Err(ContentError::Digest);
    }
    Ok(())
}

/// A log entry is inconsistent with itself or with its block.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BlockError {
    #[error(transparent)]
    Leaf(#[from] EntryError),
    #[error("the entry says that it is leaf {0}")]
    Index(u64),
    #[error("a log does not get that long")]
    LogTooLong,
    #[error("a leaf of a kind that this version does not know: use a newer one")]
    UnknownLeaf,
    #[error("a commit leaf with operations, contents or meta")]
    CommitWithData,
    #[error(transparent)]
    Rule(#[from] Rule),
    #[error("the meta has no salt of 16 bytes")]
    MetaSalt,
    #[error("the meta does not open the leaf's meta_digest")]
    MetaDigest,
    #[error("contents of {contents} for {operations} operations")]
    ContentCount { contents: usize, operations: usize },
    #[error("operation {0}: {1}")]
    Content(usize, ContentError),
}

/// The stored contents do not belong to their operation.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ContentError {
    #[error("contents without a salt")]
    NoSalt,
    #[error("a salt that has not 16 bytes")]
    SaltLength,
    #[error("the contents do not open the operation's value_digest")]
    Digest,
    #[error("contents of a {0}")]
    NotAPut(OpKind),
}
