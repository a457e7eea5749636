//! Tells a change of `spec.access` from a revocation by an administrator. After both, the cluster lacks something that is specified.
//!
//! The ConfigMap `CLUSTER-access` has the roles that the last round saw in the spec. Only a role that has been added since may undo
//! a revocation, and only until its principal's record is next written. That is stored before the role is granted, so no crash
//! grants it twice. Without the ConfigMap, no role counts as added.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::ConfigMap;
use quorate_admin::access::grants_of;
use quorate_admin::apply::Roles;
use quorate_client::Access;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::api::cluster::{self, Grant, QuorateCluster};
use crate::kubernetes::Kubernetes;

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
