//! SBOMs in the ledger.
//!
//! Contract: the file is kept byte for byte, in parts under `sbom/<its SHA-256>/<number>`, because it may be longer than a
//! value. The artifact's record names digest and length, and is written after the parts. So a crash leaves no record without
//! its SBOM, and whoever overwrites a part is noticed.

use quorate_client::Transaction;
use quorate_core::hash::sha256;

use crate::artifact::Record;
use crate::error::CliError;
use crate::session::Session;

/// Bytes in each part but the last.
const PART: usize = 512 << 10;
/// No longer file is read, bytes.
const MAX_SIZE: usize = 256 << 20;

/// What a record says of its SBOM.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Attachment {
    sha256: String,
    size: usize,
}

impl Attachment {
    pub(crate) fn of(record: &Record) -> Option<Self> {
        let text = |name| record.metadata.get(name)?.as_str();
        let size = text("sbom.size")?.parse().ok().filter(|size| *size <= MAX_SIZE)?;
        Some(Self { sha256: text("sbom.sha256")?.to_owned(), size })
    }

    /// The metadata that [`Attachment::of`] reads.
    pub(crate) fn attributes(self) -> [(String, String); 2] {
        [("sbom.sha256".to_owned(), self.sha256), ("sbom.size".to_owned(), self.size.to_string())]
    }

    /// Writes the parts that are not there yet.
    pub(crate) async fn store(session: &Session, bytes: &[u8]) -> Result<Self, CliError> {
        let attachment = Self { sha256: sha256(&[bytes]).to_string(), size: bytes.len() };
        for (key, part) in attachment.keys().zip(bytes.chunks(PART)) {
            let there = session.ledger.get(&key, session.read_options(None)).await?.value;
            if there.is_none_or(|there| there.value != part || there.expires_at.is_some()) {
                session.ledger.commit(Transaction::new().put(key, part.to_vec())).await?;
            }
        }
        Ok(attachment)
    }

    pub(crate) async fn fetch(&self, session: &Session) -> Result<Vec<u8>, CliError> {
        let mut bytes = Vec::new();
        for key in self.keys() {
            match session.ledger.get(key, session.read_options(None)).await?.value {
                Some(part) if part.value.len() <= PART => bytes.extend_from_slice(&part.value),
                _ => break,
            }
        }
        if sha256(&[&bytes]).to_string() == self.sha256 {
            return Ok(bytes);
        }
        Err(CliError::unverified(
            format!(
                "the SBOM under sbom/{}/ is not the one that was attached: a part was changed or deleted",
                self.sha256
            ),
            "`quorate history KEY` shows when; `quorate notarize ARTIFACT --sbom FILE` attaches it again",
        ))
    }

    fn keys(&self) -> impl Iterator<Item = String> {
        (0..self.size.div_ceil(PART)).map(|number| format!("sbom/{}/{number}", self.sha256))
    }
}
