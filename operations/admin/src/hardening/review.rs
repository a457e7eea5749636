//! What an administrator confirms before the upgrade step.

use quorate_client::Micros;
use quorate_core::display;
use quorate_core::hash::sha256;
use quorate_core::key::can_sign;
use quorate_core::system::access::{ACCESS_KEY, ANONYMOUS, AccessRecord, CredentialRecord, Right};
use quorate_core::system::hardening::{AdminKey, is_administrative};
use quorate_core::system::login::{IssuerRecord, LoginRule};
use quorate_core::system::nodes::NodeState;

use super::enable::Plan;
use super::keys::valid_keys;
use super::unsigned::{may_write, writing_keys};
use crate::access::subject_of;

/// Describes the plan for a person, with every entry escaped for a terminal.
pub fn review(plan: &Plan, now: Micros) -> String {
    let authority = match plan.records.view().hardening {
        None => what_stays(plan, now),
        Some(current) => [
            format!(
                "signed writes cannot be undone. The cluster is already hardened, with the recovery key {}. If no administrator \
                 did that, a node is compromised.\n",
                current.recovery_key_id()
            ),
            admin_keys(plan),
        ]
        .concat(),
    };
    format!("{authority}{}", effects_on_writers(plan, now))
}

fn admin_keys(plan: &Plan) -> String {
    let entry = |key: &AdminKey| format!("{}  {}", key.id(), key.principal);
    section("Administrator keys", plan.wanted.keys.iter().map(entry))
        + &section("Keys to revoke", plan.revoked.iter().map(entry))
}

fn is_closed(plan: &Plan) -> bool {
    plan.records.record::<AccessRecord>(ACCESS_KEY).is_ok_and(|access| access.closed)
}

/// The state that hardening approves.
fn what_stays(plan: &Plan, now: Micros) -> String {
    let view = plan.records.view();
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
    [
        "hardening cannot be undone. A node could have added any entry below, so check each one.\n".to_owned(),
        admin_keys(plan),
        section("Members", members),
        section("Other keys that stay valid", other_keys.map(other_key)),
        section("Roles", roles),
        section("Issuers", view.issuers.values().map(issuer)),
        format!("Access control stays {}.\n", if is_closed(plan) { "enabled" } else { "disabled" }),
        "Logins and other operator certificates will be unable to make administrative changes, and open invitations become void.\n"
            .to_owned(),
    ]
    .concat()
}

fn effects_on_writers(plan: &Plan, now: Micros) -> String {
    let (view, wanted) = (plan.records.view(), &plan.wanted);
    let key = |key: &CredentialRecord| {
        let note = if key.note.is_empty() { String::new() } else { format!(" ({})", key.note) };
        let reason = if can_sign(&key.public_key) { "" } else { ": its key type cannot sign" };
        format!("{}  {}{note}{reason}", key.id(), key.principal)
    };
    let unsigned_keys = valid_keys(view, now).filter(|key| wanted.is_unsigned_key(&key.id()));
    let anonymous_approves =
        is_closed(plan) && view.grants(ANONYMOUS).iter().any(|grant| grant.role().allows(Right::Approve));
    let unsigned = unsigned_keys
        .map(key)
        .chain(
            wanted
                .unsigned_issuers
                .iter()
                .map(|name| format!("logins and certificates of the issuer {name}")),
        )
        .chain(anonymous_approves.then(|| format!("{ANONYMOUS} (clients without a credential)")));

    let stays = |key: &&CredentialRecord| plan.revoked.iter().all(|revoked| revoked.id() != key.id());
    let signing_keys = writing_keys(&plan.records, now)
        .into_iter()
        .filter(|key| !wanted.is_unsigned_key(&key.id()))
        .filter(stays);
    let signing_issuers = view.issuers.values().filter(|issuer| {
        !wanted.is_unsigned_issuer(&issuer.name)
            && issuer.rules.iter().any(|rule| may_write(&plan.records, &rule.principal))
    });
    let signing = signing_keys.map(key).chain(signing_issuers.map(|issuer| match issuer.is_ca() {
        true => format!("certificates of the issuer {}, which need Ed25519 or ECDSA P-256 keys", issuer.name),
        false => format!("logins of the issuer {}", issuer.name),
    }));
    let when = if is_closed(plan) { "" } else { " once access control is enabled" };
    [
        section(&format!("Unsigned credentials, which lose the power to trust{when}"), unsigned),
        section("Credentials that must sign every write", signing),
        "The command line and the Rust and Python libraries sign, also in release 0.3.0. Plain gRPC applications and the Go client \
         of 0.3.0 do not: upgrade them first, or name their credentials with --unsigned or --unsigned-issuer.\n\
         Operator certificates that are not administrator keys will be unable to write: name them with --key.\n\
         Current logins can still read, but must log in again to write. Every node must be upgraded first."
            .to_owned(),
    ]
    .concat()
}

/// Entries are escaped one by one, so that a planted line break cannot imitate another section.
fn section(title: &str, entries: impl Iterator<Item = String>) -> String {
    let lines: String = entries.map(|entry| format!("\n  {}", display::line(entry.trim_end()))).collect();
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
