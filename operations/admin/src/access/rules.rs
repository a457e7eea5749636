//! Compares the rules of issuers, and refuses those that would admit more than their author intends.

use quorate_client::{Access, AccessChange, ClaimPattern, Issuer, LoginRule};
use quorate_proto::convert::OpenRule;

use super::error::AccessError;
use super::listing::all_issuers;

/// The leader refuses these rules too, but not if it runs an earlier release, and not before other steps of a plan are written.
pub(crate) fn refuse_open_rules(now: &Access, wanted: &AccessChange) -> Result<(), AccessError> {
    let stored = |name: &str| all_issuers(now).find(|issuer| issuer.name == name).cloned();
    OpenRule::first_added(&wanted.issuers, stored)
        .map_or(Ok(()), |rule| Err(AccessError::OpenRule(Box::new(rule))))
}

/// Whoever adds a narrower rule for a principal means to restrict it, which a wider rule would defeat.
pub(super) fn refuse_narrower_rule(issuer: &Issuer, added: &LoginRule) -> Result<(), AccessError> {
    let is_wider = |rule: &&LoginRule| is_wider_rule(rule, added) && !is_wider_rule(added, rule);
    let Some(wider) = issuer.rules.iter().find(is_wider) else { return Ok(()) };
    let claims: Vec<_> = wider.claims.iter().map(|claim| format!("{}={}", claim.name, claim.value)).collect();
    Err(AccessError::WiderRule {
        issuer: issuer.name.clone(),
        principal: added.principal.clone(),
        claims: claims.join(", "),
    })
}

/// Whether `wide` maps everything that `narrow` matches to the same principal, as far as their patterns show.
pub fn is_wider_rule(wide: &LoginRule, narrow: &LoginRule) -> bool {
    wide.principal == narrow.principal
        && wide.claims.iter().all(|required| narrow.claims.iter().any(|claim| implies(claim, required)))
}

fn implies(claim: &ClaimPattern, required: &ClaimPattern) -> bool {
    let matches = match (required.value.strip_suffix('*'), required.value.strip_prefix("*.")) {
        (Some(prefix), _) => claim.value.starts_with(prefix),
        (_, Some(domain)) => {
            claim.value.split_once('.').is_some_and(|(_, parent)| parent.eq_ignore_ascii_case(domain))
        }
        _ => claim.value == required.value,
    };
    claim.name == required.name && matches
}
