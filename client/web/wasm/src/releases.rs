//! Checks artifacts against a publisher's status, as `quorate verify --status` does.

use quorate_core::hash::Hash;
use quorate_core::position::Micros;
use quorate_status_check::{Freshness, Seen, Trust, verify};
use serde_json::Value;

use crate::exchange::{Exchange, Outcome, Stop};
use crate::shapes::{millis, object};

/// The files are the trust file and the status. The caller must keep `seen`, and pass it as `trusted` the next time.
pub(crate) fn status(exchange: &Exchange) -> Outcome<Value> {
    let question = &exchange.question;
    let [trust, file] = &exchange.rest()[..] else {
        return Err(Stop::input("expected a trust file and a status"));
    };
    let trust = Trust::parse(trust).map_err(Stop::policy)?;
    let seen = match question.trusted.as_str() {
        "" => None,
        kept => Some(Seen::parse(kept).ok_or_else(|| Stop::input("the remembered status is damaged"))?),
    };
    let now = Micros::new(question.now.saturating_mul(Micros::PER_SECOND));
    let verified = verify(&trust, file, Freshness { now, max_age: None, seen }).map_err(Stop::unverified)?;
    let answer = |digest: &String| {
        let answer = verified.answer(&Hash::from_hex(digest).map_err(Stop::input)?, None);
        Ok(object! {
            status: answer.status.word(),
            release: answer.entry.map(|entry| entry.release.as_str()),
            reason: answer.entry.and_then(|entry| entry.reason.as_deref())
        })
    };
    let seen = verified.seen();
    Ok(object! {
        seen: seen.to_string(),
        time: millis(seen.issued),
        expires: millis(verified.expires()),
        answers: question.identities.iter().map(answer).collect::<Outcome<Value>>()?
    })
}
