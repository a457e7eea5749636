//! Interprets records with `quorate-notary`. The caller has verified the reads.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_notary::rule::{Judgement, Slot, Stored, View};
use quorate_notary::{Artifact, Identity, Kind, Record, Size, Verdict};
use serde_json::Value;

use crate::exchange::{Exchange, KeyState, Outcome, Stop};
use crate::shapes::object;

/// Takes the key and, if there is one, the value. Returns the `Assessment` of `client/web/src/record.ts`.
pub(crate) fn assess(exchange: &Exchange) -> Value {
    let mut inputs = exchange.rest().into_iter();
    let (key, value) = (inputs.next().unwrap_or_default(), inputs.next());
    let (verdict, record) = Verdict::with_record(&key, value.as_deref());
    object! {
        status: verdict.word(),
        commit: record.as_ref().and_then(Record::commit_id),
        metadata: record.as_ref().map(|record| Value::from_iter(record.metadata.clone()).to_string()),
        fields: record.map(fields)
    }
}

/// The key of the record for an identity.
pub(crate) fn key(exchange: &Exchange) -> Outcome<Value> {
    Ok(artifact(&exchange.question.identities.concat())?.key().into())
}

/// Returns a `Judgement` of `client/web/src/judge.ts` for each identity, unless keys are still missing.
pub(crate) fn judge(exchange: &Exchange) -> Outcome<Value> {
    let mut view = View::default();
    for (key, state) in &exchange.question.stored {
        let slot =
            Slot::parse(key).ok_or_else(|| Stop::input(format!("{key} is not a key of the notary")))?;
        let decode = |value| BASE64_STANDARD.decode(value).map_err(Stop::input);
        match state {
            KeyState::Never => view.insert(slot, Stored::Never),
            KeyState::Present(value) => view.insert(slot, Stored::Present(&decode(value)?)),
            KeyState::Removed(value) => view.insert(slot, Stored::Removed(&decode(value)?)),
            KeyState::Erased => view.insert(slot, Stored::Erased),
        }
    }
    let (mut missing, mut judgements) = (BTreeSet::new(), Vec::new());
    for identity in &exchange.question.identities {
        match view.judge(&artifact(identity)?) {
            Ok(judgement) => judgements.push(describe(&judgement)),
            Err(slots) => missing.extend(slots),
        }
    }
    Ok(object! {missing: missing.iter().map(Slot::to_string).collect::<Value>(), judgements: judgements})
}

fn artifact(identity: &str) -> Outcome<Artifact> {
    match Identity::parse(identity) {
        Some(Identity::Digest(digest)) => Ok(Artifact::from_hash(digest)),
        Some(Identity::Package(package)) => Ok(Artifact::from_package(package, Kind::Package)),
        Some(Identity::Commit(_)) | None => {
            Err(Stop::input("this is not a package URL: expected pkg:TYPE/NAME@VERSION"))
        }
    }
}

fn describe(judgement: &Judgement) -> Value {
    let withdrawal = judgement.decisive_withdrawal();
    object! {
        status: judgement.verdict().word(),
        withdrawal: withdrawal.map(|it| object! {identity: it.identity.to_string(), slot: it.slot.to_string()})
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
