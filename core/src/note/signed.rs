//! Notes whose form is right, and why others are refused.

use std::fmt;
use std::str::FromStr;

use getter_methods::Getters;

use super::signature::{Cosignature, NoteSignature};
use crate::checkpoint::{Checkpoint, CheckpointError};
use crate::key::KeyError;
use crate::name::split_node;
use crate::position::NodeId;

/// Longest note that is read, in bytes: room for [`MAX_SIGNATURES`] of any assigned type.
pub const MAX_NOTE_BYTES: usize = 1 << 20;
/// Most signature lines that are read.
pub const MAX_SIGNATURES: usize = 128;

/// A checkpoint and signature lines; nothing is verified.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Getters)]
pub struct SignedNote {
    /// What is signed.
    checkpoint: Checkpoint,
    /// The signature lines, as they are in the note.
    signatures: Vec<NoteSignature>,
}

impl SignedNote {
    /// A note without signatures yet. Until one is added, its text does not parse.
    #[must_use]
    pub const fn new(checkpoint: Checkpoint) -> Self {
        Self { checkpoint, signatures: Vec::new() }
    }

    /// Reads a note. What is read prints as the same bytes.
    ///
    /// # Errors
    /// [`NoteError`] names the line.
    pub fn parse(note: &str) -> Result<Self, NoteError> {
        if note.len() > MAX_NOTE_BYTES {
            return Err(NoteError::TooLong { got: note.len() });
        }
        refuse_control(note)?;
        // The last empty line counts, so the text above it cannot smuggle in signature lines.
        let (text, lines) = note.rsplit_once("\n\n").ok_or(NoteError::Form)?;
        let lines = lines.strip_suffix('\n').ok_or(NoteError::Form)?;
        let count = lines.split('\n').count();
        if count > MAX_SIGNATURES {
            return Err(NoteError::TooManySignatures { got: count });
        }
        let first_line = text.split('\n').count().saturating_add(2);
        let signatures = lines.split('\n').enumerate().map(|(offset, line)| {
            NoteSignature::parse(line).ok_or_else(|| NoteError::Line {
                line: first_line.saturating_add(offset),
                text: line.to_owned(),
            })
        });
        Ok(Self {
            signatures: signatures.collect::<Result<_, _>>()?,
            checkpoint: Checkpoint::parse(&format!("{text}\n"))?,
        })
    }

    /// Adds a signature line and puts all lines in the canonical order. It replaces a line of the same key,
    /// unless that is a cosignature of a later time. Nothing is verified here: add only what you verified.
    pub fn add(&mut self, line: NoteSignature) {
        let same = |other: &NoteSignature| other.name() == line.name() && other.id() == line.id();
        match self.signatures.iter_mut().find(|other| same(other)) {
            Some(other) if is_later(other, &line) => {}
            Some(other) => *other = line,
            None => self.signatures.push(line),
        }
        let origin = &self.checkpoint.origin;
        self.signatures.sort_by_cached_key(|line| LineOrder::of(origin, line));
    }

    /// Adds all lines of another note of the same checkpoint.
    ///
    /// # Errors
    /// [`NoteError::OtherCheckpoint`].
    pub fn merge(&mut self, other: &Self) -> Result<(), NoteError> {
        if self.checkpoint != other.checkpoint {
            return Err(NoteError::OtherCheckpoint {
                left: self.checkpoint.to_string(),
                right: other.checkpoint.to_string(),
            });
        }
        other.signatures.iter().cloned().for_each(|line| self.add(line));
        Ok(())
    }
}

impl fmt::Display for SignedNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.checkpoint.body())?;
        self.signatures.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

impl FromStr for SignedNote {
    type Err = NoteError;

    fn from_str(note: &str) -> Result<Self, NoteError> {
        Self::parse(note)
    }
}

/// The canonical order of lines, ascending.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum LineOrder {
    Log,
    Node(NodeId),
    Other(String, [u8; 4]),
}

impl LineOrder {
    fn of(origin: &str, line: &NoteSignature) -> Self {
        if line.name() == origin {
            return Self::Log;
        }
        let cluster = origin.rsplit_once('/').map(|(cluster, _)| cluster);
        match split_node(line.name()) {
            Some((of, node)) if Some(of) == cluster => Self::Node(node),
            _ => Self::Other(line.name().to_owned(), *line.id().as_bytes()),
        }
    }
}

/// Whether `old` is a cosignature of a later time than `new`.
fn is_later(old: &NoteSignature, new: &NoteSignature) -> bool {
    match (Cosignature::from_line(old), Cosignature::from_line(new)) {
        (Some(old), Some(new)) => old.time > new.time,
        _ => false,
    }
}

/// Notes hold no ASCII control characters except newline.
fn refuse_control(note: &str) -> Result<(), NoteError> {
    let bad = |(_, byte): &(usize, u8)| *byte < b' ' && *byte != b'\n';
    let Some((position, byte)) = note.bytes().enumerate().find(bad) else {
        return Ok(());
    };
    let before = note.bytes().take(position).filter(|byte| *byte == b'\n').count();
    let line = before.saturating_add(1);
    Err(NoteError::Control { line, byte })
}

/// Why text is not a note, or a note is not opened. Lines are counted from 1, over the whole note.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoteError {
    /// Larger than any note of a checkpoint.
    #[error("note: {got} bytes, at most {MAX_NOTE_BYTES} are read")]
    TooLong {
        /// Its length in bytes.
        got: usize,
    },
    /// A character that a note cannot hold.
    #[error(
        "note line {line}: control character 0x{byte:02x}; a note may hold no control character except newline"
    )]
    Control {
        /// Where.
        line: usize,
        /// The character.
        byte: u8,
    },
    /// No signatures, or no text.
    #[error("note: expected the text, an empty line, and signature lines each ended by a newline")]
    Form,
    /// A signature line of another form.
    #[error("note line {line}: expected \"— <key name> <base64 of key id and signature>\", not {text:?}")]
    Line {
        /// Where.
        line: usize,
        /// The line.
        text: String,
    },
    /// More signatures than are read.
    #[error("note: {got} signature lines, at most {MAX_SIGNATURES} are read")]
    TooManySignatures {
        /// How many there are.
        got: usize,
    },
    /// The text is not a checkpoint.
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    /// A signature of a known key is bad.
    #[error(transparent)]
    Signature(#[from] KeyError),
    /// No known key signed it.
    #[error("note for {origin}: no signature by a known key; it is signed by {signed_by}")]
    NoKnownSigner {
        /// Origin of the checkpoint.
        origin: String,
        /// The names on its signature lines.
        signed_by: String,
    },
    /// Two notes that should be merged have different texts.
    #[error("notes of different checkpoints cannot be merged: {left}, and {right}")]
    OtherCheckpoint {
        /// The checkpoint of the note.
        left: String,
        /// The checkpoint of the other.
        right: String,
    },
}
