//! Software bills of materials: CycloneDX as JSON or XML, SPDX 2 as JSON, YAML or tag-value, SPDX 3 as JSON, and the package
//! lists of Syft, Trivy and GitHub. They may be wrapped in attestations, whose signatures are not verified.
//!
//! Contract: every component that has any identity becomes an artifact. Its key is its SHA-256 if the SBOM gives one, otherwise
//! its package URL, otherwise its name and version. Every other identity that the SBOM gives becomes an alias. What the SBOM
//! describes is not a component of itself. Every parser runs within an [allowance](crate::allowance).

mod aliases;
mod component;
mod coordinates;
mod dependencies;
mod detect;
mod document;
mod error;
mod graph;
mod json;
mod lenient;
#[cfg(test)]
mod limit_tests;
mod listing;
mod scanners;
mod spdx3;
mod tag_value;
mod terms;
#[cfg(test)]
mod tests;
mod xml;
mod yaml;

pub use dependencies::Dependencies;
pub use document::Sbom;
pub use error::SbomError;
