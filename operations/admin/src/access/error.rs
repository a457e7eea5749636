//! Errors of access control changes.

use std::path::{Path, PathBuf};

use quorate_client::files::FileError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};

/// The minimum length of an abbreviated key ID, in hexadecimal digits.
pub(crate) const MIN_KEY_ID_DIGITS: usize = 8;

/// A change was not made or, after a client error with an unknown outcome, not confirmed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum AccessError {
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{}: {problem}", path.display())]
    UnusableFile { path: PathBuf, problem: String, next: &'static str },
    #[error("--unsigned: {0} writes only with a signing key")]
    MustSign(String),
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
    #[error("--url is missing: {0} is a new identity provider")]
    MissingIssuerUrl(String),
}

impl AccessError {
    pub(super) fn unusable(path: &Path, problem: impl ToString, next: &'static str) -> Self {
        Self::UnusableFile { path: path.to_owned(), problem: problem.to_string(), next }
    }

    /// Whether the cluster may have made the change nevertheless.
    pub fn is_in_doubt(&self) -> bool {
        use quorate_client::{Error, Outcome};
        matches!(
            self,
            Self::Client(
                Error::Unavailable { outcome: Outcome::Unknown, .. }
                    | Error::Untrusted { .. }
                    | Error::Server { .. }
            )
        )
    }
}

impl Diagnose for AccessError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::File(error) => error.diagnose(),
            Self::UnusableFile { next, .. } => Kind::Invalid.advise(*next),
            Self::MustSign(_) => Kind::Invalid.advise("give the application a principal of its own, or revoke the signing keys and add --no-sign"),
            Self::NotApplied | Self::UnreadableRecord(_) | Self::Record { .. } => Kind::Failed.diagnosis(),
            Self::UnknownPrincipal(_) => Kind::NotFound.advise("`quorate access list` lists the principals"),
            Self::NoGrants(name) => Kind::NotFound.advise(format!(
                "`quorate access add {name} --role ROLE --ledger NAME` adds a principal with its first role and key"
            )),
            Self::UnknownGrant(_) => Kind::NotFound.advise("`quorate access list` lists the roles, each with its ledger as it was given"),
            Self::UnknownKey { .. } => Kind::NotFound.advise("`quorate access list` lists the keys"),
            Self::UnknownIssuer(_) | Self::UnknownRule { .. } => Kind::NotFound.advise("`quorate access issuer list` lists them"),
            Self::MissingIssuerUrl(_) => Kind::Invalid.advise(
                "give --url as the provider's tokens have it, such as https://gitlab.example; for a CA, give --ca-file",
            ),
            Self::PrincipalExists(name) => Kind::Invalid.advise(format!(
                "`quorate access grant {name}` gives it another role, `quorate access key {name}` another key"
            )),
            Self::PreviousOwner(name) => Kind::Invalid.advise(format!(
                "for a new owner, run `quorate access revoke {name} --all` first; for the same one, use `quorate access grant`"
            )),
            Self::AmbiguousKey(_) => Kind::Invalid.advise(format!("give more digits of its id, at least {MIN_KEY_ID_DIGITS}")),
            Self::KeyInUse { .. } => Kind::Invalid.advise("give each principal its own key"),
            Self::RevokedKey(_) => Kind::Invalid.advise("generate a new private key, and a certificate for it"),
            Self::MissingRule(_) => Kind::Invalid.advise("give --name and --claim"),
            Self::DisabledIssuer(name) => Kind::Invalid.advise(format!(
                "`quorate access issuer enable {name}` enables it with its rules; --url or --ca-file replaces it"
            )),
            Self::SameIssuer(name) => Kind::Invalid.advise(format!(
                "add the rule to {name}, or distinguish the new issuer with --audience, --keys-url or --keys-file"
            )),
            Self::OpenRule(rule) => Kind::Invalid.advise(rule.advice()),
            Self::WiderRule { issuer, principal, .. } => Kind::Invalid.advise(format!(
                "replace it with `quorate apply`, or first run `quorate access issuer remove {issuer} --name {principal}`"
            )),
            Self::KeySet(_) => Kind::Invalid.advise("nothing was stored; give the file that the provider publishes at its jwks_uri"),
        }
    }
}
