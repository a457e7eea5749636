//! The life of credentials as an administrator meets it: rotation, revocation and restore, identity providers, and a company's CA.

mod certificates;
mod encryption;
mod expiry;
mod keys;
mod model;
mod people;
mod public;
pub(crate) mod support;
mod tokens;
mod two_groups;
