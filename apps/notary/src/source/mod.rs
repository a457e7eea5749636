//! Finds and hashes artifacts. Nothing here contacts a cluster.

mod artifacts;
mod collect;
mod digest;
mod exclude;
mod folder;
mod git;
#[cfg(feature = "images")]
mod image;
mod parse;
#[cfg(feature = "repositories")]
mod repository;
mod unchecked;

pub use artifacts::Artifacts;
pub use collect::{ParsedSbom, parse_sbom};
pub(crate) use digest::{OTHER_DIGEST_LENGTHS, blocking, other_digests};
#[cfg(feature = "fuzzing")]
pub use image::fuzz_registry_documents;
#[cfg(feature = "images")]
pub use image::{Attachment, Attachments, ImagePlace, Layers, PullSecret, Registries, RegistryImage, Unread};
pub use parse::Source;
pub(crate) use parse::printed_digest;
#[cfg(feature = "fuzzing")]
pub use repository::fuzz_repository_metadata;
#[cfg(feature = "repositories")]
pub use repository::{Keyring, RepositoryPlace};
pub use unchecked::Unchecked;
