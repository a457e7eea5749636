//! The rules of a log, each with the message for breaking it.

use crate::entry::EntryError;
use crate::hash::Hash;
use crate::position::{Epoch, LogIndex, Micros, Revision};

/// A leaf that breaks a rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("leaf {index}: {rule}")]
pub struct Violation {
    /// The leaf at which it shows.
    pub index: LogIndex,
    /// What is wrong there.
    pub rule: Rule,
}

/// A rule that is broken, with the values that contradict each other.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum Rule {
    #[error("op_count is {claimed}, but there are {found} operations, which cannot lead to its ops_root")]
    OpCount { claimed: u32, found: usize },
    #[error("its operations do not lead to its ops_root")]
    OpsRoot,
    #[error("operation {0}: {1}")]
    Operation(usize, EntryError),
    #[error("first_index is {claimed}, the block begins at {found}")]
    FirstIndex { claimed: LogIndex, found: LogIndex },
    #[error("tx_count is {claimed}, the block has {found} transactions")]
    TxCount { claimed: u32, found: usize },
    #[error("the time {time} of transaction {index} is not that of its block, {block}")]
    TransactionTime { index: LogIndex, time: Micros, block: Micros },
    #[error("a block without transactions adds no leaf to a ledger that is born already")]
    EmptyBlock,
    #[error("its time {time} is before that of the block before, {previous}")]
    BlockTime { time: Micros, previous: Micros },
    #[error("epoch {epoch} after {previous}")]
    Epoch { epoch: Epoch, previous: Epoch },
    #[error("not_after {not_after} is before its time {time}")]
    Expired { not_after: Micros, time: Micros },
    #[error("not_after is {0} microseconds after its time, too far")]
    TooFarAhead(u64),
    #[error("its request {request} is known until {until}, and was executed again")]
    RepeatedRequest { request: Hash, until: Micros },
    #[error("key {}: {}", .0.escape_ascii(), .1)]
    Key(Vec<u8>, KeyRule),
    #[error("the commit leaf has the state root {claimed}; the writes lead to {computed}")]
    StateRoot { claimed: Hash, computed: Hash },
}

impl Rule {
    pub(super) const fn at(self, index: LogIndex) -> Violation {
        Violation { index, rule: self }
    }
}

/// Why an operation does not continue the history of its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum KeyRule {
    #[error("it occurs twice in one transaction")]
    Repeated,
    #[error("revision {found} after {}", or_none(*previous))]
    Revision { found: Revision, previous: Option<Revision> },
    #[error("prev_index is {}, its previous write is at {}", or_none(*found), or_none(*previous))]
    PrevIndex { found: Option<LogIndex>, previous: Option<LogIndex> },
    #[error("it is deleted and was never written")]
    DeleteOfUnwritten,
    #[error("it is deleted twice")]
    DeletedTwice,
    #[error("it is erased and was never written")]
    EraseOfUnwritten,
    #[error("an erase names the place of an earlier write")]
    EraseIndex,
    #[error("it erases revision {revision} at {index}, and there is no such write")]
    EraseOfUnknown { revision: Revision, index: LogIndex },
}

fn or_none(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "none".to_owned(), |value| value.to_string())
}
