//! Reads the audit trail with proofs of completeness: what was done with a key, and who logged in.

use std::collections::BTreeSet;

use quorate_client::{Client, Error, Hash, Query, ReadOptions, Revision, Transaction};
use quorate_core::name::LedgerName;
use quorate_core::system::access::AUDIT_LOGIN_PREFIX;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::error::AccessError;

const ACTION_PREFIX: &str = "actions/";

/// How many records one transaction erases.
const ERASE_BATCH: usize = 500;

/// A record of the trail, whose key contains its time.
#[derive(Debug, Clone, Serialize)]
pub struct Recorded<T> {
    /// Its key in `_audit`.
    pub record: String,
    /// Its time, in RFC 3339 format.
    pub time: String,
    /// Its contents.
    #[serde(flatten)]
    pub value: T,
}

/// An administrative action, as `docs/reference/audit-records.md` describes it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the manual describes the fields")]
pub struct Action {
    pub action: String,
    pub by: String,
    pub key_id: Option<String>,
    pub issuer: Option<String>,
    pub details: Value,
    pub outcome: String,
}

/// A login with a token, as `docs/reference/audit-records.md` describes it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the manual describes the fields")]
pub struct Login {
    #[serde(default)]
    pub key_id: String,
    pub issuer: String,
    pub subject: Option<String>,
    pub email: Option<String>,
    pub username: Option<String>,
    pub principals: Vec<String>,
}

impl Action {
    /// Whether it took effect, or may have.
    pub fn may_be_done(&self) -> bool {
        ["done", "unknown"].contains(&self.outcome.as_str())
    }

    /// The items of a list in its details.
    pub fn items(&self, list: &str) -> impl Iterator<Item = &Value> {
        self.details[list].as_array().into_iter().flatten()
    }

    /// The IDs of the keys that it registered.
    pub fn registered_keys(&self) -> impl Iterator<Item = &str> {
        self.items("keys").filter(|key| key["revoked"] != true).filter_map(|key| key["key_id"].as_str())
    }

    /// Whether it was too long to be recorded in full, so that it may have registered any key.
    pub fn is_truncated(&self) -> bool {
        self.details["too_long"] == true
    }
}

impl Login {
    /// Whether this is its subject, email address or user name.
    pub fn is_of(&self, person: &str) -> bool {
        self.subject.as_deref() == Some(person)
            || [&self.email, &self.username]
                .into_iter()
                .flatten()
                .any(|name| name.eq_ignore_ascii_case(person))
    }
}

/// All administrative actions, oldest first.
pub(super) async fn actions(client: &Client) -> Result<Vec<Recorded<Action>>, AccessError> {
    read(client, ACTION_PREFIX, |_| true).await
}

/// The actions taken with a key, and those taken with any key or through any issuer that such an action added or changed.
pub(super) fn derived_from(actions: Vec<Recorded<Action>>, key: &Hash) -> Vec<Recorded<Action>> {
    let (mut keys, mut issuers) = (BTreeSet::from([key.to_string()]), BTreeSet::new());
    let mut selected = vec![false; actions.len()];
    // Records of different nodes are ordered by their clocks, so one pass could miss a descendant.
    loop {
        let before = (keys.len(), issuers.len());
        for (Recorded { value: action, .. }, is_selected) in actions.iter().zip(&mut selected) {
            *is_selected = action.key_id.as_ref().is_some_and(|id| keys.contains(id))
                || action.issuer.as_ref().is_some_and(|issuer| issuers.contains(issuer));
            if *is_selected && action.may_be_done() {
                keys.extend(action.registered_keys().map(str::to_owned));
                issuers.extend(
                    action.items("issuers").filter_map(|issuer| issuer["name"].as_str()).map(str::to_owned),
                );
            }
        }
        if before == (keys.len(), issuers.len()) {
            return actions
                .into_iter()
                .zip(selected)
                .filter_map(|(action, keep)| keep.then_some(action))
                .collect();
        }
    }
}

/// The logins that are not erased and for which `keep` returns true, oldest first.
pub async fn logins(
    client: &Client,
    keep: impl Fn(&Login) -> bool,
) -> Result<Vec<Recorded<Login>>, AccessError> {
    read(client, AUDIT_LOGIN_PREFIX, |login: &mut Recorded<Login>| {
        login.record.rsplit('/').next().unwrap_or_default().clone_into(&mut login.value.key_id);
        keep(&login.value)
    })
    .await
}

/// Erases the records of these logins. Their times and key IDs remain.
pub async fn erase_logins(client: &Client, logins: &[Recorded<Login>]) -> Result<(), AccessError> {
    for batch in logins.chunks(ERASE_BATCH) {
        let erase = |transaction: Transaction, login: &Recorded<Login>| {
            transaction.erase(login.record.clone(), Revision::FIRST)
        };
        client.ledger(LedgerName::AUDIT).commit(batch.iter().fold(Transaction::new(), erase)).await?;
    }
    Ok(())
}

async fn read<T: DeserializeOwned>(
    client: &Client,
    prefix: &str,
    keep: impl Fn(&mut Recorded<T>) -> bool,
) -> Result<Vec<Recorded<T>>, AccessError> {
    let mut scan = client.ledger(LedgerName::AUDIT).scan(Query::Prefix(prefix.into()), ReadOptions::new());
    let mut records = Vec::new();
    loop {
        let page = match scan.next_page().await {
            Ok(Some(page)) => page,
            Ok(None) => return Ok(records),
            // The first record creates the ledger.
            Err(Error::NotFound { reason, .. }) if reason == "unknown_ledger" => return Ok(records),
            Err(error) => return Err(error.into()),
        };
        for entry in page.entries {
            let Some(value) = entry.value else { continue };
            let key = String::from_utf8_lossy(&entry.key).into_owned();
            let value = serde_json::from_slice(&value.value)
                .map_err(|source| AccessError::Record { key: key.clone(), source })?;
            let mut record =
                Recorded { time: key.split('/').nth(1).unwrap_or_default().to_owned(), record: key, value };
            if keep(&mut record) {
                records.push(record);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn actions_are_followed_through_keys_and_issuers_in_any_order() {
        let stolen = Hash::new([1; 32]);
        let action = |name: &str, key: &str, issuer: Option<&str>, details, outcome: &str| {
            let (key_id, issuer) = (Some(key.to_owned()), issuer.map(str::to_owned));
            let value = Action {
                action: "access".into(),
                by: String::new(),
                key_id,
                issuer,
                details,
                outcome: outcome.into(),
            };
            Recorded { record: name.to_owned(), time: String::new(), value }
        };
        let adds = |key: &str| json!({ "keys": [{ "key_id": key, "revoked": false }] });
        let all = vec![
            action("through the issuer", "login", Some("own"), json!({}), "done"),
            action("with the spare key", "spare", None, json!({ "issuers": [{ "name": "own" }] }), "unknown"),
            action("with the stolen key", &stolen.to_string(), None, adds("spare"), "done"),
            action("rejected", &stolen.to_string(), None, adds("innocent"), "access_invalid"),
            action("unrelated", "innocent", None, adds("other"), "done"),
        ];
        let found: Vec<_> = derived_from(all, &stolen).into_iter().map(|action| action.record).collect();
        assert_eq!(found, ["through the issuer", "with the spare key", "with the stolen key", "rejected"]);
    }
}
