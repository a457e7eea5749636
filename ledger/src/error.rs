//! Faults: why a block could not be applied, or a state tree not be read.
//!
//! None of these is the outcome of a request. The block was agreed on, so either this machine's data is wrong or the
//! block should never have been accepted: the node stops. What a request is told is a
//! [`Rejection`](crate::outcome::Rejection). `E` is the error of the store that is read.

use quorate_core::{
    entry::EntryError,
    hash::Hash,
    name::{ClusterOrigin, NameError},
    position::{BlockHeight, LogIndex, Revision},
    state_tree::StateLeafError,
};

use crate::view::LedgerId;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError<E> {
    #[error(transparent)]
    Store(E),
    #[error(transparent)]
    StateTree(StateTreeError<E>),
    /// The state tree in memory is not the one that the ledger's head names.
    #[error("ledger {ledger} has the state root {expected}, its tree in memory has {found:?}")]
    WrongStateTree { ledger: LedgerId, expected: Hash, found: Option<Hash> },
    #[error(
        "ledger {ledger}: the store does not know revision {revision} of a key that has later ones ({key:02x?})"
    )]
    LostRevision { ledger: LedgerId, key: Vec<u8>, revision: Revision },
    #[error("the block has height {height}, the last one applied is {last:?}")]
    WrongHeight { height: BlockHeight, last: Option<BlockHeight> },
    /// A document of `_system` is of a kind, or has a field, that this version does not know. A newer version wrote it, so its
    /// effect is unknown here.
    #[error("a document of _system that this version does not know: {0}")]
    Newer(String),
    /// The first block of a cluster does not found it, or a later one tries to.
    #[error("block {height} cannot found a cluster: {problem}")]
    Genesis { height: BlockHeight, problem: GenesisError },
}

/// Why a state tree could not be opened, read or changed. The caller adds what to do about it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StateTreeError<E> {
    #[error(transparent)]
    Source(E),
    /// The store's leaves are not those that the tree was built from.
    #[error("the state leaves of ledger {ledger} from key {} on are damaged: {problem}", hex(first_key))]
    Damaged {
        ledger: LedgerId,
        /// First key of the bucket that has these leaves.
        first_key: Vec<u8>,
        problem: LeafDamage,
    },
    #[error("bucket number {number} (from 0, in key order) of ledger {ledger} is damaged: {problem}")]
    DamagedBucket { ledger: LedgerId, number: usize, problem: String },
    /// The stored buckets do not lead to the state root that the ledger's head names.
    #[error("the stored buckets of ledger {ledger} have the state root {found}, its head has {expected}")]
    WrongRoot { ledger: LedgerId, expected: Hash, found: Hash },
}

/// Why a block cannot bootstrap a cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GenesisError {
    #[error("it exists already: {origin}")]
    Exists { origin: ClusterOrigin },
    #[error("there is none, and the block has no genesis")]
    Missing,
    #[error("the block has requests")]
    HasRequests,
    #[error(transparent)]
    Name(#[from] NameError),
}

/// How the stored leaves of a bucket differ from those that the tree was built from.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LeafDamage {
    #[error(transparent)]
    Leaf(#[from] StateLeafError),
    #[error("the write at {index}: {error}")]
    Invalid { index: LogIndex, error: EntryError },
    #[error("they are not operations in the order of their keys")]
    Unordered,
    #[error("there are {found} leaves, not {len}")]
    Count { found: usize, len: usize },
    #[error("their root is {root}, not {hash}")]
    Root { root: Hash, hash: Hash },
    #[error("the first has another key")]
    FirstKey,
}

impl<E> From<StateTreeError<E>> for ApplyError<E> {
    fn from(error: StateTreeError<E>) -> Self {
        match error {
            StateTreeError::Source(error) => Self::Store(error),
            damaged => Self::StateTree(damaged),
        }
    }
}

fn hex(key: &[u8]) -> String {
    key.iter().map(|byte| format!("{byte:02x}")).collect()
}
