//! What can go wrong with what is stored: faults of a store in use, and refusals to open a directory.
//!
//! A [`StoreFault`] is fatal. It says where, what is wrong, and what the operator can do. It is never turned into a
//! default value, a rejection or an "absent": the node stops and the others continue.

use std::path::{Path, PathBuf};

#[derive(Debug, Clone, thiserror::Error)]
#[error("{place}: {problem}; {}", .kind.advice())]
pub struct StoreFault {
    kind: FaultKind,
    place: String,
    problem: String,
}

/// Kinds of fault, by what the operator does about them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultKind {
    /// The operating system refused: the disk is full, read-only, or failing.
    Io,
    /// What is stored is not what was written, or contradicts itself.
    Damaged,
    /// The same blocks gave another result here than they should have.
    Diverged,
    /// A newer version wrote it.
    Newer,
}

impl FaultKind {
    fn advice(self) -> &'static str {
        match self {
            Self::Io => "check the disk, its free space and permissions, then start the node again",
            Self::Damaged => "what this node stored is damaged: replace it by a new node under a new id",
            Self::Diverged => {
                "this node's state contradicts the replicated log: keep its files for examination and replace it \
                 by a new node under a new id"
            }
            Self::Newer => {
                "a newer version of this program wrote it, and this one would continue differently: upgrade this node, and start \
                 the newer version on the same data directory"
            }
        }
    }
}

impl StoreFault {
    /// The disk or the operating system failed. In all constructors `place` is a path, or a table and key.
    pub fn io(place: impl Into<String>, problem: impl std::fmt::Display) -> Self {
        Self { kind: FaultKind::Io, place: place.into(), problem: problem.to_string() }
    }

    pub fn file(path: &Path, doing: &str, error: &std::io::Error) -> Self {
        Self::io(path.display().to_string(), format!("{doing} failed: {error}"))
    }

    pub fn damaged(place: impl Into<String>, problem: impl std::fmt::Display) -> Self {
        Self { kind: FaultKind::Damaged, place: place.into(), problem: problem.to_string() }
    }

    /// Damage, where it is known what should be there.
    pub fn mismatch(
        place: impl Into<String>,
        expected: impl std::fmt::Display,
        found: impl std::fmt::Display,
    ) -> Self {
        Self::damaged(place, format!("expected {expected}, found {found}"))
    }

    /// What this node computed contradicts the log.
    pub fn diverged(
        place: impl Into<String>,
        expected: impl std::fmt::Display,
        found: impl std::fmt::Display,
    ) -> Self {
        Self {
            kind: FaultKind::Diverged,
            place: place.into(),
            problem: format!("expected {expected}, found {found}"),
        }
    }

    pub fn newer(place: impl Into<String>, problem: impl std::fmt::Display) -> Self {
        Self { kind: FaultKind::Newer, place: place.into(), problem: problem.to_string() }
    }

    pub fn rocksdb(place: impl Into<String>, error: &rocksdb::Error) -> Self {
        let kind = match error.kind() {
            rocksdb::ErrorKind::Corruption | rocksdb::ErrorKind::NotFound => FaultKind::Damaged,
            _ if lacks_file(error) => FaultKind::Damaged,
            _ => FaultKind::Io,
        };
        Self { kind, place: place.into(), problem: error.to_string() }
    }

    /// The same fault with the path `to` in place of `from`: for what was found through hard links to the files in `to`.
    pub(crate) fn at(mut self, from: &str, to: &str) -> Self {
        self.place = self.place.replace(from, to);
        self.problem = self.problem.replace(from, to);
        self
    }

    pub fn kind(&self) -> FaultKind {
        self.kind
    }

    /// Whether what is stored is permanently wrong, as opposed to a disk that fails or is full now.
    pub fn is_damage(&self) -> bool {
        matches!(self.kind, FaultKind::Damaged | FaultKind::Diverged)
    }
}

/// Whether a file of a database is gone. Another start does not bring it back.
pub(crate) fn lacks_file(error: &rocksdb::Error) -> bool {
    let text = error.to_string();
    ["No such file or directory", "does not exist"].iter().any(|words| text.contains(words))
}

/// Why a directory is not opened. Nothing in it was changed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum OpenError {
    #[error("{} is the data directory of node {found}, and this is node {expected}: correct node.id or node.data_dir", .path.display())]
    OtherNode { path: PathBuf, expected: u64, found: u64 },
    #[error("{} belongs to cluster {found}, and this node's cluster file says {expected}: correct node.cluster_file or node.data_dir", .path.display())]
    OtherCluster { path: PathBuf, expected: String, found: String },
    #[error("{} was written in format {found}, and this version reads up to {known}: run the newer version", .path.display())]
    NewerFormat { path: PathBuf, known: u32, found: u32 },
    /// A version before the first release wrote it.
    #[error(
        "{} was written in format {found}, which no released version has; this one reads format {known}: keep the directory, \
         and give node.data_dir an empty one in a new cluster",
        .path.display()
    )]
    OlderFormat { path: PathBuf, known: u32, found: u32 },
    #[error("{} is not empty and was not written by Quorate ({found} is in it): choose another node.data_dir", .path.display())]
    NotQuorate { path: PathBuf, found: String },
    #[error("{} is in use by another process ({problem}): stop that one first", .path.display())]
    InUse { path: PathBuf, problem: String },
    /// It is damaged, or the disk failed.
    #[error(transparent)]
    Fault(#[from] StoreFault),
}

impl OpenError {
    /// Whether what is stored is permanently wrong. Otherwise the directory is another node's, or cannot be used now.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Fault(fault) if fault.is_damage())
    }
}
