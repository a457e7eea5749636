//! Evidence as data, and how it is made from opened notes and verified blocks.
//!
//! As a file, evidence is JSON with the fields of `docs/reference/formats.md` §4, all of them always present.

use serde::{Deserialize, Serialize};

use super::error::EvidenceError;
use crate::block::{BlockHeader, BlockPublicKey, SignedBlock, VerifiedBlock};
use crate::hash::Hash;
use crate::key::VerifierKey;
use crate::name::{ClusterId, split_node};
use crate::note::{NoteSignature, OpenedNote, SignedNote};
use crate::position::{BlockHeight, Term};
use crate::proof::consistency;
use crate::text::{self, decode_base64, encode_base64, parse_decimal};

/// Which lie the evidence shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{}", self.as_str())]
pub enum EvidenceKind {
    /// One key signed two roots for one size.
    Fork,
    /// One key signed a tree that does not begin with a smaller one it signed.
    Rewrite,
    /// One replica signed a smaller tree at a later time.
    Rollback,
    /// One proposer signed two blocks for one term and height.
    Equivocation,
    /// Two keys signed what cannot both be true.
    Disagreement,
}

impl EvidenceKind {
    /// The word in the file.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Fork => "fork",
            Self::Rewrite => "rewrite",
            Self::Rollback => "rollback",
            Self::Equivocation => "equivocation",
            Self::Disagreement => "disagreement",
        }
    }

    /// The kind with this word.
    #[must_use]
    pub fn from_word(word: &str) -> Option<Self> {
        [Self::Fork, Self::Rewrite, Self::Rollback, Self::Equivocation, Self::Disagreement]
            .into_iter()
            .find(|kind| kind.as_str() == word)
    }
}

/// A claim that somebody lied, with everything needed to check it. Here it is made only of verified parts; read
/// from a file it is a claim until [`Evidence::verify`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Evidence {
    pub(super) kind: EvidenceKind,
    /// Two, except for an equivocation. The smaller size first, where they differ.
    pub(super) notes: Vec<SignedNote>,
    /// Two, for an equivocation.
    pub(super) blocks: Vec<ProposedBlock>,
    /// For a rewrite: the root that the consistency proof gives for the smaller size.
    pub(super) root: Option<Hash>,
    pub(super) consistency: Vec<Hash>,
}

/// A signed block and the key that should have signed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProposedBlock {
    pub(super) proposer: BlockPublicKey,
    pub(super) block: SignedBlock,
}

impl Evidence {
    /// The kind of lie.
    #[must_use]
    pub const fn kind(&self) -> EvidenceKind {
        self.kind
    }

    /// The notes, with the cosignatures that count.
    #[must_use]
    pub fn notes(&self) -> &[SignedNote] {
        &self.notes
    }

    /// What two opened notes prove on their own: a fork or a disagreement at one size, a rollback over two
    /// sizes. `None` if they agree, are of different origins, or no cosigner contradicts another.
    #[must_use]
    pub fn of_notes(a: &OpenedNote, b: &OpenedNote) -> Option<Self> {
        let (left, right) = (a.checkpoint(), b.checkpoint());
        if left.origin != right.origin {
            return None;
        }
        if left.size == right.size {
            return (left.root != right.root)
                .then(|| Self::contradiction(EvidenceKind::Fork, a, b))
                .flatten();
        }
        let (small, large) = if left.size < right.size { (a, b) } else { (b, a) };
        let culprits = rolled_back(small, large);
        (!culprits.is_empty())
            .then(|| Self::new(EvidenceKind::Rollback, (small, &culprits), (large, &culprits)))
    }

    /// What two notes of different sizes prove together with the root that a consistency proof gives for the
    /// smaller size under the larger root: a rewrite, or a disagreement between two keys. `None` if the proof
    /// does not hold, or gives the root that was signed, or no cosigner contradicts another.
    #[must_use]
    pub fn of_rewrite(
        small: &OpenedNote,
        large: &OpenedNote,
        root: Hash,
        consistency: &[Hash],
    ) -> Option<Self> {
        let mut evidence = Self::contradiction(EvidenceKind::Rewrite, small, large)?;
        evidence.root = Some(root);
        evidence.consistency = consistency.to_vec();
        check_rewrite(&evidence).is_ok().then_some(evidence)
    }

    /// What two signed blocks prove: an equivocation. `None` if they do not contradict each other, or have
    /// different proposers.
    #[must_use]
    pub fn of_blocks(a: &VerifiedBlock, b: &VerifiedBlock) -> Option<Self> {
        let block =
            |block: &VerifiedBlock| ProposedBlock { proposer: *block.proposer(), block: *block.signed() };
        a.equivocates(b).then(|| Self {
            kind: EvidenceKind::Equivocation,
            notes: Vec::new(),
            blocks: vec![block(a), block(b)],
            root: None,
            consistency: Vec::new(),
        })
    }

    /// By the keys that signed both notes; if there are none, by one key of each note.
    fn contradiction(by_one: EvidenceKind, a: &OpenedNote, b: &OpenedNote) -> Option<Self> {
        let both = cosigners_of_both(a, b);
        if !both.is_empty() {
            return Some(Self::new(by_one, (a, &both), (b, &both)));
        }
        let first = |note: &OpenedNote| note.cosigners().next().map(|(key, _)| key.clone());
        let (one, other) = first(a).zip(first(b))?;
        Some(Self::new(EvidenceKind::Disagreement, (a, &[one]), (b, &[other])))
    }

    /// Keeps only the signature lines of the keys named. The log's line proves nothing, and a bad line of a key
    /// that is unknown here would spoil the evidence for everybody who knows that key.
    fn new(kind: EvidenceKind, a: (&OpenedNote, &[VerifierKey]), b: (&OpenedNote, &[VerifierKey])) -> Self {
        let notes = [a, b].map(|(note, named)| {
            let mut trimmed = SignedNote::new(note.checkpoint().clone());
            let counts = |line: &&NoteSignature| {
                let mut keys = note.cosigners().map(|(key, _)| key);
                keys.any(|key| line.names(key) && named.iter().any(|named| named.same_key(key)))
            };
            note.note().signatures().iter().filter(counts).cloned().for_each(|line| trimmed.add(line));
            trimmed
        });
        Self { kind, notes: notes.into(), blocks: Vec::new(), root: None, consistency: Vec::new() }
    }
}

/// The keys that cosigned both notes, under whatever names.
pub(super) fn cosigners_of_both(a: &OpenedNote, b: &OpenedNote) -> Vec<VerifierKey> {
    let signed_both = |key: &VerifierKey| b.cosigners().any(|(other, _)| other.same_key(key));
    a.cosigners().map(|(key, _)| key).filter(|key| signed_both(key)).cloned().collect()
}

/// The replicas that signed the smaller tree strictly later than the larger one.
pub(super) fn rolled_back(small: &OpenedNote, large: &OpenedNote) -> Vec<VerifierKey> {
    let origin = &small.checkpoint().origin;
    let signed_before = |key: &VerifierKey, time: u64| {
        large.cosigners().any(|(other, before)| other.same_key(key) && before < time)
    };
    let culprits =
        small.cosigners().filter(|(key, time)| is_replica(key, origin) && signed_before(key, *time));
    culprits.map(|(key, _)| key.clone()).collect()
}

/// Whether the key is named as a replica of the cluster that the origin belongs to.
fn is_replica(key: &VerifierKey, origin: &str) -> bool {
    let cluster = origin.rsplit_once('/').map(|(cluster, _)| cluster);
    split_node(key.name()).is_some_and(|(of, _)| Some(of) == cluster)
}

/// Whether the consistency proof shows, under the larger note's root, a root for the smaller size that differs
/// from the smaller note's.
pub(super) fn check_rewrite(evidence: &Evidence) -> Result<(), EvidenceError> {
    let kind = EvidenceKind::Rewrite;
    let ([small, large], Some(root)) = (evidence.notes.as_slice(), evidence.root) else {
        return Err(no(kind, "it needs two notes and a root"));
    };
    let (small, large) = (small.checkpoint(), large.checkpoint());
    if small.size >= large.size {
        return Err(no(kind, "the first note must be of the smaller size"));
    }
    if root == small.root {
        return Err(no(kind, "the larger tree begins with the smaller one, as it should"));
    }
    consistency::verify(small.size, &root, large.size, &large.root, &evidence.consistency)?;
    Ok(())
}

pub(super) const fn no(kind: EvidenceKind, reason: &'static str) -> EvidenceError {
    EvidenceError::NoContradiction { kind: kind.as_str(), reason }
}

/// The version of the format.
const VERSION: u64 = 1;

/// The JSON. Unknown fields are refused, because the kind says which fields count.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    version: u64,
    kind: String,
    notes: Vec<String>,
    blocks: Vec<Block>,
    root: Option<String>,
    consistency: Vec<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Block {
    cluster: String,
    term: String,
    height: String,
    previous: String,
    body_hash: String,
    proposer: String,
    signature: String,
}

/// Only the version, to report a file of another version as such.
#[derive(Deserialize)]
struct Version {
    version: u64,
}

impl Evidence {
    /// Reads a file, also as editors save it. Until [`Evidence::verify`] it is only a claim.
    ///
    /// # Errors
    /// [`EvidenceError`] names the field.
    pub fn parse(json: &str) -> Result<Self, EvidenceError> {
        let broken = |error: serde_json::Error| EvidenceError::Json { reason: error.to_string() };
        let json = text::restore(json.as_bytes());
        let Version { version: got } = serde_json::from_slice(&json).map_err(broken)?;
        if got != VERSION {
            return Err(EvidenceError::Version { got });
        }
        let file: File = serde_json::from_slice(&json).map_err(broken)?;
        let notes = file.notes.iter().zip(1..).map(|(note, number)| {
            SignedNote::parse(note).map_err(|source| EvidenceError::Note { number, source })
        });
        let hashes = file.consistency.iter().map(|text| read_hash("consistency", text));
        Ok(Self {
            kind: EvidenceKind::from_word(&file.kind).ok_or(field("kind", "it is none of this version"))?,
            notes: notes.collect::<Result<_, _>>()?,
            blocks: file.blocks.iter().map(Block::read).collect::<Result<_, _>>()?,
            root: file.root.map(|text| read_hash("root", &text)).transpose()?,
            consistency: hashes.collect::<Result<_, _>>()?,
        })
    }

    /// The file, on one line.
    #[must_use]
    pub fn to_json(&self) -> String {
        let file = File {
            version: VERSION,
            kind: self.kind.as_str().to_owned(),
            notes: self.notes.iter().map(ToString::to_string).collect(),
            blocks: self.blocks.iter().map(Block::write).collect(),
            root: self.root.map(|root| root.to_base64()),
            consistency: self.consistency.iter().map(Hash::to_base64).collect(),
        };
        // Strings, numbers and lists of these: serialising them cannot fail.
        serde_json::to_string(&file).unwrap_or_default()
    }
}

impl Block {
    fn read(&self) -> Result<ProposedBlock, EvidenceError> {
        let number = |name, text| parse_decimal(text).ok_or(field(name, "it is no decimal number"));
        let cluster = ClusterId::from_hex(&self.cluster);
        let proposer = decode_base64(&self.proposer).ok_or(field("proposer", "it is no base64"))?;
        let signature = decode_base64(&self.signature).and_then(|bytes| <[u8; 64]>::try_from(bytes).ok());
        let header = BlockHeader {
            cluster: cluster.map_err(|_| field("cluster", "it is not 32 hex digits"))?,
            term: Term::new(number("term", &self.term)?),
            height: BlockHeight::new(number("height", &self.height)?),
            previous: read_hash("previous", &self.previous)?,
            body_hash: read_hash("body_hash", &self.body_hash)?,
        };
        Ok(ProposedBlock {
            proposer: BlockPublicKey::try_from(proposer.as_slice())?,
            block: SignedBlock {
                header,
                signature: signature.ok_or(field("signature", "it is not 64 bytes in base64"))?,
            },
        })
    }

    fn write(proposed: &ProposedBlock) -> Self {
        let SignedBlock { header, signature } = &proposed.block;
        Self {
            cluster: header.cluster.to_string(),
            term: header.term.to_string(),
            height: header.height.to_string(),
            previous: header.previous.to_base64(),
            body_hash: header.body_hash.to_base64(),
            proposer: encode_base64(proposed.proposer.as_bytes()),
            signature: encode_base64(signature),
        }
    }
}

fn read_hash(name: &'static str, text: &str) -> Result<Hash, EvidenceError> {
    Hash::from_base64(text).map_err(|_| field(name, "it is not 32 bytes in canonical base64"))
}

const fn field(field: &'static str, problem: &'static str) -> EvidenceError {
    EvidenceError::Field { field, problem }
}
