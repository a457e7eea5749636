//! The document `access`, and the same for people.

use std::collections::BTreeSet;

use quorate_admin::access::{KeyState, grants_of, must_sign};
use quorate_base::time::clock;
use quorate_client::{Access, Credential, Micros};
use quorate_core::system::access::{self, ANONYMOUS, OPERATOR};
use quorate_core::system::hardening::HardeningRecord;
use serde::Serialize;

use crate::output::{Table, json, text, time};

/// How many digits of a key's id people see.
const ID_DIGITS: usize = 16;

/// The document `access`.
#[derive(Debug, Serialize)]
pub(super) struct Document {
    closed: bool,
    principals: Vec<Principal>,
    /// The key IDs of revoked operator certificates.
    revoked_operator_keys: Vec<String>,
    /// False until the upgrade step is taken.
    signed_writes: bool,
    unsigned_issuers: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Principal {
    name: String,
    grants: Vec<Grant>,
    keys: Vec<Key>,
    must_sign: bool,
}

#[derive(Debug, Serialize)]
struct Grant {
    role: String,
    /// `null` for roles in the cluster.
    ledger: Option<String>,
    key_prefix: Option<json::Bytes>,
}

#[derive(Debug, Serialize)]
struct Key {
    key_id: String,
    /// `valid`, `expired` or `revoked`.
    state: &'static str,
    expires_at: Option<String>,
    note: String,
    signs: bool,
    /// Whether the key, or the issuer of a login, is declared unsigned.
    unsigned: bool,
}

impl Document {
    pub(super) fn of(access: &Access, hardening: &HardeningRecord) -> Self {
        let with_grants = access.principals.iter().map(|principal| &principal.name);
        let names: BTreeSet<&String> =
            with_grants.chain(access.credentials.iter().map(|key| &key.principal)).collect();
        let now = clock::now();
        let is_unsigned = |key: &Credential| {
            let is_declared = match key.issuer.as_str() {
                "" => hardening.unsigned_keys.contains(&key.id),
                issuer => hardening.is_unsigned_issuer(issuer),
            };
            is_declared && !must_sign(access, &key.principal)
        };
        let principal = |name: &String| Principal {
            name: name.clone(),
            grants: grants_of(access, name).iter().map(Grant::of).collect(),
            keys: access
                .credentials
                .iter()
                .filter(|key| key.principal == *name)
                .map(|key| Key::of(key, is_unsigned(key), now))
                .collect(),
            must_sign: must_sign(access, name),
        };
        Self {
            closed: access.closed,
            principals: names.into_iter().map(principal).collect(),
            revoked_operator_keys: access.revoked_keys.iter().map(hex::encode).collect(),
            signed_writes: hardening.signed_writes,
            unsigned_issuers: hardening.unsigned_issuers.clone(),
        }
    }
}

impl Grant {
    fn of(grant: &quorate_client::Grant) -> Self {
        Self {
            role: grant.role.clone(),
            ledger: Some(grant.ledger.clone()).filter(|ledger| !ledger.is_empty()),
            key_prefix: (!grant.key_prefix.is_empty()).then(|| json::Bytes::of(&grant.key_prefix)),
        }
    }

    /// Role and place, for people.
    fn text(&self) -> String {
        let place =
            self.ledger.as_ref().map_or("the cluster".to_owned(), |ledger| format!("ledger {ledger}"));
        let keys =
            self.key_prefix.as_ref().map_or_else(String::new, |prefix| format!(", keys {}*", prefix.cell()));
        format!("{} on {place}{keys}", self.role)
    }
}

impl Key {
    fn of(key: &Credential, unsigned: bool, now: Micros) -> Self {
        let state = match KeyState::of(key, now) {
            KeyState::Valid => "valid",
            KeyState::Expired => "expired",
            KeyState::Revoked => "revoked",
        };
        let expires_at = (key.expires_at != 0).then(|| time::rfc3339(Micros::new(key.expires_at)));
        Self {
            key_id: hex::encode(&key.id),
            state,
            expires_at,
            note: key.note.clone(),
            signs: key.signs,
            unsigned,
        }
    }
}

/// A grant as a document of `_system` holds it, for people.
pub(crate) fn shown_grant(grant: &access::Grant) -> String {
    let (role, ledger) = (grant.role().name().to_owned(), grant.ledger.clone());
    Grant::of(&quorate_client::Grant { role, ledger, key_prefix: grant.key_prefix.clone() }).text()
}

pub(super) fn table(document: &Document) -> String {
    let mut grants = Table::new(["NAME", "MAY"]);
    let mut keys = Table::new(["KEY", "OF", "STATE", "UNTIL", "NOTE"]);
    for Principal { name, grants: own, keys: known, must_sign } in &document.principals {
        if *must_sign {
            grants.row([name, "write only with a signing key"]);
        }
        for grant in own {
            grants.row([name, &grant.text()]);
        }
        if own.is_empty() {
            grants.row([name, "nothing"]);
        }
        for key in known {
            let id = key.key_id.get(..ID_DIGITS).unwrap_or(&key.key_id);
            let until = key.expires_at.as_deref().unwrap_or("-");
            let kind = match key {
                Key { signs: true, .. } => ", signs",
                Key { unsigned: true, .. } => ", unsigned",
                Key { .. } => "",
            };
            let state = format!("{}{kind}", key.state);
            keys.row([id, name, &state, until, &key.note]);
        }
    }
    for id in &document.revoked_operator_keys {
        keys.row([id.get(..ID_DIGITS).unwrap_or(id), OPERATOR, "revoked", "-", ""]);
    }
    let mode = match document.closed {
        true => "access control enabled: only known principals are served",
        false => {
            "access control disabled: any client that can reach the cluster can read and write every ledger"
        }
    };
    let signatures = match (document.signed_writes, document.unsigned_issuers.join(", ")) {
        (false, _) => "writes need no signature yet (`quorate hardening enable` requires it)\n".to_owned(),
        (true, issuers) if issuers.is_empty() => String::new(),
        (true, issuers) => format!("unsigned issuers, whose callers cannot confer trust: {issuers}\n"),
    };
    let keys = keys.to_string();
    let gap = if keys.is_empty() { "" } else { "\n" };
    text::lines(&format!(
        "{mode}\n\n{grants}{gap}{keys}\n{OPERATOR} is any holder of an operator certificate, and {ANONYMOUS} is any client\n\
         {signatures}"
    ))
}

#[cfg(test)]
mod tests {
    use quorate_client::{Bytes, Principal as Named};

    use super::*;
    use crate::output::golden::compact;

    fn access() -> Access {
        let grant = |role: &str, ledger: &str, prefix: &'static str| quorate_client::Grant {
            role: role.into(),
            ledger: ledger.into(),
            key_prefix: Bytes::from_static(prefix.as_bytes()),
        };
        let ci = Named {
            name: "ci".into(),
            grants: vec![grant("writer", "builds", "app/"), grant("operator", "", "")],
            revision: Some(2),
        };
        let key = Credential {
            id: Bytes::from_static(&[0xab; 32]),
            principal: "old".into(),
            expires_at: 1_000_000,
            note: "laptop".into(),
            ..Credential::default()
        };
        Access { closed: true, principals: vec![ci], credentials: vec![key], ..Access::default() }
    }

    #[test]
    fn the_document_keeps_its_form() {
        let id = "ab".repeat(32);
        let expected = format!(
            r#"{{"schema": 1,"kind": "access","closed": true,"principals": [{{"name": "ci","grants": [{{"role": "writer","ledger": "builds","key_prefix": {{"utf8": "app/"}}}},{{"role": "operator","ledger": null,"key_prefix": null}}],"keys": [],"must_sign": false}},{{"name": "old","grants": [],"keys": [{{"key_id": "{id}","state": "expired","expires_at": "1970-01-01T00:00:01.000000Z","note": "laptop","signs": false,"unsigned": false}}],"must_sign": false}}],"revoked_operator_keys": [],"signed_writes": false,"unsigned_issuers": []}}"#
        );
        assert_eq!(compact("access", &Document::of(&access(), &HardeningRecord::default())), expected);
    }

    #[test]
    fn people_see_who_may_do_what() {
        let text = table(&Document::of(&access(), &HardeningRecord::default()));
        for line in [
            "access control enabled: only known principals",
            "ci    writer on ledger builds, keys app/*",
            "ci    operator on the cluster",
            "old   nothing",
            "abababababababab  old  expired  1970-01-01T00:00:01.000000Z  laptop",
        ] {
            assert!(text.contains(line), "{line} is not in:\n{text}");
        }
    }
}
