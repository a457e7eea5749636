//! Files in a ledger, such as SBOMs and attestations.
//!
//! A file may be longer than a value, so it is stored in parts under `<prefix>/<its SHA-256>/<number>`. Reading it verifies the
//! digest, so an overwritten part is detected.

use quorate_client::{Error, Ledger, ReadOptions, Transaction};
use quorate_core::hash::sha256;

/// Bytes in each part but the last.
const PART: usize = 512 << 10;

/// The location of a file in a ledger.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoredFile {
    /// The first component of its keys.
    pub prefix: &'static str,
    /// Its SHA-256 in lowercase hex.
    pub sha256: String,
    /// Its length in bytes.
    pub size: usize,
}

impl StoredFile {
    /// The length of the longest file that can be read back.
    pub const MAX_SIZE: usize = 256 << 20;

    /// Writes the parts that are not there yet.
    #[expect(clippy::disallowed_methods, reason = "users of this library choose their own prefix")]
    pub async fn store(
        ledger: &Ledger,
        options: ReadOptions,
        prefix: &'static str,
        bytes: &[u8],
    ) -> Result<Self, Error> {
        if bytes.len() > Self::MAX_SIZE {
            let message = format!("a file may have at most {} bytes", Self::MAX_SIZE);
            return Err(Error::InvalidArgument { field: prefix.to_owned(), message });
        }
        let file = Self { prefix, sha256: sha256(&[bytes]).to_string(), size: bytes.len() };
        for (key, part) in file.keys().zip(bytes.chunks(PART)) {
            let there = ledger.get(&key, options).await?.value;
            if there.is_none_or(|there| there.value != part || there.expires_at.is_some()) {
                ledger.commit(Transaction::new().put(key, part.to_vec())).await?;
            }
        }
        Ok(file)
    }

    /// Reads the file. Returns `None` if a part is missing or has been changed.
    pub async fn fetch(&self, ledger: &Ledger, options: ReadOptions) -> Result<Option<Vec<u8>>, Error> {
        let mut bytes = Vec::new();
        for key in self.keys() {
            match ledger.get(key, options).await?.value {
                Some(part) if part.value.len() <= PART => bytes.extend_from_slice(&part.value),
                _ => break,
            }
        }
        Ok((sha256(&[&bytes]).to_string() == self.sha256).then_some(bytes))
    }

    fn keys(&self) -> impl Iterator<Item = String> {
        (0..self.size.min(Self::MAX_SIZE).div_ceil(PART))
            .map(|number| format!("{}/{}/{number}", self.prefix, self.sha256))
    }
}
