//! Counts of refused calls. Pure.
//!
//! A node writes one record a minute at most, and its size is bounded. That is the daily limit: it needs no state, and nobody can
//! use it up in the morning to go unseen for the rest of the day.

use std::{cmp::Reverse, collections::BTreeMap};

use quorate_core::system::access::ANONYMOUS;
use serde_json::{Value, json};

/// The largest record, bytes: less than 3 MiB in 1,440 minutes.
const RECORD_BYTES: usize = 2_048;

/// What a record takes beside its rows, at most.
const FRAME_BYTES: usize = 80;

/// By principal, call and reason. Callers can make up none of the three, so it stays small.
#[derive(Debug, Default)]
pub(super) struct Denials(BTreeMap<(String, &'static str, String), u64>);

impl Denials {
    pub(super) fn count(&mut self, principal: &str, call: &'static str, reason: String) {
        let count = self.0.entry((principal.to_owned(), call, reason)).or_default();
        *count = count.saturating_add(1);
    }

    /// `None` if nobody was refused. Rows that do not fit are summed up: first those of strangers, then the smallest.
    pub(super) fn into_record(self) -> Option<Value> {
        let total = self.0.values().copied().reduce(u64::saturating_add)?;
        let mut counts: Vec<_> = self.0.into_iter().collect();
        counts.sort_by_key(|((principal, ..), count)| (principal == ANONYMOUS, Reverse(*count)));
        let (mut rows, mut bytes, mut unlisted) = (Vec::new(), FRAME_BYTES, total);
        for ((principal, call, reason), count) in counts {
            let row = json!({ "principal": principal, "call": call, "reason": reason, "count": count });
            bytes += row.to_string().len() + 1;
            if bytes > RECORD_BYTES {
                break;
            }
            rows.push(row);
            unlisted = unlisted.saturating_sub(count);
        }
        Some(json!({ "denied": rows, "total": total, "unlisted": unlisted }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_bounded_loses_no_count_and_a_flood_of_strangers_hides_nobody() {
        assert_eq!(Denials::default().into_record(), None);
        let mut denials = Denials::default();
        (0..5_000).for_each(|_| denials.count(ANONYMOUS, "Get", "unauthenticated".to_owned()));
        (0..300)
            .for_each(|team| denials.count(&format!("team-{team}"), "Commit", "not_permitted".to_owned()));
        denials.count("team-77", "Commit", "not_permitted".to_owned());
        let record = denials.into_record().unwrap();
        assert!(record.to_string().len() <= RECORD_BYTES);
        let rows = record["denied"].as_array().unwrap();
        assert_eq!(
            rows[0],
            json!({ "principal": "team-77", "call": "Commit", "reason": "not_permitted", "count": 2 })
        );
        let listed: u64 = rows.iter().map(|row| row["count"].as_u64().unwrap()).sum();
        assert_eq!((&record["total"], &record["unlisted"]), (&json!(5_301), &json!(5_301 - listed)));
    }
}
