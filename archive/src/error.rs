//! Why an archive is not read or not written.

use std::{io, path::PathBuf};

use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::{name::LedgerName, policy::PolicyError, position::LogIndex, position::TreeSize};

/// An archive was refused, or a disk failed. A refusal changes nothing.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    #[error("{}: cannot {action}: {source}", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    /// The place holds no part of what was to be read.
    #[error("there is no {what} in {}: {why}", path.display())]
    Absent { what: &'static str, path: PathBuf, why: &'static str },
    /// A file is not what was written, is missing, or does not belong here.
    #[error("{}: {problem}", path.display())]
    File { path: PathBuf, problem: String },
    /// What a file says about a leaf is not true.
    #[error("{}: ledger {ledger}, leaf {index}: {problem}", path.display())]
    Entry { path: PathBuf, ledger: LedgerName, index: LogIndex, problem: String },
    /// Something is wrong with a ledger as a whole.
    #[error("{}: ledger {ledger}: {problem}", path.display())]
    Ledger { path: PathBuf, ledger: LedgerName, problem: String },
    /// The backup is undamaged, but cannot bring back all ledgers, or keeps erased values.
    #[error("{} is incomplete: {}", path.display(), gaps.iter().map(Gap::to_string).collect::<Vec<_>>().join("; "))]
    Incomplete { path: PathBuf, gaps: Vec<Gap> },
    #[error("{}: the checkpoint of ledger {ledger}: {source}", path.display())]
    Policy { path: PathBuf, ledger: LedgerName, source: PolicyError },
    #[error(
        "{} is not an archive: it holds {found} but no manifest; give an empty directory, or one that holds a backup",
        path.display()
    )]
    NotAnArchive { path: PathBuf, found: String },
    #[error(
        "{} holds a backup of the cluster {archived}, but this is {cluster}: use another directory for each cluster",
        path.display()
    )]
    OtherCluster { path: PathBuf, archived: String, cluster: String },
    #[error(
        "ledger {ledger}: the leaves do not lead to the certified root {expected} at size {size}, but to {found}: the \
         archive holds another history; keep both, and find out which one is true"
    )]
    OtherHistory {
        ledger: LedgerName,
        size: TreeSize,
        expected: quorate_core::hash::Hash,
        found: quorate_core::hash::Hash,
    },
    #[error(
        "ledger {ledger}: the archive has {archived} leaves, but the certified checkpoint is of size {size}: the replica \
         is behind, or the cluster lost leaves; ask another replica"
    )]
    Behind { ledger: LedgerName, archived: TreeSize, size: TreeSize },
    #[error(
        "{} is encrypted, and {}",
        path.display(),
        if *has_identity { "none of the given identities is one of its recipients" } else { "no identity was given" }
    )]
    Encrypted { path: PathBuf, has_identity: bool },
    /// The recipients of a run differ from those of the archive, which has none if it is not encrypted.
    #[error(
        "{} holds a backup that is {}, and this run would write it differently",
        path.display(),
        if archived.is_empty() { "not encrypted".to_owned() } else { format!("encrypted to {}", archived.join(", ")) }
    )]
    OtherRecipients { path: PathBuf, archived: Vec<String> },
    #[error("{}: another process is writing this archive: wait until it has finished{hint}", path.display())]
    Busy {
        path: PathBuf,
        /// Which process it is, and what to do if it was killed; may be empty.
        hint: String,
    },
}

impl ArchiveError {
    /// For `map_err` after an operation on a file.
    pub fn io(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { action, path, source }
    }

    /// A file that is wrong.
    pub fn file(path: impl Into<PathBuf>, problem: impl std::fmt::Display) -> Self {
        Self::File { path: path.into(), problem: problem.to_string() }
    }

    /// A place without any part of a backup or an export. `is_empty` says whether it holds nothing else either.
    pub(crate) fn absent(what: &'static str, path: impl Into<PathBuf>, is_empty: bool) -> Self {
        let why = if is_empty { "it is empty or does not exist" } else { "it holds only other files" };
        Self::Absent { what, path: path.into(), why }
    }

    /// Whether the archive itself is wrong, and not the disk, the directory or the moment.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        !matches!(
            self,
            Self::Io { .. }
                | Self::Absent { .. }
                | Self::Busy { .. }
                | Self::NotAnArchive { .. }
                | Self::Encrypted { .. }
                | Self::OtherRecipients { .. }
        )
    }
}

impl Diagnose for ArchiveError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Io { .. } => Kind::File.diagnosis(),
            Self::Absent { .. } => Kind::File.advise("check the path, and that its file system is mounted"),
            Self::Busy { .. } | Self::Behind { .. } => Kind::Failed.diagnosis(),
            Self::NotAnArchive { .. } | Self::OtherCluster { .. } => Kind::Invalid.diagnosis(),
            Self::Encrypted { .. } => {
                Kind::Invalid.advise("give --identity FILE, with the secret key of one of its recipients")
            }
            Self::OtherRecipients { .. } => Kind::Invalid.advise(
                "give the same --recipient options in every run; to change them, start a new backup in an empty place",
            ),
            Self::Policy { .. } => Kind::Unverified.advise(
                "a backup needs the policy of its own cluster; `quorate policy show` shows whose signatures yours requires",
            ),
            Self::File { .. }
            | Self::Entry { .. }
            | Self::Ledger { .. }
            | Self::Incomplete { .. }
            | Self::OtherHistory { .. } => Kind::Unverified.advise(
                "do not restore this backup or add to it: use another copy, and keep this one for examination",
            ),
        }
    }
}

/// A way in which a backup that is undamaged falls short.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Gap {
    /// It has only `held` of the `size` leaves of a dropped ledger.
    Lacks { ledger: LedgerName, held: TreeSize, size: TreeSize },
    /// It still has this many values that the ledger's trail has erased.
    KeepsErased { ledger: LedgerName, values: u64 },
}

impl std::fmt::Display for Gap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Lacks { ledger, held: TreeSize::ZERO, .. } => {
                write!(f, "it lacks the dropped ledger {ledger}")
            }
            Self::Lacks { ledger, held, size } => {
                write!(f, "it has only {held} of the {size} leaves of the dropped ledger {ledger}")
            }
            Self::KeepsErased { ledger, values } => {
                write!(f, "it keeps erased values of ledger {ledger}: {values}")
            }
        }
    }
}
