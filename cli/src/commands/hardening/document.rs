//! The JSON output `hardening`, and its table.

use quorate_admin::hardening::{unlisted_keys, valid_keys};
use quorate_client::Micros;
use quorate_core::system::hardening::{AdminKey, SystemRecords};
use serde::Serialize;

use crate::output::{Table, text};

#[derive(Debug, Default, Serialize)]
pub(super) struct Document {
    hardened: bool,
    changed: bool,
    keys: Vec<Key>,
    recovery_key_id: Option<String>,
    signed_ledgers: Vec<String>,
    /// False until the upgrade step is taken.
    signed_writes: bool,
    unsigned_keys: Vec<UnsignedKey>,
    unsigned_issuers: Vec<String>,
}

#[derive(Debug, Serialize)]
struct UnsignedKey {
    key_id: String,
    principal: String,
}

#[derive(Debug, Serialize)]
struct Key {
    key_id: String,
    principal: String,
    /// `valid`, `expired`, `revoked` or `unlisted`.
    state: &'static str,
}

impl Document {
    pub(super) fn of(records: &SystemRecords, changed: bool, now: Micros) -> Self {
        let view = records.view();
        let Some(hardening) = view.hardening else { return Self::default() };
        let shown = |key: &AdminKey, state| Key {
            key_id: key.id().to_string(),
            principal: key.principal.clone(),
            state,
        };
        let listed = hardening.keys.iter().map(|key| match view.administrator(&key.id(), now) {
            Ok(_) => shown(key, "valid"),
            Err(_) if view.is_revoked(&key.id()) => shown(key, "revoked"),
            Err(_) => shown(key, "expired"),
        });
        let unlisted = unlisted_keys(view, &hardening.keys, now);
        Self {
            hardened: true,
            changed,
            keys: listed.chain(unlisted.iter().map(|key| shown(key, "unlisted"))).collect(),
            recovery_key_id: Some(hardening.recovery_key_id().to_string()),
            signed_ledgers: hardening.signed_ledgers.clone(),
            signed_writes: hardening.signed_writes,
            unsigned_keys: valid_keys(view, now)
                .filter(|key| hardening.is_unsigned_key(&key.id()))
                .map(|key| UnsignedKey { key_id: key.id().to_string(), principal: key.principal.clone() })
                .collect(),
            unsigned_issuers: hardening.unsigned_issuers.clone(),
        }
    }
}

pub(super) fn table(document: &Document) -> String {
    let Some(recovery_key) = &document.recovery_key_id else {
        return "this cluster is not hardened (`quorate hardening enable` hardens it)\n".to_owned();
    };
    let mut keys = Table::new(["PRINCIPAL", "STATE", "KEY"]);
    for key in &document.keys {
        keys.row([&key.principal, key.state, &key.key_id]);
    }
    keys.row(["(recovery)", "valid", recovery_key]);
    let ledgers = if document.signed_ledgers.is_empty() {
        "none".to_owned()
    } else {
        document.signed_ledgers.join(", ")
    };
    format!(
        "{keys}this cluster is hardened; ledgers that accept only signed writes: {ledgers}\n{}",
        writers(document)
    )
}

fn writers(document: &Document) -> String {
    if !document.signed_writes {
        return "other writes need no signature yet (`quorate hardening enable` requires it)\n".to_owned();
    }
    let keys = document.unsigned_keys.iter().map(|key| format!("key {} of {}", key.key_id, key.principal));
    let issuers = document.unsigned_issuers.iter().map(|name| format!("issuer {name}"));
    let lines: String = keys.chain(issuers).map(|entry| format!("\n  {}", text::line(&entry))).collect();
    format!(
        "every credential must sign its writes; declared unsigned, and unable to confer trust:{}\n",
        if lines.is_empty() { " none" } else { &lines }
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{compact, some};

    #[test]
    fn the_document_keeps_its_form() {
        let document = Document {
            hardened: true,
            changed: false,
            keys: vec![Key { key_id: "ab".into(), principal: "operator".into(), state: "valid" }],
            recovery_key_id: some("cd"),
            signed_ledgers: vec!["builds".into()],
            signed_writes: true,
            unsigned_keys: vec![UnsignedKey { key_id: "ef".into(), principal: "app".into() }],
            unsigned_issuers: vec!["corp".into()],
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "hardening","hardened": true,"changed": false,"#,
            r#""keys": [{"key_id": "ab","principal": "operator","state": "valid"}],"#,
            r#""recovery_key_id": "cd","signed_ledgers": ["builds"],"signed_writes": true,"#,
            r#""unsigned_keys": [{"key_id": "ef","principal": "app"}],"unsigned_issuers": ["corp"]}"#
        );
        assert_eq!(compact("hardening", &document), expected);
    }
}
