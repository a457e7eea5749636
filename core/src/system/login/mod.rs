//! Logging in with the token of an identity provider (OpenID Connect), as the jobs of a build server do: which tokens a cluster
//! accepts, and the documents of `_system` about it (`docs/formats.md`, "Access").
//!
//! Whoever sees a token could use it, and nodes may lie. So a token is tied to a key before a node sees it: its audience names
//! the key, or the key was announced in `_system` under the [`TokenId`], of which the first announcement counts. The token buys a
//! credential for that key and for no other.

mod attestation;
mod issuer;
mod key_set;
mod owner;
mod providers;
mod record;
mod rule;
#[cfg(test)]
mod tests;
mod token;

pub use attestation::{LoginStatement, attestations_needed};
pub use issuer::{
    ISSUER_PREFIX, IssuerError, IssuerRecord, MAX_KEYS, UrlError, is_same_issuer, issuer_key, validate_url,
};
pub use key_set::{KeySetError, validate_key_set};
pub use owner::{is_public_provider, names_owner};
pub use providers::{PROVIDERS_KEY, Provider, ProvidersRecord};
pub use record::{Attestation, LoginError, LoginMeta, LoginRecord, MAX_LOGIN, MAX_TOKEN_LIFE};
pub use rule::{CERTIFICATE_NAMES, ClaimPattern, LoginRule};
pub use token::{LOGIN_PREFIX, Token, TokenError, TokenId, audience_for};
