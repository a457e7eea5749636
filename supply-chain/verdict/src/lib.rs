//! Decides whether an artifact may be used. Every command, service and library that states a verdict takes it from [`evaluate`].
//!
//! The crate performs no I/O and compiles to WebAssembly. A verdict takes three steps:
//!
//! 1. The caller identifies an [`Artifact`].
//! 2. It fills [`rule::Facts`] with the verified reads that they ask for, until they yield a [`rule::Profile`].
//! 3. [`evaluate`] applies a [`GatePolicy`] to the profile, and returns a [`Decision`].
#![deny(missing_docs)]

pub mod allowance;
mod artifact;
pub mod authorship;
pub mod commit;
pub mod gate;
pub mod hash_list;
mod identity;
mod metadata;
mod package;
mod pointers;
mod predicate;
mod python_json;
mod record;
mod release;
pub mod rule;
mod sbom;
mod shell;
mod stored_file;
mod verdict;
mod wildcard;
pub mod wrapper;

pub use artifact::{Artifact, Kind, PURL};
pub use gate::{Decision, Enforcement, GatePolicy, Refusal, Rule, Support, evaluate};
pub use identity::Identity;
pub use package::{Coverage, Doubt, Package, PackageRange, RangeError};
pub use predicate::{Predicate, is_of_type};
pub use record::{Record, Size, Status, Unapproved};
pub use release::{ApprovedRelease, InvalidRelease, Release, ReleaseFilter};
pub use rule::{Assessment, Background, Review, TrustedRecord};
pub use sbom::{Dependencies, Sbom, SbomError};
pub use shell::shell_word;
pub use stored_file::StoredFile;
pub use verdict::{Outcome, Verdict};
pub use wildcard::matches_wildcard;
