//! The difference between the declared roles of a principal and those that it has. Pure.

use quorate_client::{Access, Grant};
use quorate_core::display;
use quorate_core::system::access::{FIRST_CLIENT, Right, Role};
use quorate_trail::names;

use super::change::{Action, Change, Kind};
use crate::access::derived::{covers, derived, includes, missing, remaining};
use crate::access::grants_of;

pub(super) const RIGHTS: [Right; 10] = [
    Right::Prove,
    Right::Log,
    Right::Read,
    Right::Write,
    Right::Replace,
    Right::Approve,
    Right::Lift,
    Right::Erase,
    Right::Operate,
    Right::Administer,
];

/// The trails whose ledgers roles extend to.
#[derive(Debug, Default)]
pub(super) struct Trails {
    /// Those that exist or are declared.
    pub(super) all: Vec<String>,
    /// The declared ones, each with whether it has been rotated.
    pub(super) declared: Vec<(String, bool)>,
}

impl Trails {
    /// Whether the principal holds this role on the first ledger of a rotated trail, but not on the later ones. It may have been
    /// revoked there, so it is not extended.
    fn is_confined(&self, grant: &Grant, current: &[Grant]) -> bool {
        self.declared.iter().any(|(trail, is_rotated)| *is_rotated && *trail == grant.ledger)
            && is_confined(grant, current)
    }
}

/// For a grant on the name of a trail: whether `current` has it, but not its counterpart on the later ledgers.
pub(super) fn is_confined(grant: &Grant, current: &[Grant]) -> bool {
    let later = Grant { ledger: names::later_ledgers(&grant.ledger), ..grant.clone() };
    current.contains(grant) && !current.iter().any(|own| includes(own, &later))
}

/// Returns the roles that the principal is to have, and appends the difference to `changes`.
pub(super) fn reconcile(
    name: &str,
    declared: &[Grant],
    current: &[Grant],
    trails: &Trails,
    prune: bool,
    changes: &mut Vec<Change>,
) -> Vec<Grant> {
    let implied = implied(declared, &trails.all);
    let is_wanted = |grant: &Grant| declared.contains(grant) || implied.contains(grant);
    // A control ledger is read only on behalf of other roles, so a role there narrows nothing.
    let narrowing =
        declared.iter().chain(implied.iter().filter(|it| names::of_control(&it.ledger).is_none()));
    let is_replaced = |grant: &Grant| narrowing.clone().any(|narrow| is_at_least(grant, narrow));
    let kept = remaining(current, |grant| !is_wanted(grant) && (prune || is_replaced(grant)));
    let mut roles: Vec<Grant> =
        current.iter().filter(|it| is_wanted(it) || kept.contains(it)).cloned().collect();
    for grant in declared {
        if !roles.contains(grant) {
            roles.push(grant.clone());
        }
    }
    let extended: Vec<_> = declared.iter().filter(|it| !trails.is_confined(it, current)).cloned().collect();
    for grant in &self::implied(&extended, &trails.all) {
        if !roles.iter().any(|own| is_wanted(own) && includes(own, grant)) {
            roles.push(grant.clone());
        }
    }
    // As `trail create` does, so that undeclared roles survive the next rotation.
    for (trail, is_rotated) in &trails.declared {
        roles.extend(missing(trail, *is_rotated, &roles));
    }
    // A role that was dropped above and then needed again must not count as a change.
    roles.sort_by_key(|grant| current.iter().position(|own| own == grant).unwrap_or(usize::MAX));

    let change = |action, grant| Change::new(action, Kind::Principal, name, describe(grant));
    changes.extend(current.iter().filter(|it| !roles.contains(it)).map(|it| change(Action::Remove, it)));
    for grant in &roles {
        if !current.contains(grant) {
            changes.push(change(Action::Add, grant));
        } else if !is_wanted(grant) {
            changes.push(change(Action::Keep, grant));
        }
    }
    roles
}

/// Whether the first client is as `init` created it: with the same roles, and without further keys.
pub(super) fn is_first_client_unchanged(now: &Access) -> bool {
    // Creating a trail can add a role on its control ledger.
    let own = grants_of(now, FIRST_CLIENT).iter().filter(|grant| names::of_control(&grant.ledger).is_none());
    let roles: Vec<_> =
        own.map(|it| (it.role.as_str(), it.ledger.as_str(), it.key_prefix.is_empty())).collect();
    let keys = now.credentials.iter().filter(|key| key.principal == FIRST_CLIENT).count();
    keys == 1 && roles == [(Role::Builder.name(), "*", true), (Role::Writer.name(), "*", true)]
}

/// The grants that follow from these on the ledgers of trails.
pub(super) fn implied(grants: &[Grant], trails: &[String]) -> Vec<Grant> {
    trails.iter().flat_map(|trail| grants.iter().flat_map(move |grant| derived(trail, grant))).collect()
}

/// Whether `wide` allows everything that `narrow` does.
pub(super) fn is_at_least(wide: &Grant, narrow: &Grant) -> bool {
    let (Some(wide_role), Some(narrow_role)) = (Role::named(&wide.role), Role::named(&narrow.role)) else {
        return false;
    };
    // A pattern never covers the cluster's own ledgers.
    let covers_ledgers = wide.ledger == narrow.ledger
        || (covers(&wide.ledger, &narrow.ledger) && !narrow.ledger.starts_with('_'));
    RIGHTS.iter().all(|right| wide_role.allows(*right) || !narrow_role.allows(*right))
        && (wide_role.is_of_cluster() || covers_ledgers)
        && narrow.key_prefix.starts_with(&wide.key_prefix)
}

pub(super) fn describe(Grant { role, ledger, key_prefix }: &Grant) -> String {
    match (ledger.is_empty(), key_prefix.is_empty()) {
        (true, _) => format!("role {role}"),
        (false, true) => format!("role {role} on {ledger}"),
        (false, false) => format!("role {role} on {ledger}, for keys under {}", display::key(key_prefix)),
    }
}
