//! The administrative actions in the audit trail, and the keys and issuers that they have left behind.
#![expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]

use quorate_base::time::clock;
use quorate_client::{Client, Hash};
use serde::Serialize;

use super::audit_log::{self, Action, Recorded};
use super::error::AccessError;
use super::keys::KeyState;

/// The document `access_changes`.
#[derive(Debug, Serialize)]
pub struct Changes {
    pub changes: Vec<Recorded<Action>>,
    /// The keys that these actions registered, as far as they are still valid.
    pub valid_keys: Vec<ValidKey>,
    /// The issuers that these actions changed, as far as they are enabled.
    pub enabled_issuers: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct ValidKey {
    pub principal: String,
    pub key_id: String,
}

impl Changes {
    /// All actions, or those that derive from a key.
    pub async fn read(client: &Client, key: Option<Hash>) -> Result<Self, AccessError> {
        let mut changes = audit_log::actions(client).await?;
        if let Some(key) = key {
            changes = audit_log::derived_from(changes, &key);
        }
        let now = client.list_access().await?;
        let done = || changes.iter().map(|change| &change.value).filter(|action| action.may_be_done());
        let is_changed = |name: &str| {
            done().flat_map(|action| action.items("issuers")).any(|issuer| issuer["name"] == name)
        };
        let valid = now.credentials.iter().filter(|key| KeyState::of(key, clock::now()) == KeyState::Valid);
        let valid_keys = valid
            .map(|key| (key, hex::encode(&key.id)))
            .filter(|(key, id)| {
                is_changed(&key.issuer) || done().flat_map(Action::registered_keys).any(|added| added == id)
            })
            .map(|(key, key_id)| ValidKey { principal: key.principal.clone(), key_id })
            .collect();
        let enabled_issuers =
            now.issuers.iter().map(|issuer| issuer.name.clone()).filter(|name| is_changed(name)).collect();
        Ok(Self { changes, valid_keys, enabled_issuers })
    }
}
