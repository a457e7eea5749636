//! The transition function and its state trees, against the golden vectors, an independent model, and damage.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests")]
#![allow(clippy::cast_possible_truncation, reason = "tests: small numbers")]

mod access;
mod budget;
mod damage;
mod deep;
mod dropped;
mod features;
mod frozen;
mod hardening;
mod histories;
mod lineage;
mod logins;
mod marks;
mod membership;
mod places;
mod replay;
mod requests;
mod state_tree;
mod support;
mod system;
mod vectors;
mod versions;
