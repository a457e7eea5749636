//! Whether this node stands for election.
//!
//! A node that an operator drained, or that is not well, leaves it to the others. But a cluster needs a leader: if
//! none is heard for much longer than an election takes, the others cannot lead either, and this node stands after all.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::time::Instant;

use crate::sync::lock;

/// Who may not lead, and until when. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Candidacy {
    drained: Arc<AtomicBool>,
    unwell: Arc<AtomicBool>,
    /// How long a leader must be missing before this node stands in any case.
    last_resort: Duration,
    /// When leadership was last transferred to this node or from it.
    transferred: Arc<Mutex<Option<Instant>>>,
}

impl Candidacy {
    pub(crate) fn new(last_resort: Duration) -> Self {
        Self { drained: Arc::default(), unwell: Arc::default(), last_resort, transferred: Arc::default() }
    }

    /// An operator drained this node, or took that back.
    pub(crate) fn set_drained(&self, drained: bool) {
        self.drained.store(drained, Ordering::Relaxed);
    }

    /// This node found that it is not well, or well again.
    pub(crate) fn set_unwell(&self, unwell: bool) {
        self.unwell.store(unwell, Ordering::Relaxed);
    }

    /// Leadership is being transferred to this node or from it.
    pub(crate) fn note_transfer(&self) {
        *lock(&self.transferred) = Some(Instant::now());
    }

    /// Time since the last such transfer; the longest there is if there was none.
    pub(crate) fn since_transfer(&self) -> Duration {
        let transferred = lock(&self.transferred);
        transferred.map_or(Duration::MAX, |at| at.elapsed())
    }

    /// Whether this node is willing to lead.
    pub(crate) fn is_willing(&self) -> bool {
        !self.drained.load(Ordering::Relaxed) && !self.unwell.load(Ordering::Relaxed)
    }

    /// Whether it stands for election after so much time without a leader.
    pub(crate) fn stands(&self, silence: Duration) -> bool {
        self.is_willing() || silence > self.last_resort
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drained_or_unwell_node_stands_only_when_nobody_else_has() {
        let (short, long) = (Duration::from_secs(1), Duration::from_secs(5));
        let candidacy = Candidacy::new(Duration::from_secs(3));
        let stands = || [short, long].map(|silence| candidacy.stands(silence));
        assert_eq!(stands(), [true, true]);
        candidacy.set_drained(true);
        assert_eq!(stands(), [false, true]);
        candidacy.set_unwell(true);
        candidacy.set_drained(false);
        assert_eq!(stands(), [false, true]);
        candidacy.set_unwell(false);
        assert_eq!(stands(), [true, true]);
    }
}
