//! What the client returns, as the tuples that `quorate._values` names.

use pyo3::IntoPyObject;
use quorate_client::{
    Bytes, Committed, Entry, HistoryEntry, KeyState, LogIndex, Micros, OpKind, OperationRecord, Read,
    Receipt, Revision, TransactionRecord, Value,
};
use quorate_trail::Appended;

/// The media type of a value, and its attributes.
#[derive(IntoPyObject, Default)]
pub(crate) struct Described(Option<String>, Vec<(String, String)>);

/// Key, value, state, log index, revision, expiry, description.
#[derive(IntoPyObject)]
pub(crate) struct EntryAnswer(Bytes, Option<Bytes>, &'static str, Option<u64>, u64, Option<u64>, Described);

/// Log index, revision, time, whether it is a delete, value, who erased it and whether in the trail, expiry, description.
#[derive(IntoPyObject)]
pub(crate) struct HistoryAnswer(
    u64,
    u64,
    Option<u64>,
    bool,
    Option<Bytes>,
    Option<u64>,
    bool,
    Option<u64>,
    Described,
);

/// Log index, size, time, revisions, whether it was known, receipt.
#[derive(IntoPyObject)]
pub(crate) struct CommittedAnswer(u64, u64, u64, Vec<u64>, bool, Option<String>);

/// Kind, key, revision, value, expiry, description.
#[derive(IntoPyObject)]
pub(crate) struct OperationAnswer(&'static str, Bytes, u64, Option<Bytes>, Option<u64>, Described);

/// Log index, time, author, operations.
#[derive(IntoPyObject)]
pub(crate) struct TransactionAnswer(u64, u64, Option<String>, Vec<OperationAnswer>);

fn described(value: Option<&Value>) -> Described {
    let Some(described) = value.and_then(Value::described) else { return Described::default() };
    let attributes = described.attributes.into_iter().map(|attribute| (attribute.name, attribute.value));
    Described(Some(described.content_type).filter(|kind| !kind.is_empty()), attributes.collect())
}

pub(crate) fn entry(entry: Entry) -> EntryAnswer {
    let described = described(entry.value.as_ref());
    EntryAnswer(
        entry.key,
        entry.value.map(|value| value.value),
        match entry.state {
            KeyState::Present => "present",
            KeyState::NeverWritten => "never_written",
            KeyState::Deleted => "deleted",
            KeyState::Expired => "expired",
            KeyState::Erased { .. } => "erased",
        },
        entry.written.map(|written| written.index.get()),
        entry.written.map_or(0, |written| written.revision.get()),
        entry.written.and_then(|written| written.expires_at).map(Micros::get),
        described,
    )
}

/// A read is an entry whose key the caller knows.
pub(crate) fn read(key: Bytes, read: Read<Option<Value>>) -> EntryAnswer {
    entry(Entry { key, value: read.value, state: read.state, written: read.written })
}

pub(crate) fn history(entry: HistoryEntry) -> HistoryAnswer {
    let described = described(entry.value.as_ref());
    HistoryAnswer(
        entry.index.get(),
        entry.revision.get(),
        entry.time.map(Micros::get),
        entry.kind == OpKind::Delete,
        entry.value.map(|value| value.value),
        entry.erased_at.map(LogIndex::get),
        entry.erased_in_trail,
        entry.expires_at.map(Micros::get),
        described,
    )
}

/// With `receipt`, the proof is made into text, too.
pub(crate) fn committed(committed: &Committed, receipt: bool) -> CommittedAnswer {
    CommittedAnswer(
        committed.index.get(),
        committed.size.get(),
        committed.time.get(),
        committed.revisions.iter().copied().map(Revision::get).collect(),
        committed.known,
        receipt.then(|| committed.receipt()).flatten().map(|receipt| receipt.to_string()),
    )
}

/// The transaction, the keys of its events, and the ledger that contains them.
pub(crate) fn appended(
    appended: Appended,
    receipt: Option<Receipt>,
) -> (CommittedAnswer, Vec<Bytes>, String) {
    let committed = CommittedAnswer(
        appended.index.get(),
        appended.size.get(),
        appended.time.get(),
        vec![Revision::FIRST.get(); appended.keys.len()],
        appended.known,
        receipt.map(|receipt| receipt.to_string()),
    );
    (committed, appended.keys, appended.ledger.name().to_owned())
}

pub(crate) fn transaction(record: TransactionRecord) -> TransactionAnswer {
    let operations = record.operations.into_iter().map(operation).collect();
    TransactionAnswer(record.index.get(), record.time.get(), record.author, operations)
}

fn operation(record: OperationRecord) -> OperationAnswer {
    let described = described(record.value.as_ref());
    OperationAnswer(
        match record.kind {
            OpKind::Put => "put",
            OpKind::Delete => "delete",
            OpKind::Erase => "erase",
        },
        record.key,
        record.revision.get(),
        record.value.map(|value| value.value),
        record.expires_at.map(Micros::get),
        described,
    )
}
