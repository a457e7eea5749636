//! The file of a receipt: read, made from answers, and written.

use std::fmt;
use std::str::FromStr;

use getter_methods::Getters;
use prost::Message as _;

use super::ReceiptError;
use super::message::{ReceiptExtra, RevealedOperation};
use crate::answer::{Contents, LeafProof, TransactionProof};
use crate::entry::op_paths;
use crate::hash::Hash;
use crate::note::SignedNote;
use crate::position::LogIndex;
use crate::text::{self, decode_base64, encode_base64, parse_decimal};

/// First line of every such file.
const HEADER: &str = "c2sp.org/tlog-proof@v1";
/// Longest inclusion path: a tree has at most 2^64 leaves.
const MAX_PATH: usize = 64;

/// A receipt whose form is right. Nothing in it is verified. Prints as its file.
#[derive(Debug, Clone, PartialEq, Getters)]
pub struct Receipt {
    /// The data from which its leaf is made again. Not verified.
    pub(super) extra: ReceiptExtra,
    /// Position of its leaf: of the transaction, or of the commit leaf in a receipt of state. Not verified.
    #[getters(copy)]
    pub(super) index: LogIndex,
    #[getters(skip)]
    pub(super) path: Vec<Hash>,
    /// Its checkpoint with the signatures. Not verified; the origin may decide with which policy to verify it.
    pub(super) note: SignedNote,
}

impl Receipt {
    /// Reads a file, also as mail programs, editors and git save it ([`text::restore`]). What is read prints as the bytes
    /// that were written.
    ///
    /// # Errors
    /// [`ReceiptError`] names the line or field.
    pub fn parse(file: &str) -> Result<Self, ReceiptError> {
        let restored = text::restore(file.as_bytes());
        let file = String::from_utf8_lossy(&restored);
        let (proof, note) = file.split_once("\n\n").ok_or(ReceiptError::Line {
            line: 1,
            expected: "followed by an empty line before the checkpoint",
        })?;
        let mut lines = proof.split('\n').zip(1_usize..);
        if lines.next() != Some((HEADER, 1)) {
            return Err(ReceiptError::Line { line: 1, expected: HEADER });
        }
        let extra = lines
            .next()
            .and_then(|(line, _)| decode_base64(line.strip_prefix("extra ")?))
            .ok_or(ReceiptError::Line { line: 2, expected: "\"extra\", a space and base64" })?;
        let index = lines
            .next()
            .and_then(|(line, _)| parse_decimal(line.strip_prefix("index ")?))
            .ok_or(ReceiptError::Line { line: 3, expected: "\"index\", a space and a decimal number" })?;
        let hash = |(text, line): (&str, usize)| {
            Hash::from_base64(text).map_err(|source| ReceiptError::PathHash { line, source })
        };
        let path = lines.by_ref().take(MAX_PATH).map(hash).collect::<Result<Vec<_>, _>>()?;
        if let Some((_, line)) = lines.next() {
            return Err(ReceiptError::Line { line, expected: "empty: a path has at most 64 hashes" });
        }
        Ok(Self {
            extra: ReceiptExtra::read(&extra)?,
            index: LogIndex::new(index),
            path,
            note: SignedNote::parse(note)?,
        })
    }

    /// A receipt of a transaction, made from a server's answer. If the answer shows all operations it may leave
    /// out their paths; they are added here.
    #[must_use]
    pub fn of_transaction(note: SignedNote, proof: &TransactionProof) -> Self {
        let mut proof = proof.clone();
        if proof.operations.iter().all(|operation| operation.path.is_empty()) {
            let operations: Vec<&[u8]> =
                proof.operations.iter().map(|revealed| revealed.operation.as_slice()).collect();
            let paths = op_paths(&operations);
            for (revealed, path) in proof.operations.iter_mut().zip(paths) {
                revealed.path = path;
            }
        }
        Self { extra: ReceiptExtra::of_transaction(&proof), index: proof.index, path: proof.path, note }
    }

    /// A receipt of state at the note's checkpoint: the commit leaf, a state proof under its root, and for the
    /// puts that the proof reveals their encoded operations and contents.
    ///
    /// # Errors
    /// [`ReceiptError::Field`] if the checkpoint is of an empty tree, which has no commit leaf.
    pub fn of_state(
        note: SignedNote,
        commit: LeafProof,
        state_proof: Vec<u8>,
        values: Vec<(Vec<u8>, Contents)>,
    ) -> Result<Self, ReceiptError> {
        let index = note
            .checkpoint()
            .size
            .last_index()
            .ok_or(ReceiptError::Field { field: "checkpoint", problem: "an empty tree has no state" })?;
        let values = values.into_iter();
        let extra = ReceiptExtra {
            leaf: commit.leaf,
            operations: values
                .map(|(operation, contents)| RevealedOperation::in_state(operation, contents))
                .collect(),
            state_proof,
            ..ReceiptExtra::default()
        };
        Ok(Self { extra, index, path: commit.path, note })
    }
}

impl fmt::Display for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}")?;
        writeln!(f, "extra {}", encode_base64(&self.extra.encode_to_vec()))?;
        writeln!(f, "index {}", self.index)?;
        self.path.iter().try_for_each(|hash| writeln!(f, "{}", hash.to_base64()))?;
        write!(f, "\n{}", self.note)
    }
}

impl FromStr for Receipt {
    type Err = ReceiptError;

    fn from_str(file: &str) -> Result<Self, ReceiptError> {
        Self::parse(file)
    }
}
