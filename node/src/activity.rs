//! What a node does besides serving: snapshot transfers, scrubbing, the certificates in use, witnesses, and
//! peers that it refuses. Shown in the status and the metrics.
//!
//! Each worker keeps its own part up to date; readers get a copy.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use quorate_core::{
    name::LedgerName,
    position::{Micros, NodeId, TreeSize},
};
use quorate_net::tls::CertificateEnds;

use crate::{clock::Clock, sync::lock};

/// Interval between two log lines about one transfer.
const TELL_EVERY: Duration = Duration::from_secs(10);

/// The direction of a snapshot transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    Sent,
    Received,
}

impl Direction {
    /// Its name in the metrics and the status.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sent => "sent",
            Self::Received => "received",
        }
    }
}

/// A snapshot transfer in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transfer {
    pub direction: Direction,
    pub peer: u64,
    /// Bytes that the receiver has.
    pub done: u64,
    pub total: u64,
    /// Everything was received and is being verified.
    pub checking: bool,
}

/// All snapshot transfers in progress. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Transfers(Arc<Mutex<BTreeMap<(Direction, u64), Transfer>>>);

impl Transfers {
    /// Registers a new transfer, of which the receiver has `done` bytes already. It ends when the returned
    /// value is dropped.
    #[must_use]
    pub fn begin(&self, direction: Direction, peer: u64, done: u64, total: u64) -> Moving {
        let transfer = Transfer { direction, peer, done, total, checking: false };
        lock(&self.0).insert((direction, peer), transfer);
        let clock = Clock::system();
        let told = Arc::new(Mutex::new(clock.monotonic()));
        Moving(Arc::new(Moved { all: self.clone(), direction, peer, clock, told }))
    }

    #[must_use]
    pub fn now(&self) -> Vec<Transfer> {
        lock(&self.0).values().copied().collect()
    }
}

/// A transfer in progress, until the last clone of this is dropped.
#[derive(Debug, Clone)]
pub struct Moving(Arc<Moved>);

#[derive(Debug)]
struct Moved {
    all: Transfers,
    direction: Direction,
    peer: u64,
    clock: Clock,
    told: Arc<Mutex<Duration>>,
}

impl Moving {
    /// Counts further bytes that the receiver has.
    pub fn moved(&self, bytes: u64) {
        let Moved { all, direction, peer, clock, told } = &*self.0;
        let mut transfers = lock(&all.0);
        let Some(transfer) = transfers.get_mut(&(*direction, *peer)) else { return };
        transfer.done = transfer.done.saturating_add(bytes);
        let Transfer { done, total, .. } = *transfer;
        drop(transfers);
        let (now, mut told) = (clock.monotonic(), lock(told));
        if now.saturating_sub(*told) >= TELL_EVERY {
            *told = now;
            tracing::info!(direction = direction.name(), peer, done, total, "transferring a snapshot");
        }
    }

    /// Everything was received and is now being verified.
    pub fn checking(&self) {
        let moved = &*self.0;
        if let Some(transfer) = lock(&moved.all.0).get_mut(&(moved.direction, moved.peer)) {
            transfer.checking = true;
        }
    }
}

impl Drop for Moved {
    fn drop(&mut self) {
        lock(&self.all.0).remove(&(self.direction, self.peer));
    }
}

/// The state of the scrubber.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ScrubState {
    /// Whether a pass is running.
    pub running: bool,
    /// Bytes read by the current pass, or else by the last one.
    pub read: u64,
    /// When the last complete pass ended; `None` if there was none or it is unknown.
    pub passed_at: Option<Micros>,
}

/// What the scrubber is doing. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Scrubbing(Arc<Mutex<ScrubState>>);

impl Scrubbing {
    #[must_use]
    pub fn now(&self) -> ScrubState {
        *lock(&self.0)
    }

    pub fn change(&self, change: impl FnOnce(&mut ScrubState)) {
        change(&mut lock(&self.0));
    }
}

/// What the removal of erased values waits for. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Erasing(Arc<Mutex<String>>);

impl Erasing {
    /// Empty if it waits for nothing.
    #[must_use]
    pub fn now(&self) -> String {
        lock(&self.0).clone()
    }

    pub fn waits_for(&self, what: &str) {
        what.clone_into(&mut lock(&self.0));
    }
}

/// The peers that this node refuses to talk to. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct RefusedPeers(Arc<Mutex<BTreeMap<NodeId, Refusal>>>);

#[derive(Debug)]
struct Refusal {
    why: String,
    /// It is not called before this time (monotonic).
    rests_until: Duration,
}

impl RefusedPeers {
    /// Each refused peer, and why.
    #[must_use]
    pub fn now(&self) -> Vec<(NodeId, String)> {
        lock(&self.0).iter().map(|(node, refusal)| (*node, refusal.why.clone())).collect()
    }

    /// The reasons as text, for health checks; `None` if no peer is refused.
    #[must_use]
    pub fn in_words(&self) -> Option<String> {
        lock(&self.0)
            .values()
            .map(|refusal| refusal.why.clone())
            .reduce(|one, other| format!("{one}; {other}"))
    }

    /// Records that `node` is refused; `true` if it was not refused before for this reason.
    pub fn note(&self, node: NodeId, why: &str, rests_until: Duration) -> bool {
        let known = lock(&self.0).insert(node, Refusal { why: why.to_owned(), rests_until });
        known.is_none_or(|known| known.why != why)
    }

    /// Records that `node` is no longer refused; `true` if it was.
    pub fn forget(&self, node: NodeId) -> bool {
        lock(&self.0).remove(&node).is_some()
    }

    /// Why `node` must not be called now. `None` if it may be: then only this caller may call it until
    /// `next`.
    #[must_use]
    pub fn resting(&self, node: NodeId, now: Duration, next: Duration) -> Option<String> {
        let mut all = lock(&self.0);
        let refusal = all.get_mut(&node)?;
        if now < refusal.rests_until {
            return Some(refusal.why.clone());
        }
        refusal.rests_until = next;
        None
    }
}

/// All background activity of a node. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Activity {
    pub transfers: Transfers,
    pub scrub: Scrubbing,
    pub erasing: Erasing,
    pub certificates: CertificateEnds,
    pub witnesses: WitnessStatuses,
    pub refused: RefusedPeers,
}

/// What a witness has cosigned of a ledger.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WitnessStatus {
    /// Largest size that it cosigned, as far as this node knows; zero: none.
    pub size: TreeSize,
    /// When it signed that, seconds since the Unix epoch.
    pub time_s: u64,
    /// Checkpoints that this node sent it.
    pub submitted: u64,
    /// How many of these it cosigned.
    pub accepted: u64,
    /// Why it did not cosign the last one; `None`: it did.
    pub problem: Option<String>,
}

/// The status of each outside witness, by the name of its key, and ledger. Nothing is decided by it. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct WitnessStatuses(Arc<Mutex<BTreeMap<(String, LedgerName), WitnessStatus>>>);

impl WitnessStatuses {
    /// A copy of the present state.
    #[must_use]
    pub fn now(&self) -> BTreeMap<(String, LedgerName), WitnessStatus> {
        lock(&self.0).clone()
    }

    pub(crate) fn change(&self, witness: &str, ledger: &LedgerName, change: impl FnOnce(&mut WitnessStatus)) {
        let mut all = lock(&self.0);
        change(all.entry((witness.to_owned(), ledger.clone())).or_default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_is_shown_until_it_ends() {
        let transfers = Transfers::default();
        let moving = transfers.begin(Direction::Received, 3, 10, 100);
        moving.moved(20);
        moving.checking();
        let expected =
            Transfer { direction: Direction::Received, peer: 3, done: 30, total: 100, checking: true };
        assert_eq!(transfers.now(), [expected]);
        let other = moving.clone();
        drop(moving);
        assert_eq!(transfers.now().len(), 1);
        drop(other);
        assert!(transfers.now().is_empty());
    }

    #[test]
    fn a_refused_peer_is_called_once_in_each_rest() {
        let (refused, node, seconds) = (RefusedPeers::default(), NodeId::new(2), Duration::from_secs);
        assert_eq!(refused.resting(node, seconds(1), seconds(6)), None);
        assert!(refused.note(node, "old", seconds(6)));
        assert!(!refused.note(node, "old", seconds(6)));
        assert_eq!(refused.resting(node, seconds(5), seconds(10)).as_deref(), Some("old"));
        assert_eq!(refused.resting(node, seconds(6), seconds(11)), None);
        assert_eq!(refused.resting(node, seconds(6), seconds(11)).as_deref(), Some("old"));
        assert_eq!(refused.in_words().as_deref(), Some("old"));
        assert!(refused.forget(node) && !refused.forget(node) && refused.in_words().is_none());
    }
}
