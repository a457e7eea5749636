//! Outgoing connections. Every part of Quorate sets up TLS and HTTP clients here, so they share one cryptography provider and
//! read CA files in the same way.

#[cfg(feature = "client")]
mod client;
pub mod tls;

#[cfg(feature = "client")]
pub use client::{causes, client, read_body, root_cause};
