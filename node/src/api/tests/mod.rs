//! The interface over a real state store, in one process; every answer is verified as a client verifies it.
#![allow(clippy::unwrap_used, reason = "tests")]

mod access;
mod behind;
mod closed;
mod commit;
mod commit_stream;
mod early_views;
mod epochs;
mod expiry;
mod history;
mod intake;
mod keys;
mod log;
mod login;
mod marks;
mod model;
mod plain;
mod quotas;
mod refusals;
mod scan;
mod served;
mod server;
mod subscribe;
mod tables;
mod tokens;
mod verify;
mod world;
