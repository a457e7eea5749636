//! Checkpoints, keys and operations, as the JSON reports of all libraries write them. [`quorate_core::report`] has their other conventions.

use quorate_base::time::{rfc3339, rfc3339_secs};
use quorate_core::answer::{Absent, Contents, IncludedOperation, Reading};
use quorate_core::entry::{OpKind, Operation as CoreOperation};
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::{LogIndex, Micros};
use quorate_core::report::Bytes;
use serde::{Serialize, Serializer};

use crate::values::{Entry, HistoryEntry, KeyState, OperationRecord, Read, Value};

/// The certified checkpoint behind a result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Checkpoint {
    /// The name of the log.
    pub origin: String,
    /// Its size, in decimal.
    pub size: String,
    /// Its root hash, in hex.
    pub log_root: String,
    /// Who has signed it.
    pub cosigners: Vec<Cosignature>,
}

/// One signature of a [`Checkpoint`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Cosignature {
    /// The name of the key.
    pub name: String,
    /// When it was made, in RFC 3339.
    pub time: String,
}

impl Checkpoint {
    /// Describes a checkpoint.
    pub fn of(certified: &CertifiedCheckpoint) -> Self {
        let checkpoint = certified.checkpoint();
        let cosigners = certified.cosigners().map(|(key, secs)| (key.name(), secs));
        let cosigners = cosigners.chain(certified.other_cosigners().map(|(key, secs)| (key.name(), secs)));
        let cosigner =
            |(name, secs): (&str, u64)| Cosignature { name: name.to_owned(), time: rfc3339_secs(secs) };
        Self {
            origin: checkpoint.origin.clone(),
            size: checkpoint.size.to_string(),
            log_root: checkpoint.root.to_string(),
            cosigners: cosigners.map(cosigner).collect(),
        }
    }
}

/// For `serialize_with`: writes a [`Checkpoint`].
pub fn as_checkpoint<S: Serializer>(
    certified: &CertifiedCheckpoint,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    Checkpoint::of(certified).serialize(serializer)
}

/// For `serialize_with`: writes a time in RFC 3339, or `None` as `null`.
pub fn as_time<S: Serializer>(
    time: &(impl Copy + Into<Option<Micros>>),
    serializer: S,
) -> Result<S::Ok, S::Error> {
    (*time).into().map(rfc3339).serialize(serializer)
}

/// A free attribute of a value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Attribute {
    pub name: String,
    pub value: String,
}

/// What a key holds or held: the body of `value`, and the items of `scan`, `history`, `receipt` and `inspection`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Item {
    pub key: Bytes,
    /// Of what a key holds: `present`, `never_written`, `deleted`, `expired` or `erased`. Of a write in its history:
    /// `written`, `deleted` or `erased`.
    pub state: &'static str,
    pub value: Option<Bytes>,
    pub content_type: Option<String>,
    pub attributes: Vec<Attribute>,
    pub index: Option<String>,
    pub revision: Option<String>,
    pub time: Option<String>,
    pub expires_at: Option<String>,
}

impl Item {
    fn new(key: &[u8], state: &'static str, value: Option<&Value>) -> Self {
        let described = value.and_then(Value::described).map(|described| described.attributes);
        let attributes = described.unwrap_or_default().into_iter();
        Self {
            key: Bytes::of(key),
            state,
            value: value.map(|value| Bytes::of(&value.value)),
            content_type: value.and_then(Value::content_type),
            attributes: attributes.map(|one| Attribute { name: one.name, value: one.value }).collect(),
            index: None,
            revision: None,
            time: None,
            expires_at: None,
        }
    }

    fn written(mut self, index: impl ToString, revision: impl ToString, expires_at: Option<Micros>) -> Self {
        self.index = Some(index.to_string());
        self.revision = Some(revision.to_string());
        self.expires_at = expires_at.map(rfc3339);
        self
    }

    /// What `get` found.
    pub fn of_read(key: &[u8], read: &Read<Option<Value>>) -> Self {
        let item = Self::new(key, state_word(read.state), read.value.as_ref());
        match &read.written {
            Some(written) => item.written(written.index, written.revision, written.expires_at),
            None => item,
        }
    }

    /// A key of a scan.
    pub fn of_entry(entry: &Entry) -> Self {
        let item = Self::new(&entry.key, state_word(entry.state), entry.value.as_ref());
        match &entry.written {
            Some(written) => item.written(written.index, written.revision, written.expires_at),
            None => item,
        }
    }

    /// A write in a key's history.
    pub fn of_history(key: &[u8], entry: &HistoryEntry) -> Self {
        let state = match (entry.kind, entry.erased_at) {
            (OpKind::Put, None) => "written",
            (OpKind::Put, Some(_)) => "erased",
            (OpKind::Delete | OpKind::Erase, _) => "deleted",
        };
        let item = Self::new(key, state, entry.value.as_ref());
        let item = item.written(entry.index, entry.revision, entry.expires_at);
        Self { time: entry.time.map(rfc3339), ..item }
    }

    /// An operation that the receipt of a transaction shows.
    pub fn of_included(index: LogIndex, at: Micros, shown: &IncludedOperation) -> Self {
        let operation = shown.operation();
        let state = match (operation.kind, shown.contents()) {
            (OpKind::Put, Some(_)) => "written",
            (OpKind::Put, None) => "not_shown",
            (OpKind::Delete, _) => "deleted",
            (OpKind::Erase, _) => "erased",
        };
        let value = shown.contents().map(|contents| value_of(index, operation, contents));
        let item = Self::new(&operation.key, state, value.as_ref());
        let item = item.written(index, operation.revision, operation.expires_at);
        Self { time: Some(rfc3339(at)), ..item }
    }

    /// What a receipt of state says about a key.
    pub fn of_reading(reading: &Reading) -> Self {
        let state = match reading {
            Reading::Value(_) => "present",
            Reading::Absent(Absent::NeverWritten { .. }) => "never_written",
            Reading::Absent(Absent::Deleted(_)) => "deleted",
            Reading::Absent(Absent::Expired(_)) => "expired",
            Reading::Erased(_) => "erased",
        };
        let value = reading.value().map(|value| {
            let write = value.write();
            value_of(write.index(), write.operation(), value.contents())
        });
        let item = Self::new(reading.key(), state, value.as_ref());
        match reading.write() {
            Some(write) => {
                item.written(write.index(), write.operation().revision, write.operation().expires_at)
            }
            None => item,
        }
    }
}

/// A value with the operation that wrote it, in the type that knows its attributes.
fn value_of(index: LogIndex, operation: &CoreOperation, contents: &Contents) -> Value {
    Value {
        value: contents.value.clone().into(),
        attributes: contents.attributes.clone().into(),
        index,
        revision: operation.revision,
        expires_at: operation.expires_at,
    }
}

/// The state of a key in one word.
pub const fn state_word(state: KeyState) -> &'static str {
    match state {
        KeyState::Present => "present",
        KeyState::NeverWritten => "never_written",
        KeyState::Deleted => "deleted",
        KeyState::Expired => "expired",
        KeyState::Erased { .. } => "erased",
    }
}

/// The kind of an operation in one word.
pub const fn operation_word(kind: OpKind) -> &'static str {
    match kind {
        OpKind::Put => "put",
        OpKind::Delete => "delete",
        OpKind::Erase => "erase",
    }
}

/// An operation of a transaction, for `tx` and `watch`.
#[derive(Debug, Clone, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Operation {
    /// `put`, `delete` or `erase`.
    pub operation: &'static str,
    pub key: Bytes,
    pub revision: String,
    pub previous_index: Option<String>,
    pub expires_at: Option<String>,
    pub value_length: Option<String>,
    pub value_digest: Option<String>,
    pub value: Option<Bytes>,
}

impl Operation {
    /// Describes an operation.
    pub fn of(operation: &OperationRecord) -> Self {
        let is_put = operation.kind == OpKind::Put;
        Self {
            operation: operation_word(operation.kind),
            key: Bytes::of(&operation.key),
            revision: operation.revision.to_string(),
            previous_index: operation.prev_index.map(|index| index.to_string()),
            expires_at: operation.expires_at.map(rfc3339),
            value_length: is_put.then(|| operation.value_len.to_string()),
            value_digest: is_put.then(|| operation.value_digest.to_string()),
            value: operation.value.as_ref().map(|value| Bytes::of(&value.value)),
        }
    }
}
