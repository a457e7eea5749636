//! Notarizes and authenticates artifacts in a Quorate ledger: files, directories, commits, images and packages.
//!
//! An [`Artifact`] is hashed locally. Only its SHA-256 and a [`Record`] are written to the ledger, under a key of 64 lowercase
//! hex digits, so artifacts with the same bytes share one record. An artifact can have other identities too, and fails if any of
//! them is untrusted: see [`rule`].
//!
//! Start with [`Artifacts`], which finds and hashes artifacts, and pass them to a [`Notary`]. The two steps are separate so that
//! an unreadable file is reported before anything is written. `examples/notarize.rs` is a complete application.
//!
//! # Features
//!
//! All features are enabled by default. Without them, the crate performs no I/O, needs no async runtime and compiles to
//! WebAssembly. It then provides identities, records and verdicts, which the Python package and the web page share.
//!
//! | feature | adds |
//! |---|---|
//! | `client` | [`Notary`], and the [`Source`]s for files, directories, git repositories and lists of hashes |
//! | `images` | container images as a source; implies `client` |
//! | `repositories` | the packages of apt and yum repositories as a source; implies `images` |
//! | `sbom` | the parsers for CycloneDX and SPDX, which perform no I/O either |
//!
//! Input that needs a disabled feature is an error; it is never skipped.

#![deny(missing_docs)]

mod artifact;
pub mod authorship;
pub mod commit;
#[cfg(feature = "client")]
mod error;
pub mod hash_list;
mod identity;
#[cfg(feature = "client")]
mod notary;
#[cfg(feature = "client")]
mod observer;
mod package;
mod python_json;
mod record;
pub mod rule;
#[cfg(feature = "sbom")]
mod sbom;
mod shell;
#[cfg(feature = "client")]
mod source;
mod stored_file;
mod verdict;
pub mod wrapper;

pub use artifact::{Artifact, Kind};
pub use identity::Identity;
pub use package::{Coverage, Package, PackageRange, RangeError};
pub use record::{Record, Size, Status};
pub use rule::{Assessment, Background, Review, TrustedRecord};
#[cfg(feature = "sbom")]
pub use sbom::{Dependencies, Sbom, SbomError};
pub use shell::shell_word;
#[cfg(feature = "images")]
pub use source::{
    Attachment, Attachments, ImagePlace, Layers, PullSecret, Registries, RegistryImage, Unread,
};
#[cfg(feature = "repositories")]
pub use source::{Keyring, RepositoryPlace};
#[cfg(feature = "fuzzing")]
pub use source::{fuzz_registry_documents, fuzz_repository_metadata};
pub use stored_file::StoredFile;
pub use verdict::{Outcome, Verdict};
#[cfg(feature = "client")]
pub use {
    error::{AdvisoryError, Error, GitError, ImageError, SourceError},
    notary::{
        AdvisoryState, Authentication, Claim, Endorsement, Filter, Finding, ImportOptions, Imported,
        Inspection, ListedRecord, Lookup, Migration, NotarizeOptions, Notary, Reapplied, Recorded, Records,
        Requirements, Retractable, Retracted, RetractedCounts, RetractionPlan, RetrustPolicy, Withdrawn,
        receipt_file,
    },
    observer::{Notice, Observer, Skipped, Stage},
    rule::{Advisory, AdvisoryChange},
    source::{Artifacts, ParsedSbom, Source, Unchecked, parse_sbom},
};
