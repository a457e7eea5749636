//! Values that were erased through their trail. `client/web/src/erasures.ts` makes the verified reads that prove it.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_core::answer::TrailErasures;
use quorate_core::position::LogIndex;
use quorate_core::trail;
use quorate_verifier::MissingValue;
use serde_json::Value;

use crate::exchange::{Exchange, Outcome, Stop};
use crate::shapes::{base64, object};

/// Those of the missing values whose stand-ins are proven to be erased. Any other then fails verification.
pub(crate) fn proven(exchange: &Exchange, missing: &[MissingValue]) -> Outcome<TrailErasures> {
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
