//! Dropped ledgers, whose entries exist only in an archive: the system records `dropped/<name>` (`docs/reference/formats.md`).
//!
//! A record is written once and is final. It holds everything that nodes need to keep certifying the ledger's last
//! checkpoint, so a restore needs nothing but `_system` for a dropped ledger.

use getter_methods::Getters;
use prost::{Message, bytes::Bytes};

use crate::{
    answer::LeafProof,
    entry::{CommitLeaf, Leaf},
    hash::{Hash, leaf_hash},
    name::LedgerName,
    position::TreeSize,
    tree::Frontier,
};

/// The prefix of the keys of all [`DropRecord`]s; the ledger's name follows.
pub const DROPPED_PREFIX: &[u8] = b"dropped/";

/// The prefix of the keys of all [`ExpiryRecord`]s; the ledger's name follows.
pub const EXPIRED_PREFIX: &[u8] = b"expired/";

/// The maximum length of an archive's location, in bytes.
pub const MAX_LOCATION: usize = 1_024;

/// The system record that drops a ledger, as it is encoded.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DropRecord {
    /// The name of the ledger, as in the key.
    #[prost(string, tag = "1")]
    pub ledger: String,
    /// Its final size.
    #[prost(uint64, tag = "2")]
    pub size: u64,
    /// Its final log root, 32 bytes.
    #[prost(bytes = "bytes", tag = "3")]
    pub root: Bytes,
    /// Where its archive is.
    #[prost(string, tag = "4")]
    pub location: String,
    /// Its last leaf, which is a commit leaf.
    #[prost(bytes = "bytes", tag = "5")]
    pub commit_leaf: Bytes,
    /// The inclusion path of that leaf.
    #[prost(bytes = "bytes", repeated, tag = "6")]
    pub commit_path: Vec<Bytes>,
}

/// The system record by which an administrator ends the retention of a dropped ledger, so that backups delete their copies. It is final.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ExpiryRecord {
    /// The name of the ledger, as in the key.
    #[prost(string, tag = "1")]
    pub ledger: String,
}

/// Why a [`DropRecord`] is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DropError {
    /// The name is invalid, or is that of an internal ledger.
    #[error("ledger must name a ledger that is not internal")]
    Name,
    /// The location is empty, too long, or not printable.
    #[error("location must have 1 to {MAX_LOCATION} bytes and no control characters")]
    Location,
    /// The last leaf and its path do not fit the size and the root.
    #[error("commit_leaf and commit_path must prove the last commit leaf under size and root")]
    Proof,
}

/// A [`DropRecord`] that is consistent in itself.
#[derive(Debug, Clone, PartialEq, Eq, Getters)]
pub struct DroppedLedger {
    /// The name of the ledger.
    name: LedgerName,
    /// Where the archive was when the ledger was dropped. An administrator chose this text, and no node has checked it.
    location: String,
    /// The right edge of the final log tree.
    frontier: Frontier,
    /// The last commit leaf.
    commit: CommitLeaf,
    #[getters(skip)]
    last: LeafProof,
}

impl DropRecord {
    /// The record for a ledger with this log tree, whose last leaf is `last`.
    #[must_use]
    pub fn new(ledger: &LedgerName, log: &Frontier, last: LeafProof, location: &str) -> Self {
        let bytes = |hash: &Hash| Bytes::copy_from_slice(hash.as_bytes());
        Self {
            ledger: ledger.to_string(),
            size: log.size().get(),
            root: bytes(&log.root()),
            location: location.to_owned(),
            commit_path: last.path.iter().map(bytes).collect(),
            commit_leaf: last.leaf.into(),
        }
    }

    /// Checks everything that does not depend on the cluster's state.
    ///
    /// # Errors
    /// [`DropError`].
    pub fn validate(self) -> Result<DroppedLedger, DropError> {
        let name =
            LedgerName::new(&self.ledger).ok().filter(|name| !name.is_system()).ok_or(DropError::Name)?;
        if !is_printable(&self.location) {
            return Err(DropError::Location);
        }
        let (frontier, commit, last) = self.log().ok_or(DropError::Proof)?;
        Ok(DroppedLedger { name, location: self.location, frontier, commit, last })
    }

    fn log(&self) -> Option<(Frontier, CommitLeaf, LeafProof)> {
        let Ok(Leaf::Commit(commit)) = Leaf::decode(&self.commit_leaf) else { return None };
        let path = self.commit_path.iter().map(|hash| Hash::try_from(hash.as_ref()).ok());
        let path: Vec<Hash> = path.collect::<Option<_>>()?;
        let before = TreeSize::new(self.size.checked_sub(1)?);
        // The path of the last leaf is the right edge of the tree before it.
        let mut frontier = Frontier::from_parts(before, path.iter().rev().copied().collect())
            .ok()
            .filter(|_| before < Frontier::MAX_SIZE)?;
        let index = frontier.push(leaf_hash(&self.commit_leaf));
        let fits = commit.index() == Some(index) && frontier.root().as_bytes() == self.root.as_ref();
        fits.then(|| (frontier, commit, LeafProof { leaf: self.commit_leaf.to_vec(), path }))
    }
}

impl DroppedLedger {
    /// The final size.
    #[must_use]
    pub const fn size(&self) -> TreeSize {
        self.frontier.size()
    }

    /// The final log root.
    #[must_use]
    pub fn root(&self) -> Hash {
        self.frontier.root()
    }

    /// The bytes of the last leaf, with its inclusion path.
    #[must_use]
    pub const fn last_leaf(&self) -> &LeafProof {
        &self.last
    }
}

/// Says what happened to the ledger and where it is now, for error messages.
impl std::fmt::Display for DroppedLedger {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { name, location, .. } = self;
        write!(
            f,
            "ledger {name} was dropped at size {}, and exists only in its archive at {location}",
            self.size()
        )
    }
}

/// Whether a text is an absolute path or `s3://BUCKET/PREFIX` without credentials. Nodes accept and clients follow only such
/// locations. Replicas do not apply this rule, so that later releases can add other kinds.
#[must_use]
pub fn is_location(text: &str) -> bool {
    let is_bucket = |name: &str| {
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
    };
    let has_form = match text.strip_prefix("s3://").and_then(|rest| rest.split_once('/')) {
        Some((bucket, prefix)) => is_bucket(bucket) && !prefix.is_empty() && !prefix.contains(['?', '@']),
        None => text.starts_with('/'),
    };
    has_form && is_printable(text)
}

fn is_printable(location: &str) -> bool {
    (1..=MAX_LOCATION).contains(&location.len()) && !location.contains(char::is_control)
}

/// The key of a ledger's record.
#[must_use]
pub fn dropped_key(ledger: &LedgerName) -> Vec<u8> {
    [DROPPED_PREFIX, ledger.as_str().as_bytes()].concat()
}

/// The key of a ledger's [`ExpiryRecord`].
#[must_use]
pub fn expired_key(ledger: &LedgerName) -> Vec<u8> {
    [EXPIRED_PREFIX, ledger.as_str().as_bytes()].concat()
}
