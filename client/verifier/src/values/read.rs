//! What keys hold: values, and why there is none.

use bytes::Bytes;
use prost::Message as _;
use quorate_core::answer::{Absent, AnswerError, Content, Contents, Reading, TrailErasures};
use quorate_core::entry::{OpKind, Operation};
use quorate_core::hash::Hash;
use quorate_core::mark::Mark;
use quorate_core::position::{LogIndex, Micros, Revision};
use quorate_proto::convert::ItemParts;
use quorate_proto::v1::{self, ValueAttributes};

use super::attribution::Attribution;
use crate::error::Distrust;

/// A value, with the write that set it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Value {
    /// The bytes of the value.
    pub value: Bytes,
    /// The encoded `ValueAttributes` message that was written with it; may be empty. See [`Value::described`].
    pub attributes: Bytes,
    /// The log index of the transaction that wrote it.
    pub index: LogIndex,
    /// The number of writes of the key up to and including this one.
    pub revision: Revision,
    /// When it expires: from then on the key reads as absent.
    pub expires_at: Option<Micros>,
}

/// Whether a key has a value, and why not if it has none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyState {
    /// The key has a value.
    Present,
    /// The key was never written.
    NeverWritten,
    /// The newest write deleted the key.
    Deleted,
    /// The newest write set a value that has expired.
    Expired,
    /// The newest write set a value that was erased later: its bytes are destroyed.
    Erased {
        /// The transaction that erased the value. It is in the trail's control ledger if [`Written::erased_in_trail`] is set.
        at: LogIndex,
    },
}

/// The newest write of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Written {
    /// The log index of the transaction.
    pub index: LogIndex,
    /// The number of writes of the key up to and including this one.
    pub revision: Revision,
    /// The log index of the previous write; `None` for the first.
    pub prev_index: Option<LogIndex>,
    /// When the value expires: from then on the key reads as absent.
    pub expires_at: Option<Micros>,
    /// The length of the value in bytes; 0 for a delete.
    pub value_len: u32,
    /// The digest of the value, its attributes and its salt; zero for a delete.
    pub value_digest: Hash,
    /// Whether the value was erased after its ledger was rotated, so that the trail's control ledger records the erasure.
    pub erased_in_trail: bool,
}

/// A key that a scan found, with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: Bytes,
    /// Its value; `None` if it was erased, or if only keys were requested.
    pub value: Option<Value>,
    /// [`KeyState::Present`] or [`KeyState::Erased`]; others only with the client's `Scan::with_absent`.
    pub state: KeyState,
    /// The newest write of the key.
    pub written: Option<Written>,
}

/// A write in the history of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryEntry {
    /// The log index of the transaction.
    pub index: LogIndex,
    /// The number of the write, from 1.
    pub revision: Revision,
    /// The time of the transaction; `None` if the answer does not include it.
    pub time: Option<Micros>,
    /// Put or delete.
    pub kind: OpKind,
    /// The value of a put, whether or not it has expired; `None` if it was erased.
    pub value: Option<Value>,
    /// The transaction that erased the value.
    pub erased_at: Option<LogIndex>,
    /// Whether that transaction is in the trail's control ledger, because the value was erased after its ledger was rotated.
    pub erased_in_trail: bool,
    /// When the value expires: from then on the key reads as absent.
    pub expires_at: Option<Micros>,
    /// Who wrote it; `None` if the answer does not include that.
    pub attribution: Option<Attribution>,
}

impl Value {
    pub(crate) fn new(index: LogIndex, operation: &Operation, contents: Contents) -> Self {
        Self {
            value: contents.value.into(),
            attributes: contents.attributes.into(),
            index,
            revision: operation.revision,
            expires_at: operation.expires_at,
        }
    }

    /// Whether the put was marked as an [amendment](quorate_core::seal). A key's first write can have the mark too.
    #[must_use]
    pub fn is_amendment(&self) -> bool {
        quorate_core::seal::is_amendment(&self.attributes)
    }

    /// The [mark](quorate_core::mark) of the put. Without one, its transaction decides what authority it has.
    #[must_use]
    pub fn mark(&self) -> Option<Mark> {
        Mark::of(&self.attributes)
    }

    /// Decodes the attributes. `None` if they are empty, or not a `ValueAttributes` message.
    #[must_use]
    pub fn described(&self) -> Option<ValueAttributes> {
        if self.attributes.is_empty() {
            return None;
        }
        ValueAttributes::decode(self.attributes.clone()).ok()
    }

    /// The media type of the value, if its attributes name one.
    #[must_use]
    pub fn content_type(&self) -> Option<String> {
        self.described().map(|attributes| attributes.content_type).filter(|kind| !kind.is_empty())
    }
}

impl KeyState {
    /// Whether the key has a value.
    #[must_use]
    pub const fn is_present(self) -> bool {
        matches!(self, Self::Present)
    }
}

impl Written {
    pub(crate) const fn new(index: LogIndex, operation: &Operation) -> Self {
        Self {
            index,
            revision: operation.revision,
            prev_index: operation.prev_index,
            expires_at: operation.expires_at,
            value_len: operation.value_len,
            value_digest: operation.value_digest,
            erased_in_trail: false,
        }
    }
}

/// Decodes an item of a response without proofs. The result is only what the replica claims.
///
/// # Errors
/// [`Distrust`] if the item is malformed.
pub fn unverified_entry(item: v1::Item, erased_in_trail: &TrailErasures) -> Result<Entry, Distrust> {
    let item = ItemParts::try_from(item).map_err(|error| error.within("item"))?;
    let key = item.key.into();
    let Some(index) = item.index else {
        return Ok(Entry { key, value: None, state: KeyState::NeverWritten, written: None });
    };
    let operation = Operation::decode(&item.operation).map_err(AnswerError::from)?;
    let mut written = Written::new(index, &operation);
    let state = match (operation.kind, &item.contents, &item.erased_by) {
        (OpKind::Delete, _, _) => KeyState::Deleted,
        (_, None, Some(erased)) => KeyState::Erased { at: erased.index },
        (_, None, None) if item.state == v1::KeyState::Erased => {
            let at = erased_in_trail.get(&(index, operation.key.clone(), operation.value_digest));
            written.erased_in_trail = true;
            KeyState::Erased { at: *at.ok_or(Distrust::Missing { part: "the erasure of a value" })? }
        }
        // Without contents, as in a list of keys, the replica has to say whether the value has expired.
        (_, None, None) if operation.expires_at.is_some() && item.state != v1::KeyState::Present => {
            KeyState::Expired
        }
        _ => KeyState::Present,
    };
    let value = item.contents.map(|contents| Value::new(index, &operation, contents));
    Ok(Entry { key, value, state, written: Some(written) })
}

impl From<Reading> for Entry {
    fn from(reading: Reading) -> Self {
        let key = reading.key().to_vec();
        let erased_in_trail = matches!(&reading, Reading::Erased(erased) if erased.is_in_trail());
        let written = reading
            .write()
            .map(|write| Written { erased_in_trail, ..Written::new(write.index(), write.operation()) });
        let (state, value) = match reading {
            Reading::Absent(Absent::NeverWritten { .. }) => (KeyState::NeverWritten, None),
            Reading::Absent(Absent::Deleted(_)) => (KeyState::Deleted, None),
            Reading::Absent(Absent::Expired(_)) => (KeyState::Expired, None),
            Reading::Erased(erased) => (KeyState::Erased { at: erased.at() }, None),
            Reading::Value(value) => {
                let (index, operation) = (value.write().index(), value.write().operation().clone());
                (KeyState::Present, Some(Value::new(index, &operation, value.into_contents())))
            }
        };
        Self { key: key.into(), value, state, written }
    }
}

impl HistoryEntry {
    /// From a proven entry. `time_of` returns the time of a transaction.
    pub(crate) fn of(
        entry: &quorate_core::answer::HistoryEntry<'_>,
        time_of: impl Fn(LogIndex) -> Option<Micros>,
    ) -> Self {
        let write = entry.write();
        let operation = write.operation();
        let (value, erased_at) = match entry.content() {
            Content::Value(contents) => (Some(Value::new(write.index(), operation, contents.clone())), None),
            Content::Erased { at } | Content::ErasedInTrail { at } => (None, Some(at)),
            Content::Deleted => (None, None),
        };
        Self {
            index: write.index(),
            revision: operation.revision,
            time: time_of(write.index()),
            kind: operation.kind,
            value,
            erased_at,
            erased_in_trail: matches!(entry.content(), Content::ErasedInTrail { .. }),
            attribution: Attribution::of(entry.transaction()),
            expires_at: operation.expires_at,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_whose_value_will_expire_is_present_in_a_list_of_keys() {
        let operation = Operation {
            kind: OpKind::Put,
            revision: Revision::FIRST,
            prev_index: None,
            expires_at: Some(Micros::new(9)),
            value_len: 1,
            value_digest: Hash::ZERO,
            key: b"k".to_vec(),
        };
        let said = |state: v1::KeyState| {
            let operation = operation.encode().into();
            let item = v1::Item { index: Some(1), operation, state: state.into(), ..v1::Item::default() };
            unverified_entry(item, &TrailErasures::new()).unwrap().state
        };
        assert_eq!(said(v1::KeyState::Present), KeyState::Present);
        assert_eq!(said(v1::KeyState::Expired), KeyState::Expired);
        assert_eq!(said(v1::KeyState::Unspecified), KeyState::Expired, "the replica does not say");
    }
}
