//! Roles that make the role `builder` ineffective.

use quorate_admin::access::overriding_grant;
use quorate_client::{Access, Bytes, Grant, Principal};

#[test]
fn a_role_that_lifts_in_the_same_ledger_overrides_builder() {
    let principal = |name: &str, role: &str, ledger: &str| Principal {
        name: name.to_owned(),
        grants: vec![Grant { role: role.to_owned(), ledger: ledger.to_owned(), key_prefix: Bytes::new() }],
        revision: None,
    };
    for (name, role, ledger, overrides) in [
        ("ci", "notary", "team-a", true),
        ("ci", "administrator", "", true),
        ("anonymous", "notary", "*", true),
        ("anonymous", "notary", "team-a*", true),
        ("ci", "writer", "*", false),
        ("anonymous", "reader", "*", false),
        ("ci", "notary", "team", false),
        ("alice", "notary", "*", false),
    ] {
        let mut builder = principal("ci", "builder", "team-*");
        let other = principal(name, role, ledger);
        if name == builder.name {
            builder.grants.extend(other.grants.clone());
        }
        let access = Access { principals: vec![builder, other], ..Access::default() };
        let holder = overriding_grant(&access, "ci").map(|(holder, _)| holder);
        assert_eq!(holder, overrides.then_some(name), "{name} {role} {ledger}");
    }
}
