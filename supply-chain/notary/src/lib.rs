//! Notarizes and authenticates artifacts in a Quorate ledger: files, directories, commits, images and packages.
//!
//! An [`Artifact`] is hashed locally. Only its SHA-256 and a [`Record`] are written to the ledger, under a key of 64 lowercase
//! hex digits, so artifacts with the same bytes share one record. An artifact can have other identities too, and fails if any of
//! them is untrusted: see [`rule`].
//!
//! Start with [`Artifacts`], which finds and hashes artifacts, and pass them to a [`Notary`]. The two steps are separate so that
//! an unreadable file is reported before anything is written. `examples/notarize.rs` is a complete application.
//!
//! This crate reads and writes. Every verdict comes from the pure crate `quorate-verdict`, whose types it re-exports.
//!
//! # Features
//!
//! Both features are enabled by default. Input that needs a disabled feature is an error; it is never skipped.
//!
//! | feature | adds |
//! |---|---|
//! | `images` | container images as a source |
//! | `repositories` | the packages of apt and yum repositories as a source; implies `images` |
#![deny(missing_docs)]

mod batch;
mod diagnosis;
mod error;
mod notary;
mod observer;
pub mod report;
mod source;

pub use batch::BatchLimit;
pub use error::{AdvisoryError, Error, GitError, ImageError, ReleaseError, SourceError};
pub use notary::{
    AdvisoryState, Authentication, Claim, Filter, Finding, Grounds, ImportOptions, Imported, Inspection,
    ListedRecord, Lookup, Migration, NotarizeOptions, Notary, Parts, ProductScope, Provenance, RECORD_RANGES,
    Reapplied, Recorded, Records, Requirements, Reservation, Retractable, Retracted, RetractedCounts,
    RetractionPlan, Withdrawn, awaits_acceptance, fetch_file, receipt_file, store_file,
};
pub use observer::{Notice, Observer, Skipped, Stage};
pub use quorate_verdict::gate::{Endorsement, Refusal};
pub use quorate_verdict::rule::{Advisory, AdvisoryChange};
pub use quorate_verdict::{
    ApprovedRelease, Artifact, Assessment, Background, Coverage, Dependencies, Doubt, Identity,
    InvalidRelease, Kind, Outcome, Package, PackageRange, RangeError, Record, Release, ReleaseFilter, Review,
    Sbom, SbomError, Size, Status, StoredFile, TrustedRecord, Verdict, authorship, commit, hash_list, rule,
    shell_word, wrapper,
};
pub use source::{Artifacts, ParsedSbom, Source, Unchecked, identify, other_digests, parse_sbom};
#[cfg(feature = "images")]
pub use source::{
    Attachment, Attachments, ImagePlace, Layers, PullSecret, Registries, RegistryImage, Unread,
};
#[cfg(feature = "repositories")]
pub use source::{Keyring, RepositoryPlace, Signers};
#[cfg(feature = "fuzzing")]
pub use source::{fuzz_package_file, fuzz_registry_documents, fuzz_repository_metadata, package_file_seeds};
