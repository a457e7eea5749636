//! Makes the cluster's permissions and ledgers those of `spec.access` and `spec.ledgers`, with the reconciler of `quorate apply`.
//!
//! A key is in its Secret before the cluster knows it, so no valid key is ever lost. The operator recognises its keys by their
//! note, and leaves alone all other keys, and the names that have none of its keys.
//!
//! What an administrator has revoked stays revoked, and is reported after all other changes have been made.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::Secret;
use quorate_admin::apply::{Change, Declaration, Options, Reconciler, Roles, Undeclared, apply_roles};
use quorate_client::{Access, AccessChange, ApiKey, Client, Credential};
use serde_json::json;

use super::intent::Intent;
use crate::api::cluster::{self, QuorateCluster};
use crate::kubernetes::{Kubernetes, entry};
use crate::objects::names::{API_KEY, BACKUP_PRINCIPAL};

const NOTE: &str = "kept in a Secret by quorate-operator";
/// The message of a condition is limited in size.
const MAX_LISTED_ROLES: usize = 20;

/// The public key of each principal in the spec.
type Keys = BTreeMap<String, Vec<u8>>;

/// What the spec asks for, but an administrator has taken away.
#[derive(Debug)]
pub(super) struct Revoked {
    roles: Vec<Change>,
    is_closed: bool,
}

impl std::error::Error for Revoked {}

impl fmt::Display for Revoked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if !self.roles.is_empty() {
            let listed: Vec<_> =
                self.roles.iter().take(MAX_LISTED_ROLES).map(|it| format!("[{it}]")).collect();
            parts.push(format!(
                "revoked, and not granted again: {}; remove each role from the spec, or grant it on purpose, with `quorate access \
                 grant` or by adding it back once this message is gone",
                listed.join(", ")
            ));
        }
        if self.is_closed {
            let text = "an administrator has enabled access control; set open to false, or run `quorate access open`";
            parts.push(text.to_owned());
        }
        f.write_str(&parts.join("; "))
    }
}

pub(super) async fn apply(kube: &Kubernetes, cluster: &QuorateCluster, client: &Client) -> Result<()> {
    let reads_all = cluster::Grant { role: "reader".to_owned(), ledger: Some("*".to_owned()), prefix: None };
    let mut spec = cluster.spec.access.clone();
    spec.principals.push(cluster::Principal { name: BACKUP_PRINCIPAL.to_owned(), grants: vec![reads_all] });
    let (mut declared, mut keys) = (Roles::new(), Keys::new());
    for cluster::Principal { name, grants } in &spec.principals {
        keys.insert(name.clone(), key(kube, cluster, name).await?.public_key()?);
        declared.insert(name.clone(), grants.iter().map(Into::into).collect());
    }
    let now = client.list_access().await?;
    // If this fails, nothing is given back, but everything is still taken away.
    let intent = Intent::record(kube, cluster, &spec, &now).await;
    let stays_closed = spec.open && now.closed && !intent.as_ref().is_ok_and(Intent::may_open);
    let change = difference(&now, &keys, !spec.open || stays_closed);
    // The key of a removed name is revoked last, because nothing else would remind us of its Secret and its roles. A name that
    // comes back must get a new key.
    let mut removed = Declaration::default();
    for gone in change.credentials.iter().filter(|key| !keys.contains_key(&key.principal)) {
        kube.delete_secret(&cluster.key_secret(&gone.principal)).await?;
        removed.principals.insert(gone.principal.clone(), Vec::new());
    }
    if !removed.principals.is_empty() {
        reconcile(client, &removed).await?;
    }
    // Roles on trails need proofs. Keys must be revoked even while the cluster certifies nothing.
    let intended = intent.as_ref().map(Intent::added_roles).unwrap_or_default();
    let roles = Box::pin(apply_roles(client, &now, &declared, &intended)).await;
    roles.iter().for_each(|it| log(&it.done));
    if change != AccessChange::default() {
        client.change_access(change).await?;
    }
    intent?;
    let revoked = Revoked { roles: roles?.withheld, is_closed: stays_closed };
    if revoked.roles.is_empty() && !revoked.is_closed { Ok(()) } else { Err(revoked.into()) }
}

pub(super) async fn create_ledgers(cluster: &QuorateCluster, client: &Client) -> Result<()> {
    let ledgers = cluster.spec.ledgers.iter().cloned().collect();
    reconcile(client, &Declaration { ledgers, ..Declaration::default() }).await
}

/// Applies a declaration that gives no access.
async fn reconcile(client: &Client, declaration: &Declaration) -> Result<()> {
    // It has nothing to restore, and the history of revocations cannot be read while the cluster certifies nothing.
    let options = Options { undeclared: Undeclared::Ignore, restore_revoked: true, is_operator: true };
    let mut done = Vec::new();
    let applied = Box::pin(Reconciler { client, declaration, options }.apply(&mut done)).await;
    log(&done);
    Ok(applied.map(drop)?)
}

fn log(done: &[Change]) {
    for change in done {
        tracing::info!(action = ?change.action, "{change}");
    }
}

async fn key(kube: &Kubernetes, cluster: &QuorateCluster, principal: &str) -> Result<ApiKey> {
    let name = cluster.key_secret(principal);
    if let Some(secret) = kube.get::<Secret>(&name).await? {
        let key = entry(&secret, API_KEY)?.parse();
        return key
            .with_context(|| format!("the Secret {name} holds no API key (delete it to get a new one)"));
    }
    let key = ApiKey::generate()?;
    let data = json!({API_KEY: *key.reveal()});
    kube.create(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": cluster.kept(&name, None), "stringData": data}))
        .await?;
    Ok(key)
}

/// The change of the access mode and of the operator's keys.
fn difference(now: &Access, wanted: &Keys, closed: bool) -> AccessChange {
    let mut change =
        AccessChange { closed: (now.closed != closed).then_some(closed), ..AccessChange::default() };
    for (name, public_key) in wanted {
        // A key that somebody revoked stays revoked.
        let revoked_before_restore = now.inherited_credentials.iter().filter(|known| known.revoked);
        if now.credentials.iter().chain(revoked_before_restore).all(|known| known.public_key != *public_key) {
            change.credentials.push(Credential {
                principal: name.clone(),
                public_key: public_key.clone().into(),
                note: NOTE.to_owned(),
                ..Credential::default()
            });
        }
    }
    for known in now.credentials.iter().filter(|known| known.note == NOTE && !known.revoked) {
        if wanted.get(&known.principal).is_none_or(|public_key| known.public_key != *public_key) {
            change.credentials.push(Credential { revoked: true, ..known.clone() });
        }
    }
    change
}

#[cfg(test)]
mod tests {
    use super::*;

    fn app() -> Keys {
        Keys::from([("app".into(), vec![1])])
    }

    fn with_app() -> Access {
        let AccessChange { credentials, .. } = difference(&Access::default(), &app(), true);
        Access { closed: true, credentials, ..Access::default() }
    }

    #[test]
    fn a_key_that_somebody_revoked_stays_revoked() {
        let mut now = with_app();
        now.credentials[0].revoked = true;
        assert_eq!(difference(&now, &app(), true), AccessChange::default());
        now.inherited_credentials = std::mem::take(&mut now.credentials);
        assert_eq!(difference(&now, &app(), true), AccessChange::default());
    }

    #[test]
    fn only_the_operators_own_keys_are_revoked() {
        let mut now = with_app();
        assert!(difference(&now, &Keys::new(), true).credentials[0].revoked);
        now.credentials[0].note = "made with quorate access".into();
        assert_eq!(difference(&now, &Keys::new(), true), AccessChange::default());
    }
}
