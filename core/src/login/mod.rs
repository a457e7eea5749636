//! Logging in with the token of an identity provider (OpenID Connect), as the jobs of a build server do: which tokens a cluster
//! accepts, and the documents of `_system` about it (`docs/formats.md`, "Access").
//!
//! Whoever sees a token could use it, and nodes may lie. So a token is tied to a key before a node sees it: its audience names
//! the key, or the key was announced in `_system` under the [`TokenId`], of which the first announcement counts. The token buys a
//! credential for that key and for no other.

mod issuer;
mod record;
#[cfg(test)]
mod tests;
mod token;

#[expect(deprecated, reason = "released applications use it")]
pub use issuer::check_url;
pub use issuer::{
    ClaimPattern, ISSUER_PREFIX, IssuerError, IssuerRecord, LoginRule, MAX_KEYS, UrlError, issuer_key,
    validate_url,
};
pub use record::{LoginError, LoginRecord, MAX_LOGIN};
pub use token::{LOGIN_PREFIX, Token, TokenError, TokenId, audience_for};
