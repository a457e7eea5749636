//! The location of a file in a ledger, such as an SBOM or an attestation.
//!
//! A file may be longer than a value, so it is stored in parts under `<prefix>/<its SHA-256>/<number>`. Reading it verifies the
//! digest, so an overwritten part is detected.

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
    /// The length of the longest file that a verdict reads, and that can be stored.
    pub const MAX_CHECKED_SIZE: usize = 128 << 20;
    /// The length of each part but the last.
    pub const PART_SIZE: usize = 512 << 10;

    /// The keys of its parts, in order.
    pub fn keys(&self) -> impl Iterator<Item = String> {
        (0..self.size.min(Self::MAX_SIZE).div_ceil(Self::PART_SIZE))
            .map(|number| format!("{}/{}/{number}", self.prefix, self.sha256))
    }
}
