//! Hardened clusters, in which every administrative change carries a signature that replicas and auditors verify.
//!
//! A cluster is hardened once `_system` has a [`HardeningRecord`], which lists the keys of its administrators. System records are
//! never deleted, so nothing turns hardening off. From then on, [`SystemView::authorise`] accepts a transaction of `_system` only
//! if it has an [`AdminSignature`] or is one of the few that grant no administrative power.
//!
//! A signature is itself a system record, and covers its own revision. It therefore executes at most once, and one that a leader
//! withholds becomes void with the next administrative change, whatever the leader does with block time.
//!
//! With [`HardeningRecord::signed_writes`], every other write is signed by its author too, and a login needs the
//! [attestations](crate::system::login::Attestation) of a majority.

mod error;
mod record;
mod rules;
mod signature;
mod system_records;
mod view;

pub use crate::authorship::{request_digest, writes_subject};
pub use error::HardeningError;
pub use record::{
    AdminKey, HARDENING_KEY, HardeningRecord, MAX_ADMIN_KEYS, MAX_SIGNED_LEDGERS, MAX_UNSIGNED,
};
pub use rules::{InvitationKey, SystemTransaction};
pub use signature::{
    ADMIN_SIGNATURE_KEY, AdminMeta, AdminPublicKey, AdminSignature, RecordWrite, SIGNATURE_LIFETIME,
    records_subject,
};
pub use system_records::SystemRecords;
pub use view::{SystemView, is_administrative};
