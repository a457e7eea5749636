//! Turns a request for a key into a credential, or finds the one that an earlier run of the same set-up step has registered.

use std::path::Path;
use std::time::Duration;

use quorate_base::time::rfc3339_secs;
use quorate_client::{Access, ApiKey, Credential, Grant, Micros};
use quorate_core::system::access::ed25519_key;

use super::certificate::ClientKey;
use super::credentials::credential;
use super::error::AccessError;
use super::grants::grants_of;
use super::keys::{KeyState, must_sign, next_key_signs};

/// A key as an administrator asks for it.
#[derive(Debug, Clone)]
pub struct WantedKey<'a> {
    /// The principal that the key must belong to.
    pub principal: &'a str,
    /// A role that the principal must have. It may have others too.
    pub grant: Option<&'a Grant>,
    /// A certificate with the key, and its file. Without one, an API key is generated.
    pub certificate: Option<(&'a Path, ClientKey)>,
    /// How long the key is valid. The default is the lifetime of the certificate, or no limit.
    pub lifetime: Option<Duration>,
    /// Whether it must be a signing key, or `None` if either kind will do.
    pub signs: Option<bool>,
    /// Whether it is to be declared unsigned.
    pub unsigned: bool,
    /// The description of the key.
    pub note: &'a str,
}

/// How a key differs from the one that was asked for.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum KeyMismatch {
    #[error("the key is not registered in this cluster")]
    Unregistered,
    #[error("the key belongs to {0}")]
    OtherOwner(String),
    #[error("the key was revoked")]
    Revoked,
    #[error("the key has expired")]
    Expired,
    #[error("the key is valid for longer than requested")]
    ValidLonger,
    #[error("the key has an expiry time, but none was requested")]
    Expires,
    #[error("the key is {} signing key", if *.signs { "a" } else { "not a" })]
    OtherKind { signs: bool },
    #[error("the key has the note {0:?}")]
    OtherNote(String),
    #[error("{0} has no roles")]
    NoGrants(String),
    #[error("{0} does not have the requested role")]
    MissingGrant(String),
}

impl WantedKey<'_> {
    /// The credential to register, and its secret unless the key is that of a certificate.
    pub fn create(&self, access: &Access, now: Micros) -> Result<(Credential, Option<ApiKey>), AccessError> {
        let name = self.principal;
        let signs = self.signs.unwrap_or_else(|| self.grant.is_none() && next_key_signs(access, name));
        if self.unsigned && (signs || must_sign(access, name)) {
            return Err(AccessError::MustSign(name.to_owned()));
        }
        let (public_key, secret) = match &self.certificate {
            Some((path, key)) => {
                self.check_certificate(path, key, signs, now)?;
                (key.public_key.clone(), None)
            }
            None => {
                let key = ApiKey::generate()?;
                let key = if signs { key.signing_as(name)? } else { key };
                (key.public_key()?, Some(key))
            }
        };
        let expires_at = self.expires_at(now).map_or(0, Micros::get);
        Ok((
            Credential { expires_at, note: self.note.to_owned(), signs, ..credential(name, public_key) },
            secret,
        ))
    }

    fn check_certificate(
        &self,
        path: &Path,
        key: &ClientKey,
        signs: bool,
        now: Micros,
    ) -> Result<(), AccessError> {
        let (problem, next) = if let Err(problem) = key.check_usable() {
            (problem.to_string(), "no client could connect with it: issue another certificate")
        } else if let Some(end) = key.expires_at.filter(|end| *end <= now) {
            (format!("the certificate expired on {}", rfc3339_secs(end.as_secs())), "issue a new certificate")
        } else if signs && ed25519_key(&key.public_key).is_none() {
            let problem = format!(
                "the key of {} is to be a signing key, and only an Ed25519 key can be",
                self.principal
            );
            (problem, "give an Ed25519 certificate, or --no-sign for a key that does not sign")
        } else {
            return Ok(());
        };
        Err(AccessError::unusable(path, problem, next))
    }

    /// Nodes know only the key, so the end of its certificate has no effect unless it is recorded as the key's.
    fn expires_at(&self, now: Micros) -> Option<Micros> {
        let Some(lifetime) = self.lifetime else { return self.certificate.as_ref()?.1.expires_at };
        let lifetime = u64::try_from(lifetime.as_micros()).unwrap_or(u64::MAX);
        Some(Micros::new(now.get().saturating_add(lifetime)))
    }

    /// What to do about an existing key that differs.
    pub fn advice(&self, difference: &KeyMismatch) -> String {
        let name = self.principal;
        match difference {
            KeyMismatch::NoGrants(_) | KeyMismatch::MissingGrant(_) => {
                format!("`quorate access grant {name}` gives it a role")
            }
            KeyMismatch::ValidLonger if self.certificate.is_some() => format!(
                "`quorate access key {name} --certificate FILE`, without --if-not-exists, sets the expiry time of the key"
            ),
            _ => format!(
                "`quorate access list` shows the keys, and `quorate access key {name} --out FILE` writes a new one to another file"
            ),
        }
    }

    /// Returns the credential with this public key, if it is valid at `now` and as requested. A login does not count.
    pub fn find<'a>(
        &self,
        access: &'a Access,
        public_key: &[u8],
        now: Micros,
    ) -> Result<&'a Credential, KeyMismatch> {
        let mut keys = access.credentials.iter().filter(|key| key.issuer.is_empty());
        let key = keys.find(|key| key.public_key == public_key).ok_or(KeyMismatch::Unregistered)?;
        let state = KeyState::of(key, now);
        let grants = grants_of(access, self.principal);
        // An existing key is older than a new one, so it may expire earlier.
        let expires_by = self.expires_at(now);
        let outlives = |limit: Micros| key.expires_at == 0 || key.expires_at > limit.get();
        Err(if key.principal != self.principal {
            KeyMismatch::OtherOwner(key.principal.clone())
        } else if state == KeyState::Revoked || access.revoked_keys.contains(&key.id) {
            KeyMismatch::Revoked
        } else if state == KeyState::Expired {
            KeyMismatch::Expired
        } else if expires_by.is_some_and(outlives) {
            KeyMismatch::ValidLonger
        } else if expires_by.is_none() && key.expires_at != 0 {
            KeyMismatch::Expires
        } else if self.signs.is_some_and(|signs| signs != key.signs) {
            KeyMismatch::OtherKind { signs: key.signs }
        } else if key.note != self.note {
            KeyMismatch::OtherNote(key.note.clone())
        } else if grants.is_empty() {
            KeyMismatch::NoGrants(key.principal.clone())
        } else if self.grant.is_some_and(|grant| !grants.contains(grant)) {
            KeyMismatch::MissingGrant(key.principal.clone())
        } else {
            return Ok(key);
        })
    }
}
