//! Errors of access control changes.

/// A change was not made or, after a client error with an unknown outcome, not confirmed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum AccessError {
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error("the cluster does not keep the change")]
    NotApplied,
    #[error("there is no principal named {0}")]
    UnknownPrincipal(String),
    #[error("there is already a {0}")]
    PrincipalExists(String),
    #[error("{0} has no roles")]
    NoGrants(String),
    #[error("{0} does not have this role there")]
    UnknownGrant(String),
    #[error("{principal} has no key with the id {id}")]
    UnknownKey { principal: String, id: String },
    #[error("{0} does not name one key")]
    AmbiguousKey(String),
    #[error("this key belongs to {owner}")]
    KeyInUse { owner: String },
    #[error("there is no identity provider {0}")]
    UnknownIssuer(String),
    #[error("{0} is a new identity provider and needs a URL")]
    MissingIssuerUrl(String),
}
