//! Software bills of materials: CycloneDX as JSON or XML, SPDX 2 as JSON or tag-value, SPDX 3 as JSON.
//!
//! Contract: every component becomes an artifact, and none is passed over. It is known by its SHA-256 if the SBOM gives one,
//! otherwise by its package URL, otherwise by name and version. What the SBOM describes is not a component of itself.

mod component;
mod document;
mod error;
mod json;
mod tag_value;
mod xml;

pub use document::Sbom;
pub use error::SbomError;
