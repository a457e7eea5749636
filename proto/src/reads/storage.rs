//! What responses are built from.

use quorate_core::{
    answer::{Contents, Direction, KeyRange, Meta},
    hash::Hash,
    position::{LogIndex, Revision, TreeSize, ValuePlace},
    state_tree::{Query, StateLeaf},
};

use crate::convert::EntryParts;

/// One ledger at one size, for the duration of one response. Every log index that is passed in is within that size.
pub trait Storage {
    /// Why a response cannot be built.
    type Error;

    /// The error for a problem that was found while a response was built.
    fn error(&self, problem: ReadProblem) -> Self::Error;

    /// The newest write of a key, which may be a delete.
    fn newest(&self, key: &[u8]) -> Result<Option<Newest>, Self::Error>;

    /// The newest writes of the keys in a range, in this order. The caller takes at most `limit`.
    fn newest_in(
        &self,
        range: &KeyRange,
        direction: Direction,
        limit: usize,
    ) -> Result<impl Iterator<Item = Result<Newest, Self::Error>>, Self::Error>;

    /// A key as of a log index.
    fn as_of(&mut self, key: &[u8], at: LogIndex) -> Result<AsOf, Self::Error>;

    /// The log index at which a revision of a key was written.
    fn revision_index(&mut self, key: &[u8], revision: Revision) -> Result<Option<LogIndex>, Self::Error>;

    /// What the write of `key` at `index` holds. `place` is set if the write came with its position.
    fn held(&mut self, index: LogIndex, key: &[u8], place: Option<ValuePlace>) -> Result<Held, Self::Error>;

    /// Announces calls of [`Storage::held`], for a storage that reads many values faster together.
    fn prefetch(&mut self, _places: Vec<ValuePlace>) -> Result<(), Self::Error> {
        Ok(())
    }

    /// The leaf at `index` and its operations. Contents and meta are not needed.
    fn entry(&mut self, index: LogIndex) -> Result<EntryParts, Self::Error>;

    /// The meta of the transaction at `index`; `None` if it was erased.
    fn meta(&mut self, index: LogIndex) -> Result<Option<Meta>, Self::Error>;

    /// The inclusion path of a leaf under a size.
    fn path(&self, index: LogIndex, size: TreeSize) -> Result<Vec<Hash>, Self::Error>;

    /// The proof of a query against the state root.
    fn state_proof(&self, query: &Query) -> Result<Vec<u8>, Self::Error>;
}

/// The newest write of a key.
#[derive(Debug)]
pub struct Newest {
    /// Its log index and its operation.
    pub write: StateLeaf,
    /// Its position in its transaction, if the storage finds the value faster with it.
    pub position: Option<u16>,
}

/// A key as of a log index.
#[derive(Debug)]
pub struct AsOf {
    /// The newest write at or before that index.
    pub write: Option<StateLeaf>,
    /// The log index of the write after it.
    pub next: Option<LogIndex>,
}

/// What is left of the contents of a write.
#[derive(Debug)]
pub enum Held {
    /// A put with its contents.
    Value(Contents),
    /// A delete.
    Nothing,
    /// A put whose contents were erased by the transaction at this log index.
    Erased(LogIndex),
    /// A put whose erasure the control ledger of its trail records. The client reads the proof there.
    ErasedInTrail,
}

/// Why no response can be built from what a storage returned.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub enum ReadProblem {
    /// The storage contradicts itself.
    #[error("{part} has to be here")]
    Missing {
        /// Where the part belongs.
        index: LogIndex,
        /// What is missing, such as "a transaction".
        part: &'static str,
    },
    /// A page token names a revision that the key does not have.
    #[error("it begins at revision {start}, but this node has only {newest}")]
    BeyondNewest {
        /// The revision in the token.
        start: Revision,
        /// The key's last revision.
        newest: Revision,
    },
}
