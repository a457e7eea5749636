//! Compares the rules of issuers.

use quorate_client::{ClaimPattern, LoginRule};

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
