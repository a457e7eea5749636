//! SBOMs in the ledger.
//!
//! Contract: the file is kept byte for byte, in parts under `sbom/<its SHA-256>/<number>`, because it may be longer than a
//! value. The artifact's record names digest and length, and is written after the parts. So a crash leaves no record without
//! its SBOM, and whoever overwrites a part is noticed.

use quorate_client::Transaction;
use quorate_core::hash::sha256;

use super::handle::Notary;
use crate::error::Error;
use crate::record::Record;

/// Bytes in each part but the last.
const PART: usize = 512 << 10;
/// No longer file is read, bytes.
const MAX_SIZE: usize = 256 << 20;

/// What a record says of its SBOM.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Attachment {
    sha256: String,
    size: usize,
}

impl Attachment {
    pub(super) fn of(record: &Record) -> Option<Self> {
        let text = |name| record.metadata.get(name)?.as_str();
        let size = text("sbom.size")?.parse().ok().filter(|size| *size <= MAX_SIZE)?;
        Some(Self { sha256: text("sbom.sha256")?.to_owned(), size })
    }

    /// The metadata that [`Attachment::of`] reads.
    pub(super) fn attributes(self) -> [(String, String); 2] {
        [("sbom.sha256".to_owned(), self.sha256), ("sbom.size".to_owned(), self.size.to_string())]
    }

    /// Writes the parts that are not there yet.
    pub(super) async fn store(notary: &Notary, bytes: &[u8]) -> Result<Self, Error> {
        let attachment = Self { sha256: sha256(&[bytes]).to_string(), size: bytes.len() };
        for (key, part) in attachment.keys().zip(bytes.chunks(PART)) {
            let there = notary.ledger.get(&key, notary.read_options).await?.value;
            if there.is_none_or(|there| there.value != part || there.expires_at.is_some()) {
                notary.ledger.commit(Transaction::new().put(key, part.to_vec())).await?;
            }
        }
        Ok(attachment)
    }

    pub(super) async fn fetch(&self, notary: &Notary) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::new();
        for key in self.keys() {
            match notary.ledger.get(key, notary.read_options).await?.value {
                Some(part) if part.value.len() <= PART => bytes.extend_from_slice(&part.value),
                _ => break,
            }
        }
        if sha256(&[&bytes]).to_string() == self.sha256 {
            return Ok(bytes);
        }
        Err(Error::SbomChanged(self.sha256.clone()))
    }

    fn keys(&self) -> impl Iterator<Item = String> {
        (0..self.size.div_ceil(PART)).map(|number| format!("sbom/{}/{number}", self.sha256))
    }
}
