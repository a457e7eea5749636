//! A transaction with its author, and the signature that its metadata holds. Pure.

use prost::Message;
use quorate_client::LogLeaf;
use quorate_core::answer::Meta;
use quorate_core::authorship::{RequestSignature, SignatureError, SignedMeta, Signer};
use quorate_core::entry::{EntryError, Leaf, Operation, TransactionLeaf, meta_digest, ops_root};
use quorate_core::mark::Stamp;
use quorate_core::name::LedgerName;

/// A transaction does not match its leaf, or its signature is invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("a replica withheld or changed who its author is")]
    Meta,
    #[error("its operations do not lead to its ops_root")]
    OpsRoot,
    #[error(transparent)]
    Operation(#[from] EntryError),
    #[error(transparent)]
    Signature(#[from] SignatureError),
}

/// The fields of a [`SignedMeta`] that count in every cluster. Until a cluster has signed writes, replicas ignore the others.
#[derive(Clone, PartialEq, Eq, Message)]
struct AuthorMeta {
    #[prost(string, tag = "1")]
    author: String,
    #[prost(message, optional, tag = "2")]
    signature: Option<RequestSignature>,
}

/// A transaction whose operations and metadata match its leaf.
pub(crate) struct AuthoredTransaction<'a> {
    pub(crate) leaf: TransactionLeaf,
    pub(crate) operations: Vec<Operation>,
    pub(crate) author: String,
    /// The verified signature of a signing key. Whether other signatures count depends on the cluster's state.
    pub(crate) signer: Option<Signer>,
    pub(crate) stamp: Option<Stamp>,
    pub(crate) meta: &'a [u8],
}

impl<'a> AuthoredTransaction<'a> {
    /// Returns `None` if a proven leaf is not a transaction.
    pub(crate) fn read(
        ledger: &LedgerName,
        entry: &LogLeaf,
        meta: Option<&'a Meta>,
    ) -> Result<Option<Self>, ReadError> {
        // Leaves that cannot be read are found by the audit of the log.
        let Ok(Leaf::Transaction(leaf)) = Leaf::decode(&entry.leaf) else { return Ok(None) };
        let meta = meta.filter(|meta| meta_digest(&meta.salt, &meta.bytes) == leaf.meta_digest);
        let Meta { salt, bytes } = meta.ok_or(ReadError::Meta)?;
        let AuthorMeta { author, signature } =
            AuthorMeta::decode(&**bytes).map_err(|_| SignatureError::Malformed("meta"))?;
        if ops_root(&entry.operations) != leaf.ops_root {
            return Err(ReadError::OpsRoot);
        }
        let operations = entry.operations.iter().map(|bytes| Operation::decode(bytes));
        let operations = operations.collect::<Result<Vec<_>, _>>()?;
        let signed = SignedMeta { author, signature, ..SignedMeta::default() };
        let signer = signed.signer(ledger, &leaf, (0..).zip(&operations))?;
        Ok(Some(Self {
            leaf,
            operations,
            author: signed.author,
            signer,
            stamp: Stamp::of(salt),
            meta: bytes,
        }))
    }

    /// The time of its block, in microseconds since the Unix epoch.
    pub(crate) const fn time(&self) -> u64 {
        self.leaf.time.get()
    }

    /// The author's name, for a message.
    pub(crate) fn shown_author(&self) -> String {
        self.author.escape_debug().to_string()
    }
}
