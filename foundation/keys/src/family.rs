//! A family of keys that share an owner and a format, and a key that belongs to a registered family.

use std::fmt;

use bytes::Bytes;

/// Reserved keys of one format. Only the registry can define a family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Family {
    pub(crate) prefix: &'static str,
    /// The format of the rest of a key. It is empty if the prefix is the whole key.
    pub suffix: &'static str,
    /// The application that writes these keys.
    pub owner: &'static str,
    /// Whether bulk erasure may touch their values.
    pub erasure: Erasure,
}

/// How the values of a family may be erased.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Erasure {
    /// The values are the user's data, so retention erases them like any other.
    Routine,
    /// An application depends on the values. They are erased only on explicit request, with the effect that is described here.
    Protected(&'static str),
}

impl Family {
    /// The text with which all its keys begin.
    pub const fn prefix(self) -> &'static str {
        self.prefix
    }

    /// The key that consists of the prefix alone.
    pub const fn root(self) -> Key {
        Key(Bytes::from_static(self.prefix.as_bytes()))
    }

    /// The key with this suffix.
    pub fn key(self, suffix: impl AsRef<[u8]>) -> Key {
        self.root().join(suffix)
    }

    /// The first component of the prefix, without its slash. The family's owner reserves the whole directory.
    pub fn directory(self) -> &'static str {
        self.prefix.split_once('/').map_or(self.prefix, |(directory, _)| directory)
    }

    /// Recognises a key that was read from a ledger, if it is in this family's directory.
    pub fn recognise(self, key: &Bytes) -> Option<Key> {
        self.reserves(key).then(|| Key(key.clone()))
    }

    /// Whether a key is in this family's directory. That includes the keys that a later release may add to it.
    pub(crate) fn reserves(self, key: &[u8]) -> bool {
        // Records have no prefix: they are stored under the bare SHA-256 of their artifact.
        if self.prefix.is_empty() {
            return key.len() == 64 && key.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        }
        key.strip_prefix(self.directory().as_bytes()).is_some_and(|rest| rest.starts_with(b"/"))
    }
}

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
