//! Makes the cluster's permissions those of `spec.access`.
//!
//! A key is in its Secret before the cluster knows it, so no valid key is ever lost. The operator recognises its keys by their
//! note, and leaves alone all other keys, and the names that have none of its keys.

use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::Secret;
use quorate_client::{Access, AccessChange, ApiKey, Client, Credential, Grant, Principal};
use serde_json::json;

use crate::api::cluster::{self, QuorateCluster};
use crate::kubernetes::{Kubernetes, entry};
use crate::objects::names::{API_KEY, BACKUP_PRINCIPAL};

const NOTE: &str = "kept in a Secret by quorate-operator";

struct Wanted {
    name: String,
    grants: Vec<Grant>,
    public_key: Vec<u8>,
}

pub(super) async fn apply(kube: &Kubernetes, cluster: &QuorateCluster, client: &Client) -> Result<()> {
    let reads_all = cluster::Grant { role: "reader".to_owned(), ledger: Some("*".to_owned()), prefix: None };
    let mut principals = cluster.spec.access.principals.clone();
    principals.push(cluster::Principal { name: BACKUP_PRINCIPAL.to_owned(), grants: vec![reads_all] });
    let mut wanted = Vec::new();
    for cluster::Principal { name, grants } in principals {
        let public_key = key(kube, cluster, &name).await?.public_key()?;
        let grants = grants.into_iter().map(|grant| Grant {
            role: grant.role,
            ledger: grant.ledger.unwrap_or_default(),
            key_prefix: grant.prefix.unwrap_or_default().into(),
        });
        wanted.push(Wanted { name, grants: grants.collect(), public_key });
    }
    let change = difference(&client.list_access().await?, &wanted, !cluster.spec.access.open);
    // First, because nothing would remind us after the change. A name that comes back must get a new key.
    for gone in &change.credentials {
        if wanted.iter().all(|wanted| wanted.name != gone.principal) {
            kube.delete_secret(&cluster.key_secret(&gone.principal)).await?;
        }
    }
    if change != AccessChange::default() {
        client.change_access(change).await?;
    }
    Ok(())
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

fn difference(now: &Access, wanted: &[Wanted], closed: bool) -> AccessChange {
    let mut change =
        AccessChange { closed: (now.closed != closed).then_some(closed), ..AccessChange::default() };
    let mut grant = |name: &str, grants: &[Grant]| {
        let known = now.principals.iter().find(|principal| principal.name == name);
        let has = known.map_or(&[][..], |known| &known.grants);
        if !(has.iter().all(|one| grants.contains(one)) && grants.iter().all(|one| has.contains(one))) {
            let revision = known.and_then(|known| known.revision);
            change.principals.push(Principal { name: name.to_owned(), grants: grants.to_vec(), revision });
        }
    };
    for Wanted { name, grants, public_key } in wanted {
        grant(name, grants);
        // A key that somebody revoked stays revoked.
        let revoked_before_restore = now.inherited_credentials.iter().filter(|known| known.revoked);
        if now.credentials.iter().chain(revoked_before_restore).all(|known| known.public_key != *public_key) {
            let (principal, public_key) = (name.clone(), public_key.clone().into());
            change.credentials.push(Credential {
                principal,
                public_key,
                note: NOTE.to_owned(),
                ..Credential::default()
            });
        }
    }
    for known in now.credentials.iter().filter(|known| known.note == NOTE && !known.revoked) {
        match wanted.iter().find(|wanted| wanted.name == known.principal) {
            Some(wanted) if wanted.public_key == known.public_key => continue,
            Some(_) => {}
            None => grant(&known.principal, &[]),
        }
        change.credentials.push(Credential { revoked: true, ..known.clone() });
    }
    change
}

#[cfg(test)]
mod tests {
    use super::*;

    fn app() -> [Wanted; 1] {
        let grants = vec![Grant { role: "reader".into(), ledger: "*".into(), ..Grant::default() }];
        [Wanted { name: "app".into(), grants, public_key: vec![1] }]
    }

    fn with_app() -> Access {
        let AccessChange { principals, credentials, .. } = difference(&Access::default(), &app(), true);
        Access { closed: true, principals, credentials, ..Access::default() }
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
    fn only_the_operators_own_names_are_taken_back() {
        let mut now = with_app();
        let change = difference(&now, &[], true);
        assert!(change.credentials[0].revoked && change.principals[0].grants.is_empty());
        now.credentials[0].note = "made with quorate access".into();
        assert_eq!(difference(&now, &[], true), AccessChange::default());
    }
}
