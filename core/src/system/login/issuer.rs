//! Issuers: the identity providers and certificate authorities whose tokens and certificates a cluster accepts.
//! Their rules map the claims of a token, or the names in a certificate, to a principal.
//!
//! A JWK set (RFC 7517) is checked before it is stored in `_system`, which is permanent and readable by every principal.
//!
//! The list of identity providers through which people log in is public.
//! A client reads it with a proof before it has logged in. If it took one node's word instead, that node could name the client ID of
//! another service, and so obtain the person's token for that service.

use std::collections::BTreeSet;

use prost::{Message, bytes::Bytes};
use serde_json::Value;

use super::token::{Token, TokenError, audience_for};
use crate::{
    hash::Hash,
    name::ClusterId,
    position::Micros,
    system::access::{ANONYMOUS, AccessError, validate_principal},
};

/// What the key of an [`IssuerRecord`] begins with, before the issuer's name.
pub const ISSUER_PREFIX: &[u8] = b"issuers/";

/// Maximum size of the keys in an issuer's document, bytes.
pub const MAX_KEYS: usize = 64 << 10;
/// Longest text in an issuer's document, bytes.
const MAX_TEXT: usize = 512;
/// Maximum number of rules of an issuer, and of claims in a rule.
const MAX_RULES: usize = 256;
/// By how much the clock of an issuer may be ahead. Kubernetes and Microsoft's libraries allow as much.
const CLOCK_SKEW_S: u64 = 300;

/// An identity provider or a certificate authority, and the principals to which its tokens or certificates map.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct IssuerRecord {
    /// The cluster that it is for, 16 bytes, as in a [credential](crate::system::access::CredentialRecord::cluster_id).
    #[prost(bytes = "bytes", tag = "1")]
    pub cluster_id: Bytes,
    /// Its name in this cluster, as in the key.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The claim `iss` of its tokens: a URL.
    #[prost(string, tag = "3")]
    pub url: String,
    /// Whom its tokens must be for (`aud`).
    #[prost(string, tag = "4")]
    pub audience: String,
    /// Where its public keys are. Empty: where its metadata says (`<url>/.well-known/openid-configuration`).
    #[prost(string, tag = "5")]
    pub keys_url: String,
    /// Its public keys, a JWK set (RFC 7517 §5). Empty: they are fetched.
    #[prost(string, tag = "6")]
    pub keys: String,
    /// Jobs choose the audience of their tokens, and have it name their key ([`audience_for`]). Other tokens are refused.
    #[prost(bool, tag = "7")]
    pub key_in_audience: bool,
    /// The first matching rule applies, or every one if there is a `client_id`. Without rules, the issuer is removed.
    #[prost(message, repeated, tag = "8")]
    pub rules: Vec<LoginRule>,
    /// The OAuth client ID with which people log in. Empty if the issuer is only for jobs.
    #[prost(string, tag = "9")]
    pub client_id: String,
    /// The scopes that people request, separated by spaces. If empty, the client chooses them.
    #[prost(string, tag = "10")]
    pub scopes: String,
    /// The certificates of a CA, in DER. If there are any, the issuer issues client certificates instead of tokens.
    #[prost(bytes = "bytes", repeated, tag = "11")]
    pub certificates: Vec<Bytes>,
    /// Whether another issuer may have the same URL. Earlier releases reject that, so the record must differ from theirs.
    #[prost(bool, tag = "12")]
    pub shares_url: bool,
    /// Whether the issuer is kept, but not accepted until an administrator enables it.
    #[prost(bool, tag = "13")]
    pub disabled: bool,
    /// The client secret that the provider requires in the device flow. It is [public](super::ProvidersRecord).
    #[prost(string, tag = "14")]
    pub client_secret: String,
    /// Whether a person with several principals may choose the author of a transaction.
    #[prost(bool, tag = "15")]
    pub allows_choice: bool,
}

/// Whether the `iss` claim of a token, or of a provider's metadata, names the issuer with this URL.
///
/// Administrators often add or omit a final slash, and Google omits the scheme in some tokens.
#[must_use]
pub fn is_same_issuer(url: &str, claim: &str) -> bool {
    let (url, claim) = (url.trim_end_matches('/'), claim.trim_end_matches('/'));
    !url.is_empty() && (url == claim || url.strip_prefix("https://") == Some(claim))
}

/// The key of an issuer's document.
#[must_use]
pub fn issuer_key(name: &str) -> Vec<u8> {
    [ISSUER_PREFIX, name.as_bytes()].concat()
}

impl IssuerRecord {
    /// Whether its tokens or certificates are accepted.
    #[must_use]
    pub const fn is_enabled(&self) -> bool {
        !self.disabled && !self.rules.is_empty()
    }

    /// Whether it is a certificate authority.
    #[must_use]
    pub const fn is_ca(&self) -> bool {
        !self.certificates.is_empty()
    }

    /// Whether one of its rules names this principal.
    #[must_use]
    pub fn has_rule_for(&self, principal: &str) -> bool {
        self.rules.iter().any(|rule| rule.principal == principal)
    }

    /// Whether people log in through it with the device flow.
    #[must_use]
    pub const fn is_for_people(&self) -> bool {
        !self.client_id.is_empty()
    }

    /// Whether it has a field that releases without single sign-on do not know.
    #[must_use]
    pub const fn is_extended(&self) -> bool {
        self.is_for_people() || !self.scopes.is_empty() || self.is_ca() || self.shares_url || self.disabled
    }

    /// Whether it has a field that the first release with single sign-on does not know.
    #[must_use]
    pub const fn has_client_options(&self) -> bool {
        !self.client_secret.is_empty() || self.allows_choice
    }

    /// Why a person's token may match no rule, if it lacks claims that the rules ask for.
    #[must_use]
    pub fn explain_missing_claims(&self, token: &Token<'_>) -> Option<String> {
        let patterns = self.rules.iter().flat_map(|rule| &rule.claims).filter(|_| self.is_for_people());
        let missing: BTreeSet<&str> = patterns
            .map(|pattern| pattern.name.as_str())
            .filter(|name| token.values(name).is_empty())
            .collect();
        // Entra ID replaces a list of over 200 groups with one of these claims.
        let is_overage =
            ["_claim_names.groups", "hasgroups"].iter().any(|name| !token.values(name).is_empty());
        if missing.contains("groups") && is_overage {
            return Some("the person has too many groups for an ID token, so the provider must list only those of this application".to_owned());
        }
        let names = Vec::from_iter(missing).join(" or ");
        (!names.is_empty()).then(|| format!("the ID token has no claim {names}"))
    }

    /// The principal of a certificate with these [names](CERTIFICATE_NAMES). The caller must verify that this CA issued it.
    #[must_use]
    pub fn principal_of_certificate(&self, names: &[(&str, String)]) -> Option<&str> {
        let rule = self.rules.iter().find(|rule| rule.matches_certificate(names));
        rule.filter(|_| self.is_ca()).map(|rule| rule.principal.as_str())
    }

    /// Like [`Self::principals_of`], but returns only the first principal.
    ///
    /// # Errors
    /// [`TokenError`].
    pub fn judge(&self, token: &Token<'_>, key: &Hash, now: Micros) -> Result<&str, TokenError> {
        let principals = self.principals_of(token, key, &self.audience, now)?;
        principals.first().copied().ok_or_else(|| TokenError::NoRule { issuer: self.name.clone() })
    }

    /// Checks the audience of a token that is presented with this key.
    ///
    /// A token that names the key may be for `cluster`, the cluster's origin, instead of the configured audience: a job that
    /// chooses its own audience cannot read the configuration before it has logged in.
    ///
    /// # Errors
    /// [`TokenError::Audience`].
    pub fn check_audience(&self, token: &Token<'_>, key: &Hash, cluster: &str) -> Result<(), TokenError> {
        let names_key = token.is_for_key(key);
        let wanted = match self.key_in_audience || names_key {
            true => audience_for(&self.audience, key),
            false => self.audience.clone(),
        };
        let audiences = token.audiences();
        let has = |audience: &str| audiences.contains(&audience);
        if has(&wanted) || (names_key && has(&audience_for(cluster, key))) {
            return Ok(());
        }
        let got = if audiences.is_empty() { "nobody".to_owned() } else { audiences.join(", ") };
        Err(TokenError::Audience { wanted, got })
    }

    /// Validates the claims of a token that this issuer signed, and returns its principals in the order of the rules. There is at
    /// least one, and only a person can have several.
    ///
    /// # Errors
    /// [`TokenError`].
    pub fn principals_of(
        &self,
        token: &Token<'_>,
        key: &Hash,
        cluster: &str,
        now: Micros,
    ) -> Result<Vec<&str>, TokenError> {
        self.check_audience(token, key, cluster)?;
        let (now_s, ends_s) = (now.as_secs(), token.id().expires_at().as_secs());
        if ends_s <= now_s {
            return Err(TokenError::Expired { ago_s: now_s.saturating_sub(ends_s) });
        }
        for name in ["nbf", "iat"] {
            let in_s = token.time(name)?.unwrap_or_default().saturating_sub(now_s);
            if in_s > CLOCK_SKEW_S {
                return Err(TokenError::Early { in_s });
            }
        }
        let mut principals = Vec::new();
        for rule in self.rules.iter().filter(|rule| rule.matches_token(token)) {
            if principals.is_empty()
                || (self.is_for_people() && !principals.contains(&rule.principal.as_str()))
            {
                principals.push(rule.principal.as_str());
            }
        }
        if principals.is_empty() {
            return Err(TokenError::NoRule { issuer: self.name.clone() });
        }
        Ok(principals)
    }

    /// Checks the form, and that it is for this cluster.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn validate(&self, cluster: &ClusterId) -> Result<(), IssuerError> {
        if *self.cluster_id != *cluster.as_bytes() {
            return Err(IssuerError::WrongCluster { cluster: *cluster });
        }
        validate_principal(&self.name).map_err(IssuerError::Name)?;
        if self.is_ca() { self.validate_ca() } else { self.validate_provider() }?;
        if self.has_client_options() && !self.is_for_people() {
            return Err(IssuerError::OptionsWithoutClient);
        }
        if self.client_secret.len() > MAX_TEXT
            || !self.client_secret.bytes().all(|byte| byte.is_ascii_graphic())
        {
            return Err(IssuerError::ClientSecret);
        }
        if self.rules.len() > MAX_RULES {
            return Err(IssuerError::TooManyRules { count: self.rules.len() });
        }
        self.rules.iter().try_for_each(|rule| self.validate_rule(rule))
    }

    fn validate_ca(&self) -> Result<(), IssuerError> {
        let settings = [&self.url, &self.audience, &self.keys_url, &self.keys, &self.client_id, &self.scopes];
        if self.key_in_audience || settings.iter().any(|setting| !setting.is_empty()) {
            return Err(IssuerError::TokenSettingsOfCa);
        }
        let len = self.certificates.iter().map(Bytes::len).sum();
        if len > MAX_KEYS { Err(IssuerError::CertificatesTooLong { len }) } else { Ok(()) }
    }

    fn validate_provider(&self) -> Result<(), IssuerError> {
        validate_url(&self.url).map_err(IssuerError::Url)?;
        if !self.keys_url.is_empty() {
            validate_url(&self.keys_url).map_err(IssuerError::KeysUrl)?;
        }
        if self.audience.is_empty() || self.audience.len() > MAX_TEXT || self.audience.contains('#') {
            return Err(IssuerError::Audience);
        }
        if self.keys.len() > MAX_KEYS {
            return Err(IssuerError::KeysTooLong { len: self.keys.len() });
        }
        if self.client_id.len().max(self.scopes.len()) > MAX_TEXT {
            return Err(IssuerError::ClientTooLong);
        }
        match self.is_for_people() {
            true if self.key_in_audience => Err(IssuerError::KeyInAudienceOfPeople),
            false if !self.scopes.is_empty() => Err(IssuerError::ScopesWithoutClient),
            _ => Ok(()),
        }
    }

    fn validate_rule(&self, rule: &LoginRule) -> Result<(), IssuerError> {
        validate_principal(&rule.principal)?;
        if rule.principal == ANONYMOUS {
            return Err(IssuerError::AnonymousRule);
        }
        if !(1..=MAX_RULES).contains(&rule.claims.len()) {
            return Err(IssuerError::ClaimCount { principal: rule.principal.clone() });
        }
        let is_valid = |pattern: &&ClaimPattern| {
            let is_valid = if self.is_ca() {
                pattern.is_valid_for_certificates()
            } else {
                pattern.is_valid_for_tokens()
            };
            is_valid && pattern.name.len().max(pattern.value.len()) <= MAX_TEXT
        };
        match rule.claims.iter().find(|pattern| !is_valid(pattern)).cloned() {
            Some(ClaimPattern { name, value }) if self.is_ca() => {
                Err(IssuerError::NamePattern { name, value })
            }
            Some(ClaimPattern { name, value }) => Err(IssuerError::ClaimPattern { name, value }),
            None => Ok(()),
        }
    }
}

/// Checks that keys may be fetched from a URL: with TLS, or from this machine.
///
/// # Errors
/// What is wrong with it.
pub fn validate_url(url: &str) -> Result<(), UrlError> {
    let is_secure = url.starts_with("https://");
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://")).unwrap_or_default();
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => authority,
    };
    let is_here = ["127.0.0.1", "[::1]", "localhost"].contains(&host);
    let is_text = url.bytes().all(|byte| byte.is_ascii_graphic()) && !authority.contains(['@', '\\']);
    if is_text && !host.is_empty() && url.len() <= MAX_TEXT && (is_secure || is_here) {
        return Ok(());
    }
    Err(UrlError { url: url.to_owned() })
}

/// Why an [`IssuerRecord`] is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum IssuerError {
    #[error("{}", .0.to_string().replacen("principal", "name", 1))]
    Name(AccessError),
    #[error("url: {0}")]
    Url(UrlError),
    #[error("keys_url: {0}")]
    KeysUrl(UrlError),
    #[error(transparent)]
    Principal(#[from] AccessError),
    #[error("cluster_id is not that of this cluster, {cluster}")]
    WrongCluster { cluster: ClusterId },
    #[error("audience: expected 1 to {MAX_TEXT} bytes without \"#\"")]
    Audience,
    #[error("keys: at most {MAX_KEYS} bytes, not {len}")]
    KeysTooLong { len: usize },
    #[error("at most {MAX_RULES} rules, not {count}")]
    TooManyRules { count: usize },
    #[error("a token never stands for {ANONYMOUS}")]
    AnonymousRule,
    #[error("the rule for {principal} must ask for 1 to {MAX_RULES} claims")]
    ClaimCount { principal: String },
    #[error("claim {name}={value}: expected a name and its value, or the beginning of values and \"*\"")]
    ClaimPattern { name: String, value: String },
    #[error(
        "claim {name}={value}: a rule for certificates matches {}, exactly or by a prefix and \"*\"; dns takes \"*.\" and a \
         domain instead",
        CERTIFICATE_NAMES.join(", ")
    )]
    NamePattern { name: String, value: String },
    #[error(
        "an issuer has either CA certificates or settings for tokens: add the other kind under a new name"
    )]
    TokenSettingsOfCa,
    #[error("certificates: at most {MAX_KEYS} bytes, not {len}")]
    CertificatesTooLong { len: usize },
    #[error("client_id and scopes: at most {MAX_TEXT} bytes each")]
    ClientTooLong,
    #[error("key_in_audience: people cannot choose the audience of their tokens, so it excludes a client ID")]
    KeyInAudienceOfPeople,
    #[error("scopes: only people request scopes, so the issuer needs a client ID")]
    ScopesWithoutClient,
    #[error("client_secret and allows_choice are only for people, so the issuer needs a client ID")]
    OptionsWithoutClient,
    #[error("client_secret: expected one word of at most {MAX_TEXT} ASCII characters")]
    ClientSecret,
}

/// A URL from which keys must not be fetched.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{url:?}: expected https://host[:port][/path]; http:// only for a server on this machine")]
pub struct UrlError {
    url: String,
}

/// The private members of RSA, elliptic curve and symmetric keys (RFC 7518 §6).
const PRIVATE_MEMBERS: [&str; 8] = ["d", "p", "q", "dp", "dq", "qi", "oth", "k"];

/// Why a text cannot be stored as the keys of an issuer. The messages never quote the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum KeySetError {
    #[error("keys: not a JWK set, which is a JSON object with a list named \"keys\"")]
    Malformed,
    #[error("keys: the JWK set is empty")]
    Empty,
    #[error("keys: the JWK set contains a private key (member {0:?}), which every principal could read")]
    Private(&'static str),
}

/// Checks that a text is a JWK set with at least one key, and without private members.
///
/// # Errors
/// [`KeySetError`].
pub fn validate_key_set(text: &str) -> Result<(), KeySetError> {
    let set: Value = serde_json::from_str(text).map_err(|_| KeySetError::Malformed)?;
    let keys = set.get("keys").and_then(Value::as_array).ok_or(KeySetError::Malformed)?;
    let is_present =
        |member: &&str| keys.iter().any(|key| key.get(member).is_some_and(|value| !value.is_null()));
    match PRIVATE_MEMBERS.into_iter().find(is_present) {
        Some(member) => Err(KeySetError::Private(member)),
        None if keys.is_empty() => Err(KeySetError::Empty),
        None => Ok(()),
    }
}

/// The key of the [`ProvidersRecord`].
pub const PROVIDERS_KEY: &[u8] = b"providers";

/// The issuers that have a client ID, without their rules.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ProvidersRecord {
    /// Ordered by name.
    #[prost(message, repeated, tag = "1")]
    pub providers: Vec<Provider>,
}

/// What a client needs for the OAuth 2.0 device flow (RFC 8628). The fields are those of the [`IssuerRecord`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Provider {
    /// The name of the issuer.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The issuer URL.
    #[prost(string, tag = "2")]
    pub url: String,
    /// The OAuth client ID.
    #[prost(string, tag = "3")]
    pub client_id: String,
    /// The scopes to request, separated by spaces.
    #[prost(string, tag = "4")]
    pub scopes: String,
    /// The client secret, if the provider requires one. Such a secret is on every user's machine, so it is not confidential.
    #[prost(string, tag = "5")]
    pub client_secret: String,
}

impl ProvidersRecord {
    /// Lists those of the issuers that are enabled and have a client ID.
    pub fn of<'a>(issuers: impl IntoIterator<Item = &'a IssuerRecord>) -> Self {
        let issuers = issuers.into_iter().filter(|issuer| issuer.is_enabled() && issuer.is_for_people());
        let providers = issuers.map(|issuer| {
            let IssuerRecord { name, url, client_id, scopes, client_secret, .. } = issuer.clone();
            Provider { name, url, client_id, scopes, client_secret }
        });
        Self { providers: providers.collect() }
    }
}

/// The names in a certificate that a rule can match: three kinds of subject alternative name, then the subject's common name,
/// organisation and organisational unit.
pub const CERTIFICATE_NAMES: [&str; 6] = ["uri", "dns", "email", "cn", "o", "ou"];

/// Maps a token or certificate that matches all of the patterns to a principal.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoginRule {
    /// The name of the principal.
    #[prost(string, tag = "1")]
    pub principal: String,
    /// At least one.
    #[prost(message, repeated, tag = "2")]
    pub claims: Vec<ClaimPattern>,
}

/// A claim that a token must contain, or a name that a certificate must contain.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ClaimPattern {
    /// The claim, such as `repository` or `realm_access.roles`, or one of [`CERTIFICATE_NAMES`].
    #[prost(string, tag = "1")]
    pub name: String,
    /// The exact value, or a prefix followed by `*`. A DNS name takes a wildcard as its first label instead.
    #[prost(string, tag = "2")]
    pub value: String,
}

impl LoginRule {
    pub(super) fn matches_token(&self, token: &Token<'_>) -> bool {
        self.matches(|pattern| token.values(&pattern.name).iter().any(|value| pattern.matches(value)))
    }

    pub(super) fn matches_certificate(&self, names: &[(&str, String)]) -> bool {
        self.matches(|pattern| {
            let mut values = names.iter().filter(|(kind, _)| *kind == pattern.name).map(|(_, value)| value);
            values.any(
                |value| if pattern.is_dns() { pattern.matches_dns(value) } else { pattern.matches(value) },
            )
        })
    }

    fn matches(&self, is_met: impl Fn(&ClaimPattern) -> bool) -> bool {
        !self.claims.is_empty() && self.claims.iter().all(is_met)
    }
}

impl ClaimPattern {
    pub(super) fn is_valid_for_tokens(&self) -> bool {
        !self.name.is_empty() && is_literal(self.value.strip_suffix('*').unwrap_or(&self.value))
    }

    pub(super) fn is_valid_for_certificates(&self) -> bool {
        // A prefix would be unsafe for DNS names: anyone can own `app.example.attacker.example`.
        if self.is_dns() {
            return is_literal(self.value.strip_prefix("*.").unwrap_or(&self.value));
        }
        CERTIFICATE_NAMES.contains(&self.name.as_str()) && self.is_valid_for_tokens()
    }

    fn is_dns(&self) -> bool {
        self.name == "dns"
    }

    fn matches(&self, value: &str) -> bool {
        match self.value.strip_suffix('*') {
            Some(prefix) => value.starts_with(prefix),
            None => value == self.value,
        }
    }

    fn matches_dns(&self, name: &str) -> bool {
        match self.value.strip_prefix("*.") {
            Some(domain) => {
                name.split_once('.').is_some_and(|(_, parent)| parent.eq_ignore_ascii_case(domain))
            }
            None => name.eq_ignore_ascii_case(&self.value),
        }
    }
}

fn is_literal(text: &str) -> bool {
    !text.is_empty() && !text.contains('*')
}
