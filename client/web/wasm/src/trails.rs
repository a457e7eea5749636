//! The rules of trails, for `client/web/src/rotation.ts`.

use prost::Message as _;
use quorate_core::name::LedgerName;
use quorate_core::system::frozen::FreezeRecord;
use quorate_core::trail;
use quorate_verifier::cluster_of;
use serde_json::Value;

use crate::exchange::{Exchange, Outcome, Stop};
use crate::shapes::object;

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
