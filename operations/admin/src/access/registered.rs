//! Checks whether a registered key is the one that a repeated set-up step asks for.

use quorate_client::{Access, Credential, Grant, Micros};

use super::grants::grants_of;
use super::keys::KeyState;

/// A key as an administrator asks for it.
#[derive(Debug, Clone, Copy)]
pub struct WantedKey<'a> {
    /// The principal that the key must belong to.
    pub principal: &'a str,
    /// A role that the principal must have. It may have others too.
    pub grant: Option<&'a Grant>,
    /// The time at which a new key would expire, or `None` if it would not. An existing key is older, so it may expire earlier.
    pub expires_by: Option<Micros>,
    /// Whether it must be a signing key, or `None` if either kind will do.
    pub signs: Option<bool>,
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
        let outlives = |limit: Micros| key.expires_at == 0 || key.expires_at > limit.get();
        Err(if key.principal != self.principal {
            KeyMismatch::OtherOwner(key.principal.clone())
        } else if state == KeyState::Revoked || access.revoked_keys.contains(&key.id) {
            KeyMismatch::Revoked
        } else if state == KeyState::Expired {
            KeyMismatch::Expired
        } else if self.expires_by.is_some_and(outlives) {
            KeyMismatch::ValidLonger
        } else if self.expires_by.is_none() && key.expires_at != 0 {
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
