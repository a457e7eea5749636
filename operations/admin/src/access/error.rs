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
    #[error("the key {0} was revoked, and cannot be registered again")]
    RevokedKey(String),
    #[error("{0} has no roles, but keys or issuer rules of its previous owner are still valid")]
    PreviousOwner(String),
    #[error("this change needs a newer release on every node")]
    NodesTooOld,
    #[error("the issuer {issuer} has no rule for {principal}")]
    UnknownRule { issuer: String, principal: String },
    #[error("the issuer {0} is new, so it needs a rule")]
    MissingRule(String),
    #[error("the issuer {0} has been disabled since the cluster was restored")]
    DisabledIssuer(String),
    #[error("the issuer {0} already has this URL, audience and source of keys")]
    SameIssuer(String),
    #[error(transparent)]
    OpenRule(Box<quorate_proto::convert::OpenRule>),
    #[error(
        "the new rule would restrict nothing, because {issuer} has a wider one for {principal}: {claims}"
    )]
    WiderRule { issuer: String, principal: String, claims: String },
    #[error(transparent)]
    KeySet(#[from] quorate_core::system::login::KeySetError),
    #[error("the record {key} of the audit trail cannot be read: {source}")]
    Record { key: String, source: serde_json::Error },
    #[error("a revision of the system record {0} cannot be read")]
    UnreadableRecord(String),
    #[error("there is no identity provider {0}")]
    UnknownIssuer(String),
    #[error("{0} is a new identity provider and needs a URL")]
    MissingIssuerUrl(String),
}
