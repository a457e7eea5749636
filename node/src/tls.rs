//! Encrypted and authenticated connections ([`quorate_net::tls`]), and the renewal of their certificates.

pub use quorate_config::renew::{OPERATOR_CERTIFICATE, OPERATOR_KEY, RenewError, Renewal, Renewed};
pub use quorate_net::tls::*;

#[cfg(test)]
pub(crate) mod tests;
