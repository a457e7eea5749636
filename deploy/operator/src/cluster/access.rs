//! Makes the cluster's permissions and ledgers those of `spec.access` and `spec.ledgers`, with the reconciler of `quorate apply`.
//!
//! A key is in its Secret before the cluster knows it, so no valid key is ever lost. The operator recognises its keys by their
//! note, and leaves alone all other keys, and the names that have none of its keys.
//!
//! What an administrator has revoked stays revoked, and is reported after all other changes have been made.
//!
//! A change of `spec.access` must be told from a revocation by an administrator. After both, the cluster lacks something that is specified.
//! The ConfigMap `CLUSTER-access` has the roles that the last round saw in the spec. Only a role that has been added since may undo
//! a revocation, and only until its principal's record is next written. That is stored before the role is granted, so no crash
//! grants it twice. Without the ConfigMap, no role counts as added.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use quorate_admin::access::grants_of;
use quorate_admin::apply::{Change, Declaration, Options, Reconciler, Roles, Undeclared, apply_roles};
use quorate_client::{Access, AccessChange, ApiKey, Client, Credential};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::api::cluster::{self, Grant, QuorateCluster};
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

const ENTRY: &str = "seen.json";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Intent {
    principals: BTreeMap<String, Principal>,
    /// Whether the cluster has been open since the spec last asked for that.
    was_opened: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Principal {
    grants: Vec<Grant>,
    /// Those that were added to the spec, and are not granted yet.
    added: Vec<Grant>,
    /// The revision of the principal's record for which `added` holds.
    revision: Option<u64>,
}

impl Intent {
    /// Compares the spec with the one that was stored, and stores it.
    pub(super) async fn record(
        kube: &Kubernetes,
        cluster: &QuorateCluster,
        spec: &cluster::Access,
        now: &Access,
    ) -> Result<Self> {
        let name = cluster.child("access");
        let stored = kube.get::<ConfigMap>(&name).await?.and_then(|it| it.data?.remove(ENTRY));
        let before = stored.map(|text| serde_json::from_str::<Self>(&text)).transpose();
        let before = before.with_context(|| format!("the ConfigMap {name} is damaged (delete it)"))?;
        let intent = Self::after(before.as_ref(), spec, now);
        let data = json!({ENTRY: serde_json::to_string(&intent)?});
        kube.apply(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": cluster.kept(&name, None), "data": data})).await?;
        Ok(intent)
    }

    fn after(before: Option<&Self>, spec: &cluster::Access, now: &Access) -> Self {
        let mut principals = BTreeMap::new();
        for cluster::Principal { name, grants } in &spec.principals {
            let revision =
                now.principals.iter().find(|it| it.name == *name).map_or(Some(0), |it| it.revision);
            let is_added = |grant: &&Grant| match before.map(|before| before.principals.get(name)) {
                None => false,
                Some(None) => true,
                Some(Some(old)) => {
                    !old.grants.contains(grant) || (old.added.contains(grant) && old.revision == revision)
                }
            };
            let is_missing = |grant: &&Grant| !grants_of(now, name).contains(&(*grant).into());
            let added = grants.iter().filter(is_added).filter(is_missing).cloned().collect();
            principals.insert(name.clone(), Principal { grants: grants.clone(), added, revision });
        }
        Self { principals, was_opened: spec.open && (!now.closed || before.is_some_and(|it| it.was_opened)) }
    }

    /// The roles that may undo a revocation.
    pub(super) fn added_roles(&self) -> Roles {
        self.principals
            .iter()
            .map(|(name, it)| (name.clone(), it.added.iter().map(Into::into).collect()))
            .collect()
    }

    /// Whether a cluster that is closed may be opened. If it has been open, an administrator has closed it.
    pub(super) const fn may_open(&self) -> bool {
        !self.was_opened
    }
}

impl From<&Grant> for quorate_client::Grant {
    fn from(grant: &Grant) -> Self {
        let Grant { role, ledger, prefix } = grant.clone();
        Self { role, ledger: ledger.unwrap_or_default(), key_prefix: prefix.unwrap_or_default().into() }
    }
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

    fn grants(roles: &str) -> Vec<Grant> {
        let grant = |role: &str| Grant { role: role.to_owned(), ledger: Some("a".to_owned()), prefix: None };
        roles.split_whitespace().map(grant).collect()
    }

    #[test]
    fn only_a_role_that_was_just_added_to_the_spec_may_undo_a_revocation() {
        let mut intent = None;
        for (what, specified, held, revision, added) in [
            ("nothing is stored", "reader writer", "reader", 2, ""),
            ("it stays revoked", "reader writer", "reader", 2, ""),
            ("it is removed", "reader", "reader", 2, ""),
            ("it is added again", "reader writer", "reader", 2, "writer"),
            ("the write has failed", "reader writer", "reader", 2, "writer"),
            ("it was granted and revoked between two rounds", "reader writer", "reader", 4, ""),
            ("another role is added", "reader writer notary", "reader", 4, "notary"),
            ("that one is granted", "reader writer notary", "reader notary", 5, ""),
        ] {
            let name = "app".to_owned();
            let spec = cluster::Access {
                open: false,
                principals: vec![cluster::Principal { name: name.clone(), grants: grants(specified) }],
            };
            let held = grants(held).iter().map(Into::into).collect();
            let principals = vec![quorate_client::Principal { name, grants: held, revision: Some(revision) }];
            let next = Intent::after(intent.as_ref(), &spec, &Access { principals, ..Access::default() });
            assert_eq!(next.principals["app"].added, grants(added), "{what}");
            intent = Some(next);
        }
    }

    #[test]
    fn a_cluster_that_an_administrator_closed_is_opened_only_after_a_change_of_the_spec() {
        let mut intent = None;
        for (open, closed, may_open) in [
            (true, true, true),
            (true, false, false),
            (true, true, false),
            (false, true, true),
            (true, true, true),
        ] {
            let spec = cluster::Access { open, principals: Vec::new() };
            let next = Intent::after(intent.as_ref(), &spec, &Access { closed, ..Access::default() });
            assert_eq!(next.may_open(), may_open);
            intent = Some(next);
        }
    }
}
