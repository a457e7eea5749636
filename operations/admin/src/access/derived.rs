//! The grants that follow from a role on a trail (`docs/permissions.md`). Pure.
//!
//! Nodes know nothing about trails, so a role on the first ledger is granted again on the pattern of the later ones, together with the
//! access to the control ledger that the role needs.

use quorate_client::{Bytes, Grant};
use quorate_core::system::access::Role;
use quorate_keys::registry::TRAIL_ERASED;
use quorate_trail::names;

/// Whether a name or pattern covers everything that another one does.
pub(crate) fn covers(pattern: &str, other: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == other, |prefix| other.starts_with(prefix))
}

/// Whether a name or pattern covers only later ledgers of a trail.
pub(super) fn is_within(trail: &str, pattern: &str) -> bool {
    covers(&names::later_ledgers(trail), pattern)
}

/// Whether a name or pattern covers any ledger of a trail other than its control ledger.
pub(super) fn touches(trail: &str, pattern: &str) -> bool {
    covers(pattern, trail) || covers(pattern, &names::later_ledgers(trail)) || is_within(trail, pattern)
}

/// The grants that must accompany `grant`, apart from those that it includes.
pub(crate) fn derived(trail: &str, grant: &Grant) -> Vec<Grant> {
    let mut grants = on_control(trail, grant);
    if grant.ledger == trail {
        grants.insert(0, Grant { ledger: names::later_ledgers(trail), ..grant.clone() });
    }
    grants
}

fn on_control(trail: &str, grant: &Grant) -> Vec<Grant> {
    let of = |role: Role, key_prefix| Grant {
        role: role.name().to_owned(),
        ledger: names::control(trail),
        key_prefix,
    };
    let mut grants = match Role::named(&grant.role) {
        _ if !touches(trail, &grant.ledger) => Vec::new(),
        // Positions name files and stand-ins name keys, which a verifier may not see.
        Some(Role::Verifier) => vec![of(Role::Verifier, Bytes::new())],
        Some(Role::Eraser) => {
            let stand_ins = Bytes::from([TRAIL_ERASED.prefix().as_bytes(), &grant.key_prefix].concat());
            vec![
                of(Role::Reader, Bytes::new()),
                of(Role::Writer, stand_ins.clone()),
                of(Role::Eraser, stand_ins),
            ]
        }
        _ => vec![of(Role::Reader, Bytes::new())],
    };
    grants.retain(|needed| !includes(grant, needed));
    grants
}

/// Whether a grant makes another one unnecessary.
pub(crate) fn includes(grant: &Grant, other: &Grant) -> bool {
    let reads = [Role::Notary, Role::Builder].iter().any(|role| role.name() == grant.role);
    (grant.role == other.role || (reads && other.role == Role::Reader.name()))
        && covers(&grant.ledger, &other.ledger)
        && other.key_prefix.starts_with(&grant.key_prefix)
}

/// What a principal with these grants lacks to keep its access after the trail's next rotation. Once the trail is rotated, a grant
/// on the first ledger alone is not extended: its counterpart may have been revoked.
pub(crate) fn missing(trail: &str, is_rotated: bool, grants: &[Grant]) -> Vec<Grant> {
    let later = names::later_ledgers(trail);
    let is_on_trail =
        |grant: &&Grant| covers(&grant.ledger, &later) || (grant.ledger == trail && !is_rotated);
    let mut missing = Vec::new();
    for needed in grants.iter().filter(is_on_trail).flat_map(|grant| derived(trail, grant)) {
        if !grants.iter().chain(&missing).any(|own| includes(own, &needed)) {
            missing.push(needed);
        }
    }
    missing
}

/// The grants that remain without the revoked ones, and without those on control ledgers that only they needed.
pub(crate) fn remaining(grants: &[Grant], is_revoked: impl Fn(&Grant) -> bool) -> Vec<Grant> {
    let (revoked, kept): (Vec<&Grant>, Vec<&Grant>) = grants.iter().partition(|grant| is_revoked(grant));
    let follows = |grant: &Grant, sources: &[&Grant]| {
        names::of_control(&grant.ledger)
            .is_some_and(|trail| sources.iter().any(|source| on_control(trail, source).contains(grant)))
    };
    let is_orphaned = |grant: &Grant| follows(grant, &revoked) && !follows(grant, &kept);
    kept.iter().filter(|grant| !is_orphaned(grant)).map(|grant| (*grant).clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grants(text: &str) -> Vec<Grant> {
        let grant = |text: &str| {
            let words: Vec<_> = text.split(' ').chain(["", ""]).map(str::to_owned).collect();
            Grant { role: words[0].clone(), ledger: words[1].clone(), key_prefix: words[2].clone().into() }
        };
        text.split_terminator(", ").map(grant).collect()
    }

    #[test]
    fn a_role_is_extended_no_further_than_it_needs() {
        for (held, needed) in [
            ("writer a events/x/", "writer a.trail.* events/x/, reader a.trail"),
            ("verifier a", "verifier a.trail.*, verifier a.trail"),
            (
                "eraser a events/x/",
                "eraser a.trail.* events/x/, reader a.trail, writer a.trail trail/erased/events/x/, \
                 eraser a.trail trail/erased/events/x/",
            ),
            ("writer *", "reader a.trail"),
            ("reader a*, notary *", ""),
            ("reader a, reader *", ""),
            ("reader a.trail.000002, reader ab, reader b*, administrator", ""),
        ] {
            assert_eq!(missing("a", false, &grants(held)), grants(needed), "{held}");
        }
        assert_eq!(missing("a", true, &grants("writer a")), []);
    }

    #[test]
    fn access_to_the_control_ledger_ends_with_the_last_role_that_needs_it() {
        let held =
            grants("writer a, writer a.trail.*, reader a.trail, reader a.trail.000002, reader b.trail");
        let without_writer = remaining(&held, |grant| grant.role == "writer");
        assert_eq!(without_writer, grants("reader a.trail, reader a.trail.000002, reader b.trail"));
        let without_month = remaining(&without_writer, |grant| grant.ledger == "a.trail.000002");
        assert_eq!(without_month, grants("reader b.trail"));
    }
}
