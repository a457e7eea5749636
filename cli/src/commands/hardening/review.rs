//! What an administrator confirms before a running cluster is hardened.

use quorate_admin::access::subject_of;
use quorate_admin::hardening::{Plan, valid_keys};
use quorate_client::Micros;
use quorate_core::access::{ACCESS_KEY, AccessRecord, CredentialRecord};
use quorate_core::hardening::{AdminKey, is_administrative};
use quorate_core::hash::sha256;
use quorate_core::login::{IssuerRecord, LoginRule};
use quorate_core::nodes::NodeState;

use crate::output::text;

pub(super) fn describe(plan: &Plan, now: Micros) -> String {
    let view = plan.records.view();
    let admin_key = |key: &AdminKey| format!("{}  {}", key.id(), key.principal);
    let other_key = |key: &CredentialRecord| {
        format!("{}  {}{}", key.id(), key.principal, if key.signs { " (signing key)" } else { "" })
    };
    let other_keys = valid_keys(view, now).filter(|key| !is_administrative(view.grants(&key.principal)));
    let members = view.nodes.values().filter(|node| node.standing() != NodeState::Removed).map(|node| {
        format!("node {} at {} and {}  {}", node.node_id, node.client_address, node.peer_address, node.vkey)
    });
    let roles = view.principals.values().flat_map(|principal| {
        principal
            .grants
            .iter()
            .map(move |grant| format!("{}: {} {}", principal.name, grant.role().name(), grant.ledger))
    });
    let is_closed = plan.records.record::<AccessRecord>(ACCESS_KEY).is_ok_and(|access| access.closed);
    [
        "hardening cannot be undone. A node could have added any entry below, so check each one.\n".to_owned(),
        section("Administrator keys", plan.keys.iter().map(admin_key)),
        section("Keys to revoke", plan.revoked.iter().map(admin_key)),
        section("Members", members),
        section("Other keys that stay valid", other_keys.map(other_key)),
        section("Roles", roles),
        section("Issuers", view.issuers.values().map(issuer)),
        format!("Access control stays {}.\n", if is_closed { "enabled" } else { "disabled" }),
        "Logins and other operator certificates will be unable to make administrative changes, and open invitations become void."
            .to_owned(),
    ]
    .concat()
}

/// Entries are escaped one by one, so that a planted line break cannot imitate another section.
fn section(title: &str, entries: impl Iterator<Item = String>) -> String {
    let lines: String = entries.map(|entry| format!("\n  {}", text::line(entry.trim_end()))).collect();
    format!("{title}:{}\n", if lines.is_empty() { " none" } else { &lines })
}

fn issuer(issuer: &IssuerRecord) -> String {
    let mut sources = vec![issuer.url.clone(), issuer.keys_url.clone()];
    sources.extend((!issuer.keys.is_empty()).then(|| "stored keys".to_owned()));
    sources.extend(
        issuer.certificates.iter().map(|der| format!("{} with SHA-256 {}", subject_of(der), sha256(&[der]))),
    );
    sources.retain(|source| !source.is_empty());
    let rule = |rule: &LoginRule| {
        let claims: Vec<_> =
            rule.claims.iter().map(|claim| format!("{}={}", claim.name, claim.value)).collect();
        format!("{} if {}", rule.principal, claims.join(" and "))
    };
    let rules: Vec<_> = issuer.rules.iter().map(rule).collect();
    format!("{} ({}): {}", issuer.name, sources.join(", "), rules.join("; "))
}
