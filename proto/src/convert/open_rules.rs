//! Finds the rules of an issuer that a stranger's token could match, and refuses new ones.
//!
//! A stored rule is never refused, so that it cannot prevent another change to its issuer, such as the removal of a rule.

use std::collections::BTreeSet;

use quorate_core::system::{
    hardening::SystemView,
    login::{is_public_provider, names_owner},
};

use super::{access_change::InvalidChange, access_list::shown_issuer};
use crate::v1;

/// A rule for tokens in which no claim [names an owner](names_owner).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a stranger's token could match the rule of issuer {issuer} for {principal}, because {} names no owner", .claims.join(", "))]
pub struct OpenRule {
    issuer: String,
    url: String,
    principal: String,
    claims: Vec<String>,
}

impl OpenRule {
    /// The open rules of an issuer.
    pub fn all_of(issuer: &v1::Issuer) -> impl Iterator<Item = Self> {
        issuer.rules.iter().filter_map(move |rule| Self::of(issuer, rule))
    }

    /// The first open rule that the `wanted` issuers have and the stored ones lack. `stored` finds an issuer by its name.
    pub fn first_added(wanted: &[v1::Issuer], stored: impl Fn(&str) -> Option<v1::Issuer>) -> Option<Self> {
        wanted.iter().find_map(|issuer| {
            let before = stored(&issuer.name).filter(|before| before.url == issuer.url).unwrap_or_default();
            let is_stored = |rule: &v1::LoginRule| {
                before.rules.iter().any(|own| own.principal == rule.principal && claims(own) == claims(rule))
            };
            issuer.rules.iter().filter(|rule| !is_stored(rule)).find_map(|rule| Self::of(issuer, rule))
        })
    }

    /// How to correct the rule.
    #[must_use]
    pub fn advice(&self) -> String {
        let advice = "require a claim that only you can have, such as repository=OWNER/NAME, project_path=GROUP/*, \
                      organization_slug=NAME, hd=DOMAIN, or email=ADDRESS with email_verified=true; a wildcard must follow the \
                      owner's whole name and a separator";
        if is_public_provider(&self.url) {
            return advice.to_owned();
        }
        format!("{advice}; if this provider serves only your organisation, add the claim iss={}", self.url)
    }

    fn of(issuer: &v1::Issuer, rule: &v1::LoginRule) -> Option<Self> {
        let has_owner = names_owner(&issuer.url, &Vec::from_iter(claims(rule)));
        (issuer.certificates.is_empty() && !has_owner).then(|| Self {
            issuer: issuer.name.clone(),
            url: issuer.url.clone(),
            principal: rule.principal.clone(),
            claims: claims(rule).iter().map(|(name, value)| format!("{name}={value}")).collect(),
        })
    }
}

fn claims(rule: &v1::LoginRule) -> BTreeSet<(&str, &str)> {
    rule.claims.iter().map(|claim| (claim.name.as_str(), claim.value.as_str())).collect()
}

/// Refuses a change that adds an [`OpenRule`] to a cluster.
///
/// # Errors
/// [`InvalidChange`].
pub fn refuse_open_rules(issuers: &[v1::Issuer], view: SystemView<'_>) -> Result<(), InvalidChange> {
    let stored = |name: &str| {
        let record = view.issuers.get(name).or_else(|| view.disabled_issuers.get(name));
        record.map(|record| shown_issuer(record, None))
    };
    OpenRule::first_added(issuers, stored).map_or(Ok(()), |rule| {
        Err(InvalidChange { field: "issuers".to_owned(), problem: format!("{rule}: {}", rule.advice()) })
    })
}
