//! Checks evidence with public keys alone, and finds which nodes of a cluster it convicts. Nodes and clients apply the same rule.

use super::error::EvidenceError;
use super::make::{Evidence, EvidenceKind, ProposedBlock, check_rewrite, cosigners_of_both, no, rolled_back};
use crate::block::BlockPublicKey;
use crate::key::{SignatureType, VerifierKey};
use crate::name::{ClusterOrigin, Origin};
use crate::note::{OpenedNote, SignedNote};
use crate::policy::Policy;
use crate::position::NodeId;

/// The public keys that evidence is checked with: the cosigners of policies and cosigner sets, and the block keys
/// of proposers. Other keys do not count, whatever they signed.
#[derive(Debug, Clone, Default)]
pub struct Keys {
    cosigners: Vec<VerifierKey>,
    proposers: Vec<BlockPublicKey>,
}

impl Keys {
    /// These keys. Of `cosigners`, only cosigner keys (type 0x04) are kept.
    #[must_use]
    pub fn new(cosigners: &[VerifierKey], proposers: &[BlockPublicKey]) -> Self {
        let counts = |key: &&VerifierKey| key.kind() == SignatureType::Cosignature;
        Self { cosigners: cosigners.iter().filter(counts).cloned().collect(), proposers: proposers.to_vec() }
    }
}

/// The cosigners of a policy, which has no block keys.
impl From<&Policy> for Keys {
    fn from(policy: &Policy) -> Self {
        Self::new(policy.keys(), &[])
    }
}

/// Whom verified evidence names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Each of these keys signed two things that cannot both be true: its holder lied, or the key was stolen.
    Guilty {
        /// What they did.
        kind: EvidenceKind,
        /// The keys, at least one.
        culprits: Vec<Culprit>,
    },
    /// One of the two is wrong, or was sent a different block. The signed blocks and a recomputation tell
    /// which.
    Suspects {
        /// [`EvidenceKind::Disagreement`].
        kind: EvidenceKind,
        /// A cosigner of each side.
        keys: [VerifierKey; 2],
    },
}

/// A key that is proven to have lied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Culprit {
    /// A replica or witness, by its cosigner key.
    Cosigner(VerifierKey),
    /// A proposer, by its block key.
    Proposer(BlockPublicKey),
}

impl Evidence {
    /// Checks the evidence with public keys alone.
    ///
    /// # Errors
    /// [`EvidenceError`] if it proves nothing against a key known here.
    pub fn verify(&self, keys: &Keys) -> Result<Verdict, EvidenceError> {
        if self.kind == EvidenceKind::Equivocation {
            return verify_blocks(self, keys);
        }
        check_parts(self)?;
        let (a, b) = open_notes(self, keys)?;
        match self.kind {
            EvidenceKind::Fork => {
                check_fork(&a, &b)?;
                guilty(self.kind, cosigners_of_both(&a, &b))
            }
            EvidenceKind::Rewrite => {
                check_rewrite(self)?;
                guilty(self.kind, cosigners_of_both(&a, &b))
            }
            EvidenceKind::Rollback => {
                if a.checkpoint().size >= b.checkpoint().size {
                    return Err(no(self.kind, "the first note must be of the smaller size"));
                }
                guilty(self.kind, rolled_back(&a, &b))
            }
            _ => suspects(self, &a, &b),
        }
    }
}

/// Two keys contradict each other, as in a fork or a rewrite.
fn suspects(evidence: &Evidence, a: &OpenedNote, b: &OpenedNote) -> Result<Verdict, EvidenceError> {
    let kind = EvidenceKind::Disagreement;
    match evidence.root {
        Some(_) => check_rewrite(evidence)?,
        None => check_fork(a, b)?,
    }
    if !cosigners_of_both(a, b).is_empty() {
        return Err(no(kind, "one key signed both; that is a fork or a rewrite, and names the guilty"));
    }
    let first = |note: &OpenedNote| note.cosigners().next().map(|(key, _)| key.clone());
    let sides = first(a).zip(first(b));
    let (one, other) = sides.ok_or(no(kind, "a note has no cosignature of a known key"))?;
    Ok(Verdict::Suspects { kind, keys: [one, other] })
}

fn verify_blocks(evidence: &Evidence, keys: &Keys) -> Result<Verdict, EvidenceError> {
    let kind = evidence.kind;
    let [a, b] = evidence.blocks.as_slice() else {
        return Err(EvidenceError::Field { field: "blocks", problem: "an equivocation has two" });
    };
    if !evidence.notes.is_empty() || evidence.root.is_some() || !evidence.consistency.is_empty() {
        return Err(EvidenceError::Field { field: "notes", problem: "an equivocation has blocks only" });
    }
    if !keys.proposers.contains(&a.proposer) {
        return Err(EvidenceError::UnknownProposer);
    }
    let open = |number, block: &ProposedBlock| {
        let verified = block.block.verify(&block.proposer);
        verified.map_err(|source| EvidenceError::Block { number, source })
    };
    if !open(1, a)?.equivocates(&open(2, b)?) {
        return Err(no(kind, "the blocks are not two of one proposer for one cluster, term and height"));
    }
    Ok(Verdict::Guilty { kind, culprits: vec![Culprit::Proposer(a.proposer)] })
}

/// Refuses fields that the kind of evidence has no use for.
fn check_parts(evidence: &Evidence) -> Result<(), EvidenceError> {
    let may_have_root = matches!(evidence.kind, EvidenceKind::Rewrite | EvidenceKind::Disagreement);
    if !evidence.blocks.is_empty() {
        return Err(EvidenceError::Field { field: "blocks", problem: "only an equivocation has any" });
    }
    if evidence.root.is_some() && !may_have_root {
        return Err(EvidenceError::Field { field: "root", problem: "only a rewrite has one" });
    }
    if evidence.root.is_none() && !evidence.consistency.is_empty() {
        return Err(EvidenceError::Field { field: "consistency", problem: "it is there without its root" });
    }
    Ok(())
}

/// Opens both notes with cosigner keys alone. They must be of one origin.
fn open_notes(evidence: &Evidence, keys: &Keys) -> Result<(OpenedNote, OpenedNote), EvidenceError> {
    let [a, b] = evidence.notes.as_slice() else {
        return Err(EvidenceError::Field { field: "notes", problem: "there must be two" });
    };
    if a.checkpoint().origin != b.checkpoint().origin {
        return Err(no(evidence.kind, "the notes are of different origins"));
    }
    let open = |number, note: &SignedNote| {
        let opened = note.clone().open(&keys.cosigners);
        opened.map_err(|source| EvidenceError::Note { number, source })
    };
    Ok((open(1, a)?, open(2, b)?))
}

fn check_fork(a: &OpenedNote, b: &OpenedNote) -> Result<(), EvidenceError> {
    let (left, right) = (a.checkpoint(), b.checkpoint());
    if left.size == right.size && left.root != right.root {
        return Ok(());
    }
    Err(no(EvidenceKind::Fork, "the notes are not of one size with different roots"))
}

fn guilty(kind: EvidenceKind, keys: Vec<VerifierKey>) -> Result<Verdict, EvidenceError> {
    if keys.is_empty() {
        return Err(no(kind, "no known key signed both notes so"));
    }
    Ok(Verdict::Guilty { kind, culprits: keys.into_iter().map(Culprit::Cosigner).collect() })
}

/// The public keys of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeKeys {
    /// The cosigner key, whose name contains the node's id.
    pub cosigner: VerifierKey,
    /// The key that signs its blocks, if it is known. A policy does not contain it.
    pub block: Option<BlockPublicKey>,
}

impl NodeKeys {
    fn holds(&self, culprit: &Culprit) -> bool {
        match culprit {
            Culprit::Cosigner(key) => key.same_key(&self.cosigner),
            Culprit::Proposer(key) => self.block.as_ref() == Some(key),
        }
    }
}

impl Evidence {
    /// The maximum size of evidence that is sent over the network, in bytes. Only padding makes evidence larger.
    pub const MAX_SUBMITTED_BYTES: usize = 32 << 10;

    /// Reads evidence that arrived over the network.
    ///
    /// # Errors
    /// As [`Evidence::parse`], or if it is too large, either as received or as it would be forwarded.
    pub fn parse_submitted(json: &str) -> Result<Self, EvidenceError> {
        if json.len() <= Self::MAX_SUBMITTED_BYTES {
            let evidence = Self::parse(json)?;
            if evidence.to_json().len() <= Self::MAX_SUBMITTED_BYTES {
                return Ok(evidence);
            }
        }
        Err(EvidenceError::Field { field: "size", problem: "it exceeds 32 KiB" })
    }

    /// Returns the nodes that this evidence proves guilty. A disagreement between two nodes convicts neither.
    ///
    /// # Errors
    /// [`EvidenceError`] if it proves nothing about these nodes, or concerns another cluster.
    pub fn convicts(
        &self,
        cluster: &ClusterOrigin,
        nodes: &[NodeKeys],
    ) -> Result<Vec<NodeId>, EvidenceError> {
        // An external key may also have signed for another cluster, such as the one that this cluster was recovered from.
        let is_own = |origin: &str| Origin::parse(origin).is_ok_and(|origin| origin.cluster() == cluster);
        if !self.notes.iter().all(|note| is_own(&note.checkpoint().origin))
            || !self.blocks.iter().all(|proposed| cluster.has_id(&proposed.block.header.cluster))
        {
            return Err(EvidenceError::Field { field: "origin", problem: "it concerns another cluster" });
        }
        let cosigners: Vec<_> = nodes.iter().map(|node| node.cosigner.clone()).collect();
        let proposers: Vec<_> = nodes.iter().filter_map(|node| node.block).collect();
        let Verdict::Guilty { culprits, .. } = self.verify(&Keys::new(&cosigners, &proposers))? else {
            return Ok(Vec::new());
        };
        let guilty = nodes.iter().filter(|node| culprits.iter().any(|culprit| node.holds(culprit)));
        Ok(guilty.filter_map(|node| cluster.node_of(node.cosigner.name())).collect())
    }
}
