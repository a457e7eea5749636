//! Finds grants of the role `builder` that restrict nothing, because another role allows more.

use quorate_client::{Access, Grant};
use quorate_core::system::access::{ANONYMOUS, Right, Role};

use super::derived::covers;
use super::grants::grants_of;

/// A grant with which a builder can lift refusals in a ledger for which it has the role `builder`, and the principal that holds
/// the grant: the builder itself, or `anonymous`.
pub fn overriding_grant<'a>(access: &'a Access, builder: &'a str) -> Option<(&'a str, &'a Grant)> {
    let overrides = |other: &&Grant| {
        let lifts = Role::named(&other.role).is_some_and(|role| role.allows(Right::Lift));
        let mut restricted = grants_of(access, builder).iter().filter(|own| own.role == Role::Builder.name());
        lifts && restricted.any(|own| overlap(&own.ledger, &other.ledger))
    };
    [builder, ANONYMOUS]
        .into_iter()
        .find_map(|name| Some((name, grants_of(access, name).iter().find(overrides)?)))
}

/// Whether two names or patterns have a ledger in common. The empty name is that of a cluster role.
fn overlap(a: &str, b: &str) -> bool {
    a.is_empty() || b.is_empty() || covers(a, b) || covers(b, a)
}
