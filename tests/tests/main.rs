//! The tests of whole clusters and of the repository. They are one program, because each program would link all of Quorate.
//!
//! `tools/dev-cargo test --workspace --test cluster membership::` runs the tests of one module. Tests run in parallel, except
//! for those in the module `alone`.

mod alone;

// What clients may rely on.
mod bad_requests;
mod completeness;
mod expiry;
mod jobs;
mod lagging_replica;
mod ledgers;
mod programs;
mod refusals;
mod retry;
mod scripts;
mod secrets;
mod shared_gets;
mod signing_keys;
mod small_files;
mod streams;
mod subscribe;
mod verdicts;

// Audit trails.
mod append;
mod ranges;
mod retention;
mod sql;
mod trail_backup;
mod trail_erasure;
mod trail_name;

// Nodes that fail.
mod catch_up;
mod disk_full;
mod fsync_error;
mod message_limit;
mod missing_data;
mod modes;
mod power_cut;
mod signer;

// What operators do.
mod access;
mod apply;
mod artifacts;
mod backup;
mod bad_input;
mod bad_start;
mod contexts;
mod continuous_backup;
mod credentials;
mod dropped;
mod dual_stack;
mod erasure;
mod freshness;
mod frozen;
mod hardened;
mod images;
mod import;
mod incidents;
mod leadership;
mod life;
mod many_ledgers;
mod marks;
mod membership;
mod membership_steps;
mod notarizing;
mod operator;
mod quotas;
mod recover;
mod reloading;
mod replaced_founders;
mod restore;
mod shrinking;
mod supervisor;
mod survivor_source;
mod termination;
mod top;
mod upgrade;

// Who checks the nodes, and whether that finds anything.
mod audit_trail;
mod auditor;
mod conformance;
mod planted_faults;
mod witness;

// The documents do what they say, and the sources keep the rules.
mod build;
mod compare;
mod documents;
mod drills;
mod house;
mod runbook;
mod tutorial;
