//! Results as JSON, in the shapes of `client/web/src/types.ts`. Fields named `key` and `value` are base64, those named `time`
//! milliseconds since the Unix epoch.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_core::answer::{IncludedOperation, IncludedTransaction, Reading};
use quorate_core::authorship::{SignedMeta, Signer};
use quorate_core::name::LedgerName;
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::{LogIndex, Micros};
use quorate_verifier::{Entry, HistoryEntry, KeyState, author_of};
use serde_json::Value;

use crate::exchange::{Outcome, Stop};

/// Like `json!`, which would copy every value and take much more code.
macro_rules! object {
    ($($name:ident: $value:expr),*) => {{
        let mut fields = serde_json::Map::new();
        $(fields.insert(stringify!($name).to_owned(), serde_json::Value::from($value));)*
        serde_json::Value::Object(fields)
    }};
}
pub(crate) use object;

pub(crate) fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

pub(crate) const fn millis(time: Micros) -> u64 {
    time.get() / 1_000
}

pub(crate) fn checkpoint(certified: &CertifiedCheckpoint) -> Value {
    let checkpoint = certified.checkpoint();
    let others = certified.other_cosigners().map(|(key, time)| (key.name(), time));
    let cosigners = certified.cosigners().map(|(key, time)| (key.name(), time)).chain(others);
    let cosigners = cosigners.map(|(name, time)| object! {name: name, time: time.saturating_mul(1_000)});
    object! {
        origin: checkpoint.origin.as_str(),
        size: checkpoint.size.get(),
        root: checkpoint.root.to_string(),
        time: certified.kth_newest_time().map(|time| time.saturating_mul(1_000)),
        cosigners: cosigners.collect::<Value>(),
        note: certified.note().to_string()
    }
}

pub(crate) fn entry(reading: Reading) -> Value {
    let entry = Entry::from(reading);
    let state = match entry.state {
        KeyState::Present => "present",
        KeyState::NeverWritten => "never written",
        KeyState::Deleted => "deleted",
        KeyState::Expired => "expired",
        KeyState::Erased { .. } => "erased",
    };
    let erased_by = if let KeyState::Erased { at } = entry.state { Some(at.get()) } else { None };
    object! {
        key: base64(&entry.key),
        state: state,
        value: entry.value.map(|value| base64(&value.value)),
        index: entry.written.map(|written| written.index.get()),
        revision: entry.written.map(|written| written.revision.get()),
        erasedBy: erased_by,
        erasedInTrail: entry.written.is_some_and(|written| written.erased_in_trail)
    }
}

pub(crate) fn revision(write: HistoryEntry) -> Value {
    object! {
        index: write.index.get(),
        revision: write.revision.get(),
        time: write.time.map(millis),
        kind: write.kind.to_string(),
        value: write.value.map(|value| base64(&value.value)),
        erasedBy: write.erased_at.map(LogIndex::get),
        erasedInTrail: write.erased_in_trail
    }
}

/// Verifies the author's signature too, if there is one.
pub(crate) fn transaction(included: &IncludedTransaction, ledger: &LedgerName) -> Outcome<Value> {
    let signer = Signer::of(included, ledger).map_err(Stop::unverified)?;
    let meta = included.meta().and_then(|meta| SignedMeta::read(meta).ok());
    let operation = |shown: &IncludedOperation| {
        object! {
            kind: shown.operation().kind.to_string(),
            key: base64(&shown.operation().key),
            revision: shown.operation().revision.get(),
            value: shown.contents().map(|contents| base64(&contents.value))
        }
    };
    Ok(object! {
        index: included.index().get(),
        time: millis(included.leaf().time),
        author: author_of(included),
        signedBy: signer.map(|signer| signer.key_id().to_string()),
        declaredUnsigned: meta.is_some_and(|meta| meta.unsigned),
        operations: included.operations().iter().map(operation).collect::<Value>()
    })
}
