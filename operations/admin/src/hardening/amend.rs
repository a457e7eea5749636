//! Changes the record of a hardened cluster. A result of `false` means that there was nothing to change.

use std::collections::BTreeSet;

use quorate_base::time::clock;
use quorate_client::{Client, Error, Hash};
use quorate_core::system::access::{OPERATOR, Right};
use quorate_core::system::hardening::{AdminKey, HardeningRecord, SystemView};
use quorate_trail::names;

use super::error::HardenError;
use super::keys::{Credentials, KeyReference, extended, unlisted_keys};
use super::recovery::RecoveryFiles;
use crate::access::trails_under;

/// How often a change is decided before it is abandoned.
const ATTEMPTS: usize = 10;

/// The most keys that one transaction revokes. A thief can register more keys than a transaction can hold.
const REVOCATION_BATCH: usize = 2_048;

/// Lists the named keys in addition to the current ones.
pub async fn add_keys(client: &Client, named: &[KeyReference]) -> Result<bool, HardenError> {
    amend(client, |view, record| {
        record.keys = extended(record.keys.clone(), named, view, clock::now())?;
        Ok(Vec::new())
    })
    .await
}

/// Lists only the named keys and the caller's, and revokes every other listed key and key of an administrative principal.
pub async fn replace_keys(client: &Client, named: &[KeyReference]) -> Result<bool, HardenError> {
    let own = client.public_key().ok_or(HardenError::NoKey)?;
    amend(client, |view, record| {
        let now = clock::now();
        let wanted = extended(Vec::new(), named, view, now)?;
        let (kept, removed): (Vec<_>, Vec<_>) =
            record.keys.drain(..).partition(|key| key.public_key == own || wanted.contains(key));
        record.keys = extended(kept, named, view, now)?;
        let unlisted = unlisted_keys(view, &record.keys, now);
        // A thief may have registered any public key, including those that must stay valid.
        let mut seen: BTreeSet<Hash> =
            record.keys.iter().map(AdminKey::id).chain([record.recovery_key_id()]).collect();
        // Removed keys come first, because an operator's key is not known once it has left the list.
        let revoked = removed.iter().chain(&unlisted).map(AdminKey::id);
        Ok(revoked.filter(|id| !view.is_revoked(id) && seen.insert(*id)).take(REVOCATION_BATCH).collect())
    })
    .await
}

/// Removes a key from the list without revoking it.
pub async fn remove_key(client: &Client, named: &KeyReference) -> Result<bool, HardenError> {
    let id = named.id(client.system_records().await?.view())?;
    amend(client, |view, record| {
        if id == record.recovery_key_id() {
            return Err(HardenError::RecoveryKey);
        }
        let manages_keys = |key: &Hash| {
            view.administrator(key, clock::now()).is_ok_and(|principal| {
                principal == OPERATOR
                    || view.grants(principal).iter().any(|grant| grant.role().allows(Right::Administer))
            })
        };
        record.keys.retain(|key| key.id() != id);
        if manages_keys(&id) && !record.keys.iter().any(|key| manages_keys(&key.id())) {
            return Err(HardenError::LastKey(id));
        }
        Ok(Vec::new())
    })
    .await
}

/// Sets whether a ledger, or every ledger that matches a pattern such as `team-*`, accepts only signed writes. The name of a trail
/// stands for all of its ledgers.
pub async fn require_signatures(client: &Client, ledger: &str, required: bool) -> Result<bool, HardenError> {
    let mut named = vec![ledger.to_owned()];
    if trails_under(client, ledger).await?.iter().any(|trail| trail == ledger) {
        named.extend([names::later_ledgers(ledger), names::control(ledger)]);
    }
    amend(client, |_, record| {
        let patterns = &mut record.signed_ledgers;
        if !required {
            patterns.retain(|pattern| !named.contains(pattern));
            let covers = |pattern: &&String| {
                pattern.strip_suffix('*').is_some_and(|prefix| ledger.starts_with(prefix))
            };
            if let Some(pattern) = patterns.iter().find(covers) {
                return Err(HardenError::CoveredByPattern {
                    ledger: ledger.to_owned(),
                    pattern: pattern.clone(),
                });
            }
        } else {
            let added: Vec<_> = named.iter().filter(|name| !patterns.contains(name)).cloned().collect();
            patterns.extend(added);
        }
        Ok(Vec::new())
    })
    .await
}

/// Sets whether these credentials write without a signature. Declarations of revoked keys are dropped, to keep the record small.
pub async fn allow_unsigned(
    client: &Client,
    named: &Credentials,
    allowed: bool,
) -> Result<bool, HardenError> {
    let amended = amend(client, |view, record| {
        if !record.signed_writes {
            return Err(HardenError::NoSignedWrites);
        }
        record.unsigned_keys.retain(|id| Hash::try_from(&**id).is_ok_and(|id| !view.is_revoked(&id)));
        match allowed {
            true => named.declare(view, record)?,
            false => named.withdraw(view, record)?,
        }
        Ok(Vec::new())
    });
    match amended.await {
        Err(HardenError::NotHardened) => Err(HardenError::NoSignedWrites),
        result => result,
    }
}

/// Replaces the recovery key, which must be the client's, with the one in `next`. That key is generated if it does not exist.
///
/// The client loses its access with this change, so only a client with the new key can prove that it took effect.
pub async fn rotate_recovery_key(client: &Client, next: &RecoveryFiles) -> Result<(), HardenError> {
    let records = client.system_records().await?;
    let current = records.view().hardening.ok_or(HardenError::NotHardened)?;
    if client.public_key().is_none_or(|own| current.recovery_key != own) {
        return Err(HardenError::RecoveryKey);
    }
    let wanted = HardeningRecord { recovery_key: next.load_or_create()?.into(), ..current.clone() };
    if wanted == *current {
        return Err(HardenError::RecoveryFile {
            path: next.key.clone(),
            problem: "it is the key to be replaced".to_owned(),
        });
    }
    Ok(client.harden(&records, &wanted, &[]).await?)
}

/// Applies `decide`, which edits the record and returns the keys to revoke, until the proven state needs no further change.
async fn amend(
    client: &Client,
    decide: impl Fn(SystemView<'_>, &mut HardeningRecord) -> Result<Vec<Hash>, HardenError>,
) -> Result<bool, HardenError> {
    let mut changed = false;
    for _ in 0..ATTEMPTS {
        let records = client.system_records().await?;
        let current = records.view().hardening.ok_or(HardenError::NotHardened)?;
        let mut wanted = current.clone();
        let revoked = decide(records.view(), &mut wanted)?;
        if wanted == *current && revoked.is_empty() {
            return Ok(changed);
        }
        match client.harden(&records, &wanted, &revoked).await {
            Ok(()) => changed = true,
            Err(Error::Rejected(why)) if why.reason == "access_changed" => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(HardenError::Contended)
}
