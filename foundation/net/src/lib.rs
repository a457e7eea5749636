//! Networking for the servers of Quorate: nodes, auditors, consoles and signers.
//!
//! * [`tls`]: certificates, and listeners that bound their connections and handshakes
//! * [`http`]: the plain HTTP port for health, metrics and tiles, and a probe for it
//! * [`agent`]: the ssh-agent protocol, through which a node uses a key in another process
//!
//! This crate depends on neither storage nor consensus.

pub mod agent;
pub mod http;
pub mod tls;

mod address;

pub use address::{bind, reachable};
