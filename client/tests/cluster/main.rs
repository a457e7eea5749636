//! The client against three replicas in the same process, which are honest, fail, or lie.

#![expect(clippy::unwrap_used, reason = "tests")]

mod agreement;
mod archive_index;
mod commit_stream;
mod dropped;
mod epochs;
mod failover;
mod freshness;
mod honest;
mod lies;
mod login;
mod own_writes;
mod reload_credentials;
mod reload_policy;
mod restore;
mod rotation;
mod shared_gets;
mod signers;
mod silence;
mod subscribe;
mod support;
