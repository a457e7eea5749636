//! Tokens of identity providers (OpenID Connect): whether one was signed by its issuer.
//!
//! Contract: a token is verified with keys that the issuer's document in `_system` has, or that come from where this document
//! says. No URL, key or certificate in a token is ever used. What the token then means is judged by [`quorate_core::system::login`].
//!
//! The parts: `keys` (the issuers' public keys, their format, and when they are fetched), `signatures` (the algorithms).

mod keys;
mod signatures;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use keys::{IssuerKeys, KeyError};
