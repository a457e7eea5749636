//! Applies roles for a controller, which runs unattended: a role that was revoked is left out, and holds up no other change.

use std::collections::BTreeMap;

use quorate_client::{Access, Client, Grant};

use super::access::AccessPlan;
use super::change::{Action, Change};
use super::declaration::Declaration;
use super::error::ApplyError;
use super::history;
use super::options::Undeclared;
use super::roles::{self, Trails};
use crate::access::trails_under;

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
