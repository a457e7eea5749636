//! What consensus asks about blocks, which are opaque to it.

use quorate_core::hash::Hash;
use tower::BoxError;

use crate::store::log::{LogEntry, LogId};

/// Looks at the entries of a leader before Raft sees them: proposer's signature, chain, time (formats.md §1).
///
/// Called in the order of arrival, on an async worker: it must be quick. The same entries may come again,
/// and uncommitted ones may be replaced by those of a later leader.
pub trait BlockGuard: Send + Sync + 'static {
    /// Checks entries that follow `prev` (`None`: they start the log).
    ///
    /// # Errors
    /// The reason to refuse all of them.
    fn check(&self, prev: Option<LogId>, entries: &[LogEntry]) -> Result<Guarded, BoxError>;

    /// The same after [`Guarded::Unsettled`]: `prev` is in the log, and the committed entries up to it are applied. It must decide
    /// on the first entry.
    ///
    /// # Errors
    /// The reason to refuse all of them.
    fn check_settled(&self, prev: Option<LogId>, entries: &[LogEntry]) -> Result<Guarded, BoxError> {
        self.check(prev, entries)
    }

    /// Whether a block was refused for its date, and would be again.
    fn awaits_date(&self) -> bool;

    /// The hash of the last block up to an entry of the log, or `None` if that cannot be determined.
    fn last_block(&self, id: LogId) -> Option<Hash>;

    /// A peer claims to have committed a block that differs from this node's. The claim is not verified.
    fn suspect_fork(&self);
}

/// What the [`BlockGuard`] says of entries that it does not refuse.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guarded {
    Passed,
    /// What they follow is not known here, so they cannot be checked.
    Unlinked,
    /// The entries before this position have passed, and the one at it depends on their effects.
    Unsettled {
        position: usize,
    },
}
