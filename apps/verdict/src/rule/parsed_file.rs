//! Interprets a stored SBOM or attestation. Signatures are not verified: a component can only add a refusal, whoever listed it.

use quorate_core::hash::sha256;
use quorate_keys::registry::ATTESTATION_DOCUMENT;

use crate::artifact::Artifact;
use crate::predicate::Predicate;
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
    /// An attestation that contains no SBOM.
    Other(Predicate),
    /// The file is intact, but cannot be parsed, for this reason.
    Unparsable(String),
    /// The file was changed or deleted.
    Changed,
}

impl ParsedFile {
    /// `bytes` are the parts of the file as far as they exist. Their digest is verified here.
    pub fn new(file: StoredFile, bytes: &[u8]) -> Self {
        let is_intact = sha256(&[bytes]).to_string() == file.sha256;
        let content = if is_intact {
            FileContent::of(&file, bytes, || Sbom::parse(bytes))
        } else {
            FileContent::Changed
        };
        Self { file, content }
    }

    /// For a caller that has indexed the file before. A verdict then covers only the components that the caller supplies.
    pub const fn from_index(file: StoredFile, content: FileContent) -> Self {
        Self { file, content }
    }
}

impl FileContent {
    /// Interprets an intact file. `sbom` parses it as an SBOM: its content decides whether it is one, whatever type it claims.
    pub fn of(file: &StoredFile, bytes: &[u8], sbom: impl FnOnce() -> Result<Sbom, SbomError>) -> Self {
        match sbom() {
            Err(SbomError::NoAttestedSbom) if file.prefix == ATTESTATION_DOCUMENT.directory() => {
                Predicate::of(bytes)
                    .map_or_else(|| Self::Unparsable("is not an in-toto attestation".to_owned()), Self::Other)
            }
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
