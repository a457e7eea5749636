//! The SBOM that is attached to a record.
//!
//! The record names the file's digest and length, and is written after the file, so a crash leaves no record without its SBOM.

use quorate_keys::registry::SBOM;

use super::handle::Notary;
use super::stored_file::StoredFile;
use crate::error::Error;
use crate::record::Record;

/// What a record says of its SBOM.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Attachment(StoredFile);

impl Attachment {
    pub(super) fn of(record: &Record) -> Option<Self> {
        let text = |name| record.metadata.get(name)?.as_str();
        let size = text("sbom.size")?.parse().ok().filter(|size| *size <= StoredFile::MAX_SIZE)?;
        Some(Self(StoredFile { prefix: SBOM.directory(), sha256: text("sbom.sha256")?.to_owned(), size }))
    }

    pub(super) fn into_file(self) -> StoredFile {
        self.0
    }

    /// The metadata that [`Attachment::of`] reads.
    pub(super) fn attributes(self) -> [(String, String); 2] {
        [("sbom.sha256".to_owned(), self.0.sha256), ("sbom.size".to_owned(), self.0.size.to_string())]
    }

    pub(super) async fn store(notary: &Notary, bytes: &[u8]) -> Result<Self, Error> {
        Ok(Self(StoredFile::store(&notary.ledger, notary.read_options, SBOM.directory(), bytes).await?))
    }

    pub(super) async fn fetch(&self, notary: &Notary) -> Result<Vec<u8>, Error> {
        self.0
            .fetch(&notary.ledger, notary.read_options)
            .await?
            .ok_or_else(|| Error::SbomChanged(self.0.sha256.clone()))
    }
}
