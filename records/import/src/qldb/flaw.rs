//! Why a file of an export fails verification. The messages follow the name of the file.

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Flaw {
    #[error("it has disappeared")]
    Disappeared,
    #[error("it has changed since it was checked")]
    Changed,
    #[error("it does not have exactly the blocks that its name says")]
    OtherBlocks,
    #[error("it lists no files")]
    EmptyManifest,
    #[error("a comment in it has no end")]
    OpenComment,
    #[error("a comment in it follows a sign without a space, which QLDB never writes")]
    AmbiguousComment,
    #[error("it is not Ion: an escape in it is no character")]
    InvalidEscape,
    #[error("it is not Ion: no symbol has so high a number")]
    HugeSymbol,
    #[error("its entries and the block before it do not hash to its blockHash")]
    BlockHash,
    #[error("the hash of its revisions is not among its entries")]
    RevisionsHash,
    #[error("its data and metadata do not have the hash of the revision")]
    RevisionHash,
    #[error("it lists {0}, which is missing")]
    MissingFile(String),
    #[error("it is not Ion: {0}")]
    NotIon(String),
    #[error("its values are nested more than {0} deep")]
    TooDeep(usize),
    #[error("it exceeds the limit of {0} {1}")]
    OverLimit(usize, &'static str),
    #[error("{0} is missing or malformed")]
    MalformedField(&'static str),
    #[error("the hash of its {0} is not among its entries")]
    FieldHash(&'static str),
    #[error("{0}")]
    Unhashable(String),
    #[error("it is of the strand {found}, and others are of {expected}: two ledgers are mixed")]
    MixedStrands { found: String, expected: String },
    #[error("another file has another block {0}")]
    ConflictingBlock(u64),
    #[error("the blocks {first} to {last} are missing before it")]
    Gap { first: u64, last: u64 },
    #[error("block {0} does not continue the block before it")]
    BrokenChain(u64),
    #[error("block {0}: {1}")]
    InBlock(u64, Box<Flaw>),
    #[error("document {0}: {1}")]
    InDocument(String, Box<Flaw>),
}
