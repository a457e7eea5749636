//! Keeps the cosigner key of a node in a PKCS#11 token (docs/operations/keys.md).
//!
//! A [`Token`] generates, imports or finds the key. [`serve`] offers it to the node over the ssh-agent protocol, so that the node
//! sees neither the key nor the PIN, and does not load the vendor's library.

mod agent;
mod token;

pub use agent::{Event, ServeError, serve};
pub use token::{Token, TokenConfig, TokenError, TokenKey};
