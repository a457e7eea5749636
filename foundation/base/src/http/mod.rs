//! Outgoing connections. Every part of Quorate sets up TLS and HTTP clients here, so they share one cryptography provider and
//! read CA files in the same way.

#[cfg(feature = "http-client")]
mod client;
#[cfg(feature = "http-client")]
mod proxy;
pub mod tls;

#[cfg(feature = "http-client")]
pub use client::{causes, client, https_redirects, read_body, root_cause};
#[cfg(feature = "http-client")]
pub use proxy::is_loopback;
