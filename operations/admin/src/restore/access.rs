//! The revocations and other restrictions that `_system` has lost.

use std::collections::BTreeSet;

use quorate_client::{Access, AccessChange, Client, Hash, Issuer, Principal};
use quorate_core::name::ClusterOrigin;
use quorate_core::system::access::{ACCESS_KEY, AccessRecord, PRINCIPAL_PREFIX};
use quorate_core::system::dropped::{DROPPED_PREFIX, EXPIRED_PREFIX};
use quorate_core::system::frozen::{FROZEN_PREFIX, FreezeRecord};
use quorate_core::system::hardening::{HardeningError, RecordWrite, SystemRecords};
use quorate_core::system::login::ISSUER_PREFIX;
use quorate_trail::names;

use super::error::ReconcileError;
use super::source::SourceLedger;
use crate::access::{all_issuers, change, listing};

/// One transaction revokes at most this many keys.
const KEYS_PER_CHANGE: usize = 1_000;

pub(super) struct LostAccess {
    /// The records at the cut-off.
    restored: SystemRecords,
    /// The records at the end of the source.
    last: SystemRecords,
    /// The grants and issuer rules that were restored, and that some lost transaction had removed.
    removed: Access,
}

impl LostAccess {
    pub(super) fn read(source: &SourceLedger<'_>, origin: &ClusterOrigin) -> Result<Self, ReconcileError> {
        let mut writes = Vec::new();
        source.transactions(|transaction, author| {
            for (operation, content) in transaction.operations().iter().zip(transaction.contents()) {
                let Some(content) = content else { continue };
                let key = operation.key.clone().into();
                let write =
                    RecordWrite { key, revision: operation.revision.get(), value: content.value.clone() };
                writes.push((author.is_some(), write));
            }
        })?;
        let kept = writes.partition_point(|(is_lost, _)| !is_lost);
        let mut writes = writes.into_iter().map(|(_, write)| write);
        let mut restored = SystemRecords::new(origin.clone());
        writes.by_ref().take(kept).try_for_each(|write| restored.put(write))?;
        let before = listing(&restored);
        let mut remaining = before.clone();
        let mut last = restored.clone();
        for write in writes {
            let changes_roles =
                write.key.starts_with(PRINCIPAL_PREFIX) || write.key.starts_with(ISSUER_PREFIX);
            last.put(write)?;
            // Granting a role again is an approval, so a removal counts even if it was undone.
            if changes_roles {
                remaining = select(&remaining, &listing(&last), true);
            }
        }
        Ok(Self { removed: select(&before, &remaining, false), restored, last })
    }

    /// Revokes what the cluster still grants, and describes each revocation.
    pub(super) async fn reapply(
        &self,
        client: &Client,
        dry_run: bool,
    ) -> Result<Vec<String>, ReconcileError> {
        let now = client.list_access().await?;
        let described = self.describe(&now);
        if !dry_run {
            // A principal may be revoking its own role, so that comes last.
            for keys in self.keys_to_revoke(&now).chunks(KEYS_PER_CHANGE) {
                let revoked_keys = keys.iter().map(|id| id.as_bytes().to_vec().into()).collect();
                client.change_access(AccessChange { revoked_keys, ..AccessChange::default() }).await?;
            }
            change(client, |now| Ok(self.role_change(now))).await?;
        }
        Ok(described)
    }

    /// Keys do not survive a restore, but one that was revoked must not be registered again, or admitted by a certificate authority.
    fn keys_to_revoke(&self, now: &Access) -> Vec<Hash> {
        let known = revoked_keys(now);
        let mut keys = revoked_keys(&listing(&self.last));
        keys.retain(|id| !known.contains(id));
        keys.into_iter().collect()
    }

    fn role_change(&self, now: &Access) -> AccessChange {
        let after = select(now, &self.removed, false);
        let principals = after.principals.into_iter().filter(|it| !now.principals.contains(it));
        let issuers = after.issuers.into_iter().filter(|it| !all_issuers(now).any(|current| current == it));
        AccessChange {
            principals: principals.collect(),
            issuers: issuers.collect(),
            ..AccessChange::default()
        }
    }

    fn describe(&self, now: &Access) -> Vec<String> {
        let Access { principals, issuers, .. } = select(now, &self.removed, true);
        let mut lines: Vec<_> = self.keys_to_revoke(now).iter().map(|id| format!("the key {id}")).collect();
        for Principal { name, grants, .. } in &principals {
            for grant in grants {
                let place =
                    if grant.ledger.is_empty() { String::new() } else { format!(" on {}", grant.ledger) };
                lines.push(format!("the role {}{place} of {name}", grant.role));
            }
        }
        for Issuer { name, rules, .. } in &issuers {
            lines.extend(
                rules.iter().map(|rule| format!("a rule of the issuer {name} for {}", rule.principal)),
            );
        }
        lines
    }

    /// The restrictions that need new keys, an archive or a decision, and that the cluster still lacks.
    pub(super) fn manual_steps(&self, now: &SystemRecords) -> Result<Vec<String>, HardeningError> {
        let mut steps = Vec::new();
        let is_closed =
            |records: &SystemRecords| records.record::<AccessRecord>(ACCESS_KEY).map(|it| it.closed);
        if is_closed(&self.last)? && !is_closed(now)? {
            steps.push("access control was enabled: run `quorate access close`".to_owned());
        }
        if let Some(then) = self.last.view().hardening {
            let signed = now.view().hardening.map(|hardening| hardening.signed_ledgers.as_slice());
            if signed.is_none() || (then.signed_writes && !now.view().has_signed_writes()) {
                steps.push("the cluster was hardened: run `quorate hardening enable`".to_owned());
            }
            for pattern in then.signed_ledgers.iter().filter(|it| !signed.unwrap_or_default().contains(it)) {
                steps.push(format!(
                    "signatures were required: run `quorate hardening require-signatures '{pattern}'`"
                ));
            }
        }
        for write in self.last.writes().filter(|write| self.restored.get(&write.key) != Some(write)) {
            let is_frozen =
                |records: &SystemRecords| records.record::<FreezeRecord>(&write.key).map(|it| it.is_frozen());
            if let Some(name) =
                write.key.strip_prefix(DROPPED_PREFIX).filter(|_| now.get(&write.key).is_none())
            {
                steps.push(format!(
                    "ledger {} was dropped: if it exists, archive and drop it again; unless the source holds all of it, its lost erasures \
                     and untrusts are unknown",
                    name.escape_ascii()
                ));
            } else if let Some(name) =
                write.key.strip_prefix(EXPIRED_PREFIX).filter(|_| now.get(&write.key).is_none())
            {
                steps.push(format!(
                    "ledger {0} had expired: run `quorate ledger expire {0}`",
                    name.escape_ascii()
                ));
            } else if let Some(name) = write.key.strip_prefix(FROZEN_PREFIX)
                && is_frozen(&self.last)?
                && !is_frozen(now)?
                // A rotation restricts nothing, and freezing the ledger without a successor would stop the trail's writers.
                && !is_rotation(name, &self.last.record(&write.key)?)
            {
                steps.push(format!(
                    "ledger {0} was frozen: run `quorate ledger freeze {0}`",
                    name.escape_ascii()
                ));
            }
        }
        steps.extend(self.changed_issuers(now));
        Ok(steps)
    }

    /// Enabling such an issuer as it was restored would accept keys or a certificate authority that had been replaced.
    fn changed_issuers(&self, now: &SystemRecords) -> Vec<String> {
        let keys = |it: &Issuer| {
            (it.name.clone(), it.url.clone(), it.keys_url.clone(), it.keys.clone(), it.certificates.clone())
        };
        let of = |records| all_issuers(&listing(records)).map(keys).collect::<BTreeSet<_>>();
        let (restored, last) = (of(&self.restored), of(&self.last));
        let is_replaced =
            |it: &&(String, _, _, _, _)| !last.contains(*it) && last.iter().any(|later| later.0 == it.0);
        let stale = of(now);
        let stale = stale.intersection(&restored).filter(is_replaced);
        stale
            .map(|it| {
                format!("the keys of the issuer {} were replaced: add it again before you enable it", it.0)
            })
            .collect()
    }
}

fn is_rotation(ledger: &[u8], freeze: &FreezeRecord) -> bool {
    str::from_utf8(ledger).is_ok_and(|ledger| names::successor(ledger, &freeze.reason).is_some())
}

fn revoked_keys(access: &Access) -> BTreeSet<Hash> {
    let registered = access.credentials.iter().chain(&access.inherited_credentials);
    let ids = registered.filter(|key| key.revoked).map(|key| &key.id).chain(&access.revoked_keys);
    ids.filter_map(|id| Hash::try_from(&**id).ok()).collect()
}

/// The principals and issuers of `access`, each with only the grants or rules that `other` has too, or else with only those that it lacks.
fn select(access: &Access, other: &Access, shared: bool) -> Access {
    let principal = |principal: &Principal| {
        let same = other.principals.iter().find(|it| it.name == principal.name);
        let mut principal = principal.clone();
        principal.grants.retain(|grant| same.is_some_and(|same| same.grants.contains(grant)) == shared);
        principal
    };
    let issuer = |issuer: &Issuer| {
        let same = all_issuers(other).find(|it| it.name == issuer.name);
        let mut issuer = issuer.clone();
        issuer.rules.retain(|rule| same.is_some_and(|same| same.rules.contains(rule)) == shared);
        issuer
    };
    Access {
        principals: access.principals.iter().map(principal).collect(),
        issuers: all_issuers(access).map(issuer).collect(),
        ..Access::default()
    }
}
