//! Interprets a stored SBOM or attestation. Signatures are not verified: a component can only add a refusal, whoever listed it.

use quorate_core::hash::sha256;

use crate::artifact::Artifact;
#[cfg(feature = "sbom")]
use crate::sbom::{Sbom, SbomError};
use crate::stored_file::StoredFile;

/// A stored file that has been read. Parsing is separate from [`Facts`](super::Facts), so that it can run on another thread.
#[derive(Debug)]
pub struct ParsedFile {
    pub(super) file: StoredFile,
    pub(super) content: FileContent,
}

/// What a stored file means for a verdict.
#[derive(Debug)]
pub enum FileContent {
    /// An SBOM.
    Sbom {
        /// Its components, followed by its [subject](Artifact::sbom_subject) if it identifies one.
        components: Vec<Artifact>,
        /// Describes each component that has no name, package URL or SHA-256.
        unnamed: Vec<String>,
    },
    /// An attestation of this other predicate type.
    Other(String),
    /// The file is intact, but cannot be parsed, for this reason.
    Unparsable(String),
    /// The file was changed or deleted.
    Changed,
}

impl ParsedFile {
    /// `bytes` are the parts of the file as far as they exist. Their digest is verified here.
    pub fn new(file: StoredFile, bytes: &[u8]) -> Self {
        let is_intact = sha256(&[bytes]).to_string() == file.sha256;
        let content = if is_intact { parse(&file, bytes) } else { FileContent::Changed };
        Self { file, content }
    }

    /// For a caller that has indexed the file before. A verdict then covers only the components that the caller supplies.
    pub const fn from_index(file: StoredFile, content: FileContent) -> Self {
        Self { file, content }
    }
}

/// Whether a predicate type is `wanted`, or a version of it.
pub fn is_of_type(predicate_type: &str, wanted: &str) -> bool {
    let rest = predicate_type.strip_prefix(wanted.trim_end_matches('/'));
    let is_version = |rest: &str| rest.strip_prefix("/v").is_some_and(|it| it.starts_with(char::is_numeric));
    rest.is_some_and(|rest| matches!(rest, "" | "/") || is_version(rest))
}

#[cfg(feature = "sbom")]
impl FileContent {
    /// Interprets an intact file. `sbom` parses it as an SBOM, and is not called for an attestation of another type.
    pub fn of(file: &StoredFile, bytes: &[u8], sbom: impl FnOnce() -> Result<Sbom, SbomError>) -> Self {
        const SBOM_TYPES: [&str; 4] = [
            "https://cyclonedx.org/bom",
            "https://cyclonedx.org/schema",
            "https://spdx.dev/Document",
            "https://syft.dev/bom",
        ];
        if file.prefix == quorate_keys::registry::ATTESTATION_DOCUMENT.directory() {
            let Some(kind) = crate::sbom::predicate_type(bytes) else {
                return Self::Unparsable("is not an in-toto attestation".to_owned());
            };
            if !SBOM_TYPES.iter().any(|wanted| is_of_type(&kind, wanted)) {
                return Self::Other(kind);
            }
        }
        match sbom() {
            Ok(Sbom { mut components, subject, unnamed, .. }) => {
                if !subject.is_empty() {
                    let name = format!("the SBOM {}", file.sha256);
                    components.push(Artifact { aliases: subject, ..Artifact::sbom_subject(&name) });
                }
                Self::Sbom { components, unnamed }
            }
            Err(error) => Self::Unparsable(format!("cannot be read as an SBOM: {error}")),
        }
    }
}

#[cfg(feature = "sbom")]
fn parse(file: &StoredFile, bytes: &[u8]) -> FileContent {
    FileContent::of(file, bytes, || Sbom::parse(bytes))
}

#[cfg(not(feature = "sbom"))]
fn parse(_: &StoredFile, _: &[u8]) -> FileContent {
    FileContent::Unparsable("cannot be read: quorate-notary was built without the `sbom` feature".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_covers_its_versions_and_nothing_else() {
        let matches = |found| is_of_type(found, "https://slsa.dev/provenance");
        assert!(["https://slsa.dev/provenance", "https://slsa.dev/provenance/v0.2"].into_iter().all(matches));
        assert!(
            !["https://slsa.dev/provenance2", "https://slsa.dev/provenance/vex"].into_iter().any(matches)
        );
        assert!(!is_of_type("https://slsa.dev/provenance/v10", "https://slsa.dev/provenance/v1"));
    }
}
