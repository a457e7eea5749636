//! The manifest: the list of everything in an archive, as JSON with exactly one spelling.
//!
//! Parsing has two steps. First the bytes, digest included, must be exactly what this version would write. Then
//! their contents must agree with each other. Whether a policy accepts the checkpoints is checked by
//! [`Archive::verify`](crate::Archive::verify).

use std::{collections::BTreeSet, num::NonZeroU64, ops::Range};

use quorate_core::{
    checkpoint::Checkpoint,
    hash::{Hash, ParseHashError, sha256},
    name::{ClusterOrigin, LedgerName, NameError},
    note::{NoteError, SignedNote},
    policy::{Policy, PolicyFileError},
    position::{LogIndex, TreeSize},
    tree::{Frontier, FrontierError},
};
use serde::{Deserialize, Serialize};

use crate::{
    error::ArchiveError,
    storage::{self, Storage},
};

pub const MANIFEST: &str = "manifest.json";

/// The format of the manifest and of everything it names.
pub const FORMAT: &str = "quorate-archive/2";

/// The same format with encrypted segments.
pub const ENCRYPTED_FORMAT: &str = "quorate-archive/2+age";

/// The format that has no dropped ledgers, plain and encrypted. Its writers would delete them, so it is only read.
const FORMAT_1: [&str; 2] = ["quorate-archive/1", "quorate-archive/1+age"];

/// A put: the log index of its transaction, and its position there.
pub(crate) type PutPosition = (LogIndex, usize);

/// The list of everything in an archive.
#[derive(Debug, Clone)]
pub struct Manifest {
    pub cluster: ClusterOrigin,
    /// The policy of whoever wrote the archive, by which the checkpoints were accepted: every ledger's log, and
    /// the cosigners.
    pub policy: Policy,
    /// The public keys to which the segments are encrypted, sorted. Empty if they are not encrypted.
    pub recipients: Vec<String>,
    /// The ledgers that the nodes hold: `_system` first, the others by name.
    pub ledgers: Vec<ArchivedLedger>,
    /// The copies of dropped ledgers, by name.
    pub dropped: Vec<ArchivedLedger>,
    /// The stored manifest is replaced only if it is unchanged, so it must be encoded as it was read.
    pub(crate) is_format_1: bool,
}

/// A ledger in an archive.
#[derive(Debug, Clone)]
pub struct ArchivedLedger {
    pub name: LedgerName,
    /// The cosigned checkpoint that covers all of it.
    pub note: SignedNote,
    /// The right edge of its log tree, to which the next leaves are appended. Its root is the checkpoint's.
    pub edge: Frontier,
    /// Its leaves, in order, without gaps.
    pub segments: Vec<Segment>,
    /// In an encrypted archive, the puts that have no value. A writer that replaces a segment which it cannot read must know
    /// them, or a replica could withhold other values and so remove them from the archive.
    pub(crate) without_value: BTreeSet<PutPosition>,
    /// The segments have no value that its trail's control ledger erases before this log index.
    pub erasures_applied: LogIndex,
}

/// A file with consecutive leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Segment {
    pub first: LogIndex,
    pub entries: u64,
    pub bytes: u64,
    pub sha256: Hash,
}

impl Segment {
    /// The log indexes of its leaves.
    #[must_use]
    pub fn leaves(&self) -> Range<LogIndex> {
        self.first..self.first.checked_add(self.entries).unwrap_or(self.first)
    }
}

impl ArchivedLedger {
    #[must_use]
    pub fn checkpoint(&self) -> &Checkpoint {
        self.note.checkpoint()
    }

    /// The name of a segment's file.
    #[must_use]
    pub fn file(&self, segment: &Segment) -> String {
        storage::segment_of(&self.name, segment.first)
    }

    /// Bytes of all segments.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ManifestFile {
    format: String,
    cluster: String,
    policy: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    recipients: Vec<String>,
    ledgers: Vec<LedgerFile>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    dropped: Vec<LedgerFile>,
    sha256: String,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LedgerFile {
    name: String,
    checkpoint: String,
    edge: Vec<String>,
    segments: Vec<SegmentFile>,
    /// `INDEX:POSITION` for each put, separated by spaces.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    without_value: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    erasures_applied: Option<NonZeroU64>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SegmentFile {
    first: u64,
    entries: u64,
    bytes: u64,
    sha256: String,
}

impl Manifest {
    /// The number of leaves in all ledgers, including the dropped ones.
    pub fn leaves(&self) -> u64 {
        self.all_ledgers().map(|ledger| ledger.checkpoint().size.get()).sum()
    }

    /// Reads the manifest from storage; `None` if there is none.
    pub(crate) fn load(storage: &dyn Storage) -> Result<Option<Self>, ArchiveError> {
        let Some(bytes) = storage.read(MANIFEST)? else {
            return Ok(None);
        };
        Self::parse(&bytes).map(Some).map_err(|problem| ArchiveError::file(storage.path(MANIFEST), problem))
    }

    fn parse(bytes: &[u8]) -> Result<Self, ManifestError> {
        let file: ManifestFile = serde_json::from_slice(bytes)?;
        if file.format != format_of(&file.recipients, file.is_format_1()) {
            return Err(ManifestError::Format(file.format));
        }
        if file.encode()? != bytes {
            return Err(ManifestError::NotCanonical);
        }
        if file.digest()?.to_string() != file.sha256 {
            return Err(ManifestError::Digest);
        }
        file.into_manifest()
    }

    pub(crate) fn encode(&self) -> serde_json::Result<Vec<u8>> {
        let mut file = ManifestFile {
            format: format_of(&self.recipients, self.is_format_1).to_owned(),
            cluster: self.cluster.as_str().to_owned(),
            policy: self.policy.to_string(),
            recipients: self.recipients.clone(),
            ledgers: self.ledgers.iter().map(LedgerFile::of).collect(),
            dropped: self.dropped.iter().map(LedgerFile::of).collect(),
            sha256: String::new(),
        };
        file.sha256 = file.digest()?.to_string();
        file.encode()
    }

    /// A ledger, whether or not it was dropped.
    #[must_use]
    pub fn ledger(&self, name: &LedgerName) -> Option<&ArchivedLedger> {
        [&self.ledgers, &self.dropped].into_iter().find_map(|ledgers| {
            ledgers.get(ledgers.binary_search_by_key(&order_of(name), |one| order_of(&one.name)).ok()?)
        })
    }

    /// The ledgers that the nodes hold, and then the dropped ones.
    pub fn all_ledgers(&self) -> impl Iterator<Item = &ArchivedLedger> {
        self.ledgers.iter().chain(&self.dropped)
    }
}

/// Sorts `_system` first, and the others by name.
pub(crate) fn order_of(name: &LedgerName) -> (bool, &LedgerName) {
    (!name.is_registry(), name)
}

fn format_of(recipients: &[String], is_format_1: bool) -> &'static str {
    let [plain, encrypted] = if is_format_1 { FORMAT_1 } else { [FORMAT, ENCRYPTED_FORMAT] };
    if recipients.is_empty() { plain } else { encrypted }
}

impl ManifestFile {
    fn is_format_1(&self) -> bool {
        FORMAT_1.contains(&self.format.as_str())
    }

    fn encode(&self) -> serde_json::Result<Vec<u8>> {
        let mut bytes = serde_json::to_vec_pretty(self)?;
        bytes.push(b'\n');
        Ok(bytes)
    }

    /// The digest of the manifest with an empty `sha256`.
    fn digest(&self) -> serde_json::Result<Hash> {
        Ok(sha256(&[&Self { sha256: String::new(), ..self.clone() }.encode()?]))
    }

    fn into_manifest(self) -> Result<Manifest, ManifestError> {
        let cluster = ClusterOrigin::parse(&self.cluster).map_err(ManifestError::Cluster)?;
        let policy = Policy::parse(&self.policy).map_err(ManifestError::Policy)?;
        let is_format_1 = self.is_format_1();
        let (ledgers, dropped) = (in_order(self.ledgers, &cluster)?, in_order(self.dropped, &cluster)?);
        match ledgers.first() {
            None => return Err(ManifestError::NoLedgers),
            Some(first) if !first.name.is_registry() => {
                return Err(ManifestError::Order(first.name.to_string()));
            }
            Some(_) => {}
        }
        let live: BTreeSet<_> = ledgers.iter().map(|ledger| &ledger.name).collect();
        if let Some(twice) = dropped.iter().find(|ledger| live.contains(&ledger.name)) {
            return Err(ManifestError::Order(twice.name.to_string()));
        }
        Ok(Manifest { cluster, policy, recipients: self.recipients, ledgers, dropped, is_format_1 })
    }
}

fn in_order(files: Vec<LedgerFile>, cluster: &ClusterOrigin) -> Result<Vec<ArchivedLedger>, ManifestError> {
    let mut ledgers: Vec<ArchivedLedger> = Vec::new();
    for file in files {
        let name = file.name.clone();
        let ledger =
            file.into_ledger(cluster).map_err(|problem| ManifestError::Ledger(name.clone(), problem))?;
        if ledgers.last().is_some_and(|last| order_of(&last.name) >= order_of(&ledger.name)) {
            return Err(ManifestError::Order(name));
        }
        ledgers.push(ledger);
    }
    Ok(ledgers)
}

impl LedgerFile {
    fn of(ledger: &ArchivedLedger) -> Self {
        let segments = ledger.segments.iter().map(|segment| SegmentFile {
            first: segment.first.get(),
            entries: segment.entries,
            bytes: segment.bytes,
            sha256: segment.sha256.to_string(),
        });
        let without_value =
            ledger.without_value.iter().map(|(index, position)| format!("{index}:{position}"));
        Self {
            name: ledger.name.to_string(),
            checkpoint: ledger.note.to_string(),
            edge: ledger.edge.peaks().iter().map(Hash::to_string).collect(),
            segments: segments.collect(),
            without_value: without_value.collect::<Vec<_>>().join(" "),
            erasures_applied: NonZeroU64::new(ledger.erasures_applied.get()),
        }
    }

    fn into_ledger(self, cluster: &ClusterOrigin) -> Result<ArchivedLedger, LedgerError> {
        let name = LedgerName::new(&self.name)?;
        let note = SignedNote::parse(&self.checkpoint).map_err(LedgerError::Checkpoint)?;
        let checkpoint = note.checkpoint();
        let origin = cluster.ledger(&name);
        if checkpoint.origin != origin.as_str() {
            return Err(LedgerError::Origin {
                found: checkpoint.origin.clone(),
                expected: origin.to_string(),
            });
        }
        let peaks = self.edge.iter().map(|peak| Hash::from_hex(peak)).collect::<Result<_, _>>();
        let peaks = peaks.map_err(LedgerError::EdgeHash)?;
        let edge = Frontier::from_parts(checkpoint.size, peaks).map_err(LedgerError::Edge)?;
        if edge.root() != checkpoint.root {
            return Err(LedgerError::EdgeRoot);
        }
        let mut next = TreeSize::ZERO;
        let mut segments = Vec::with_capacity(self.segments.len());
        for file in self.segments {
            let sha256 = Hash::from_hex(&file.sha256).map_err(LedgerError::SegmentHash)?;
            if file.first != next.get() || file.entries == 0 {
                return Err(LedgerError::Gap(next));
            }
            let after = next.checked_add(file.entries);
            next = after.ok_or(LedgerError::TooManyLeaves)?;
            let first = LogIndex::new(file.first);
            segments.push(Segment { first, entries: file.entries, bytes: file.bytes, sha256 });
        }
        if next != checkpoint.size {
            return Err(LedgerError::Size { segments: next, checkpoint: checkpoint.size });
        }
        let position = |text: &str| {
            let (index, position) = text.split_once(':')?;
            Some((LogIndex::new(index.parse().ok()?), position.parse().ok()?))
        };
        let without_value = self.without_value.split_whitespace().map(position).collect::<Option<_>>();
        Ok(ArchivedLedger {
            name,
            note,
            edge,
            segments,
            without_value: without_value.ok_or(LedgerError::WithoutValue)?,
            erasures_applied: LogIndex::new(self.erasures_applied.map_or(0, NonZeroU64::get)),
        })
    }
}

/// A manifest is malformed or inconsistent.
#[derive(Debug, thiserror::Error)]
enum ManifestError {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(
        "format: it is {0:?}, and this version reads {FORMAT:?}, or {ENCRYPTED_FORMAT:?} with recipients, and their format 1"
    )]
    Format(String),
    #[error("it is not what was written: its spelling is another one")]
    NotCanonical,
    #[error("it is not what was written: it does not match its sha256")]
    Digest,
    #[error("ledgers: there is none")]
    NoLedgers,
    #[error("cluster: {0}")]
    Cluster(NameError),
    #[error("policy: {0}")]
    Policy(PolicyFileError),
    #[error("ledger {0}: {1}")]
    Ledger(String, LedgerError),
    #[error("ledger {0}: _system comes first, the others by name, each once")]
    Order(String),
}

/// The description of one ledger is malformed or inconsistent.
#[derive(Debug, thiserror::Error)]
enum LedgerError {
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("checkpoint: {0}")]
    Checkpoint(NoteError),
    #[error("checkpoint: it is of {found}, not of {expected}")]
    Origin { found: String, expected: String },
    #[error("edge: {0}")]
    EdgeHash(ParseHashError),
    #[error("edge: {0}")]
    Edge(FrontierError),
    #[error("edge: it does not lead to the root of the checkpoint")]
    EdgeRoot,
    #[error("without_value: expected INDEX:POSITION, separated by spaces")]
    WithoutValue,
    #[error("segments: more leaves than a log can have")]
    TooManyLeaves,
    #[error("segments: {0}")]
    SegmentHash(ParseHashError),
    #[error("segments: the leaves from {0} on are missing")]
    Gap(TreeSize),
    #[error("segments: they end at {segments}, and the checkpoint at {checkpoint}")]
    Size { segments: TreeSize, checkpoint: TreeSize },
}
