//! The report of a cluster's administrator keys, and of the writes that must be signed.
#![expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]

use quorate_client::Micros;
use quorate_core::system::hardening::{AdminKey, SystemRecords};
use serde::Serialize;

use super::keys::{unlisted_keys, valid_keys};

/// The document `hardening`.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub hardened: bool,
    pub changed: bool,
    pub keys: Vec<KeyReport>,
    pub recovery_key_id: Option<String>,
    pub signed_ledgers: Vec<String>,
    /// False until the upgrade step is taken.
    pub signed_writes: bool,
    pub unsigned_keys: Vec<UnsignedKey>,
    pub unsigned_issuers: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct UnsignedKey {
    pub key_id: String,
    pub principal: String,
}

#[derive(Debug, Serialize)]
pub struct KeyReport {
    pub key_id: String,
    pub principal: String,
    /// `valid`, `expired`, `revoked` or `unlisted`.
    pub state: &'static str,
}

impl Report {
    pub fn of(records: &SystemRecords, changed: bool, now: Micros) -> Self {
        let view = records.view();
        let Some(hardening) = view.hardening else { return Self::default() };
        let shown = |key: &AdminKey, state| KeyReport {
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
