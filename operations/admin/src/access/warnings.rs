//! Warnings about access that allows more, or less, than its author may expect.
//!
//! They are asked for when a change is complete, so a failed read yields no warning instead of an error.
//!
//! Among them are grants of the role `builder` that restrict nothing, because another role allows more.

use quorate_base::time::clock;
use quorate_client::{Access, Client, Credential, Grant, Issuer};
use quorate_core::key::can_sign;
use quorate_core::system::access::{self, ANONYMOUS, Right, Role};
use quorate_core::system::hardening::{AdminPublicKey, is_administrative};
use quorate_core::system::login::{KeySetError, validate_key_set};
use quorate_notary::shell_word;
use quorate_proto::convert::OpenRule;

use super::derived::covers;
use super::grants::grants_of;
use super::listing::all_issuers;
use crate::hardening::{may_write, unlisted_keys};

/// About the roles of a principal, apart from those of [`of_public`].
pub async fn of_roles(client: &Client, access: &Access, name: &str) -> Vec<String> {
    [of_unlisted(client, access, name).await, of_builders(access, name)].concat()
}

/// Whether another role overrides the role `builder` of this principal. For `anonymous`, that concerns every principal.
pub fn of_builders(access: &Access, name: &str) -> Vec<String> {
    let warning = |builder: &str| {
        let (holder, Grant { role, ledger, .. }) = overriding_grant(access, builder)?;
        let place =
            if ledger.is_empty() { String::new() } else { format!(" --ledger {}", shell_word(ledger)) };
        Some(format!(
            "the role builder does not restrict {builder} while {holder} has the role {role}; `quorate access revoke {holder} \
             --role {role}{place}` ends that"
        ))
    };
    let names = access.principals.iter().map(|principal| principal.name.as_str());
    names.filter(|builder| name == ANONYMOUS || *builder == name).filter_map(warning).collect()
}

/// About a grant to `anonymous` that does more than publish one ledger.
pub fn of_public(grant: &Grant) -> Option<String> {
    let (role, ledger) = (Role::named(&grant.role)?, &grant.ledger);
    let place = match ledger.strip_suffix('*') {
        Some("") => "every present and future ledger".to_owned(),
        Some(prefix) => format!("every present and future ledger whose name begins with {prefix}"),
        None => format!("ledger {ledger}"),
    };
    let action = if role.allows(Right::Erase) {
        "permanently destroy values in"
    } else if role.allows(Right::Write) {
        "write to"
    } else if role.allows(Right::Log) && (ledger.ends_with('*') || ledger.starts_with('_')) {
        "read"
    } else {
        return None;
    };
    let undo =
        format!("quorate access revoke {ANONYMOUS} --role {} --ledger {}", grant.role, shell_word(ledger));
    Some(format!("anyone who can reach the cluster can {action} {place}, without a key; `{undo}` ends that"))
}

/// Names the credentials of an administrative principal that cannot sign in a hardened cluster.
async fn of_unlisted(client: &Client, access: &Access, name: &str) -> Vec<String> {
    let mut warnings = Vec::new();
    let roles = grants_of(access, name).iter().filter_map(|grant| Role::named(&grant.role));
    let grants: Vec<_> = roles.map(|role| access::Grant::new(role, "")).collect();
    // The listing decides whether to read all system records, because a file can change thousands of principals.
    if !client.is_known_hardened() || !is_administrative(&grants) {
        return warnings;
    }
    let Ok(records) = client.system_records().await else { return warnings };
    let view = records.view();
    let Some(hardening) = view.hardening else { return warnings };
    for key in unlisted_keys(view, &hardening.keys, clock::now()).iter().filter(|key| key.principal == name) {
        let next = match AdminPublicKey::parse(&key.public_key) {
            Ok(_) => {
                format!("confirm its ID with its owner, then run `quorate hardening add-key {}`", key.id())
            }
            Err(error) => error.to_string(),
        };
        warnings.push(format!(
            "a key of {name} cannot make administrative changes in this hardened cluster: {next}"
        ));
    }
    if view.issuers.values().flat_map(|issuer| &issuer.rules).any(|rule| rule.principal == name) {
        warnings.push(format!(
            "callers that an issuer maps to {name} cannot make administrative changes in this hardened cluster: `quorate access \
             key {name}` creates a key that can"
        ));
    }
    warnings
}

/// About a registered key that may write, but is of a type that cannot sign.
pub async fn of_key_type(client: &Client, key: &Credential) -> Option<String> {
    if can_sign(&key.public_key) {
        return None;
    }
    let records = client.system_records().await.ok()?;
    let hardening = records.view().hardening.filter(|hardening| hardening.signed_writes);
    if !may_write(&records, &key.principal) || hardening.is_some_and(|it| it.unsigned_keys.contains(&key.id))
    {
        return None;
    }
    let effect = match hardening {
        Some(_) => format!(
            "its writes are refused. After `quorate hardening allow-unsigned {}` it can write, but not confer trust",
            hex::encode(&key.id)
        ),
        None => {
            "`quorate hardening enable` will declare it unsigned. It can then write, but not confer trust"
                .to_owned()
        }
    };
    Some(format!("only Ed25519 and ECDSA P-256 keys can sign, and this key is neither, so {effect}"))
}

/// About the stored keys and the open rules of all issuers.
pub fn of_issuers(access: &Access) -> Vec<String> {
    let open = all_issuers(access).flat_map(OpenRule::all_of);
    let open = open.map(|rule| format!("{rule}; replace the rule, and {}", rule.advice()));
    access.issuers.iter().filter_map(problem_with_keys).chain(open).collect()
}

/// Finds settings that earlier releases stored without a warning.
fn problem_with_keys(issuer: &Issuer) -> Option<String> {
    let name = &issuer.name;
    if let Err(KeySetError::Private(_)) = validate_key_set(&issuer.keys) {
        return Some(format!(
            "the stored keys of {name} include a private key, which every principal can read: rotate it at the provider, then give \
             --keys-file again"
        ));
    }
    (!issuer.keys.is_empty() && !issuer.keys_url.is_empty()).then(|| {
        format!(
            "{name} uses its stored keys, and not {}: give --keys-url or --keys-file again to choose",
            issuer.keys_url
        )
    })
}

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
