//! The rules of trails and of their erasures, for `client/web/src/rotation.ts`. `erasures.ts` makes the verified reads that prove
//! an erasure.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use prost::Message as _;
use quorate_core::answer::TrailErasures;
use quorate_core::name::LedgerName;
use quorate_core::position::LogIndex;
use quorate_core::system::frozen::FreezeRecord;
use quorate_core::trail;
use quorate_verifier::{MissingValue, cluster_of};
use serde_json::Value;

use crate::exchange::{Exchange, Outcome, Stop};
use crate::shapes::{base64, object};

/// Null if no trail can have this name. Otherwise, whether the policy can prove a rotation: outside witnesses need not follow `_system`.
pub(crate) fn describe(exchange: &Exchange) -> Outcome<Value> {
    if !trail::is_name(&exchange.question.ledger) {
        return Ok(Value::Null);
    }
    let policy = exchange.question.policy()?;
    let cluster = cluster_of(&policy).map_err(Stop::cluster_policy)?;
    let lists_system = policy.log(cluster.ledger(&LedgerName::system()).as_str()).is_some();
    let needs_witness = policy.least_of(|witness| cluster.node_of(witness.key().name()).is_none()) > 0;
    Ok(object! {provable: lists_system && !needs_witness})
}

/// Takes a revision of the ledger's freeze record.
pub(crate) fn is_rotation(exchange: &Exchange) -> Outcome<Value> {
    let record = FreezeRecord::decode(exchange.rest().concat().as_slice()).map_err(Stop::unverified)?;
    Ok((record.is_frozen() && trail::successor(&exchange.question.ledger, &record.reason).is_some()).into())
}

/// Those of the missing values whose stand-ins are proven to be erased. Any other then fails verification.
pub(crate) fn proven_erasures(exchange: &Exchange, missing: &[MissingValue]) -> Outcome<TrailErasures> {
    let ledger = &exchange.question.ledger;
    let mut proven = TrailErasures::new();
    let Some(control) = trail::control_for(ledger).filter(|_| !missing.is_empty()) else { return Ok(proven) };
    let prefixes: Value = missing.iter().map(|value| base64(&value.stand_in_prefix(ledger))).collect();
    let request = object! {control: control, prefixes: prefixes};
    let found = exchange.answer("erasedStandIns", || request.to_string().into_bytes())?;
    let found: Value = serde_json::from_slice(&found).map_err(Stop::input)?;
    for (position, value) in missing.iter().enumerate() {
        let erasure_of = |erased: &Value| {
            let key = BASE64_STANDARD.decode(erased["key"].as_str()?).ok()?;
            erased["erasedBy"].as_u64().filter(|_| value.has_stand_in(ledger, &key))
        };
        if let Some(at) = found[position].as_array().into_iter().flatten().find_map(erasure_of) {
            proven.insert(value.id(), LogIndex::new(at));
        }
    }
    Ok(proven)
}
