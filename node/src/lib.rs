//! A Quorate node: consensus, storage, signing and serving.
//!
//! The modules, from the bottom up (ARCHITECTURE.md follows a write and a read through them):
//!
//! * [`context`]: resources shared by all parts of a node
//! * [`quorate_runtime::host`]: threads and the network, or a simulator in their place
//! * [`quorate_config`]: the configuration and the cluster file; [`setup`]: creates a cluster's files
//! * [`quorate_store`]: the Raft log in append-only files, and the resulting state in RocksDB
//! * [`consensus`]: agrees on the order of blocks; the only module that uses openraft
//! * [`blocks`]: signed, chained blocks; [`sequencer`]: batches requests into blocks on the leader
//! * [`state_machine`]: applies committed blocks, using the pure `quorate-ledger`
//! * [`signer`]: cosigns locally computed roots, and collects the cosignatures of the other nodes
//! * [`quorate_net::agent`]: uses a cosigner key held by another process
//! * [`witness`]: requests cosignatures from external witnesses
//! * [`membership`]: tracks and changes the cluster's members; `ledger_admin`: freezes, thaws and drops ledgers
//! * [`quorate_net::tls`], [`peer`], [`quorate_net::http`], [`api`]: authenticate connections and serve peers and clients
//! * [`audit_trail`]: records administrative actions and denied calls in the ledger `_audit`
//! * [`oidc`]: verifies the tokens of identity providers
//! * [`health`]: decides whether this node may serve and accept writes
//! * [`background`]: work that yields to writes, such as scrubbing; [`throttle`] limits its rate, [`activity`] reports it
//! * [`stages`]: times the stages of slow calls; [`traces`]: exports spans to OpenTelemetry
//! * [`mod@evidence`]: stores proof that another node lied; [`conviction`]: isolates that node
//! * [`lifecycle`]: starts, runs and stops the node
//! * [`join`]: turns an invitation into a new node
//! * [`doctor`]: checks a node's host
//! * [`build_info`]: the commit that the status reports
#![forbid(unsafe_code)]

pub mod activity;
pub mod api;
pub mod audit_trail;
pub mod background;
pub mod blocks;
pub mod build_info;
pub mod consensus;
pub mod context;
pub mod conviction;
pub mod doctor;
pub mod evidence;
mod headroom;
pub mod health;
pub mod join;
mod ledger_admin;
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
mod tls;
pub mod traces;
pub mod witness;

use quorate_config as config;
use quorate_net::{agent, http};
#[cfg(feature = "fuzzing")]
use quorate_runtime::fuzz;
use quorate_runtime::{clock, host, sync};
use quorate_store as store;
