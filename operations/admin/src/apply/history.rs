//! Finds the additions that would undo a revocation.
//!
//! A file that nobody updated during an incident still declares what was revoked. The cluster has the proven history of every role,
//! issuer and signer, so no further record is needed: an addition is marked if it includes an entry of an earlier revision that
//! nothing in force includes. Each write is conditional on the revision that was compared, so a concurrent revocation is seen too.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_client::{Access, Client, Issuer, ReadOptions};
use quorate_core::name::LedgerName;
use quorate_core::system::access::principal_key;
use quorate_core::system::hardening::{RecordWrite, SystemRecords};
use quorate_core::system::login::issuer_key;
use quorate_sigstore::{RuleDefinition, Signers};

use super::access::AccessPlan;
use super::change::{Action, Change, Kind};
use super::error::ApplyError;
use super::ledgers::CONCURRENT_READS;
use super::{issuers, roles, signers};
use crate::access::{AccessError, all_issuers, grants_of, is_wider_rule, listing};

/// Marks the roles, rules and issuer settings that were revoked.
pub(super) async fn mark_access(
    client: &Client,
    now: &Access,
    plan: &mut AccessPlan,
) -> Result<(), ApplyError> {
    // Nothing was revoked from a record that has been written at most once.
    let principals: Vec<_> =
        plan.write.principals.iter().filter(|it| it.revision.is_none_or(|it| it > 1)).collect();
    let reads: Vec<_> = principals.iter().map(|it| revisions(client, principal_key(&it.name))).collect();
    let histories: Vec<_> = stream::iter(reads).buffered(CONCURRENT_READS).try_collect().await?;
    for (principal, history) in principals.into_iter().zip(histories) {
        let name = &principal.name;
        let earlier: Vec<_> = history.iter().flat_map(|access| grants_of(access, name)).cloned().collect();
        for grant in restored(&principal.grants, grants_of(now, name), &earlier, roles::is_at_least) {
            mark(&mut plan.changes, Kind::Principal, name, &roles::describe(grant));
        }
    }
    for issuer in plan.write.issuers.iter().filter(|issuer| issuer.revision != Some(0)) {
        let history = Box::pin(revisions(client, issuer_key(&issuer.name))).await?;
        let earlier: Vec<_> = history.iter().flat_map(all_issuers).collect();
        let current = all_issuers(now).find(|current| current.name == issuer.name);
        for entry in restored_entries(issuer, current, &earlier) {
            mark(&mut plan.changes, Kind::Issuer, &issuer.name, &entry);
        }
    }
    Ok(())
}

fn restored_entries(issuer: &Issuer, current: Option<&Issuer>, earlier: &[&Issuer]) -> Vec<String> {
    let earlier_rules: Vec<_> = earlier.iter().flat_map(|issuer| &issuer.rules).cloned().collect();
    let current_rules = current.map_or(&[][..], |current| &current.rules);
    let rules = restored(&issuer.rules, current_rules, &earlier_rules, is_wider_rule);
    // Only a setting that is added can be marked, so the current ones need not be excluded.
    let settings = earlier.iter().flat_map(|issuer| issuers::settings(issuer));
    rules.map(issuers::describe).chain(settings).collect()
}

/// Marks the rules that were removed from any signer, and those with a CA or a trusted root that was replaced.
pub(super) fn mark_signers(
    log: &str,
    from: &Signers,
    to: &Signers,
    revisions: &[Signers],
    changes: &mut [Change],
) {
    let includes = |(wide, own): &(RuleDefinition, Vec<u8>), (narrow, other): &(RuleDefinition, Vec<u8>)| {
        own == other && wide.rule().covers(narrow.rule())
    };
    let entries = |signers: &Signers| -> Vec<_> {
        let definitions = signers.definitions().into_iter();
        definitions
            .flat_map(|(name, rule)| per_authority(&rule).into_iter().map(move |it| (name.clone(), it)))
            .collect()
    };
    // Gates approve signers by name, so a rule of another signer does not keep a removed one in force.
    let current = entries(from);
    let revoked: Vec<_> = revisions
        .iter()
        .flat_map(entries)
        .filter(|(name, old)| !current.iter().any(|(own, rule)| own == name && includes(rule, old)))
        .map(|(_, old)| old)
        .collect();
    for (name, definition) in to.definitions() {
        if restored(&per_authority(&definition), &[], &revoked, includes).next().is_some() {
            mark(changes, Kind::Signer, &name, &signers::describe(log, &definition));
        }
    }
}

/// The rule once for each CA certificate or document of its trusted root, since any one of them can be the stolen one.
fn per_authority(definition: &RuleDefinition) -> Vec<(RuleDefinition, Vec<u8>)> {
    let root = definition.trusted_root().unwrap_or_default();
    let mut authorities = definition.rule().authorities();
    authorities.extend(root.lines().map(str::as_bytes));
    if authorities.is_empty() {
        authorities.push(&[]);
    }
    authorities.into_iter().map(|authority| (definition.clone(), authority.to_vec())).collect()
}

/// The wanted entries that include an earlier entry which no current one includes.
fn restored<'a, T>(
    wanted: &'a [T],
    current: &[T],
    earlier: &[T],
    includes: impl Fn(&T, &T) -> bool,
) -> impl Iterator<Item = &'a T> {
    let revoked: Vec<_> =
        earlier.iter().filter(|old| !current.iter().any(|own| includes(own, old))).collect();
    wanted.iter().filter(move |entry| revoked.iter().any(|old| includes(entry, old)))
}

fn mark(changes: &mut [Change], kind: Kind, name: &str, entry: &str) {
    for change in
        changes.iter_mut().filter(|it| it.action == Action::Add && it.kind == kind && it.name == name)
    {
        change.restores_revoked |= change.entry.as_deref() == Some(entry);
    }
}

/// Each revision of a system record, as the access that it alone would define.
async fn revisions(client: &Client, key: Vec<u8>) -> Result<Vec<Access>, ApplyError> {
    let unreadable = || AccessError::UnreadableRecord(key.escape_ascii().to_string());
    let system = client.ledger(LedgerName::SYSTEM);
    let mut history = system.history(&key).options(ReadOptions::new().linearizable()).stream();
    let mut revisions = Vec::new();
    while let Some(write) = history.try_next().await? {
        let value = write.value.ok_or_else(unreadable)?.value;
        let mut records = SystemRecords::new(client.cluster().clone());
        let write = RecordWrite { key: key.clone().into(), revision: write.revision.get(), value };
        records.put(write).map_err(|_| unreadable())?;
        revisions.push(listing(&records));
    }
    Ok(revisions)
}
