//! What outside witnesses cosigned, and which size somebody wants them to cosign.
//!
//! A witness is asked now and then, not for every block, so it signs only some checkpoints. Clients that require one
//! are answered as of a size that it signed. The view of the ledger at that size is needed for that; a view is a size
//! and costs nothing, so the last few are kept.
//!
//! The cluster certifies without any of this. It is in memory only: after a start the witnesses are asked again.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard},
};

use quorate_core::{
    key::{KeyId, VerifierKey},
    name::LedgerName,
    position::TreeSize,
};
use tokio::sync::watch;

use crate::{store::state::LedgerView, sync::lock};

/// Witnessed views of a ledger that are kept.
pub(super) const KEPT_VIEWS: usize = 4;

pub(crate) struct WitnessCosignatures {
    /// The keys of the witnesses in this node's configuration.
    keys: BTreeMap<KeyId, VerifierKey>,
    ledgers: Mutex<BTreeMap<LedgerName, WitnessedLedger>>,
    /// Counts cosignatures of witnesses.
    arrived: watch::Sender<u64>,
}

#[derive(Default)]
struct WitnessedLedger {
    /// Size and time of the newest cosignature of each witness.
    newest: BTreeMap<KeyId, (TreeSize, u64)>,
    /// By ascending size, each with a cosignature.
    views: VecDeque<Arc<LedgerView>>,
    demand: watch::Sender<WitnessDemand>,
}

/// What somebody waits for witnesses to cosign.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct WitnessDemand {
    /// This size or a larger one.
    pub(crate) at_least: TreeSize,
    /// Cosignatures from before this second are renewed, however young they are.
    pub(crate) since: u64,
    /// Counts requests, so that each of them is a change.
    requests: u64,
}

impl WitnessCosignatures {
    pub(super) fn new(keys: Vec<VerifierKey>) -> Self {
        let keys = keys.into_iter().map(|key| (key.id(), key)).collect();
        Self { keys, ledgers: Mutex::default(), arrived: watch::Sender::new(0) }
    }

    pub(super) const fn keys(&self) -> &BTreeMap<KeyId, VerifierKey> {
        &self.keys
    }

    /// Notes a cosignature: its size and time, in seconds, and the view at that size if it is here.
    pub(super) fn add(
        &self,
        ledger: &LedgerName,
        witness: KeyId,
        at: (TreeSize, u64),
        view: Option<Arc<LedgerView>>,
    ) {
        let mut ledgers = self.ledgers();
        let known = ledgers.entry(ledger.clone()).or_default();
        let newest = known.newest.entry(witness).or_default();
        *newest = at.max(*newest);
        let newer = |view: &Arc<LedgerView>| known.views.back().is_none_or(|last| last.size() < view.size());
        if let Some(view) = view.filter(newer) {
            known.views.push_back(view);
            if known.views.len() > KEPT_VIEWS {
                known.views.pop_front();
            }
        }
        drop(ledgers);
        self.arrived.send_modify(|count| *count = count.wrapping_add(1));
    }

    /// Changes whenever a cosignature of a witness arrives.
    pub(super) fn arrivals(&self) -> watch::Receiver<u64> {
        self.arrived.subscribe()
    }

    /// The witnessed views that are kept, newest first.
    pub(super) fn views(&self, ledger: &LedgerName) -> Vec<Arc<LedgerView>> {
        self.ledgers()
            .get(ledger)
            .map(|known| known.views.iter().rev().cloned().collect())
            .unwrap_or_default()
    }

    /// Releases the views from before a ledger was dropped, which would keep its rows and its state tree.
    pub(super) fn release_views(&self, ledger: &LedgerName) {
        if let Some(known) = self.ledgers().get_mut(ledger) {
            known.views.retain(|view| view.dropped().is_some());
        }
    }

    /// The size of the newest witnessed view; zero where there is none.
    pub(crate) fn newest_view_size(&self, ledger: &LedgerName) -> TreeSize {
        let ledgers = self.ledgers();
        let last = ledgers.get(ledger).and_then(|known| known.views.back());
        last.map_or(TreeSize::ZERO, |view| view.size())
    }

    /// Size and time, in seconds, of the newest cosignature of a witness.
    pub(crate) fn newest_of(&self, ledger: &LedgerName, witness: KeyId) -> (TreeSize, u64) {
        self.ledgers().get(ledger).and_then(|known| known.newest.get(&witness)).copied().unwrap_or_default()
    }

    /// Has the witnesses asked for a cosignature of this size or a larger one. One from before the second `since`, or over
    /// 10 s old, is renewed.
    pub(super) fn request(&self, ledger: &LedgerName, at_least: TreeSize, since: u64) {
        self.ledgers().entry(ledger.clone()).or_default().demand.send_modify(|demand| {
            demand.at_least = demand.at_least.max(at_least);
            demand.since = demand.since.max(since);
            demand.requests = demand.requests.wrapping_add(1);
        });
    }

    /// Changes whenever somebody waits for a witness to cosign this ledger.
    pub(crate) fn demand(&self, ledger: &LedgerName) -> watch::Receiver<WitnessDemand> {
        self.ledgers().entry(ledger.clone()).or_default().demand.subscribe()
    }

    /// A panic under the lock leaves what is known of each ledger right by itself.
    fn ledgers(&self) -> MutexGuard<'_, BTreeMap<LedgerName, WitnessedLedger>> {
        lock(&self.ledgers)
    }
}
