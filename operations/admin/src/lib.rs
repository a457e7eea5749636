//! Administrative tasks that take more than one call to a cluster.
//!
//! Everything here uses the public API of [`quorate_client`], and needs no access to the files of a node.
//!
//! | Module | Task |
//! |---|---|
//! | [`access`] | grant and revoke roles, register keys and identity providers, enable access control |
//! | [`apply`] | make a cluster match a file that declares its ledgers, roles, issuers and signers |
//! | [`backup`] | back up a cluster, or archive a frozen ledger |
//! | [`capacity`] | estimate the disk, memory and network that a workload needs |
//! | [`hardening`] | harden a cluster, and maintain its administrator keys |
//! | [`ledgers`] | describe the ledgers of a cluster |
//! | [`policy`] | describe a trust policy, and export that of a ledger or a trail |
//! | [`restore`] | reapply the untrusts, erasures and revocations that a restore has lost |
//! | [`retention`] | erase many values by prefix, by age or from a list |
//! | [`trail`] | create, rotate, archive and verify a trail of ledgers |
//!
//! [`quorate_archive`] verifies, exports and imports backups offline.
#![deny(missing_docs)]

pub mod access;
pub mod apply;
pub mod backup;
pub mod capacity;
pub mod hardening;
pub mod ledgers;
pub mod policy;
pub mod restore;
pub mod retention;
pub mod trail;
