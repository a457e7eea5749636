//! The commands, one module each.
//!
//! Contract, the same for all: `Args` is what clap reads; `run` carries it out, writes the result to stdout and gives the
//! exit code; the library's report, or else `Document`, is the result for programs, and `table` the same for people. What only
//! one command needs is in a folder with its name.
//!
//! An error means that no result was written. `authenticate`, `status` and `doctor` have a result, and an exit code other
//! than 0, when what they found is wrong.

pub(crate) mod access;
pub(crate) mod advisory;
pub(crate) mod append;
pub(crate) mod apply;
pub(crate) mod attest;
pub(crate) mod audit;
pub(crate) mod authenticate;
pub(crate) mod backup;
pub(crate) mod bench;
pub(crate) mod certificates;
pub(crate) mod checkpoint;
pub(crate) mod completions;
pub(crate) mod console;
pub(crate) mod context;
pub(crate) mod delete;
#[cfg(feature = "server")]
pub(crate) mod dev;
pub(crate) mod doctor;
pub(crate) mod erase;
pub(crate) mod events;
pub(crate) mod evidence;
pub(crate) mod explain;
pub(crate) mod export;
pub(crate) mod gate;
pub(crate) mod gateway;
pub(crate) mod get;
pub(crate) mod hardening;
pub(crate) mod health;
pub(crate) mod history;
pub(crate) mod impact;
pub(crate) mod import;
pub(crate) mod init;
pub(crate) mod inspect;
#[cfg(feature = "server")]
pub(crate) mod join;
pub(crate) mod ledger;
pub(crate) mod list;
pub(crate) mod login;
pub(crate) mod manual;
pub(crate) mod member;
pub(crate) mod metrics;
pub(crate) mod mirror;
pub(crate) mod notarize;
pub(crate) mod notary;
pub(crate) mod options;
pub(crate) mod plan;
pub(crate) mod policy;
pub(crate) mod put;
#[cfg(feature = "server")]
pub(crate) mod recover;
pub(crate) mod release;
pub(crate) mod retract;
pub(crate) mod scan;
#[cfg(feature = "server")]
pub(crate) mod server;
pub(crate) mod signer;
pub(crate) mod sigstore;
pub(crate) mod sql;
pub(crate) mod status;
pub(crate) mod table;
pub(crate) mod trail;
pub(crate) mod tx;
pub(crate) mod untrust;
pub(crate) mod verify;
pub(crate) mod watch;
pub(crate) mod where_used;
