//! Sigstore on a Quorate ledger: a Rekor v2 transparency log, the verification of bundles, and in-toto attestations.
//!
//! A Sigstore log needs other leaves and another origin than a ledger's own log, so it is a second Merkle tree that is stored in a
//! ledger (`docs/design/supply-chain.md`). Every read is verified by the client library.
//!
//! | To do this | use this |
//! |---|---|
//! | register and untrust signers, with or without a log | [`SignerRegistry`] |
//! | create a log, search it, read its tiles | [`Log`] |
//! | replace its key | [`Rotation`] |
//! | append entries | [`Sequencer`] |
//! | check artifacts against bundles | [`SignerRegistry::verify_bundle`], [`authenticate()`] |
//! | store and list attestations | [`Attestations`] |
//! | recompute a log and its index | [`Replay`] |

#![deny(missing_docs)]

mod attestation;
mod authenticate;
mod consequences;
mod error;
mod format;
mod listing;
mod log;
mod report;
mod signer;
mod trust;

#[cfg(test)]
mod tests;

pub use attestation::{Attestation, Attestations};
pub use authenticate::{CheckedBundle, authenticate};
pub use consequences::{Consequences, Exposure, SignedArtifact};
pub use error::Error;
pub use format::bundle::Bundle;
pub use format::document::{Document, Format};
pub use format::entry::{Entry, Submission};
pub use format::statement::Statement;
pub use listing::ListedAttestation;
pub use log::descriptor::Descriptor;
pub use log::handle::Log;
pub use log::replay::Replay;
pub use log::rotation::{Rotated, Rotation};
pub use log::search::{LoggedEntry, Search};
pub use log::sequencer::{Inclusion, Sequencer};
pub use log::setup::Setup;
pub use log::signers::SignerRegistry;
pub use log::succession::ClosedLog;
pub use log::verify::VerifiedBundle;
pub use quorate_base::time::rfc3339;
pub use quorate_signature::{PublicKey, SecretKey};
pub use report::AttestationReport;
pub use signer::credential::{Credential, SignerId, read_public_key};
pub use signer::definition::RuleDefinition;
pub use signer::registry::{Signers, Standing};
pub use signer::report::Signer;
pub use signer::roots::RootSummary;
pub use signer::rule::{IdentityPattern, RootId, Rule};
pub use trust::proof::Proof;
pub use trust::root::TrustedRoot;
