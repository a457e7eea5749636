//! Interprets a stored SBOM or attestation. Signatures are not verified: a component can only add a refusal, whoever listed it.

use quorate_core::hash::{Hash, sha256};
use quorate_keys::registry::ATTESTATION_DOCUMENT;

use super::footprint;
use super::listing::Hashed;
use crate::artifact::Artifact;
use crate::predicate::Predicate;
use crate::sbom::{Sbom, SbomError};
use crate::stored_file::StoredFile;

/// A stored file that has been read. Parsing is separate from [`Facts`](super::Facts), so that it can run on another thread.
#[derive(Debug)]
pub struct ParsedFile {
    pub(super) file: StoredFile,
    pub(super) content: Held,
    /// The components, if it is an SBOM.
    pub(super) listed: Option<Hashed>,
}

/// A [`FileContent`] whose components are kept elsewhere.
#[derive(Debug)]
pub(super) enum Held {
    /// An SBOM with this [listing](super::listing).
    Sbom(Hash),
    Other(Predicate),
    Unparsable(String),
    Lost(String),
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
    /// The file is intact, but exceeds this limit. Unlike an unparsable file, it may have counted before that limit existed.
    TooLarge(String),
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
        Self::with_content(file, content)
    }

    /// For a caller that has indexed the file before. A verdict then covers only the components that the caller supplies.
    pub fn from_index(file: StoredFile, content: FileContent) -> Self {
        let mut parsed = Self::with_content(file, content);
        // The components are only some of those in the file, and their order matters to the caller.
        if let (Held::Sbom(listing), Some(listed)) = (&mut parsed.content, &mut parsed.listed) {
            *listing = sha256(&[listing.as_bytes(), parsed.file.sha256.as_bytes()]);
            listed.listing = *listing;
        }
        parsed
    }

    fn with_content(file: StoredFile, content: FileContent) -> Self {
        let mut listed = None;
        let content = match content {
            FileContent::Sbom { components, unnamed } => {
                Held::Sbom(listed.insert(Hashed::new(components, unnamed)).listing)
            }
            FileContent::Other(predicate) => Held::Other(predicate),
            FileContent::Unparsable(problem) => Held::Unparsable(problem),
            FileContent::TooLarge(problem) => Held::Lost(problem),
            FileContent::Changed => Held::Lost("was changed or deleted".to_owned()),
        };
        Self { file, content, listed }
    }

    /// The file.
    pub const fn file(&self) -> &StoredFile {
        &self.file
    }

    /// If it is an SBOM, the hash of what it lists: see [`listing_of`].
    pub fn listing(&self) -> Option<Hash> {
        self.listed.as_ref().map(|listed| listed.listing)
    }
}

impl Held {
    pub(super) fn footprint(&self) -> usize {
        footprint::KEY
            + match self {
                Self::Sbom(_) => 0,
                Self::Other(predicate) => footprint::of_predicate(predicate),
                Self::Unparsable(problem) | Self::Lost(problem) => problem.len(),
            }
    }
}

/// The hash of everything that a verdict takes from an SBOM, as a record states it. It does not depend on the serial number, the time or
/// the order of the components.
pub fn listing_of(components: Vec<Artifact>, subject: Option<Artifact>, unnamed: Vec<String>) -> Hash {
    Hashed::new(components.into_iter().chain(subject).collect(), unnamed).listing
}

/// Stands for what the stored SBOM with this digest describes.
pub(super) fn subject_of(sha256: &str) -> Artifact {
    Artifact::sbom_subject(&format!("the SBOM {sha256}"))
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
                    components.push(Artifact { aliases: subject, ..subject_of(&file.sha256) });
                }
                Self::Sbom { components, unnamed }
            }
            Err(error @ SbomError::Limit(_)) => Self::TooLarge(format!("cannot be read as an SBOM: {error}")),
            Err(error) => Self::Unparsable(format!("cannot be read as an SBOM: {error}")),
        }
    }
}
