//! Encrypted and authenticated connections: certificates, TLS configurations, and our own accept loop.
//!
//! Contract:
//! - Nodes authenticate each other. A peer certificate has exactly one name of the form `quorate:node:<cluster
//!   id>:<node id>` ([`PeerIdentity`]). In the handshake both sides check that it is of their cluster, and the dialling
//!   side that it is the node it meant to reach. DNS names and addresses do not matter between nodes, so a node may
//!   move. TLS 1.3 only.
//! - Clients verify the server by its host name or address, as usual. They may prove who they are by any certificate, whose key
//!   the cluster knows.
//! - Plaintext is possible, but only if it is asked for explicitly ([`Security::Plaintext`]).
//! - [`listen`] accepts connections itself instead of leaving that to a server library. So handshakes are bounded in
//!   number and time: a client that sends its hello one byte at a time takes one slot for a few seconds. Connections
//!   are bounded in number. And a new certificate is used from the next handshake on without affecting existing
//!   connections ([`ServerTls::replace`]). [`Reloader`] reads new files, and ignores bad ones.
//! - Private keys are read only if neither they nor their directories are accessible to others ([`files`]).
//!
//! The key of a cluster's authority can issue a certificate for any node: keep it offline, or with whoever may add
//! nodes. A stolen peer certificate lets its holder act as that node in Raft, but not cosign: the signing keys, which
//! clients trust, are separate.

pub mod files;

mod authority;
mod client_chain;
mod clients;
mod config;
mod connection;
mod handshake_rate;
mod identity;
mod listener;
mod peers;
mod reload;
mod validity;
mod verify;

#[cfg(test)]
mod tests;

pub use authority::{Authority, AuthorityError, ClientCertificate, Issued};
pub use client_chain::{ChainError, ClientChain};
pub use config::{Credentials, Roots, ServerTls, TlsError};
pub use connection::{Connection, ConnectionInfo};
pub use identity::{IdentityError, PeerIdentity, operator_name, operator_of};
pub use listener::{Incoming, Limits, ListenError, Listener, Security, listen};
pub use peers::{DialError, PeerSecurity, PeerTls};
pub use reload::{CertificateEnds, CertificateFiles, Reloader};
pub use validity::first_to_expire;
