//! What clients asked, when, and what they were told.

use std::{
    collections::BTreeSet,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};

use quorate_core::hash::Hash;
use quorate_tests::clock::now;
use tokio::sync::watch;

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
    /// The client did not believe an answer while a node lied. It may have been done.
    Caught(String),
    /// What no cluster of honest nodes says, whatever fails.
    Wrong(String),
}

impl Answer {
    /// Whether the cluster did what was asked.
    pub const fn is_done(&self) -> bool {
        matches!(self, Self::Committed { .. } | Self::Read { .. })
    }

    /// What is known of a call that a liar may have answered: only what is proven.
    #[must_use]
    pub fn perhaps_from_a_liar(self) -> Self {
        match self {
            Self::NotDone(why) => Self::Unknown(why),
            Self::Wrong(what) => Self::Caught(what),
            answer => answer,
        }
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
    /// Until when a node lied.
    lied_until: AtomicU64,
    /// Whether clients have to hold back their calls.
    idle: watch::Sender<bool>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self {
            start: now(),
            operations: Mutex::default(),
            lied_until: AtomicU64::new(0),
            idle: watch::Sender::new(false),
        }
    }
}

impl Recorder {
    /// Microseconds since the run began.
    pub fn time(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Notes that a node is about to lie, or that it lies no more.
    pub fn note_liar(&self, lies: bool) {
        self.lied_until.store(if lies { u64::MAX } else { self.time() }, Ordering::SeqCst);
    }

    /// Whether a call that began at this time may have met a liar.
    pub fn was_lied_since(&self, time: u64) -> bool {
        self.lied_until.load(Ordering::SeqCst) > time
    }

    /// Starts or ends an idle period.
    pub fn set_idle(&self, is_idle: bool) {
        self.idle.send_replace(is_idle);
    }

    /// Waits for the end of an idle period, if there is one.
    pub async fn wait_while_idle(&self) {
        self.idle.subscribe().wait_for(|is_idle| !is_idle).await.ok();
    }

    /// Notes a call that has ended now.
    pub fn note(&self, client: usize, begun: u64, call: Call, answer: Answer) {
        let ended = self.time();
        let answer = if self.was_lied_since(begun) { answer.perhaps_from_a_liar() } else { answer };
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

    /// Whether a client has refused a lie since a time.
    pub fn has_caught_since(&self, time: u64) -> bool {
        let operations = self.operations.lock().unwrap_or_else(PoisonError::into_inner);
        let mut last = operations.iter().rev().take_while(|one| one.ended > time);
        last.any(|one| matches!(one.answer, Answer::Caught(_)))
    }

    /// All operations in the order in which they began.
    pub fn take(&self) -> Vec<Operation> {
        let mut operations =
            std::mem::take(&mut *self.operations.lock().unwrap_or_else(PoisonError::into_inner));
        operations.sort_by_key(|operation| operation.begun);
        operations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distrust_is_excused_only_while_a_node_lies() {
        let recorder = Recorder::default();
        let distrust = |begun| recorder.note(0, begun, Call::Get(Vec::new()), Answer::Wrong(String::new()));
        distrust(0);
        recorder.note_liar(true);
        distrust(recorder.time());
        recorder.note_liar(false);
        distrust(recorder.time());
        let is_caught = recorder.take().into_iter().map(|one| matches!(one.answer, Answer::Caught(_)));
        assert_eq!(is_caught.collect::<Vec<_>>(), [false, true, false]);
    }
}
