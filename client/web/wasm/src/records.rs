//! Interprets the value under an artifact's key with `quorate-notary`. The caller has verified the read.

use quorate_notary::{Kind, Record, Size, Verdict, wrapper};
use serde_json::Value;

use crate::exchange::Exchange;
use crate::shapes::object;

/// Takes the key and, if there is one, the value. Returns the `Assessment` of `client/web/src/record.ts`.
pub(crate) fn assess(exchange: &Exchange) -> Value {
    let mut inputs = exchange.rest().into_iter();
    let (key, value) = (inputs.next().unwrap_or_default(), inputs.next());
    let (verdict, record) = Verdict::with_record(&key, value.as_deref());
    let commit = record.as_ref().filter(|record| record.kind == Kind::Git.word());
    object! {
        status: verdict.word(),
        overrules: wrapper::overrules(verdict, exchange.question.written),
        link: commit.and_then(wrapper::link).map(|key| key.to_string()),
        commit: commit.and_then(Record::commit_id),
        fields: record.map(fields)
    }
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
