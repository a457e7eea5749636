//! Reads single records. What one record says is not the status of its artifact, which [`crate::decisions`] states.

use quorate_core::hash::Hash;
use quorate_core::receipt::{NamedBy, VerifiedReceipt};
use quorate_verdict::{Record, Size, Verdict};
use serde_json::Value;

use crate::exchange::{Exchange, Outcome};
use crate::lookup::artifact;
use crate::shapes::object;

/// Takes a key and its value. Returns the `Parsed` of `client/web/src/record.ts`, or null if the value is not a record.
pub(crate) fn parse(exchange: &Exchange) -> Value {
    let mut inputs = exchange.rest().into_iter();
    let (key, value) = (inputs.next().unwrap_or_default(), inputs.next().unwrap_or_default());
    let describe = |record: Record| {
        object! {
            commit: record.commit_id(),
            metadata: Value::from_iter(record.metadata.clone()).to_string(),
            fields: fields(record)
        }
    };
    Record::read(&key, &value).map(describe).into()
}

/// What a receipt proves that the record under this key said, with a reason if a trusted record confers no trust. Returns `None`
/// unless the key is a SHA-256 in hex, and the receipt shows its value.
pub(crate) fn in_receipt(receipt: &VerifiedReceipt, key: &[u8]) -> Option<Value> {
    let digest = Hash::from_hex(str::from_utf8(key).ok()?).ok()?;
    let found = receipt.artifact(&digest).filter(|found| found.named_by == NamedBy::Key)?;
    let (status, reason) = match Record::in_receipt(&found) {
        Ok(Some(record)) => (record.status.into(), String::new()),
        Ok(None) => (Verdict::Invalid, "the value is not a record of it".to_owned()),
        Err(why) => (Verdict::Unknown, format!("its record confers no trust: {why}")),
    };
    Some(object! {status: status.word(), reason: reason})
}

/// The key of the record for an identity.
pub(crate) fn key(exchange: &Exchange) -> Outcome<Value> {
    Ok(artifact(&exchange.question.identities.concat())?.key().into())
}

fn fields(record: Record) -> Value {
    let size = match record.size {
        Size::Bytes(bytes) => Value::from(bytes),
        Size::Text(text) => Value::from(text),
    };
    object! {
        sha256: record.hash,
        name: record.name,
        kind: record.kind,
        size: size,
        status: record.status.word(),
        claimedSigner: record.signer
    }
}
