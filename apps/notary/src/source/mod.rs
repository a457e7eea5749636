//! Finds and hashes artifacts on this machine. Nothing here contacts a cluster.

mod artifacts;
mod collect;
mod digest;
mod exclude;
mod folder;
mod git;
#[cfg(feature = "images")]
mod image;
mod parse;

pub use artifacts::Artifacts;
pub(crate) use collect::parse_sbom;
pub(crate) use digest::{blocking, sha256_of_file};
pub(crate) use git::key_of_wrapper;
#[cfg(feature = "images")]
pub use image::ImagePlace;
pub use parse::Source;
