//! Why an operator's change, or a new node, is refused.

use std::sync::Arc;

use quorate_core::{
    name::LedgerName,
    position::{NodeId, TreeSize},
    system::{change::ChangeError, dropped::DroppedLedger, hardening::HardeningError},
};

use crate::{
    consensus::ReadError,
    sequencer::{SubmitError, system_records::RandomError},
    store::faults::StoreFault,
};

/// Nothing was changed, unless the outcome is unknown.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    #[error(transparent)]
    Change(#[from] ChangeError),
    #[error("{0}")]
    State(String),
    #[error(
        "another change of the members is under way ({0}): wait until it is done (`quorate member list`), then ask again"
    )]
    UnderWay(String),
    /// It would vote without knowing what it votes on.
    #[error("node {node} has not caught up: {why}; `quorate member add {node}` waits for it")]
    Behind {
        node: NodeId,
        /// How far it is behind.
        why: String,
    },
    #[error(
        "this would lose the quorum: {0}; start the silent nodes first, or replace them (`quorate member replace`)"
    )]
    Quorum(String),
    #[error("ledger {0} does not exist: `quorate ledger list` shows the ledgers")]
    UnknownLedger(LedgerName),
    /// The cluster could not work without it.
    #[error("ledger {0} is the cluster's own and cannot be frozen: freeze the ledgers that clients write to")]
    NotFreezable(LedgerName),
    #[error("the reason has {bytes} bytes, but only {most} are allowed: shorten it")]
    ReasonTooLong { bytes: usize, most: usize },
    #[error("{0}; a drop is final")]
    Dropped(Arc<DroppedLedger>),
    #[error("ledger {0} is not frozen, so it cannot be dropped: freeze it and archive it first")]
    NotFrozen(LedgerName),
    #[error(
        "ledger {ledger}, which has size {size}, is not what the archive of size {archived} holds, so it was not dropped: \
         archive it again"
    )]
    OtherArchive { ledger: LedgerName, size: TreeSize, archived: TreeSize },
    /// The rules of `_system` forbid it.
    #[error("{0}")]
    Rules(String),
    #[error(transparent)]
    Hardening(#[from] HardeningError),
    /// It could not be sequenced.
    #[error(transparent)]
    Submit(#[from] SubmitError),
    /// This node does not know whether it is up to date.
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("{0}")]
    Timeout(String),
    #[error(transparent)]
    Store(#[from] StoreFault),
    #[error("{0}")]
    System(String),
}

impl From<RandomError> for Refusal {
    fn from(error: RandomError) -> Self {
        Self::System(error.to_string())
    }
}
