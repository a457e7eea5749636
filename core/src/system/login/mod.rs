//! Logging in with the token of an identity provider (OpenID Connect), as the jobs of a build server do: which tokens a cluster
//! accepts, and the documents of `_system` about it (`docs/reference/formats.md`, "Access").
//!
//! Whoever sees a token could use it, and nodes may lie. So a token is tied to a key before a node sees it: its audience names
//! the key, or the key was announced in `_system` under the [`TokenId`], of which the first announcement counts. The token buys a
//! credential for that key and for no other.

mod issuer;
mod owner;
mod record;
#[cfg(test)]
mod tests;
mod token;

pub use issuer::{
    CERTIFICATE_NAMES, ClaimPattern, ISSUER_PREFIX, IssuerError, IssuerRecord, KeySetError, LoginRule,
    MAX_KEYS, PROVIDERS_KEY, Provider, ProvidersRecord, UrlError, is_same_issuer, issuer_key,
    validate_key_set, validate_url,
};
pub use owner::{is_public_provider, names_owner};
pub use record::{
    Attestation, LoginError, LoginMeta, LoginRecord, LoginStatement, MAX_LOGIN, MAX_TOKEN_LIFE,
    attestations_needed,
};
pub use token::{LOGIN_PREFIX, Token, TokenError, TokenId, audience_for};
