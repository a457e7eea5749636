//! Keeps the keys in a cluster's Secrets on the list of administrator keys. A cluster of an earlier release is hardened, or made to
//! require signed writes, only if its specification asks for that.
//!
//! A key is stored before it is listed, and the last operator certificate that was proven to be listed is kept until its successor
//! is. So a crash at any point leaves a key that can sign. Keys that administrators list themselves are left alone.

use anyhow::{Context as _, Result, anyhow, ensure};
use k8s_openapi::api::core::v1::Secret;
use quorate_admin::hardening::keys_that_cannot_sign;
use quorate_client::quorate_core::system::access::{OPERATOR, credential_id};
use quorate_client::quorate_core::system::hardening::{AdminKey, HardeningRecord, SystemRecords, SystemView};
use quorate_client::{ApiKey, Client, Micros};

use super::connection::Connection;
use super::inventory::Inventory;
use super::recovery;
use super::rotation::pair;
use crate::api::cluster::QuorateCluster;
use crate::authority::public_key;
use crate::clock;
use crate::kubernetes::{Kubernetes, entry};
use crate::objects::names::{API_KEY, LISTED_OPERATOR, RECOVERY};

const ADMINISTRATIVE_ROLES: [&str; 3] = ["administrator", "operator", "eraser"];

/// Whether the cluster is to be hardened, or has been seen to be. No member can make the operator forget that.
pub(super) async fn is_expected(kube: &Kubernetes, cluster: &QuorateCluster) -> Result<bool> {
    Ok(is_requested(cluster) || kube.get::<Secret>(&cluster.child(LISTED_OPERATOR)).await?.is_some())
}

const fn is_requested(cluster: &QuorateCluster) -> bool {
    cluster.spec.hardened || cluster.spec.signed_writes
}

pub(super) struct Hardening<'a> {
    pub(super) kube: &'a Kubernetes,
    pub(super) cluster: &'a QuorateCluster,
    pub(super) connection: &'a Connection,
    pub(super) inventory: &'a Inventory,
    pub(super) client: &'a Client,
    pub(super) leader_host: String,
    pub(super) records: &'a SystemRecords,
}

impl Hardening<'_> {
    /// Returns a message for the administrator if the recovery key should now be moved offline.
    pub(super) async fn apply(&self) -> Result<Option<String>> {
        let Self { kube, cluster, .. } = self;
        let operator = &self.connection.credentials.operator;
        let own = AdminKey::operator(public_key(&operator.certificate)?);
        let used_recovery = match self.records.view().hardening {
            None if !is_requested(cluster) => return Ok(None),
            None => self.harden(own).await.map(|()| true)?,
            Some(current) if current.keys.contains(&own) => self.amend(current).await.map(|()| false)?,
            Some(current) => self.list_operator(current, own).await?,
        };
        kube.apply(&recovery::kept_secret(cluster, LISTED_OPERATOR, operator)).await?;
        let name = cluster.child(RECOVERY);
        let message = format!("store the recovery key offline, then delete the Secret {name}");
        Ok(used_recovery.then_some(message))
    }

    async fn harden(&self, own: AdminKey) -> Result<()> {
        ensure!(self.inventory.invitation.is_none(), "waiting for the new member to join");
        // Hardening would approve a member that the leader has added by itself.
        for node in self.records.view().nodes.values().filter(|node| node.cosigns()) {
            let id = node.node_id;
            ensure!(
                self.inventory.volumes.contains_key(&id),
                "waiting for the removal of member {id}, which has no volume"
            );
        }
        let signed_writes = self.signed_writes()?;
        let recovery = recovery::provide(self.kube, self.cluster).await?;
        let wanted = HardeningRecord {
            keys: [vec![own], self.principal_keys().await?].concat(),
            recovery_key: public_key(&entry(&recovery, "tls.crt")?)?.into(),
            signed_writes,
            ..HardeningRecord::default()
        };
        Ok(self.client.harden(self.records, &wanted, &[]).await?)
    }

    /// Whether the record is to require signed writes. Nobody reviews this step, so it takes no key's power to trust.
    fn signed_writes(&self) -> Result<bool> {
        let has_them = self.records.view().has_signed_writes();
        if has_them || !self.cluster.spec.signed_writes {
            return Ok(has_them);
        }
        let now = Micros::new(clock::now().as_microsecond().unsigned_abs());
        let keys = keys_that_cannot_sign(self.records, now).into_iter();
        let keys: Vec<_> = keys.map(|key| format!("{} of {}", key.id(), key.principal)).collect();
        ensure!(
            keys.is_empty(),
            "spec.signedWrites: these keys cannot sign (revoke them, or declare them unsigned with `quorate hardening enable`): {}",
            keys.join(", ")
        );
        Ok(true)
    }

    /// Granting a role does not list the keys that a principal already has.
    async fn amend(&self, current: &HardeningRecord) -> Result<()> {
        let mut wanted = current.clone();
        wanted
            .keys
            .extend(self.principal_keys().await?.into_iter().filter(|key| !current.keys.contains(key)));
        if wanted != *current {
            self.client.harden(self.records, &wanted, &[]).await?;
        } else if self.signed_writes()? != current.signed_writes {
            // A change of its own, because it can be refused for long, such as until every member is upgraded.
            wanted.signed_writes = true;
            self.client.harden(self.records, &wanted, &[]).await?;
        }
        Ok(())
    }

    /// The registered keys of the administrators in `spec.access`. They come from the Secrets, because a leader may have planted
    /// others. A key that is not registered yet is listed by its registration.
    async fn principal_keys(&self) -> Result<Vec<AdminKey>> {
        let view = self.records.view();
        let mut keys = Vec::new();
        for principal in &self.cluster.spec.access.principals {
            if principal.grants.iter().any(|grant| ADMINISTRATIVE_ROLES.contains(&grant.role.as_str()))
                && let Some(secret) = self.kube.get(&self.cluster.key_secret(&principal.name)).await?
            {
                let public_key = entry(&secret, API_KEY)?.parse::<ApiKey>()?.public_key()?.into();
                keys.push(AdminKey { public_key, principal: principal.name.clone() });
            }
        }
        keys.retain(|key| view.credentials.contains_key(&key.id()) && !view.is_revoked(&key.id()));
        Ok(keys)
    }

    /// Has the previous operator key, or else the recovery key, list the new one. Returns whether that took the recovery key.
    async fn list_operator(&self, current: &HardeningRecord, own: AdminKey) -> Result<bool> {
        let mut failure = anyhow!("no Secret holds a listed key");
        for suffix in [LISTED_OPERATOR, RECOVERY] {
            let secret = self.kube.get(&self.cluster.child(suffix)).await?;
            let Some(signer) = secret.and_then(|secret| pair(&secret).ok()) else { continue };
            let Some(wanted) =
                handed_over(&self.records.view(), current, &public_key(&signer.certificate)?, &own)
            else {
                continue;
            };
            match self
                .connection
                .signing_as(&self.leader_host, &signer)?
                .harden(self.records, &wanted, &[])
                .await
            {
                Ok(()) => return Ok(suffix == RECOVERY),
                // The previous certificate may have expired.
                Err(error @ quorate_client::Error::Denied { .. }) => failure = error.into(),
                Err(error) => return Err(error.into()),
            }
        }
        Err(failure).with_context(|| {
            format!(
                "the key in the Secret {} is not an administrator key (list it with `quorate hardening add-key`, or put the \
                 Secret {} back)",
                self.cluster.child("operator"),
                self.cluster.child(RECOVERY)
            )
        })
    }
}

/// The list in which `new` replaces the signer's key, or `None` if the signer has no authority. The recovery key replaces every
/// operator key, because it is needed only if they are lost. That includes the one which `init` or a restore generates on a member's volume.
fn handed_over(
    view: &SystemView<'_>,
    current: &HardeningRecord,
    signer: &[u8],
    new: &AdminKey,
) -> Option<HardeningRecord> {
    view.administrator(&credential_id(signer), Default::default()).ok()?;
    let is_recovery = current.recovery_key == signer;
    let mut wanted = current.clone();
    wanted.keys.retain(|key| if is_recovery { key.principal != OPERATOR } else { key.public_key != signer });
    wanted.keys.push(new.clone());
    Some(wanted)
}
