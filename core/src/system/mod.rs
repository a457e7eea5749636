//! The records of the ledger `_system`, in which a cluster stores its own configuration, and the rules for changing them.
//!
//! | record | module |
//! |---|---|
//! | the nodes, and their proofs of holding their keys | [`nodes`], [`possession`] |
//! | the cosigner set of each epoch | [`epochs`] |
//! | principals, roles, keys and logins | [`access`], [`login`] |
//! | the administrators, and their signatures on changes | [`hardening`] |
//! | the ledgers, and which are frozen or dropped | [`ledgers`], [`frozen`], [`dropped`] |
//! | the cluster that this one continues, and the acceptance of a restore | [`lineage`], [`restore`] |
//! | the features in use | [`features`] |
//!
//! [`change`] computes the records that an administrator's request writes, for the leader and for the client that signs them.

pub mod access;
pub mod change;
pub mod dropped;
pub mod epochs;
pub mod features;
pub mod frozen;
pub mod hardening;
pub mod ledgers;
pub mod lineage;
pub mod login;
pub mod nodes;
pub mod possession;
pub mod restore;
