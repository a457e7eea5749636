//! OpenID Connect identity providers, and the rules that map their tokens to principals.

use quorate_client::{Access, AccessChange, ClaimPattern, Client, Issuer, LoginRule};

use super::error::AccessError;
use super::retry::change;

/// A login rule, with the settings of its identity provider. A setting that is `None` keeps its current value.
#[derive(Debug, Clone, Default)]
pub struct IssuerRule {
    /// The name of the identity provider in this cluster.
    pub issuer: String,
    /// The `iss` claim of its tokens. Required for a new provider.
    pub url: Option<String>,
    /// The `aud` claim of its tokens.
    pub audience: Option<String>,
    /// The URL of its public keys.
    pub keys_url: Option<String>,
    /// Its public keys as a JWK set, for nodes that cannot reach it.
    pub keys: Option<String>,
    /// Requires the audience to name the job's key. `false` keeps the current setting.
    pub key_in_audience: bool,
    /// The principal that a matching token authenticates.
    pub principal: String,
    /// The claims that a token must match.
    pub claims: Vec<ClaimPattern>,
}

/// Adds a rule, and its identity provider if that is new.
pub async fn add_issuer_rule(client: &Client, rule: &IssuerRule) -> Result<Access, AccessError> {
    change(client, |now| with_rule(now, rule)).await
}

/// Removes the rules of an identity provider: those for one principal, or all of them.
pub async fn remove_issuer_rules(
    client: &Client,
    issuer: &str,
    principal: Option<&str>,
) -> Result<Access, AccessError> {
    if !client.list_access().await?.issuers.iter().any(|known| known.name == issuer) {
        return Err(AccessError::UnknownIssuer(issuer.to_owned()));
    }
    change(client, |now| Ok(without_rules(now, issuer, principal))).await
}

fn with_rule(now: &Access, new: &IssuerRule) -> Result<AccessChange, AccessError> {
    let known = now.issuers.iter().find(|issuer| issuer.name == new.issuer);
    let mut issuer =
        known.cloned().unwrap_or_else(|| Issuer { name: new.issuer.clone(), ..Issuer::default() });
    for (given, kept) in [
        (&new.url, &mut issuer.url),
        (&new.audience, &mut issuer.audience),
        (&new.keys_url, &mut issuer.keys_url),
        (&new.keys, &mut issuer.keys),
    ] {
        if let Some(given) = given {
            kept.clone_from(given);
        }
    }
    if issuer.url.is_empty() {
        return Err(AccessError::MissingIssuerUrl(new.issuer.clone()));
    }
    issuer.key_in_audience |= new.key_in_audience;
    let rule = LoginRule { principal: new.principal.clone(), claims: new.claims.clone() };
    if !issuer.rules.contains(&rule) {
        issuer.rules.push(rule);
    }
    let is_there = known == Some(&issuer);
    let issuers = if is_there { Vec::new() } else { vec![issuer] };
    Ok(AccessChange { issuers, ..AccessChange::default() })
}

fn without_rules(now: &Access, name: &str, principal: Option<&str>) -> AccessChange {
    let is_gone = |rule: &LoginRule| principal.is_none_or(|principal| rule.principal == principal);
    let changed = now.issuers.iter().filter(|issuer| issuer.name == name && issuer.rules.iter().any(is_gone));
    let issuers = changed.cloned().map(|mut issuer| {
        issuer.rules.retain(|rule| !is_gone(rule));
        issuer
    });
    AccessChange { issuers: issuers.collect(), ..AccessChange::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(principal: &str, subject: &str) -> IssuerRule {
        let claims = vec![ClaimPattern { name: "sub".into(), value: subject.into() }];
        IssuerRule { issuer: "ci".into(), principal: principal.into(), claims, ..IssuerRule::default() }
    }

    fn add(now: &Access, rule: &IssuerRule) -> Access {
        let issuers = with_rule(now, rule).unwrap().issuers;
        Access {
            issuers: if issuers.is_empty() { now.issuers.clone() } else { issuers },
            ..Access::default()
        }
    }

    #[test]
    fn rules_are_added_and_taken_back() {
        let error = with_rule(&Access::default(), &rule("ci:app", "app")).unwrap_err();
        assert!(matches!(error, AccessError::MissingIssuerUrl(_)));
        let first = IssuerRule { url: Some("https://ci.example".into()), ..rule("ci:app", "a=b") };
        let one = add(&Access::default(), &first);
        assert_eq!(with_rule(&one, &rule("ci:app", "a=b")).unwrap(), AccessChange::default());
        let two = add(&one, &rule("ci:other", "other/*"));
        assert_eq!((two.issuers[0].rules.len(), two.issuers[0].url.as_str()), (2, "https://ci.example"));
        assert_eq!(without_rules(&two, "ci", Some("ci:other")).issuers, one.issuers);
        assert_eq!(without_rules(&two, "ci", None).issuers[0].rules, []);
        assert_eq!(without_rules(&two, "ci", Some("nobody")), AccessChange::default());
    }
}
