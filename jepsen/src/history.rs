//! What clients asked, when, and what they were told.

use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
    time::Instant,
};

use quorate_core::hash::Hash;
use quorate_tests::clock::now;

/// A write of a key; `None` deletes it.
pub type Write = (String, Option<String>);

/// What a transaction requires: the newest write of a key is still the one that this client read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    pub key: String,
    pub revision: Option<u64>,
    /// What the key held then.
    pub value: Option<String>,
}

/// What is asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Call {
    /// To write these keys together, if all conditions hold. The first value names the call, so that it is found in the log.
    Commit { writes: Vec<Write>, conditions: Vec<Condition> },
    /// To read these keys together.
    Get(Vec<String>),
    /// To list all keys with this prefix.
    Scan(String),
    /// To list the newest writes of a key.
    History(String),
}

/// A key as it was read, or one of its writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    pub key: String,
    /// Log index and revision of the newest write; `None` if the key was never written.
    pub written: Option<(u64, u64)>,
    /// `None` if there is no value.
    pub value: Option<String>,
}

/// What a client was told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// It was written at this log index.
    Committed { index: u64 },
    /// This is what the ledger held when it had this size, and this root.
    Read { size: u64, root: Hash, found: Vec<Found> },
    /// Nothing was written, because the condition with this number did not hold.
    Refused { condition: usize },
    /// Nothing was done, for another reason.
    NotDone(String),
    /// It may have been done.
    Unknown(String),
    /// What no cluster of honest nodes says, whatever fails.
    Wrong(String),
}

impl Answer {
    /// Whether the cluster did what was asked.
    pub const fn is_done(&self) -> bool {
        matches!(self, Self::Committed { .. } | Self::Read { .. })
    }
}

/// A call with its answer.
#[derive(Debug, Clone)]
pub struct Operation {
    /// Who asked. Calls of one client do not overlap.
    pub client: usize,
    pub call: Call,
    pub answer: Answer,
    /// Microseconds since the run began.
    pub begun: u64,
    pub ended: u64,
}

/// A step of the schedule as it happened.
#[derive(Debug, Clone)]
pub struct Fired {
    pub kinds: Vec<String>,
    /// Each fault in words.
    pub what: Vec<String>,
    /// Microseconds since the run began.
    pub begun: u64,
    pub healed: u64,
}

/// Collects the operations of all clients.
#[derive(Debug)]
pub struct Recorder {
    start: Instant,
    operations: Mutex<Vec<Operation>>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self { start: now(), operations: Mutex::default() }
    }
}

impl Recorder {
    /// Microseconds since the run began.
    pub fn time(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Notes a call that has ended now.
    pub fn note(&self, client: usize, begun: u64, call: Call, answer: Answer) {
        let ended = self.time();
        let operation = Operation { client, call, answer, begun, ended };
        self.operations.lock().unwrap_or_else(PoisonError::into_inner).push(operation);
    }

    /// The clients whose calls were done that began after a time.
    pub fn served_since(&self, time: u64) -> BTreeSet<usize> {
        let operations = self.operations.lock().unwrap_or_else(PoisonError::into_inner);
        // They are in the order in which they ended.
        let last = operations.iter().rev().take_while(|one| one.ended > time);
        last.filter(|one| one.begun > time && one.answer.is_done()).map(|one| one.client).collect()
    }

    /// All operations in the order in which they began.
    pub fn take(&self) -> Vec<Operation> {
        let mut operations =
            std::mem::take(&mut *self.operations.lock().unwrap_or_else(PoisonError::into_inner));
        operations.sort_by_key(|operation| operation.begun);
        operations
    }
}
