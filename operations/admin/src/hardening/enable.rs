//! The upgrade step: hardens a running cluster unless it is hardened, and makes it require signed writes.

use prost::Message as _;
use quorate_base::time::clock;
use quorate_client::{Client, Hash, Micros};
use quorate_core::name::LedgerName;
use quorate_core::system::access::credential_id;
use quorate_core::system::hardening::{AdminKey, HARDENING_KEY, HardeningRecord, SystemRecords, SystemView};

use super::error::HardenError;
use super::keys::{KeyReference, extended, unlisted_keys};
use super::recovery::RecoveryFiles;
use super::unsigned::{Credentials, keys_that_cannot_sign};
use crate::access::ClientKey;

/// What an administrator has decided about the step.
#[derive(Debug, Default)]
pub struct Decisions {
    /// The caller's certificate, if it uses one.
    pub certificate: Option<ClientKey>,
    /// Where the recovery key is, or is to be written. A hardened cluster does not need it.
    pub recovery: Option<RecoveryFiles>,
    /// The administrator keys besides the caller's.
    pub keys: Vec<KeyReference>,
    /// Whether the other valid keys of administrative principals are revoked.
    pub revoke_others: bool,
    /// The credentials that will write without a signature, besides the keys that cannot sign.
    pub unsigned: Credentials,
}

/// What the step would do, for an administrator to review.
#[derive(Debug)]
pub struct Plan {
    /// The proven state. Unless it is hardened, a leader may have planted any of its members, keys, roles and issuers.
    pub records: SystemRecords,
    /// The record after the step. Its recovery key is empty if the cluster has none yet.
    pub wanted: HardeningRecord,
    /// The other valid keys of administrative principals, which are revoked.
    pub revoked: Vec<AdminKey>,
    /// The recovery key that the cluster gets, or got from an earlier run. One that was created hardened keeps its own.
    pub recovery: Option<RecoveryFiles>,
}

impl Plan {
    /// Plans the step. In a cluster that is not hardened, any valid key of an administrative principal that is not named is an error
    /// unless it is to be revoked, so that each is decided on.
    pub async fn new(client: &Client, decisions: Decisions) -> Result<Self, HardenError> {
        client.public_key().ok_or(HardenError::NoKey)?;
        let records = client.system_records().await?;
        let (view, now) = (records.view(), clock::now());
        let recovery =
            decisions.recovery.clone().filter(|_| view.hardening.is_none_or(|it| it.hardened_at != 0));
        let mut wanted = view.hardening.cloned().unwrap_or_default();
        match (&recovery, view.hardening) {
            (None, None) => return Err(HardenError::NoRecoveryDirectory),
            (Some(_), None) => wanted.keys = first_keys(client, &decisions, view, now)?,
            (Some(recovery), Some(_)) => {
                check_first_record(client, &first_keys(client, &decisions, view, now)?, recovery).await?;
            }
            (None, Some(_)) => wanted.keys = extended(wanted.keys, &decisions.keys, view, now)?,
        }
        let mut revoked = unlisted_keys(view, &wanted.keys, now);
        if !decisions.revoke_others && view.hardening.is_none() && !revoked.is_empty() {
            return Err(HardenError::OtherKeys(revoked));
        }
        // A repetition must not revoke keys that were given a role after the first run.
        let is_repeated = recovery.is_some() && view.hardening.is_some();
        if !decisions.revoke_others || is_repeated {
            revoked.clear();
        }
        if !wanted.signed_writes {
            wanted.signed_writes = true;
            let ids = keys_that_cannot_sign(&records, now).into_iter().map(|key| key.id());
            wanted.unsigned_keys = ids
                .filter(|id| revoked.iter().all(|key| key.id() != *id))
                .map(|id| id.as_bytes().to_vec().into())
                .collect();
        }
        decisions.unsigned.declare(view, &mut wanted)?;
        Ok(Self { records, wanted, revoked, recovery })
    }

    /// Whether there is anything left to do.
    pub fn has_changes(&self) -> bool {
        self.records.view().hardening != Some(&self.wanted) || !self.revoked.is_empty()
    }

    /// Writes the recovery key unless it exists, takes the step, and proves that the cluster has exactly the planned record.
    pub async fn enable(&self, client: &Client) -> Result<(), HardenError> {
        if !self.has_changes() {
            return Ok(());
        }
        let mut wanted = self.wanted.clone();
        let new_recovery = self.recovery.as_ref().filter(|_| self.records.view().hardening.is_none());
        if let Some(recovery) = new_recovery {
            wanted.recovery_key = recovery.load_or_create()?.into();
        }
        let revoked: Vec<Hash> = self.revoked.iter().map(AdminKey::id).collect();
        client.harden(&self.records, &wanted, &revoked).await?;
        if let Some(recovery) = new_recovery {
            check_first_record(client, &wanted.keys, recovery).await?;
        }
        let found = client.hardening().await?.ok_or(HardenError::NotHardened)?;
        let HardeningRecord { cluster_id, hardened_at, last_unsigned_node, .. } = found.clone();
        let is_as_planned =
            found == HardeningRecord { cluster_id, hardened_at, last_unsigned_node, ..wanted };
        is_as_planned.then_some(()).ok_or(HardenError::Contended)
    }
}

/// The caller's key and the named keys.
fn first_keys(
    client: &Client,
    decisions: &Decisions,
    view: SystemView<'_>,
    now: Micros,
) -> Result<Vec<AdminKey>, HardenError> {
    let own_id = credential_id(&client.public_key().ok_or(HardenError::NoKey)?);
    let own = match decisions.certificate.clone().filter(|certificate| certificate.id() == own_id) {
        Some(certificate) => KeyReference::Certificate(certificate),
        None if view.credentials.contains_key(&own_id) => KeyReference::Id(own_id.to_string()),
        None => return Err(HardenError::NoKey),
    };
    extended(Vec::new(), &[&[own], &*decisions.keys].concat(), view, now)
}

/// Checks that a running cluster was hardened with exactly these keys. The current record does not show that: a leader could harden
/// the cluster with its own key, use that key, and then write the expected list as a later revision.
async fn check_first_record(
    client: &Client,
    keys: &[AdminKey],
    recovery: &RecoveryFiles,
) -> Result<(), HardenError> {
    let history = Box::pin(client.ledger(LedgerName::SYSTEM).history(HARDENING_KEY).all()).await?;
    let first = history.into_iter().find(|entry| entry.revision.get() == 1);
    let first = first.and_then(|entry| HardeningRecord::decode(entry.value?.value).ok());
    let recovery_key = recovery.public_key()?;
    let is_same = first.is_some_and(|first| {
        recovery_key.is_some_and(|key| first.recovery_key == key)
            && first.keys.len() == keys.len()
            && first.keys.iter().all(|key| keys.contains(key))
    });
    is_same.then_some(()).ok_or(HardenError::HardenedDifferently)
}
