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
mod unchecked;

pub use artifacts::Artifacts;
pub(crate) use collect::{ParsedSbom, parse_sbom};
pub(crate) use digest::blocking;
#[cfg(feature = "images")]
pub use image::ImagePlace;
pub use parse::Source;
pub use unchecked::Unchecked;
