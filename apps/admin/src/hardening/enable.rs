//! Hardens a running cluster.

use quorate_client::{Client, Hash};
use quorate_core::access::credential_id;
use quorate_core::hardening::{AdminKey, HARDENING_KEY, HardeningRecord, SystemRecords};
use quorate_time::clock;

use super::error::HardenError;
use super::keys::{KeyReference, extended, unlisted_keys};
use super::recovery::RecoveryFiles;
use crate::access::ClientKey;

/// What hardening would do, for an administrator to review.
#[derive(Debug)]
pub struct Plan {
    /// The proven state. A leader may have planted any of its members, keys, roles and issuers.
    pub records: SystemRecords,
    /// The administrator keys.
    pub keys: Vec<AdminKey>,
    /// The other valid keys of administrative principals, which are revoked.
    pub revoked: Vec<AdminKey>,
}

impl Plan {
    /// Plans to list the caller's key and the named keys. `certificate` is the caller's, if it uses one.
    ///
    /// Any other valid key of an administrative principal is an error unless `revoke_others` is set, so that each is decided on.
    pub async fn new(
        client: &Client,
        certificate: Option<ClientKey>,
        named: &[KeyReference],
        revoke_others: bool,
    ) -> Result<Self, HardenError> {
        let own_id = credential_id(&client.public_key().ok_or(HardenError::NoKey)?);
        let records = client.system_records().await?;
        let view = records.view();
        let own = match certificate.filter(|certificate| certificate.id() == own_id) {
            Some(certificate) => KeyReference::Certificate(certificate),
            None if view.credentials.contains_key(&own_id) => KeyReference::Id(own_id.to_string()),
            None => return Err(HardenError::NoKey),
        };
        let now = clock::now();
        let keys = extended(Vec::new(), &[&[own], named].concat(), view, now)?;
        let revoked = unlisted_keys(view, &keys, now);
        if view.hardening.is_none() && !revoked.is_empty() && !revoke_others {
            return Err(HardenError::OtherKeys(revoked));
        }
        Ok(Self { records, keys, revoked })
    }

    /// Whether the cluster is hardened already, so that [`Plan::enable`] only compares it with the plan.
    pub fn is_hardened(&self) -> bool {
        self.records.view().hardening.is_some()
    }

    /// Writes the recovery key unless it exists, hardens the cluster, and proves that it was hardened with exactly these keys.
    pub async fn enable(&self, client: &Client, recovery: &RecoveryFiles) -> Result<(), HardenError> {
        if !self.is_hardened() {
            let recovery_key = recovery.load_or_create()?.into();
            let wanted =
                HardeningRecord { keys: self.keys.clone(), recovery_key, ..HardeningRecord::default() };
            let revoked: Vec<Hash> = self.revoked.iter().map(AdminKey::id).collect();
            client.harden(&self.records, &wanted, &revoked).await?;
        }
        let records = client.system_records().await?;
        let found = records.view().hardening.ok_or(HardenError::NotHardened)?;
        // A leader could harden the cluster with its own key, use that key, and then write the expected list as a later revision.
        let is_as_planned = records.revision(HARDENING_KEY) == 1
            && recovery.public_key()?.is_some_and(|key| found.recovery_key == key)
            && found.keys.len() == self.keys.len()
            && found.keys.iter().all(|key| self.keys.contains(key));
        is_as_planned.then_some(()).ok_or(HardenError::HardenedDifferently)
    }
}
