//! Identity providers: whose tokens a cluster accepts, and whom they stand for.

use prost::{Message, bytes::Bytes};

use super::token::{Token, TokenError, audience_for};
use crate::{
    access::{ANONYMOUS, AccessError, validate_principal},
    hash::Hash,
    name::ClusterId,
    position::Micros,
};

/// What the key of an [`IssuerRecord`] begins with, before the issuer's name.
pub const ISSUER_PREFIX: &[u8] = b"issuers/";

/// Maximum size of the keys in an issuer's document, bytes.
pub const MAX_KEYS: usize = 64 << 10;
/// Longest text in an issuer's document, bytes.
const MAX_TEXT: usize = 512;
/// Maximum number of rules of an issuer, and of claims in a rule.
const MAX_RULES: usize = 256;
/// By how much the clock of an issuer may be ahead.
const CLOCK_SKEW_S: u64 = 60;

/// An identity provider whose tokens are accepted, and whom they stand for.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct IssuerRecord {
    /// The cluster that it is for, 16 bytes, as in a [credential](crate::access::CredentialRecord::cluster_id).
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
    /// The first one that fits decides. Without any, nobody is let in.
    #[prost(message, repeated, tag = "8")]
    pub rules: Vec<LoginRule>,
}

/// Whom a token stands for that makes all of these claims.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoginRule {
    /// The name of the principal.
    #[prost(string, tag = "1")]
    pub principal: String,
    /// At least one.
    #[prost(message, repeated, tag = "2")]
    pub claims: Vec<ClaimPattern>,
}

/// A claim that a token must make.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ClaimPattern {
    /// Its name, such as `repository`.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its value, or the beginning of values and `*`.
    #[prost(string, tag = "2")]
    pub value: String,
}

/// The key of an issuer's document.
#[must_use]
pub fn issuer_key(name: &str) -> Vec<u8> {
    [ISSUER_PREFIX, name.as_bytes()].concat()
}

impl IssuerRecord {
    /// Judges the claims of a token that this issuer signed, for a caller with this key. Returns whom it stands for.
    ///
    /// # Errors
    /// [`TokenError`].
    pub fn judge(&self, token: &Token<'_>, key: &Hash, now: Micros) -> Result<&str, TokenError> {
        let wanted = match self.key_in_audience || token.is_for_key(key) {
            true => audience_for(&self.audience, key),
            false => self.audience.clone(),
        };
        let audiences = token.audiences();
        if !audiences.contains(&wanted.as_str()) {
            let got = if audiences.is_empty() { "nobody".to_owned() } else { audiences.join(", ") };
            return Err(TokenError::Audience { wanted, got });
        }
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
        let fits =
            |pattern: &ClaimPattern| token.claim(&pattern.name).is_some_and(|claim| pattern.fits(&claim));
        let rule = self.rules.iter().find(|rule| !rule.claims.is_empty() && rule.claims.iter().all(fits));
        rule.map(|rule| &*rule.principal).ok_or_else(|| TokenError::NoRule { issuer: self.name.clone() })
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
        if self.rules.len() > MAX_RULES {
            return Err(IssuerError::TooManyRules { count: self.rules.len() });
        }
        self.rules.iter().try_for_each(LoginRule::validate)
    }

    /// Like [`Self::validate`], with the error as text.
    #[deprecated = "use `validate`"]
    pub fn check(&self, cluster: &ClusterId) -> Result<(), String> {
        self.validate(cluster).map_err(|error| error.to_string())
    }
}

impl LoginRule {
    fn validate(&self) -> Result<(), IssuerError> {
        validate_principal(&self.principal)?;
        if self.principal == ANONYMOUS {
            return Err(IssuerError::AnonymousRule);
        }
        if !(1..=MAX_RULES).contains(&self.claims.len()) {
            return Err(IssuerError::ClaimCount { principal: self.principal.clone() });
        }
        self.claims.iter().try_for_each(ClaimPattern::validate)
    }
}

impl ClaimPattern {
    fn validate(&self) -> Result<(), IssuerError> {
        let Self { name, value } = self;
        let beginning = value.strip_suffix('*').unwrap_or(value);
        let is_good = !name.is_empty() && !beginning.is_empty() && !beginning.contains('*');
        if is_good && name.len().max(value.len()) <= MAX_TEXT {
            return Ok(());
        }
        Err(IssuerError::ClaimPattern { name: name.clone(), value: value.clone() })
    }

    fn fits(&self, claim: &str) -> bool {
        match self.value.strip_suffix('*') {
            Some(beginning) => claim.starts_with(beginning),
            None => claim == self.value,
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

/// Like [`validate_url`], with the error as text.
#[deprecated = "use `validate_url`"]
pub fn check_url(url: &str) -> Result<(), String> {
    validate_url(url).map_err(|error| error.to_string())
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
}

/// A URL from which keys must not be fetched.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{url:?}: expected https://host[:port][/path]; http:// only for a server on this machine")]
pub struct UrlError {
    url: String,
}
