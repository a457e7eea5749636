//! Why a response from immudb fails verification. Most messages follow the id of a transaction.

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Flaw {
    #[error("a hash does not have 32 bytes")]
    HashLength,
    #[error("a length is larger than immudb allows")]
    TooLong,
    #[error("its entries do not hash to the root in its header")]
    EntriesRoot,
    #[error("an entry has metadata that its hash does not cover")]
    UnhashedMetadata,
    #[error("its header has a version that this release does not know")]
    UnknownVersion,
    #[error("it does not continue the transaction before it")]
    BrokenChain,
    #[error("it is dated before 1970")]
    NegativeTime,
    #[error("a value is missing, or does not have the hash that its entry names")]
    ValueHash,
    #[error("the server does not send it")]
    NotSent,
    #[error("the server's history ends before it")]
    AfterEnd,
    #[error("it is not in the history of the server's state")]
    NotInState,
    #[error("its proof leads to another state than the server's")]
    OtherState,
    #[error("the server does not sign its state")]
    Unsigned,
    #[error("the server's state is not signed with the given key")]
    WrongSignature,
}
