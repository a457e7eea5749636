//! What can be wrong with a log store. Each of these stops the node; none of them becomes an answer.

use std::{io, path::PathBuf};

use super::types::{LogId, Vote, show};
use crate::faults::lacks_file;

/// Why a log store cannot be used, or can no longer be trusted.
///
/// Those down to [`LogFault::FloorUnreadable`] are found by `open`, before consensus starts. A node with such a store must not
/// take part at all: even without calling elections it would still grant votes. It is replaced by a new node under a new id.
#[derive(Debug, thiserror::Error)]
pub enum LogFault {
    /// The log ends before an entry that was acknowledged as durable.
    #[error(
        "the log ends at {found} but this node acknowledged entries up to {promised} (term/index): acknowledged entries \
         were lost, so this node must not take part again; replace it under a new node id",
        found = show(*found)
    )]
    ShorterThanPromised { promised: LogId, found: Option<LogId> },
    /// The log holds another entry where an acknowledged one was.
    #[error(
        "the log holds {found} where this node acknowledged {promised} (term/index): the log was replaced or damaged; \
         replace this node under a new node id"
    )]
    OtherThanPromised { promised: LogId, found: LogId },
    /// The stored vote is older than the one that was promised.
    #[error(
        "the stored vote is {found} but this node promised {promised}: it could vote twice; replace it under a new node id",
        found = found.map_or_else(|| "absent".to_owned(), |v| v.to_string())
    )]
    VoteForgotten { promised: Vote, found: Option<Vote> },
    /// Durable records (what the signer must not forget) were lost.
    #[error(
        "durable records were lost: write {promised} was acknowledged, the store knows {found} writes; this node could \
         sign two roots for one size; replace it under a new node id and key"
    )]
    RecordsForgotten { promised: u64, found: u64 },
    #[error(
        "the durable records do not match their digest (write {sequence}): a record is missing or damaged"
    )]
    RecordsDamaged { sequence: u64 },
    /// More of the floor is broken than a crash can break.
    #[error(
        "{path}: no copy of the floor is readable that is known to be the newest, so what this node promised is unknown; replace it under a new node id",
        path = path.display()
    )]
    FloorUnreadable { path: PathBuf },
    #[error("{path}: there is no log store here; was the data directory moved, or the node never initialised?", path = path.display())]
    Missing { path: PathBuf },
    #[error("{path}: there is a log store here already; it is never overwritten", path = path.display())]
    Exists { path: PathBuf },
    #[error("{path}: the identity file is damaged or missing while a log exists", path = path.display())]
    IdentityUnreadable { path: PathBuf },
    #[error("{} belongs to cluster {found}, and this node's cluster file says {expected}: correct node.cluster_file or node.data_dir", .path.display())]
    OtherCluster { path: PathBuf, expected: String, found: String },
    #[error("{} is of the data directory of node {found}, and this is node {expected}: correct node.id or node.data_dir", .path.display())]
    OtherNode { path: PathBuf, expected: u64, found: u64 },
    #[error("{} was written in format {found}, and this version reads up to {known}: run the newer version", .path.display())]
    NewerFormat { path: PathBuf, known: u32, found: u32 },
    #[error("the log has a gap: index {expected} is missing, the next entry is at index {found}")]
    Gap { expected: u64, found: u64 },
    /// Terms decrease along the log, which no leader can have written.
    #[error("the log is out of order: {later} comes after {earlier} (term/index)")]
    TermFalls { earlier: LogId, later: LogId },
    #[error("the commit marker is {committed} but the log ends at {last} (term/index)", last = show(*last))]
    CommittedBeyondLog { committed: LogId, last: Option<LogId> },
    #[error("{row}: the stored bytes do not match their checksum")]
    Checksum { row: String },
    /// What is stored matches its checksum but does not decode.
    #[error("{row}: cannot be decoded: {why}")]
    Undecodable { row: String, why: String },
    /// A caller broke a rule of the log.
    #[error("refused: {0}")]
    Refused(String),
    /// Something is lost, and this is where the segments break off.
    #[error("{lost}; nothing can be read from {place} on")]
    BreaksOff { lost: Box<LogFault>, place: String },
    #[error("{path} is missing: put it back, or replace this node under a new node id", path = path.display())]
    FileMissing { path: PathBuf },
    #[error("{path}: another process has this log open; stop it first", path = path.display())]
    InUse { path: PathBuf },
    /// Of a store in format 1.
    #[error("log database: {0}")]
    Database(#[from] rocksdb::Error),
    #[error("{path}: {source}", path = path.display())]
    Io { path: PathBuf, source: io::Error },
}

impl LogFault {
    /// Whether what is stored is permanently wrong. Otherwise the directory is another node's, or cannot be used now.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::ShorterThanPromised { .. }
            | Self::OtherThanPromised { .. }
            | Self::VoteForgotten { .. }
            | Self::RecordsForgotten { .. }
            | Self::RecordsDamaged { .. }
            | Self::FloorUnreadable { .. }
            | Self::IdentityUnreadable { .. }
            | Self::Gap { .. }
            | Self::TermFalls { .. }
            | Self::CommittedBeyondLog { .. }
            | Self::Checksum { .. }
            | Self::BreaksOff { .. }
            | Self::FileMissing { .. }
            | Self::Undecodable { .. } => true,
            // Others are I/O errors, such as a lock that another process holds, or a failing disk.
            Self::Database(error) => {
                matches!(error.kind(), rocksdb::ErrorKind::Corruption | rocksdb::ErrorKind::InvalidArgument)
                    || lacks_file(error)
            }
            Self::Missing { .. }
            | Self::Exists { .. }
            | Self::OtherCluster { .. }
            | Self::OtherNode { .. }
            | Self::NewerFormat { .. }
            | Self::Refused(_)
            | Self::InUse { .. }
            | Self::Io { .. } => false,
        }
    }

    /// Whether the disk or the operating system refused something.
    pub fn is_of_the_disk(&self) -> bool {
        matches!(self, Self::Io { .. } | Self::Database(_)) && !self.is_damage()
    }

    pub(crate) fn io(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        move |source| LogFault::Io { path: path.into(), source }
    }

    /// Like [`LogFault::io`], for a file that has to be there.
    pub(super) fn of_needed(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        move |source| match source.kind() {
            io::ErrorKind::NotFound => LogFault::FileMissing { path: path.into() },
            _ => LogFault::Io { path: path.into(), source },
        }
    }

    pub(crate) fn undecodable(row: &str, why: impl ToString) -> Self {
        LogFault::Undecodable { row: row.to_owned(), why: why.to_string() }
    }
}

impl From<LogFault> for io::Error {
    fn from(fault: LogFault) -> Self {
        io::Error::other(fault)
    }
}
