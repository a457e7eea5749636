//! Executes plans until the cluster matches the declaration.
//!
//! A controller runs unattended, so for it a role that was revoked is left out, and holds up no other change.

use std::collections::BTreeMap;

use quorate_client::{Access, Client, Grant};
use quorate_sigstore::SignerRegistry;

use super::access::AccessPlan;
use super::change::{Action, Change};
use super::declaration::{Declaration, Undeclared};
use super::error::ApplyError;
use super::history;
use super::plan::{Plan, Reconciler, Step};
use super::roles::{self, Trails};
use crate::access::{is_retryable, trails_under};
use crate::trail;

/// How often the difference is written before the run gives up.
const ATTEMPTS: usize = 5;

impl Reconciler<'_> {
    /// Makes the cluster match the declaration, and returns the last plan, which has no changes left.
    ///
    /// Each change is appended to `done` once it is known to be in effect, so `done` is accurate after an error too.
    pub async fn apply(&self, done: &mut Vec<Change>) -> Result<Plan, ApplyError> {
        let mut unconfirmed: Vec<Change> = Vec::new();
        for attempt in 0..=ATTEMPTS {
            let plan = Box::pin(self.plan()).await?;
            done.extend(unconfirmed.drain(..).filter(|change| !plan.changes().any(|left| left == change)));
            self.refuse_restoring(&plan)?;
            if plan.steps.is_empty() {
                return Ok(plan);
            }
            for (step, changes) in plan.steps.into_iter().filter(|_| attempt < ATTEMPTS) {
                if !Box::pin(self.execute(step)).await? {
                    unconfirmed = changes;
                    break;
                }
                done.extend(changes);
            }
        }
        Err(ApplyError::Contended)
    }

    /// Fails if the plan would or might undo a revocation, and the options do not allow that.
    pub fn refuse_restoring(&self, plan: &Plan) -> Result<(), ApplyError> {
        let restored: Vec<_> = plan.changes().filter(|change| change.restores_revoked).cloned().collect();
        match (self.options.restore_revoked, restored.is_empty()) {
            (false, false) => Err(ApplyError::RestoresRevoked(restored)),
            (false, true) if plan.is_restore_pending => Err(ApplyError::RestorePending),
            _ => Ok(()),
        }
    }

    /// Returns `false` if the cluster has changed since the plan was made, or the outcome is unknown.
    async fn execute(&self, step: Step) -> Result<bool, ApplyError> {
        let client = self.client;
        match step {
            Step::CreateLedger(name) => drop(trail::create_ledger(client, &name).await?),
            Step::CreateTrail(name) => drop(trail::create_ledgers(client, &name).await?),
            Step::ChangeAccess(change) => match client.change_access(change).await {
                Err(error) if is_retryable(&error) => return Ok(false),
                written => drop(written?),
            },
            Step::ChangeSigners { log, from, to } => {
                let registry = match SignerRegistry::open(client.ledger(&log)).await {
                    Err(quorate_sigstore::Error::NoLog(_)) => SignerRegistry::create(client, &log).await?,
                    opened => opened?,
                };
                return Ok(registry.replace_signers(&from, &to).await?);
            }
        }
        Ok(true)
    }
}

/// The roles of each principal.
pub type Roles = BTreeMap<String, Vec<Grant>>;

/// What [`apply_roles`] has done.
#[derive(Debug, Default)]
pub struct AppliedRoles {
    /// The changes that are in effect.
    pub done: Vec<Change>,
    /// The additions that were left out, because they would undo a revocation.
    pub withheld: Vec<Change>,
}

/// Gives these principals exactly the `declared` roles, except those that would undo a revocation and are not `intended` to.
///
/// It makes at most one write, which fails if one of its principals has changed since `now` was listed.
pub async fn apply_roles(
    client: &Client,
    now: &Access,
    declared: &Roles,
    intended: &Roles,
) -> Result<AppliedRoles, ApplyError> {
    let trails = Trails { all: trails_under(client, "*").await?, declared: Vec::new() };
    let mut declaration = Declaration { principals: declared.clone(), ..Declaration::default() };
    let plan_for = |declaration: &Declaration| {
        AccessPlan::new(declaration, now, &trails, client.cluster().as_str(), Undeclared::Ignore)
    };
    let mut plan = plan_for(&declaration)?;
    let mut withheld = Box::pin(revoked(client, now, &mut plan, intended, &trails)).await?;
    if !withheld.is_empty() {
        // First without the declared roles, so that those which follow from them on trails are left out too.
        for (name, grants) in &mut declaration.principals {
            grants.retain(|grant| !withheld.iter().any(|it| is_about(it, name, grant)));
        }
        plan = plan_for(&declaration)?;
        withheld.extend(Box::pin(revoked(client, now, &mut plan, intended, &trails)).await?);
        withheld.sort();
        withheld.dedup();
        for principal in &mut plan.write.principals {
            principal.grants.retain(|grant| !withheld.iter().any(|it| is_about(it, &principal.name, grant)));
        }
        plan.changes.retain(|change| {
            !withheld.iter().any(|it| (&it.name, &it.entry) == (&change.name, &change.entry))
        });
        plan.write.principals.retain(|principal| plan.changes.iter().any(|it| it.name == principal.name));
    }
    if !plan.write.principals.is_empty() {
        client.change_access(plan.write).await?;
    }
    Ok(AppliedRoles { done: plan.changes, withheld })
}

/// The additions of a plan that would undo a revocation, and are neither intended nor follow from a role that is.
async fn revoked(
    client: &Client,
    now: &Access,
    plan: &mut AccessPlan,
    intended: &Roles,
    trails: &Trails,
) -> Result<Vec<Change>, ApplyError> {
    let is_in_doubt = |change: &Change| {
        let intended = intended.get(&change.name).map_or(&[][..], Vec::as_slice);
        let implied = roles::implied(intended, &trails.all);
        change.action == Action::Add
            && !intended.iter().chain(&implied).any(|grant| is_about(change, &change.name, grant))
    };
    if plan.changes.iter().any(is_in_doubt) {
        history::mark_access(client, now, plan).await?;
    }
    Ok(plan.changes.iter().filter(|it| it.restores_revoked && is_in_doubt(it)).cloned().collect())
}

fn is_about(change: &Change, name: &str, grant: &Grant) -> bool {
    change.name == name && change.entry == Some(roles::describe(grant))
}
