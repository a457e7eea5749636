//! The membership file: the changes of a cluster's cosigner set, kept beside proofs (`docs/reference/formats.md`).
//!
//! Nothing here is verified. [`Signers`](crate::Signers) verifies the contents against a policy.

use bytes::Bytes;
use getter_methods::Getters;
use prost::Message;
use quorate_core::checkpoint::Checkpoint;
use quorate_core::hash::Hash;
use quorate_core::note::SignedNote;
use quorate_core::position::TreeSize;
use quorate_core::proof::consistency;
use quorate_proto::v1;

/// The bytes are not a membership file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MembershipFileError {
    /// The file is damaged, or is something else.
    #[error("it is not a membership file: {0}")]
    Malformed(String),
    /// The file exceeds a limit.
    #[error(
        "a membership file has at most {} bytes, {} epochs and {} anchors",
        MembershipFile::MAX_BYTES,
        MembershipFile::MAX_EPOCHS,
        MembershipFile::MAX_ANCHORS
    )]
    TooLarge,
}

/// The proofs of a cluster's membership changes, and anchors for checkpoints of former members.
#[derive(Debug, Clone, Default, Getters)]
pub struct MembershipFile {
    /// The proofs of the epochs, from the cluster's first.
    epochs: Vec<v1::EpochProof>,
    /// The anchors.
    anchors: Vec<Anchor>,
}

/// A later checkpoint of a ledger, with the proof that it extends an earlier one.
#[derive(Debug, Clone)]
pub struct Anchor {
    old_size: TreeSize,
    note: SignedNote,
    path: Vec<Hash>,
}

/// A `ListEpochsResponse` with one more field. The items stay encoded until they have been counted.
#[derive(Message)]
struct EncodedFile {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    epochs: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "101")]
    anchors: Vec<Bytes>,
}

#[derive(Message)]
struct EncodedAnchor {
    #[prost(uint64, tag = "1")]
    old_size: u64,
    #[prost(string, tag = "2")]
    note: String,
    /// The hashes of the consistency proof, concatenated.
    #[prost(bytes = "vec", tag = "3")]
    path: Vec<u8>,
}

impl MembershipFile {
    /// The size of the largest file.
    pub const MAX_BYTES: usize = 16 << 20;
    /// The largest number of epochs in a file.
    pub const MAX_EPOCHS: usize = 1_000;
    /// The largest number of anchors in a file.
    pub const MAX_ANCHORS: usize = 10_000;

    /// A file with these proofs, which are in ascending order.
    #[must_use]
    pub const fn new(epochs: Vec<v1::EpochProof>) -> Self {
        Self { epochs, anchors: Vec::new() }
    }

    /// Reads a file.
    ///
    /// # Errors
    /// [`MembershipFileError`].
    pub fn parse(bytes: &[u8]) -> Result<Self, MembershipFileError> {
        if bytes.len() > Self::MAX_BYTES {
            return Err(MembershipFileError::TooLarge);
        }
        let file = EncodedFile::decode(bytes).map_err(malformed)?;
        if file.epochs.len() > Self::MAX_EPOCHS || file.anchors.len() > Self::MAX_ANCHORS {
            return Err(MembershipFileError::TooLarge);
        }
        if file.epochs.is_empty() {
            return Err(malformed("it has no epoch"));
        }
        let epochs = file.epochs.into_iter().map(v1::EpochProof::decode);
        Ok(Self {
            epochs: epochs.collect::<Result<_, _>>().map_err(malformed)?,
            anchors: file.anchors.into_iter().map(Anchor::decode).collect::<Result<_, _>>()?,
        })
    }

    /// The contents of the file.
    ///
    /// # Errors
    /// [`MembershipFileError::TooLarge`] if readers would refuse it.
    pub fn to_bytes(&self) -> Result<Vec<u8>, MembershipFileError> {
        let file = EncodedFile {
            epochs: self.epochs.iter().map(|proof| proof.encode_to_vec().into()).collect(),
            anchors: self.anchors.iter().map(Anchor::encode).collect(),
        };
        let fits = file.encoded_len() <= Self::MAX_BYTES
            && file.epochs.len() <= Self::MAX_EPOCHS
            && file.anchors.len() <= Self::MAX_ANCHORS;
        fits.then(|| file.encode_to_vec()).ok_or(MembershipFileError::TooLarge)
    }

    /// Adds an anchor, in place of any other for the same checkpoint.
    pub fn add_anchor(&mut self, anchor: Anchor) {
        self.anchors.retain(|known| !known.is_for(&anchor.note.checkpoint().origin, anchor.old_size));
        self.anchors.push(anchor);
    }

    /// Takes the epochs of a newer file of the same cluster, and adds its anchors.
    pub fn update(&mut self, newer: &Self) {
        self.epochs.clone_from(&newer.epochs);
        for anchor in &newer.anchors {
            self.add_anchor(anchor.clone());
        }
    }
}

impl Anchor {
    /// `path` is the consistency proof from `old_size` to the checkpoint of `note`.
    #[must_use]
    pub const fn new(old_size: TreeSize, note: SignedNote, path: Vec<Hash>) -> Self {
        Self { old_size, note, path }
    }

    /// The later note, if its checkpoint extends `old`. Its signatures are not checked.
    pub(crate) fn extending(&self, old: &Checkpoint) -> Option<&SignedNote> {
        let new = self.note.checkpoint();
        let extends = self.is_for(&old.origin, old.size)
            && consistency::verify(old.size, &old.root, new.size, &new.root, &self.path).is_ok();
        extends.then_some(&self.note)
    }

    fn is_for(&self, origin: &str, size: TreeSize) -> bool {
        self.old_size == size && self.note.checkpoint().origin == origin
    }

    fn encode(&self) -> Bytes {
        let path = self.path.iter().flat_map(|hash| *hash.as_bytes()).collect();
        EncodedAnchor { old_size: self.old_size.get(), note: self.note.to_string(), path }
            .encode_to_vec()
            .into()
    }

    fn decode(bytes: Bytes) -> Result<Self, MembershipFileError> {
        let anchor = EncodedAnchor::decode(bytes).map_err(malformed)?;
        let (hashes, []) = anchor.path.as_chunks::<{ Hash::LEN }>() else {
            return Err(malformed("the path of an anchor is not a list of hashes"));
        };
        Ok(Self {
            old_size: TreeSize::new(anchor.old_size),
            note: SignedNote::parse(&anchor.note).map_err(malformed)?,
            path: hashes.iter().copied().map(Hash::new).collect(),
        })
    }
}

fn malformed(problem: impl ToString) -> MembershipFileError {
    MembershipFileError::Malformed(problem.to_string())
}
