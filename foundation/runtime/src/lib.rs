//! What all crates of a node share.
//!
//! * [`clock`], [`host`]: time, threads and the network, which a test or a simulator can replace
//! * [`abort`], [`sync`]: a fatal error or a panic stops the process, so locks need no poisoning
//! * [`metric_table`], [`log_filter`]: the names of metrics and log targets, which do not depend on the crate that emits them

pub mod abort;
pub mod clock;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
pub mod host;
pub mod log_filter;
pub mod metric_table;
pub mod sync;
