//! Why a node did not start, or ended.

use quorate_config::WitnessError;

use super::{directories::DirectoryRecordError, empty_directory::EmptyDirectoryError, open::OpenError};
use crate::{
    consensus::{MembershipError, StartError},
    membership::known_peers::removal_notice,
    signer::SigningFault,
    store::faults::StoreFault,
    tls::ListenError,
};

/// Why a node did not start, or ended.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The configuration, keys or files cannot be used.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A port cannot be used.
    #[error(transparent)]
    Listen(#[from] ListenError),
    /// Consensus did not start.
    #[error(transparent)]
    Consensus(#[from] StartError),
    /// This node must not take part.
    #[error(transparent)]
    EmptyDirectory(#[from] EmptyDirectoryError),
    #[error("{}", removal_notice(*.0))]
    Removed(u64),
    /// The records of data directories cannot be read or written.
    #[error(transparent)]
    DirectoryRecord(#[from] DirectoryRecordError),
    /// What this node signed contradicts what it stored.
    #[error("{0}")]
    Signer(SigningFault),
    #[error("the cluster could not be initialised: {0}")]
    Initialize(MembershipError),
    #[error("configuration: {0}")]
    Witness(#[from] WitnessError),
    /// The state could not be flushed at the end; it is rebuilt at the next start.
    #[error(transparent)]
    Store(#[from] StoreFault),
}

impl RunError {
    /// Whether the cluster file cannot be used. It is part of the configuration, so a restart cannot help.
    #[must_use]
    pub const fn is_configuration(&self) -> bool {
        matches!(self, Self::Open(OpenError::Cluster(_)))
    }

    /// Whether this node's files are permanently damaged, so that a restart cannot help.
    pub(super) fn is_damage(&self) -> bool {
        match self {
            Self::Open(OpenError::Log(fault)) => fault.is_damage(),
            Self::Open(OpenError::State(error)) => error.is_damage(),
            Self::Open(OpenError::Incomplete { .. }) | Self::Signer(_) => true,
            Self::EmptyDirectory(EmptyDirectoryError::Lost { .. }) | Self::Removed(_) => true,
            Self::DirectoryRecord(error)
            | Self::EmptyDirectory(EmptyDirectoryError::DirectoryRecord(error)) => match error {
                DirectoryRecordError::Damaged(_) => true,
                DirectoryRecordError::Random(_) => false,
            },
            Self::Consensus(StartError::Log(fault)) => fault.is_damage(),
            Self::Consensus(StartError::Store(fault)) => fault.is_damage(),
            Self::Consensus(StartError::Recovery(failure)) => !failure.is_passing(),
            Self::Open(_)
            | Self::Consensus(StartError::Settings(_))
            | Self::Listen(_)
            | Self::Witness(_)
            | Self::Initialize(_)
            | Self::Store(_) => false,
        }
    }
}
