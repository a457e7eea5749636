//! A Quorate node: consensus, storage, signing and serving.
//!
//! The modules, from the bottom up (ARCHITECTURE.md follows a write and a read through them):
//!
//! * [`context`]: what every part of a node needs
//! * [`host`]: threads and the network, or a simulator in their place
//! * [`config`]: the configuration and the cluster file; [`setup`]: creates a cluster's files
//! * [`store`]: the Raft log in append-only files, and the resulting state in RocksDB
//! * [`consensus`]: all of openraft: agreement on the order of blocks
//! * [`blocks`]: signed, chained blocks; [`sequencer`]: puts requests into them, on the leader
//! * [`state_machine`]: committed blocks in, the next state out, through the pure `quorate-ledger`
//! * [`signer`]: cosigns what was computed here, and counts the cosignatures of the other nodes
//! * [`agent`]: a cosigner key in another process
//! * [`witness`]: asks outside witnesses to cosign too
//! * [`membership`]: who belongs to the cluster, and how that changes
//! * [`tls`], [`peer`], [`http`], [`api`]: who may connect, and what is served to them
//! * [`audit_trail`]: the ledger `_audit`: who changed the cluster, and who was refused
//! * [`oidc`]: whether an identity provider signed a token
//! * [`health`]: whether this node may serve, and take writes
//! * [`background`]: work that yields to writes, such as scrubbing; [`throttle`] limits its rate, [`activity`] reports it
//! * [`stages`]: where the time of a slow call went; [`traces`]: the same for OpenTelemetry
//! * [`mod@evidence`]: proofs that another node lied, in files
//! * [`lifecycle`]: starts, runs and stops all of it
//! * [`join`]: turns an invitation into a new node
//! * [`doctor`]: checks the machine of a node
#![forbid(unsafe_code)]

pub mod activity;
pub mod api;
pub mod audit_trail;
pub mod background;
pub mod blocks;
pub mod consensus;
pub mod context;
pub mod doctor;
pub mod evidence;
pub mod health;
pub mod join;
pub mod lifecycle;
pub mod membership;
mod oidc;
pub mod peer;
pub mod sequencer;
pub mod setup;
pub mod signer;
pub mod stages;
pub mod state_machine;
pub mod throttle;
pub mod tls;
pub mod traces;
pub mod witness;

pub use quorate_config as config;
pub use quorate_net::{agent, http};
#[cfg(feature = "fuzzing")]
pub use quorate_runtime::fuzz;
use quorate_runtime::sync;
pub use quorate_runtime::{clock, host, log_filter};
pub use quorate_store as store;
