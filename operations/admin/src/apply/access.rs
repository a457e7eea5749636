//! Plans the one transaction that changes roles and issuers, and ends the logins that they no longer allow. Pure.

use std::collections::BTreeSet;

use quorate_client::{Access, AccessChange, Credential, Grant, Issuer, LoginRule, Principal};
use quorate_core::system::access::{Role, credential_id};

use super::change::{Action, Change};
use super::declaration::{Declaration, Undeclared};
use super::error::ApplyError;
use super::issuers::{self, is_displaced};
use super::parse::validate_principal;
use super::roles::{self, Trails};
use crate::access::{all_issuers, grants_of, without_keys};

/// The transaction, and the lines that describe it and the undeclared access.
#[derive(Debug, Default)]
pub(super) struct AccessPlan {
    pub(super) write: AccessChange,
    pub(super) changes: Vec<Change>,
}

impl AccessPlan {
    pub(super) fn new(
        declaration: &Declaration,
        now: &Access,
        trails: &Trails,
        origin: &str,
        undeclared: Undeclared,
    ) -> Result<Self, ApplyError> {
        let mut plan = Self::default();
        let mut principals: BTreeSet<&str> = declaration.principals.keys().map(String::as_str).collect();
        let mut issuers: BTreeSet<&str> = declaration.issuers.keys().map(String::as_str).collect();
        if undeclared != Undeclared::Ignore {
            principals.extend(now.principals.iter().map(|principal| principal.name.as_str()));
            issuers.extend(all_issuers(now).map(|issuer| issuer.name.as_str()));
        }
        let prune = undeclared != Undeclared::Report;
        for name in principals {
            plan.principal(
                name,
                declaration.principals.get(name).map_or(&[], Vec::as_slice),
                now,
                trails,
                prune,
            )?;
        }
        let mut ended_logins = BTreeSet::new();
        for name in issuers {
            let current = all_issuers(now).find(|issuer| issuer.name == name);
            let mut changes = Vec::new();
            let issuer =
                issuers::reconcile(declaration.issuers.get(name), current, origin, prune, &mut changes);
            if changes.iter().any(|change| change.action != Action::Keep) {
                let ended =
                    current.map(|current| issuers::ended_logins(current, &issuer)).unwrap_or_default();
                ended_logins.extend(ended.into_iter().map(|principal| (name, principal)));
                plan.write.issuers.push(issuer);
            }
            plan.changes.append(&mut changes);
        }
        let is_ended =
            |key: &Credential| ended_logins.contains(&(key.issuer.as_str(), key.principal.as_str()));
        plan.write.credentials = without_keys(now, is_ended).credentials;
        Ok(plan)
    }

    fn principal(
        &mut self,
        name: &str,
        declared: &[Grant],
        now: &Access,
        trails: &Trails,
        prune: bool,
    ) -> Result<(), ApplyError> {
        let current = grants_of(now, name);
        let record = now.principals.iter().find(|principal| principal.name == name);
        let mut changes = Vec::new();
        let grants = roles::reconcile(name, declared, current, trails, prune, &mut changes);
        let has_key = || {
            now.credentials.iter().any(|key| key.principal == name && !key.revoked && key.issuer.is_empty())
        };
        if record.is_some() && current.is_empty() && has_key() {
            // The name may have a new owner, whose roles the keys of the previous one must not get.
            changes.iter_mut().for_each(|change| change.restores_revoked = true);
        }
        if grants != current {
            let revision = record.map_or(Some(0), |record| record.revision);
            let principal = Principal { name: name.to_owned(), grants, revision };
            // The roles on trails can exceed the limit.
            validate_principal(principal.clone())
                .map_err(|problem| ApplyError::Principal { name: name.to_owned(), problem })?;
            self.write.principals.push(principal);
        }
        self.changes.append(&mut changes);
        Ok(())
    }

    /// Fails if the caller, who has this public key, might not be an administrator afterwards. No other administrator is known to be
    /// able to authenticate, so this is what keeps the last one.
    pub(super) fn refuse_lockout(&self, now: &Access, caller: Option<&[u8]>) -> Result<(), ApplyError> {
        let is_administrator =
            |grants: &[Grant]| grants.iter().any(|it| it.role == Role::Administrator.name());
        let is_demoted = |name: &str| {
            self.write.principals.iter().any(|it| it.name == name && !is_administrator(&it.grants))
        };
        let id = caller.map(credential_id);
        let is_own = |key: &&Credential| id.is_some_and(|id| *key.id == *id.as_bytes());
        let own: Vec<_> = now.credentials.iter().filter(is_own).map(|key| key.principal.as_str()).collect();
        let is_revoked = self.write.credentials.iter().any(|key| is_own(&key));
        let mut at_risk: Vec<&str> =
            own.iter().copied().filter(|name| is_revoked || is_demoted(name)).collect();
        // A certificate from a CA is not registered, so any rule for an administrator could be the caller's.
        let own_issuer = now.credentials.iter().find(is_own).map(|key| key.issuer.as_str());
        let is_used =
            |issuer: &&Issuer| own_issuer.map_or(!issuer.certificates.is_empty(), |name| name == issuer.name);
        for before in now.issuers.iter().filter(is_used) {
            let after = self.write.issuers.iter().find(|issuer| issuer.name == before.name).unwrap_or(before);
            let is_trusted = before.certificates.iter().all(|der| after.certificates.contains(der));
            let is_lost = |rule: &&LoginRule| {
                !is_trusted || is_demoted(&rule.principal) || is_displaced(rule, before, after)
            };
            let lost = before.rules.iter().filter(is_lost).map(|rule| rule.principal.as_str());
            at_risk.extend(lost.filter(|name| own.is_empty() || own.contains(name)));
        }
        match at_risk.into_iter().find(|name| is_administrator(grants_of(now, name))) {
            Some(name) => Err(ApplyError::Lockout(name.to_owned())),
            None => Ok(()),
        }
    }
}
