//! Why a message of another node is refused before Raft sees it.

use tower::BoxError;

use super::{envelope::EnvelopeError, replicated_state::InstallError};
use crate::store::{
    faults::StoreFault,
    log::{LogId, MissingField},
};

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

/// An entry that no honest leader of a hardened cluster has in its log. Its sender is deposed.
#[derive(Debug, thiserror::Error)]
#[error("entry {id} is not authorised: {violation}")]
pub(crate) struct Unauthorised {
    id: LogId,
    violation: BoxError,
}

impl Unauthorised {
    pub(crate) fn new(id: LogId, violation: impl Into<BoxError>) -> Self {
        Self { id, violation: violation.into() }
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
    Block(BoxError),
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
    /// The snapshot arrived intact, but failed verification.
    #[error("snapshot refused: what it holds is wrong: {0}")]
    InvalidSnapshot(String),
    /// A file of a snapshot does not have the hash that was offered.
    #[error("malformed message: {file}: the bytes do not match their hash")]
    HashMismatch { file: String },
    /// This node cannot answer because its own store failed; it stops.
    #[error("this node failed: {0}")]
    Fault(String),
    #[error("consensus has stopped")]
    Stopped,
    #[error("this node does not take part yet")]
    NotYet,
    #[error(
        "node {0} was deposed by an administrator or for an unauthorised entry; \
         `quorate member depose {0} --undo` allows it to lead again"
    )]
    Deposed(u64),
    #[error("leadership is not transferred: {0}")]
    Takeover(&'static str),
}

impl Refusal {
    pub(crate) fn code(&self) -> RefusalCode {
        match self {
            Self::InvalidSnapshot(_) => RefusalCode::InvalidSnapshot,
            Self::HashMismatch { .. } => RefusalCode::HashMismatch,
            _ => RefusalCode::Other,
        }
    }
}

/// The part of a [`Refusal`] that the caller acts on. It is sent along with the message text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalCode {
    /// The snapshot must not be offered again.
    InvalidSnapshot,
    /// The sender must hash its files again.
    HashMismatch,
    /// The caller has nothing to correct.
    Other,
}

impl RefusalCode {
    /// The name on the wire.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::InvalidSnapshot => "invalid-snapshot",
            Self::HashMismatch => "hash-mismatch",
            Self::Other => "other",
        }
    }

    /// A name that only a newer release knows is [`Self::Other`].
    pub(crate) fn from_name(name: &str) -> Self {
        [Self::InvalidSnapshot, Self::HashMismatch]
            .into_iter()
            .find(|code| code.name() == name)
            .unwrap_or(Self::Other)
    }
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
