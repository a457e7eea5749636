//! Entries of the log: leaves with their operations and contents, and transactions with the operations they show.

use bytes::Bytes;
use quorate_core::answer::{Contents, Meta, RevealedOperation, TransactionProof};
use quorate_core::position::LogIndex;

use super::fixed::owned;
use super::{WireError, WireProblem, decoded, path_from_wire, path_to_wire, salt_from_wire};
use crate::v1;

/// A leaf of the log with what belongs to it. Nothing is verified.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EntryParts {
    /// Position of the leaf.
    pub index: LogIndex,
    /// Bytes of the leaf.
    pub leaf: Vec<u8>,
    /// Of a transaction: its encoded operations, in order.
    pub operations: Vec<Vec<u8>>,
    /// Empty, or one per operation: what it wrote, `None` for deletes, erases and erased values.
    pub contents: Vec<Option<Contents>>,
    /// Of a transaction: its meta, if it was asked for.
    pub meta: Option<Meta>,
}

impl From<EntryParts> for v1::LogEntry {
    fn from(parts: EntryParts) -> Self {
        let (meta, meta_salt) = meta_to_wire(parts.meta);
        Self {
            index: parts.index.get(),
            leaf: parts.leaf.into(),
            operations: parts.operations.into_iter().map(Into::into).collect(),
            contents: parts
                .contents
                .into_iter()
                .map(|item| item.map_or_else(Default::default, Into::into))
                .collect(),
            meta,
            meta_salt,
            // On request, see `decode_entry`.
            decoded: Vec::new(),
            time: 0,
        }
    }
}

impl TryFrom<v1::LogEntry> for EntryParts {
    type Error = WireError;

    fn try_from(entry: v1::LogEntry) -> Result<Self, WireError> {
        if entry.leaf.is_empty() {
            return Err(WireError::new("leaf", WireProblem::Missing));
        }
        let (wanted, got) = (entry.operations.len(), entry.contents.len());
        if got != 0 && got != wanted {
            return Err(WireError::new("contents", WireProblem::Count { wanted, got }));
        }
        let contents = entry.contents.into_iter().enumerate().map(|(place, content)| {
            content_or_none(content).map_err(|error| error.within(format_args!("contents[{place}]")))
        });
        Ok(Self {
            index: LogIndex::new(entry.index),
            contents: contents.collect::<Result<_, _>>()?,
            meta: meta_from_wire(entry.meta, &entry.meta_salt)?,
            leaf: owned(entry.leaf),
            operations: entry.operations.into_iter().map(owned).collect(),
        })
    }
}

/// A list cannot omit an element, so a content without a salt stands for none.
fn content_or_none(content: v1::Content) -> Result<Option<Contents>, WireError> {
    if !content.salt.is_empty() {
        return content.try_into().map(Some);
    }
    let field = if content.value.is_empty() { "attributes" } else { "value" };
    match content.value.is_empty() && content.attributes.is_empty() {
        true => Ok(None),
        false => Err(WireError::new(field, WireProblem::Alone { without: "salt" })),
    }
}

impl From<Contents> for v1::Content {
    fn from(contents: Contents) -> Self {
        Self {
            salt: Bytes::copy_from_slice(&contents.salt),
            attributes: contents.attributes.into(),
            value: contents.value.into(),
        }
    }
}

impl TryFrom<v1::Content> for Contents {
    type Error = WireError;

    fn try_from(content: v1::Content) -> Result<Self, WireError> {
        Ok(Self {
            salt: salt_from_wire("salt", &content.salt)?,
            attributes: owned(content.attributes),
            value: owned(content.value),
        })
    }
}

impl From<RevealedOperation> for v1::RevealedOperation {
    fn from(revealed: RevealedOperation) -> Self {
        let operation = Bytes::from(revealed.operation);
        Self {
            decoded: Some(decoded::operation(&operation)),
            operation,
            position: revealed.position,
            path: path_to_wire(&revealed.path),
            content: revealed.contents.map(Into::into),
        }
    }
}

impl TryFrom<v1::RevealedOperation> for RevealedOperation {
    type Error = WireError;

    fn try_from(revealed: v1::RevealedOperation) -> Result<Self, WireError> {
        Ok(Self {
            path: path_from_wire("path", &revealed.path)?,
            contents: optional("content", revealed.content)?,
            operation: owned(revealed.operation),
            position: revealed.position,
        })
    }
}

impl From<TransactionProof> for v1::Transaction {
    fn from(proof: TransactionProof) -> Self {
        let (meta, meta_salt) = meta_to_wire(proof.meta);
        Self {
            index: proof.index.get(),
            time: decoded::time(&proof.leaf),
            leaf: proof.leaf.into(),
            path: path_to_wire(&proof.path),
            operations: proof.operations.into_iter().map(Into::into).collect(),
            meta,
            meta_salt,
        }
    }
}

impl TryFrom<v1::Transaction> for TransactionProof {
    type Error = WireError;

    fn try_from(transaction: v1::Transaction) -> Result<Self, WireError> {
        let meta = meta_from_wire(transaction.meta, &transaction.meta_salt)?;
        let revealed = transaction.operations.into_iter().enumerate().map(|(place, operation)| {
            operation.try_into().map_err(|error: WireError| error.within(format_args!("operations[{place}]")))
        });
        Ok(Self {
            index: LogIndex::new(transaction.index),
            operations: revealed.collect::<Result<_, _>>()?,
            leaf: owned(transaction.leaf),
            path: path_from_wire("path", &transaction.path)?,
            meta,
        })
    }
}

/// Meta and its salt. The salt tells that there is a meta, because the meta itself may be empty.
fn meta_to_wire(meta: Option<Meta>) -> (Bytes, Bytes) {
    meta.map_or_else(Default::default, |meta| (meta.bytes.into(), Bytes::copy_from_slice(&meta.salt)))
}

fn meta_from_wire(meta: Bytes, salt: &[u8]) -> Result<Option<Meta>, WireError> {
    match (salt.is_empty(), meta.is_empty()) {
        (true, true) => Ok(None),
        (true, false) => Err(WireError::new("meta", WireProblem::Alone { without: "meta_salt" })),
        (false, _) => Ok(Some(Meta { salt: salt_from_wire("meta_salt", salt)?, bytes: owned(meta) })),
    }
}

/// An optional part. The path of an error begins with the field that holds it.
pub(super) fn optional<W, C>(field: &'static str, message: Option<W>) -> Result<Option<C>, WireError>
where
    C: TryFrom<W, Error = WireError>,
{
    message.map(|message| C::try_from(message).map_err(|error| error.within(field))).transpose()
}
