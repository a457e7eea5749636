//! Encrypted and authenticated connections ([`quorate_net::tls`]).

pub(crate) use quorate_net::tls::*;

#[cfg(test)]
pub(crate) mod tests;
