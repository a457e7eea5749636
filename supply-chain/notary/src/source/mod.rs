//! Finds and hashes artifacts. Nothing here contacts a cluster.

mod artifacts;
mod collect;
mod compression;
mod digest;
mod exclude;
mod folder;
mod git;
#[cfg(feature = "images")]
mod image;
mod package_file;
mod parse;
#[cfg(feature = "repositories")]
mod repository;

pub use artifacts::Artifacts;
pub use collect::{ParsedSbom, Unchecked, identify, parse_sbom};
pub use digest::other_digests;
pub(crate) use digest::{OTHER_DIGEST_LENGTHS, blocking};
#[cfg(feature = "fuzzing")]
pub use image::fuzz_registry_documents;
#[cfg(feature = "images")]
pub use image::{Attachment, Attachments, ImagePlace, Layers, PullSecret, Registries, RegistryImage, Unread};
#[cfg(feature = "fuzzing")]
pub use package_file::{fuzz_package_file, package_file_seeds};
pub use parse::Source;
pub(crate) use parse::printed_digest;
#[cfg(feature = "fuzzing")]
pub use repository::fuzz_repository_metadata;
#[cfg(feature = "repositories")]
pub use repository::{Keyring, RepositoryPlace, Signers};
