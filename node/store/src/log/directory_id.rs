//! The random name of one data directory: by it the other nodes notice that a node comes back without what it had.

use bytes::Bytes;

/// The name of one data directory of a node: random, drawn when the directory is made, and so another one after the
/// directory was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectoryId([u8; 16]);

impl DirectoryId {
    /// A new one.
    ///
    /// # Errors
    /// The operating system's: it has no random bytes.
    pub fn random() -> Result<Self, getrandom::Error> {
        let mut id = [0; 16];
        getrandom::fill(&mut id)?;
        Ok(Self(id))
    }

    /// From its 16 bytes; `None` from any other number of them.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    /// Its 16 bytes.
    #[must_use]
    pub fn to_bytes(self) -> Bytes {
        Bytes::copy_from_slice(&self.0)
    }
}
