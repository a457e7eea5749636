//! What keeps a long-running process working: it reloads its files when they change, and backs off after failures.
//!
//! The client library depends on this crate, so it starts no thread or task and has no server. Health and metrics are served by
//! `quorate_net::http`, and the binary listens for the signals that stop a service.

mod backoff;
mod reloading;

pub use backoff::Backoff;
pub use reloading::Reloading;
