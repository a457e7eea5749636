//! Issuers, which are identity providers and certificate authorities, and the rules that map their tokens and certificates to
//! principals.
//!
//! The cluster publishes the OAuth client secret of an issuer.

use quorate_client::{Access, AccessChange, ApiKey, Bytes, Client, Error, Issuer, LoginRule};
use quorate_core::system::login::validate_key_set;

use super::credentials::without_keys;
use super::error::AccessError;
use super::listing::all_issuers;
use super::retry::change;
use super::rules::refuse_narrower_rule;

/// Where the nodes get the public keys of an identity provider. Setting one source replaces the other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeySource {
    /// From the URL in the provider's metadata.
    Discovery,
    /// From this URL.
    Url(String),
    /// From this JWK set, which is stored in the cluster.
    Stored(String),
}

/// Adds or changes an issuer. A setting that is `None` keeps its current value.
#[derive(Debug, Clone, Default)]
pub struct IssuerChange {
    /// The name of the issuer in this cluster.
    pub issuer: String,
    /// The `iss` claim of its tokens. Required for a new identity provider.
    pub url: Option<String>,
    /// The `aud` claim of its tokens. The default is the client ID, or else the cluster's origin.
    pub audience: Option<String>,
    /// The source of its public keys.
    pub keys: Option<KeySource>,
    /// Whether the audience must name the job's key.
    pub key_in_audience: Option<bool>,
    /// The OAuth client ID with which people log in.
    pub client_id: Option<String>,
    /// The client secret, which anyone who can reach the cluster can read. An empty one removes it, as does a new URL or client ID.
    pub client_secret: Option<String>,
    /// Whether a person may choose among their principals. By default, a new issuer for people allows it if all nodes support it.
    pub allows_choice: Option<bool>,
    /// The scopes that people request, separated by spaces.
    pub scopes: Option<String>,
    /// The certificates of a CA, in DER.
    pub certificates: Option<Vec<Bytes>>,
    /// A rule to add. Required for a new issuer.
    pub rule: Option<LoginRule>,
}

/// Adds an issuer, changes its settings, or adds a rule to it.
pub async fn change_issuer(client: &Client, new: &IssuerChange) -> Result<Access, AccessError> {
    if let Some(KeySource::Stored(keys)) = &new.keys {
        // Checked here too, so that no node ever sees a private key.
        validate_key_set(keys)?;
    }
    match change(client, |now| with_change(now, new)).await {
        // The default must not make the command fail during an upgrade.
        Err(AccessError::Client(Error::Rejected(why)))
            if why.reason == "nodes_too_old" && new.allows_choice.is_none() =>
        {
            let without = IssuerChange { allows_choice: Some(false), ..new.clone() };
            change(client, |now| with_change(now, &without)).await
        }
        changed => changed,
    }
}

/// Enables an issuer that a restore has disabled, with all of its rules.
pub async fn enable_issuer(client: &Client, name: &str) -> Result<Access, AccessError> {
    change(client, |now| match named(now, name)? {
        issuer if issuer.disabled => Ok(putting(Issuer { disabled: false, ..issuer.clone() })),
        _ => Ok(AccessChange::default()),
    })
    .await
}

/// Removes the rules of an issuer, for one principal or for all, and revokes the logins that they granted.
pub async fn remove_issuer_rules(
    client: &Client,
    issuer: &str,
    principal: Option<&str>,
) -> Result<Access, AccessError> {
    let is_meant = |name: &str| principal.is_none_or(|principal| principal == name);
    if !named(&client.list_access().await?, issuer)?.rules.iter().any(|rule| is_meant(&rule.principal)) {
        let principal = principal.unwrap_or_default().to_owned();
        return Err(AccessError::UnknownRule { issuer: issuer.to_owned(), principal });
    }
    change(client, |now| {
        let issuers = without_rules(now, |of, rule| of.name == issuer && is_meant(&rule.principal));
        Ok(AccessChange {
            issuers,
            ..without_keys(now, |key| key.issuer == issuer && is_meant(&key.principal))
        })
    })
    .await
}

fn named<'a>(now: &'a Access, name: &str) -> Result<&'a Issuer, AccessError> {
    all_issuers(now)
        .find(|issuer| issuer.name == name)
        .ok_or_else(|| AccessError::UnknownIssuer(name.to_owned()))
}

fn putting(issuer: Issuer) -> AccessChange {
    AccessChange { issuers: vec![issuer], ..AccessChange::default() }
}

fn with_change(now: &Access, new: &IssuerChange) -> Result<AccessChange, AccessError> {
    let known = now.issuers.iter().find(|issuer| issuer.name == new.issuer);
    let mut issuer =
        known.cloned().unwrap_or_else(|| Issuer { name: new.issuer.clone(), ..Issuer::default() });
    issuer.allows_choice |= known.is_none() && new.client_id.is_some();
    if let Some(rule) = new.rule.as_ref().filter(|rule| !issuer.rules.contains(rule)) {
        refuse_narrower_rule(&issuer, rule)?;
    }
    new.apply_to(&mut issuer);
    if issuer.url.is_empty() && issuer.certificates.is_empty() {
        return Err(match named(now, &new.issuer) {
            Ok(_) => AccessError::DisabledIssuer(new.issuer.clone()),
            Err(_) => AccessError::MissingIssuerUrl(new.issuer.clone()),
        });
    }
    if issuer.rules.is_empty() {
        return Err(AccessError::MissingRule(new.issuer.clone()));
    }
    if known == Some(&issuer) {
        return Ok(AccessChange::default());
    }
    let accepts_the_same = |other: &&Issuer| {
        let same_audience = issuer.audience.is_empty() || other.audience == issuer.audience;
        same_audience
            && (&other.url, &other.keys_url, &other.keys) == (&issuer.url, &issuer.keys_url, &issuer.keys)
    };
    match now.issuers.iter().find(accepts_the_same) {
        Some(other)
            if known.is_none() && issuer.certificates.is_empty() && issuer.client_id == other.client_id =>
        {
            Err(AccessError::SameIssuer(other.name.clone()))
        }
        _ => Ok(putting(issuer)),
    }
}

impl IssuerChange {
    fn apply_to(&self, issuer: &mut Issuer) {
        // The audience of an ID token is its client ID.
        let of_client = self.client_id.clone().filter(|id| *id != issuer.client_id);
        if of_client.is_some() || self.url.as_ref().is_some_and(|url| *url != issuer.url) {
            issuer.client_secret.clear();
        }
        issuer.allows_choice = self.allows_choice.unwrap_or(issuer.allows_choice);
        for (given, kept) in [
            (&self.client_secret, &mut issuer.client_secret),
            (&self.url, &mut issuer.url),
            (&self.audience.clone().or(of_client), &mut issuer.audience),
            (&self.client_id, &mut issuer.client_id),
            (&self.scopes, &mut issuer.scopes),
        ] {
            if let Some(given) = given {
                kept.clone_from(given);
            }
        }
        match self.keys.clone() {
            Some(KeySource::Discovery) => (issuer.keys_url, issuer.keys) = Default::default(),
            Some(KeySource::Url(url)) => (issuer.keys_url, issuer.keys) = (url, String::new()),
            Some(KeySource::Stored(keys)) => (issuer.keys_url, issuer.keys) = (String::new(), keys),
            None => {}
        }
        issuer.key_in_audience = self.key_in_audience.unwrap_or(issuer.key_in_audience);
        if let Some(certificates) = &self.certificates {
            issuer.certificates.clone_from(certificates);
        }
        if let Some(rule) = self.rule.as_ref().filter(|rule| !issuer.rules.contains(rule)) {
            issuer.rules.push(rule.clone());
        }
    }
}

/// The issuers that have any of the selected rules, without them. Disabled issuers count too, since they can be enabled.
pub(super) fn without_rules(now: &Access, is_gone: impl Fn(&Issuer, &LoginRule) -> bool) -> Vec<Issuer> {
    let without = |issuer: &Issuer| {
        let rules: Vec<_> = issuer.rules.iter().filter(|rule| !is_gone(issuer, rule)).cloned().collect();
        (rules.len() < issuer.rules.len()).then(|| Issuer { rules, ..issuer.clone() })
    };
    all_issuers(now).filter_map(without).collect()
}

/// What an administrator must know after storing a client secret.
pub const CLIENT_SECRET_WARNING: &str = "anyone who can reach this cluster can now read the client secret, which also stays in its \
    history and backups; use this client only for Quorate, allow it only the device and refresh grants, and rotate the secret at \
    the provider if it was confidential";

/// A file holds something else than a client secret.
#[derive(Debug, thiserror::Error)]
#[error("it does not contain just a client secret")]
pub struct NotAClientSecret;

/// The secret in the text of a file. A wrong file must not publish another credential.
pub fn parse_client_secret(text: &str) -> Result<String, NotAClientSecret> {
    match text.split_whitespace().collect::<Vec<_>>()[..] {
        [secret] if !secret.starts_with('{') && secret.parse::<ApiKey>().is_err() => Ok(secret.to_owned()),
        _ => Err(NotAClientSecret),
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::ClaimPattern;

    use super::*;
    use crate::access::refuse_open_rules;

    fn rule(principal: &str, subject: &str) -> IssuerChange {
        let claims = vec![ClaimPattern { name: "sub".into(), value: subject.into() }];
        let rule = Some(LoginRule { principal: principal.into(), claims });
        IssuerChange { issuer: "ci".into(), rule, ..IssuerChange::default() }
    }

    fn first() -> IssuerChange {
        IssuerChange { url: Some("https://ci.example".into()), ..rule("ci:app", "a=b") }
    }

    fn apply(now: &Access, change: &IssuerChange) -> Access {
        Access { issuers: with_change(now, change).unwrap().issuers, ..Access::default() }
    }

    #[test]
    fn rules_are_added_and_taken_back() {
        let error = with_change(&Access::default(), &rule("ci:app", "app")).unwrap_err();
        assert!(matches!(error, AccessError::MissingIssuerUrl(_)));
        let one = apply(&Access::default(), &first());
        assert_eq!(with_change(&one, &rule("ci:app", "a=b")).unwrap(), AccessChange::default());
        let two = apply(&one, &rule("ci:other", "other/*"));
        assert_eq!((two.issuers[0].rules.len(), two.issuers[0].url.as_str()), (2, "https://ci.example"));
        assert_eq!(without_rules(&two, |_, rule| rule.principal == "ci:other"), one.issuers);
        assert_eq!(without_rules(&two, |_, _| true)[0].rules, []);
        assert_eq!(without_rules(&two, |_, _| false), []);
    }

    #[test]
    fn an_open_rule_is_refused_unless_it_is_stored_for_that_provider() {
        let open = IssuerChange { url: first().url, ..rule("ci:app", "repo:acme*") };
        let is_refused = |now: &Access, change: &IssuerChange| {
            matches!(
                refuse_open_rules(now, &with_change(now, change).unwrap()),
                Err(AccessError::OpenRule(_))
            )
        };
        assert!(is_refused(&Access::default(), &open));
        let stored = apply(&Access::default(), &open);
        assert!(!is_refused(&stored, &rule("ci:other", "repo:acme/*")));
        assert!(is_refused(&stored, &rule("ci:other", "repo:acme*")));
        assert!(is_refused(&stored, &IssuerChange { url: Some("https://gitlab.com".into()), ..open }));
    }

    #[test]
    fn a_client_secret_stays_with_its_client_and_provider() {
        let people = IssuerChange { client_id: Some("a".into()), ..first() };
        let now =
            apply(&Access::default(), &IssuerChange { client_secret: Some("s".into()), ..people.clone() });
        let secret_after = |change| apply(&now, &change).issuers.remove(0).client_secret;
        assert_eq!(secret_after(IssuerChange { scopes: Some("email".into()), ..people.clone() }), "s");
        assert_eq!(
            secret_after(IssuerChange { url: Some("https://b.example".into()), ..people.clone() }),
            ""
        );
        assert_eq!(secret_after(IssuerChange { client_id: Some("b".into()), ..people }), "");
    }

    #[test]
    fn only_a_new_issuer_allows_a_choice_by_default() {
        let people = IssuerChange { client_id: Some("a".into()), ..first() };
        assert!(apply(&Access::default(), &people).issuers[0].allows_choice);
        let mut earlier = apply(&Access::default(), &people);
        earlier.issuers[0].allows_choice = false;
        let changed = IssuerChange { scopes: Some("email".into()), ..people };
        assert!(!apply(&earlier, &changed).issuers[0].allows_choice);
    }

    #[test]
    fn one_source_of_keys_replaces_the_other() {
        let mut now = apply(&Access::default(), &first());
        for (source, expected) in [
            (KeySource::Stored("set".into()), ("", "set")),
            (KeySource::Url("url".into()), ("url", "")),
            (KeySource::Stored("set".into()), ("", "set")),
            (KeySource::Discovery, ("", "")),
        ] {
            now = apply(&now, &IssuerChange { keys: Some(source), ..first() });
            assert_eq!((now.issuers[0].keys_url.as_str(), now.issuers[0].keys.as_str()), expected);
        }
    }

    #[test]
    fn issuers_with_one_url_must_differ_in_audience_or_keys() {
        let now = apply(&Access::default(), &first());
        let second = IssuerChange { issuer: "dev".into(), ..first() };
        assert!(matches!(with_change(&now, &second), Err(AccessError::SameIssuer(_))));
        assert!(with_change(&now, &IssuerChange { audience: Some("dev".into()), ..second.clone() }).is_ok());
        assert!(
            with_change(&now, &IssuerChange { keys: Some(KeySource::Url("url".into())), ..second }).is_ok()
        );
    }

    #[test]
    fn other_credentials_are_not_taken_for_a_client_secret() {
        assert_eq!(parse_client_secret(" made-up\r\n").unwrap(), "made-up");
        let api_key = ApiKey::generate().unwrap().reveal();
        for text in ["", &api_key, "{\"client_secret\":\"made-up\"}", "-----BEGIN PRIVATE KEY-----"] {
            assert!(parse_client_secret(text).is_err(), "{text}");
        }
    }
}
