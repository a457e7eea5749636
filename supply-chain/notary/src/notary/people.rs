//! Finds out from the audit trail whose logins gave approvals, where that can show that two of them are by different people.
//!
//! Nothing else connects a login to a person, and the gate may lack the role to read it. A login is resolved only if a complete
//! scan shows that all of its recent records name the same person. Otherwise it stays in doubt.

use std::collections::BTreeMap;

use quorate_client::{Client, Error, LogIndex, Micros, Query, ReadOptions};
use quorate_core::name::LedgerName;
use quorate_core::system::access::AUDIT_LOGIN_PREFIX;
use quorate_core::system::login::MAX_LOGIN;
use quorate_verdict::Review;
use quorate_verdict::gate::{ApprovalRule, Login, Person, Support};
use serde::Deserialize;

/// The most logins that are looked up for one artifact.
const MAX_LOOKUPS: usize = 32;
/// By how much the clocks of successive leaders may differ, in microseconds.
const CLOCK_SKEW: u64 = 300 * Micros::PER_SECOND;

pub(super) const NOT_READ: &str =
    "they may be by the same person, and there are too many logins to look them all up";
const DENIED: &str =
    "they may be by the same person, and only a gate with the role reader on _audit can tell";
const MISSING: &str = "they may be by the same person, and the audit trail has no record of one login";
const ERASED: &str = "they may be by the same person, and a record of one login was erased";
const INCOMPLETE: &str =
    "they may be by the same person, and the record of one login lacks the email address or the provider";
const AMBIGUOUS: &str = "they may be by the same person, and several accounts have used one login's key";

/// A record of a login in `_audit`. One that lacks a field does not identify a person: the subject of a CI job, for example,
/// depends on its branch.
#[derive(Deserialize)]
struct Record {
    url: String,
    audience: String,
    subject: String,
    email: String,
    username: Option<String>,
    principals: Vec<String>,
}

/// Resolves the logins that are in doubt, until the artifact has enough approvals. `time_of` gives the time of a transaction.
pub(super) async fn resolve(
    client: &Client,
    rule: &ApprovalRule,
    review: &Review,
    support: &mut Support,
    time_of: impl Fn(LogIndex) -> Micros,
) -> Result<(), Error> {
    if !rule.has_doubt(review, support) {
        return Ok(());
    }
    let mut is_denied = false;
    for index in in_doubt(rule, support) {
        let Some(login) = support.writers.get_mut(&index).and_then(|writer| writer.login.as_mut()) else {
            continue;
        };
        login.person = match is_denied {
            true => Err(DENIED),
            false => look_up(client, login, time_of(index)).await?,
        };
        is_denied = login.person == Err(DENIED);
        if !rule.has_doubt(review, support) {
            break;
        }
    }
    Ok(())
}

/// The transactions whose logins are worth looking up. The authors take turns, so that one cannot use up the lookups.
fn in_doubt(rule: &ApprovalRule, support: &Support) -> Vec<LogIndex> {
    let mut turns = BTreeMap::<&str, usize>::new();
    let mut logins = Vec::new();
    for (index, writer) in support.writers.iter().rev() {
        let Some(login) = writer.login.as_ref().filter(|login| rule.authors.contains(&login.author)) else {
            continue;
        };
        let turn = turns.entry(&login.author).or_default();
        *turn += 1;
        if *turn <= MAX_LOOKUPS {
            logins.push((*turn, *index, login));
        }
    }
    logins.sort_by_key(|(turn, ..)| *turn);
    let is_in_doubt = |one: &Login| {
        logins.iter().any(|(.., other)| other.author != one.author && rule.doubt(one, other).is_some())
    };
    logins
        .iter()
        .filter(|(.., login)| is_in_doubt(login))
        .map(|(_, index, _)| *index)
        .take(MAX_LOOKUPS)
        .collect()
}

/// A failed call or proof is an error, and not a doubt, so that the policy for outages applies and a lying node is named.
async fn look_up(
    client: &Client,
    login: &Login,
    time: Micros,
) -> Result<Result<Person, &'static str>, Error> {
    match records(client, login, time).await {
        Ok(records) => Ok(person_in(&records, &login.author)),
        // The trust policy does not cover `_audit` if it lists neither that ledger nor `_system`.
        Err(Error::Denied { .. } | Error::Config(_)) => Ok(Err(DENIED)),
        Err(Error::NotFound { reason, .. }) if reason == "unknown_ledger" => Ok(Err(MISSING)),
        Err(error) => Err(error),
    }
}

/// The values of all records that can have granted the login for a transaction at this time. An erased one is `None`.
async fn records(client: &Client, login: &Login, time: Micros) -> Result<Vec<Option<Vec<u8>>>, Error> {
    let key_at =
        |time| format!("{AUDIT_LOGIN_PREFIX}{}", quorate_base::time::rfc3339(Micros::new(time))).into_bytes();
    let first = key_at(time.get().saturating_sub(MAX_LOGIN + CLOCK_SKEW));
    let end = Some(key_at(time.get().saturating_add(CLOCK_SKEW)));
    let suffix = format!("/{}", login.key_id);
    let mut scan = client.ledger(LedgerName::AUDIT).scan(Query::Range { first, end }, ReadOptions::new());
    let mut records = Vec::new();
    while let Some(page) = scan.next_page().await? {
        let own = page.entries.into_iter().filter(|entry| entry.key.ends_with(suffix.as_bytes()));
        records.extend(own.map(|entry| entry.value.map(|value| value.value.to_vec())));
    }
    Ok(records)
}

fn person_in(records: &[Option<Vec<u8>>], author: &str) -> Result<Person, &'static str> {
    let mut found = None;
    let mut has_author = false;
    for value in records {
        // Skipping an erased record would attribute the key to whoever else has used it.
        let record: Record = serde_json::from_slice(value.as_ref().ok_or(ERASED)?).map_err(|_| INCOMPLETE)?;
        if record.subject.is_empty() || record.email.is_empty() {
            return Err(INCOMPLETE);
        }
        has_author |= record.principals.iter().any(|principal| principal == author);
        let person = Person {
            provider: (record.url, record.audience),
            subject: record.subject,
            email: record.email.to_lowercase(),
            username: record.username.map(|name| name.to_lowercase()),
        };
        if *found.get_or_insert_with(|| person.clone()) != person {
            return Err(AMBIGUOUS);
        }
    }
    found.filter(|_| has_author).ok_or(MISSING)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn record(subject: &str, email: impl Into<Value>) -> Option<Vec<u8>> {
        let email = email.into();
        let record =
            json!({"url": "u", "audience": "a", "subject": subject, "email": email, "principals": ["dev"]});
        Some(record.to_string().into_bytes())
    }

    #[test]
    fn a_key_belongs_to_a_person_only_if_all_of_its_records_say_so() {
        let ada = || record("1", "Ada@corp.example");
        assert_eq!(person_in(&[ada(), ada()], "dev").unwrap().email, "ada@corp.example");
        assert_eq!(person_in(&[ada()], "sec"), Err(MISSING));
        assert_eq!(person_in(&[], "dev"), Err(MISSING));
        assert_eq!(person_in(&[ada(), None], "dev"), Err(ERASED));
        assert_eq!(person_in(&[ada(), record("2", "bob@corp.example")], "dev"), Err(AMBIGUOUS));
        assert_eq!(person_in(&[record("1", Value::Null)], "dev"), Err(INCOMPLETE));
        assert_eq!(person_in(&[record("1", "")], "dev"), Err(INCOMPLETE));
    }
}
