//! The difference between a declared issuer and the one that the cluster has. Pure.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::{Issuer, LoginRule};
use quorate_core::hash::sha256;
use serde::Deserialize;
use serde_json::Value;

use super::change::{Action, Change, Kind};
use crate::access::subject_of;

/// Returns what the issuer is to be, and appends the difference to `changes`. An issuer without rules is removed.
///
/// `origin` is the cluster's, which is the default audience of jobs.
pub(super) fn reconcile(
    declared: Option<&Issuer>,
    current: Option<&Issuer>,
    origin: &str,
    prune: bool,
    changes: &mut Vec<Change>,
) -> Issuer {
    let mut issuer = match declared {
        Some(declared) => with_defaults(declared, current, origin),
        None => Issuer { rules: Vec::new(), ..current.cloned().unwrap_or_default() },
    };
    let name = issuer.name.clone();
    let change = |action, entry| Change::new(action, Kind::Issuer, &name, entry);
    let before = current.map(settings).unwrap_or_default();
    let after = settings(&issuer);
    changes
        .extend(before.iter().filter(|it| !after.contains(it)).map(|it| change(Action::Remove, it.clone())));
    changes.extend(after.iter().filter(|it| !before.contains(it)).map(|it| change(Action::Add, it.clone())));

    let wanted = std::mem::take(&mut issuer.rules);
    let existing = current.map_or(&[][..], |current| &current.rules);
    let position = |rule: &LoginRule| existing.iter().position(|own| is_same_rule(own, rule));
    // A rule that replaces another takes its place.
    let place_of =
        |rule: &LoginRule| position(rule).or(existing.iter().position(|own| own.principal == rule.principal));
    let mut rules = wanted.clone();
    for (place, rule) in existing.iter().enumerate().filter(|(_, rule)| !contains(&wanted, rule)) {
        let is_removed = prune || wanted.iter().any(|own| own.principal == rule.principal);
        changes.push(change(Action::of_undeclared(is_removed), describe(rule)));
        if !is_removed {
            // The first matching rule decides, so an exception that stays must remain ahead of the rules that followed it.
            let follows = |own: &LoginRule| place_of(own).is_none_or(|own| own > place);
            rules.insert(rules.iter().position(follows).unwrap_or(rules.len()), rule.clone());
        }
    }
    changes.extend(
        wanted.iter().filter(|it| !contains(existing, it)).map(|it| change(Action::Add, describe(it))),
    );
    if !wanted.iter().filter_map(position).is_sorted() {
        changes.push(change(Action::Add, "the declared order of the rules".to_owned()));
    }
    Issuer { rules, ..issuer }
}

/// The principals whose logins through an issuer must end, because the changed issuer might not have allowed them.
pub(super) fn ended_logins<'a>(before: &'a Issuer, after: &Issuer) -> BTreeSet<&'a str> {
    let kept_settings = settings(after);
    let ends_all = settings(before).iter().any(|setting| !kept_settings.contains(setting));
    let ended = before.rules.iter().filter(|rule| ends_all || !contains(&after.rules, rule));
    ended.map(|rule| rule.principal.as_str()).collect()
}

/// Whether a rule is removed, or a rule for another principal newly precedes it and so may take its callers.
pub(super) fn is_displaced(rule: &LoginRule, before: &Issuer, after: &Issuer) -> bool {
    let preceding = |issuer: &'_ Issuer| issuer.rules.iter().position(|own| is_same_rule(own, rule));
    let (Some(old), Some(new)) = (preceding(before), preceding(after)) else { return true };
    // For people, every matching rule applies.
    after.client_id.is_empty()
        && after.rules[..new]
            .iter()
            .any(|it| it.principal != rule.principal && !contains(&before.rules[..old], it))
}

pub(super) fn contains(rules: &[LoginRule], rule: &LoginRule) -> bool {
    rules.iter().any(|own| is_same_rule(own, rule))
}

fn with_defaults(declared: &Issuer, current: Option<&Issuer>, origin: &str) -> Issuer {
    let mut issuer = declared.clone();
    if issuer.audience.is_empty() {
        default_audience(declared, origin).clone_into(&mut issuer.audience);
    }
    // An export has no secret, so applying one must not remove it.
    let is_same_client = |it: &&Issuer| it.url == declared.url && it.client_id == declared.client_id;
    if let Some(current) = current.filter(is_same_client).filter(|_| declared.client_secret.is_empty()) {
        issuer.client_secret.clone_from(&current.client_secret);
    }
    // Only `access issuer enable` ends the review that a restore calls for.
    issuer.disabled = current.is_some_and(|current| current.disabled);
    issuer
}

pub(super) fn default_audience<'a>(issuer: &'a Issuer, origin: &'a str) -> &'a str {
    if issuer.certificates.is_empty() && issuer.client_id.is_empty() { origin } else { &issuer.client_id }
}

/// Whether two rules differ at most in the order of their claims.
fn is_same_rule(a: &LoginRule, b: &LoginRule) -> bool {
    a.principal == b.principal && claims(a) == claims(b)
}

fn claims(rule: &LoginRule) -> BTreeSet<(&str, &str)> {
    rule.claims.iter().map(|claim| (claim.name.as_str(), claim.value.as_str())).collect()
}

pub(super) fn describe(rule: &LoginRule) -> String {
    let claims: Vec<_> = claims(rule).iter().map(|(name, value)| format!("{name}={value}")).collect();
    format!("rule for {} if {}", rule.principal, claims.join(" and "))
}

/// A default that accepts more than its alternative is described too, so that returning to it counts as an addition.
pub(super) fn settings(issuer: &Issuer) -> Vec<String> {
    // Naming every field makes a new one a compile error here, instead of a setting that is never applied.
    let Issuer {
        url,
        audience,
        keys_url,
        keys,
        key_in_audience,
        client_id,
        client_secret,
        allows_choice,
        scopes,
        certificates,
        name: _,
        rules: _,
        disabled: _,
        revision: _,
    } = issuer;
    if !certificates.is_empty() {
        return certificates.iter().map(|der| format!("CA {} ({})", subject_of(der), digest(der))).collect();
    }
    let mut settings = vec![format!("URL {url}")];
    settings.push(format!("audience {audience}{}", if *key_in_audience { "#KEY" } else { "" }));
    match (keys.is_empty(), keys_url.is_empty()) {
        (true, true) => settings.push("keys from the provider's metadata".to_owned()),
        (true, false) => settings.push(format!("keys from {keys_url}")),
        (false, _) => settings.extend(stored_keys(keys)),
    }
    settings.extend((!client_id.is_empty()).then(|| format!("client ID {client_id}")));
    settings.extend(
        (!client_secret.is_empty()).then(|| format!("client secret {}", digest(client_secret.as_bytes()))),
    );
    settings.extend(allows_choice.then(|| "people may choose their principal".to_owned()));
    settings.extend((!scopes.is_empty()).then(|| format!("scopes {scopes}")));
    settings
}

/// One entry for each key, whichever way an editor has formatted the set.
fn stored_keys(set: &str) -> Vec<String> {
    #[derive(Deserialize)]
    struct KeySet {
        keys: Vec<BTreeMap<String, Value>>,
    }
    let describe = |key: BTreeMap<String, Value>| {
        let members: Vec<_> = key.iter().map(|(name, value)| format!("{name}={value}")).collect();
        format!("stored key {}", digest(members.join(",").as_bytes()))
    };
    match serde_json::from_str::<KeySet>(set) {
        Ok(set) => set.keys.into_iter().map(describe).collect(),
        Err(_) => vec!["invalid stored keys".to_owned()],
    }
}

fn digest(bytes: &[u8]) -> String {
    sha256(&[bytes]).to_string().chars().take(32).collect()
}
