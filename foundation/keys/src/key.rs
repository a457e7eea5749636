//! A key that belongs to a registered family.

use std::fmt;

use bytes::Bytes;

/// A reserved key. Keys sort as they do in a ledger.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(pub(crate) Bytes);

impl Key {
    /// This key followed by a suffix, which keeps it in its family.
    #[must_use]
    pub fn join(&self, suffix: impl AsRef<[u8]>) -> Self {
        Self([&self.0, suffix.as_ref()].concat().into())
    }
}

impl AsRef<[u8]> for Key {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl From<Key> for Bytes {
    fn from(key: Key) -> Self {
        key.0
    }
}

impl From<Key> for Vec<u8> {
    fn from(key: Key) -> Self {
        key.0.into()
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.0))
    }
}
