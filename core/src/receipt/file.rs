//! The file of a receipt: read, made from answers, and written.
//!
//! The Protocol Buffers messages of the `extra` line are written by hand, because they are a frozen
//! format of this crate and not part of an interface (`docs/reference/formats.md` §3).

use std::fmt;
use std::str::FromStr;

use getter_methods::Getters;
use prost::Message;

use super::ReceiptError;
use crate::answer::{Contents, LeafProof, Meta, RevealedOperation as Revealed, TransactionProof};
use crate::entry::{Salt, op_paths};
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

/// The data from which a receipt's leaf is made again.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ReceiptExtra {
    /// Bytes of the leaf.
    #[prost(bytes = "vec", tag = "1")]
    pub leaf: Vec<u8>,
    /// Operations shown, by ascending position. In a receipt of state: the values of what the proof reveals.
    #[prost(message, repeated, tag = "2")]
    pub operations: Vec<RevealedOperation>,
    /// Bytes of the transaction's `TransactionMeta`, if shown.
    #[prost(bytes = "vec", tag = "3")]
    pub meta: Vec<u8>,
    /// Salt of the meta's digest: 16 bytes, or none if the meta is not shown.
    #[prost(bytes = "vec", tag = "4")]
    pub meta_salt: Vec<u8>,
    /// A state proof, under the state root of a commit leaf.
    #[prost(bytes = "vec", tag = "5")]
    pub state_proof: Vec<u8>,
}

/// An operation that a receipt shows.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RevealedOperation {
    /// Its encoding.
    #[prost(bytes = "vec", tag = "1")]
    pub operation: Vec<u8>,
    /// Its place among the transaction's operations, from 0. In a receipt of state: 0.
    #[prost(uint32, tag = "2")]
    pub position: u32,
    /// Inclusion path under the transaction's `ops_root`, hashes of 32 bytes. In a receipt of state: none.
    #[prost(bytes = "vec", repeated, tag = "3")]
    pub path: Vec<Vec<u8>>,
    /// Salt of a put: 16 bytes, or none if its value is not shown.
    #[prost(bytes = "vec", tag = "4")]
    pub salt: Vec<u8>,
    /// Attributes of a put.
    #[prost(bytes = "vec", tag = "5")]
    pub attributes: Vec<u8>,
    /// Value of a put.
    #[prost(bytes = "vec", tag = "6")]
    pub value: Vec<u8>,
}

/// The meta of a transaction. Unlike the other messages it may have fields that this version does not know: its
/// bytes are kept verbatim, and a digest covers them.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TransactionMeta {
    /// The authenticated principal that sent the request, or `anonymous`, as reported by the leader.
    #[prost(string, tag = "1")]
    pub author: String,
}

impl ReceiptExtra {
    /// Reads the bytes of the `extra` line: one encoding per value, no unknown fields.
    pub(super) fn read(bytes: &[u8]) -> Result<Self, ReceiptError> {
        let extra = Self::decode(bytes).map_err(|error| ReceiptError::Extra { reason: error.to_string() })?;
        if extra.encode_to_vec() != bytes {
            return Err(ReceiptError::ExtraNotCanonical);
        }
        Ok(extra)
    }

    /// The extra data of a receipt of a transaction.
    pub(super) fn of_transaction(proof: &TransactionProof) -> Self {
        let (meta, meta_salt) = proof
            .meta
            .as_ref()
            .map_or_else(Default::default, |meta| (meta.bytes.clone(), meta.salt.to_vec()));
        Self {
            leaf: proof.leaf.clone(),
            operations: proof.operations.iter().map(RevealedOperation::of).collect(),
            meta,
            meta_salt,
            state_proof: Vec::new(),
        }
    }

    /// The meta, if shown.
    pub(super) fn meta(&self) -> Result<Option<Meta>, ReceiptError> {
        match read_salt("meta_salt", &self.meta_salt)? {
            Some(salt) => Ok(Some(Meta { salt, bytes: self.meta.clone() })),
            None if self.meta.is_empty() => Ok(None),
            None => Err(ReceiptError::Field { field: "meta", problem: "it is there without its salt" }),
        }
    }

    /// The transaction described here, with the index and the path from the file.
    pub(super) fn transaction(
        &self,
        index: LogIndex,
        path: &[Hash],
    ) -> Result<TransactionProof, ReceiptError> {
        if !self.state_proof.is_empty() {
            let problem = "only a receipt of state has one; its leaf is a commit leaf";
            return Err(ReceiptError::Field { field: "state_proof", problem });
        }
        Ok(TransactionProof {
            index,
            leaf: self.leaf.clone(),
            path: path.to_vec(),
            operations: self.operations.iter().map(RevealedOperation::raw).collect::<Result<_, _>>()?,
            meta: self.meta()?,
        })
    }
}

impl RevealedOperation {
    /// An operation with its contents but without a position, as in receipts of state.
    pub(super) fn in_state(operation: Vec<u8>, contents: Contents) -> Self {
        Self::of(&Revealed { operation, contents: Some(contents), ..Revealed::default() })
    }

    fn of(revealed: &Revealed) -> Self {
        let mut message = Self {
            operation: revealed.operation.clone(),
            position: revealed.position,
            path: revealed.path.iter().map(|hash| hash.as_bytes().to_vec()).collect(),
            ..Self::default()
        };
        if let Some(contents) = &revealed.contents {
            message.salt = contents.salt.to_vec();
            message.attributes.clone_from(&contents.attributes);
            message.value.clone_from(&contents.value);
        }
        message
    }

    /// The contents, if shown.
    pub(super) fn contents(&self) -> Result<Option<Contents>, ReceiptError> {
        match read_salt("salt", &self.salt)? {
            Some(salt) => {
                let (attributes, value) = (self.attributes.clone(), self.value.clone());
                Ok(Some(Contents { salt, attributes, value }))
            }
            None if self.attributes.is_empty() && self.value.is_empty() => Ok(None),
            None => Err(ReceiptError::Field { field: "value", problem: "it is there without its salt" }),
        }
    }

    fn raw(&self) -> Result<Revealed, ReceiptError> {
        let hash = |bytes: &Vec<u8>| {
            let problem = "a hash has 32 bytes";
            Hash::try_from(bytes.as_slice()).map_err(|_| ReceiptError::Field { field: "path", problem })
        };
        Ok(Revealed {
            operation: self.operation.clone(),
            position: self.position,
            path: self.path.iter().map(hash).collect::<Result<_, _>>()?,
            contents: self.contents()?,
        })
    }
}

/// 16 bytes, or none at all.
fn read_salt(field: &'static str, bytes: &[u8]) -> Result<Option<Salt>, ReceiptError> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let salt = Salt::try_from(bytes);
    salt.map(Some).map_err(|_| ReceiptError::Field { field, problem: "a salt has exactly 16 bytes" })
}
