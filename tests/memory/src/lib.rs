//! An in-memory cluster for the tests of applications. It needs no ports, files or processes.
//!
//! A real client, which verifies every response, talks gRPC to [`MemoryCluster`] over in-memory pipes. Each write is a block that the
//! real transition function applies. `quorate-model` builds the proofs, and its roots are compared with those of the transition
//! function after every block. Checkpoints are signed by the log and three nodes.
//!
//! Roles and hardening apply only to writes. The cluster has no client keys, logins, witnesses, quotas or Admin service. Such calls
//! fail as unimplemented. Pages are limited by their number of keys, and not by their size.

mod access;
mod clock;
mod cluster;
mod errors;
mod keys;
mod ledger;
mod log;
mod server;
mod service;
mod state;
mod status;
mod storage;
mod writes;

pub use cluster::MemoryCluster;
