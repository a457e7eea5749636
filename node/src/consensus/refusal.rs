//! Why a message of another node is refused before Raft sees it.

use crate::store::{
    faults::StoreFault,
    log::{LogId, MissingField},
};

use super::{envelope::EnvelopeError, replicated_state::InstallError};

/// A message that no correct peer sends.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed message: {0}")]
pub struct Malformed(pub String);

impl From<MissingField> for Malformed {
    fn from(missing: MissingField) -> Self {
        Malformed(missing.to_string())
    }
}

impl From<String> for Malformed {
    fn from(why: String) -> Self {
        Malformed(why)
    }
}

/// A field that must be there.
pub(crate) fn need<T>(field: Option<T>, name: &'static str) -> Result<T, Malformed> {
    field.ok_or_else(|| MissingField(name).into())
}

pub(crate) fn ensure(condition: bool, why: impl FnOnce() -> String) -> Result<(), Malformed> {
    if condition { Ok(()) } else { Err(Malformed(why())) }
}

/// Why a message of a peer is refused. The peer gets an error; Raft never learns of the message.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// It is not for this node, or not from who it says.
    #[error(transparent)]
    Envelope(#[from] EnvelopeError),
    /// No correct peer sends it.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error("entries refused: {0}")]
    Block(String),
    /// It contradicts what is committed here: one of the two nodes is wrong or lies.
    #[error("the leader has {theirs} (term/index) where {ours} is committed here")]
    Contradiction {
        /// The committed entry.
        ours: LogId,
        /// The leader's.
        theirs: LogId,
    },
    #[error("snapshot refused: {0}")]
    Snapshot(String),
    /// This node cannot answer because its own store failed; it stops.
    #[error("this node failed: {0}")]
    Fault(String),
    #[error("consensus has stopped")]
    Stopped,
    #[error("this node does not take part yet")]
    NotYet,
}

impl From<InstallError> for Refusal {
    fn from(error: InstallError) -> Self {
        match error {
            InstallError::Refused(why) => Refusal::Snapshot(why),
            InstallError::Fault(fault) => fault.into(),
        }
    }
}

impl From<StoreFault> for Refusal {
    fn from(fault: StoreFault) -> Self {
        Refusal::Fault(fault.to_string())
    }
}
