//! A token: what it says, and the name by which the cluster knows it.

use std::borrow::Cow;

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use serde_json::{Map, Value};

use crate::{
    hash::{Hash, sha256},
    position::Micros,
};

/// What the key of a [`LoginRecord`](super::LoginRecord) begins with, before the [`TokenId`].
pub const LOGIN_PREFIX: &[u8] = b"logins/";

/// Longest token that is read, bytes.
const MAX_TOKEN: usize = 48 << 10;
/// Digits of the time in a [`TokenId`]: enough until the year 2286.
const TIME_DIGITS: usize = 10;
/// The latest time that fits. A token that expires later is treated as if it expired then.
const LATEST_S: u64 = 9_999_999_999;

/// A JSON Web Token (RFC 7519) as its text says. Whether an issuer signed it is found out elsewhere.
#[derive(Clone, derive_more::Debug)]
// Leaves out the token.
#[debug("Token({:?})", self.id())]
pub struct Token<'a> {
    /// Header and claims as they were signed.
    signed: &'a str,
    claims: Map<String, Value>,
    expires_s: u64,
}

/// The name of a token: when it expires, and the SHA-256 of everything that its issuer signed.
///
/// The signature is left out: whoever sees a token could write it differently. The time comes first, so that the tokens that are
/// still good are neighbours in the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TokenId {
    expires_s: u64,
    hash: Hash,
}

/// Why a token is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// It does not have the form of one.
    #[error("this is not a JSON Web Token: {0}")]
    Form(String),
    /// It is for somebody else.
    #[error("the token is for {got}, and must be for {wanted}: ask the provider for one with this audience")]
    Audience {
        /// What the issuer's document asks for.
        wanted: String,
        /// The token's audience.
        got: String,
    },
    /// Its time is over.
    #[error("the token expired {ago_s} s ago: ask the provider for a new one")]
    Expired {
        /// By the cluster's clock.
        ago_s: u64,
    },
    /// Its time has not come.
    #[error("the token becomes good in {in_s} s: compare the clocks of the provider and of the cluster")]
    Early {
        /// By the cluster's clock.
        in_s: u64,
    },
    /// No rule of the issuer fits.
    #[error("no rule of the issuer {issuer} fits the claims of this token: an administrator can add one")]
    NoRule {
        /// The issuer's name in this cluster.
        issuer: String,
    },
}

impl<'a> Token<'a> {
    /// Reads a token. Nothing of it is verified.
    ///
    /// # Errors
    /// [`TokenError::Form`].
    pub fn read(text: &'a str) -> Result<Self, TokenError> {
        let form = |problem: &str| TokenError::Form(problem.to_owned());
        if text.len() > MAX_TOKEN {
            return Err(form("it is longer than 48 KiB"));
        }
        let three = || form("expected three parts with \".\" between them");
        let (signed, _) = text.rsplit_once('.').ok_or_else(three)?;
        let (_, claims) =
            signed.split_once('.').filter(|(_, claims)| !claims.contains('.')).ok_or_else(three)?;
        let claims =
            BASE64_URL_SAFE_NO_PAD.decode(claims).map_err(|_| form("its claims are not base64url"))?;
        let claims: Map<String, Value> =
            serde_json::from_slice(&claims).map_err(|_| form("its claims are no JSON object"))?;
        let expires_s = claims.get("exp").and_then(seconds).map(|expires_s| expires_s.min(LATEST_S));
        let expires_s = expires_s.ok_or_else(|| form("it does not say when it expires (exp)"))?;
        Ok(Self { signed, claims, expires_s })
    }

    /// Its name.
    #[must_use]
    pub fn id(&self) -> TokenId {
        TokenId { expires_s: self.expires_s, hash: sha256(&[self.signed.as_bytes()]) }
    }

    /// A claim, if it is a text, a number or a truth value.
    #[must_use]
    pub fn claim(&self, name: &str) -> Option<Cow<'_, str>> {
        text_of(self.claims.get(name)?)
    }

    /// The value of a claim, or each of its values if it is a list. Dots in the name select members of nested objects.
    pub(super) fn values(&self, name: &str) -> Vec<Cow<'_, str>> {
        match member(&self.claims, name) {
            Some(Value::Array(values)) => values.iter().filter_map(text_of).collect(),
            value => value.and_then(text_of).into_iter().collect(),
        }
    }

    /// A claim that is a time, seconds since the Unix epoch; `None` if it is not made.
    pub(super) fn time(&self, name: &str) -> Result<Option<u64>, TokenError> {
        let read = |claim| {
            seconds(claim).ok_or_else(|| TokenError::Form(format!("{name} is not a time in seconds")))
        };
        self.claims.get(name).filter(|claim| !claim.is_null()).map(read).transpose()
    }

    /// Whom it is for.
    pub(super) fn audiences(&self) -> Vec<&str> {
        match self.claims.get("aud") {
            Some(Value::String(one)) => vec![one],
            Some(Value::Array(all)) => all.iter().filter_map(Value::as_str).collect(),
            _ => Vec::new(),
        }
    }

    /// Whether it is good for this key alone, because each of its audiences names it ([`audience_for`]). Then nodes may see it.
    #[must_use]
    pub fn is_for_key(&self, key: &Hash) -> bool {
        let audiences = self.audiences();
        let names_key =
            |audience: &&str| audience.rsplit_once('#').is_some_and(|(_, named)| named == key.to_string());
        !audiences.is_empty() && audiences.iter().all(names_key)
    }
}

fn text_of(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::String(text) => Some(Cow::Borrowed(text)),
        Value::Number(_) | Value::Bool(_) => Some(Cow::Owned(value.to_string())),
        _ => None,
    }
}

/// The member with this name, or else the one at this dotted path. Names may contain dots too, as in `kubernetes.io.namespace`.
fn member<'v>(object: &'v Map<String, Value>, path: &str) -> Option<&'v Value> {
    object.get(path).or_else(|| {
        path.rmatch_indices('.').find_map(|(dot, _)| {
            let (name, rest) = path.split_at_checked(dot)?;
            member(object.get(name)?.as_object()?, rest.strip_prefix('.')?)
        })
    })
}

/// Whole seconds of a NumericDate, which may have a fraction (RFC 7519 §2). Some providers write it as a string.
fn seconds(value: &Value) -> Option<u64> {
    let text = text_of(value)?;
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    whole.parse().ok().filter(|_| fraction.bytes().all(|byte| byte.is_ascii_digit()))
}

/// The audience of tokens that are good for one key only: `key` is its id.
#[must_use]
pub fn audience_for(audience: &str, key: &Hash) -> String {
    format!("{audience}#{key}")
}

impl TokenId {
    /// The ID under which the login of a certificate (DER) that ends at this time is recorded.
    #[must_use]
    pub fn of_certificate(certificate: &[u8], expires_at: Micros) -> Self {
        // The signed part of a token has no line break, so no token has this hash.
        Self { expires_s: 0, hash: sha256(&[b"certificate\n", certificate]) }.expiring_at(expires_at)
    }

    /// When the token expires.
    #[must_use]
    pub fn expires_at(&self) -> Micros {
        Micros::new(self.expires_s.saturating_mul(Micros::PER_SECOND))
    }

    /// The ID under which a login with a long-lived token is recorded: that of the same token, had it expired with the login.
    #[must_use]
    pub fn expiring_at(self, time: Micros) -> Self {
        Self { expires_s: time.get().div_ceil(Micros::PER_SECOND), ..self }
    }

    /// The key of the [`LoginRecord`](super::LoginRecord).
    #[must_use]
    pub fn key(&self) -> Vec<u8> {
        [Self::first_key(self.expires_at()), self.hash.to_string().into_bytes()].concat()
    }

    /// Where the keys of the tokens begin that expire in this second or later.
    #[must_use]
    pub fn first_key(expires_at: Micros) -> Vec<u8> {
        let expires_s = expires_at.as_secs();
        [LOGIN_PREFIX, format!("{expires_s:0TIME_DIGITS$}/").as_bytes()].concat()
    }

    /// Reads a key.
    #[must_use]
    pub fn of_key(key: &[u8]) -> Option<Self> {
        let (expires, hash) = str::from_utf8(key.strip_prefix(LOGIN_PREFIX)?).ok()?.split_once('/')?;
        let id = Self { expires_s: expires.parse().ok()?, hash: Hash::from_hex(hash).ok()? };
        (id.key() == key && expires.len() == TIME_DIGITS).then_some(id)
    }
}
