//! Everything as of one applied block: what the API reads, and what the next block is applied to.
//!
//! A view is published after each block and never changes. Its ledgers, heads, state trees and right edges are of the
//! same moment; reads of the database are bounded by each ledger's size (see [`ledger`](super::ledger)).

use std::{collections::BTreeMap, sync::Arc};

use quorate_core::{
    hash::Hash,
    name::LedgerName,
    position::{LogIndex, Revision, TreeSize},
};
use quorate_ledger::{
    features::Features,
    view::{ClusterState, KnownRequest, LeafSource, LedgerHead, LedgerId, View},
};

use super::{
    cosignatures::{self, StoredCosignature},
    database::Database,
    keys::ViewLeaves,
    ledger::LedgerView,
    meta::Applied,
    read_ahead::read_ahead,
    tiles::TileCache,
};
use crate::faults::StoreFault;

/// The state after some applied entry. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ReadView {
    pub(super) database: Arc<Database>,
    pub(super) cache: Arc<TileCache>,
    pub(super) applied: Applied,
    pub(super) features: Features,
    pub(super) cluster: ClusterState,
    /// See [`ReadView::lists_erased`].
    pub(super) lists_erased: bool,
    pub(super) names: Arc<BTreeMap<LedgerName, LedgerId>>,
    /// By id, from 0.
    pub(super) ledgers: Vec<Arc<LedgerView>>,
}

impl ReadView {
    #[inline]
    pub fn applied(&self) -> &Applied {
        &self.applied
    }

    #[inline]
    pub fn cluster(&self) -> &ClusterState {
        &self.cluster
    }

    #[inline]
    pub fn ledger(&self, name: &LedgerName) -> Option<&Arc<LedgerView>> {
        self.names.get(name).and_then(|id| self.by_id(*id))
    }

    /// The ledger `_system`; `None` before the cluster is founded.
    pub fn system(&self) -> Option<&Arc<LedgerView>> {
        self.ledger(&LedgerName::system())
    }

    /// In the order of birth.
    #[inline]
    pub fn ledgers(&self) -> &[Arc<LedgerView>] {
        &self.ledgers
    }

    #[inline]
    pub fn by_id(&self, id: LedgerId) -> Option<&Arc<LedgerView>> {
        usize::try_from(id.0).ok().and_then(|at| self.ledgers.get(at))
    }

    /// What the cache that all state trees share holds now.
    pub fn state_cache_bytes(&self) -> usize {
        self.ledgers.first().map_or(0, |ledger| ledger.state_tree.cache_bytes())
    }

    /// Puts in the newer view of a ledger, or a new ledger, which must be the next one.
    pub(super) fn put(&mut self, ledger: LedgerView) -> Result<(), StoreFault> {
        let id = ledger.id();
        let at = usize::try_from(id.0).unwrap_or(usize::MAX);
        if let Some(old) = self.ledgers.get_mut(at) {
            *old = Arc::new(ledger);
            return Ok(());
        }
        if at != self.ledgers.len() {
            let expected = format!("ledger {} as the next one", self.ledgers.len());
            return Err(StoreFault::diverged("effects", expected, format!("ledger {}", id.0)));
        }
        Arc::make_mut(&mut self.names).insert(ledger.head.name.clone(), id);
        self.ledgers.push(Arc::new(ledger));
        Ok(())
    }

    /// The stored cosignatures of a checkpoint, by ascending node id.
    pub fn cosignatures(
        &self,
        ledger: LedgerId,
        size: TreeSize,
    ) -> Result<Vec<StoredCosignature>, StoreFault> {
        cosignatures::get(&self.database, ledger, size)
    }

    /// The cosignatures of up to `limit` checkpoints of at least `from`, by ascending size.
    pub fn cosignatures_from(
        &self,
        ledger: LedgerId,
        from: TreeSize,
        limit: usize,
    ) -> Result<Vec<(TreeSize, Vec<StoredCosignature>)>, StoreFault> {
        cosignatures::list(&self.database, ledger, from, limit)
    }

    fn known(&self, id: LedgerId) -> Result<&LedgerView, StoreFault> {
        let place = || self.database.path().display().to_string();
        let found = self.by_id(id).map(Arc::as_ref);
        found.ok_or_else(|| StoreFault::diverged(place(), format!("ledger {}", id.0), "no such ledger"))
    }
}

impl View for ReadView {
    type Error = StoreFault;

    fn cluster(&self) -> Result<ClusterState, StoreFault> {
        Ok(self.cluster.clone())
    }

    fn features(&self) -> Features {
        self.features
    }

    fn ledger(&self, name: &LedgerName) -> Result<Option<Arc<LedgerHead>>, StoreFault> {
        Ok(ReadView::ledger(self, name).map(|ledger| Arc::clone(ledger.head())))
    }

    fn requests(&self, ledger: LedgerId, ids: &[Hash]) -> Result<Vec<Option<KnownRequest>>, StoreFault> {
        self.known(ledger)?.requests(ids)
    }

    fn write_index(
        &self,
        ledger: LedgerId,
        key: &[u8],
        revision: Revision,
    ) -> Result<Option<LogIndex>, StoreFault> {
        self.known(ledger)?.revision_index(key, revision)
    }
}

impl LeafSource for ReadView {
    type Error = StoreFault;
    type Leaves<'v> = ViewLeaves<'v>;

    fn leaves(&self, ledger: LedgerId) -> Result<ViewLeaves<'_>, StoreFault> {
        self.known(ledger)?.leaves(ledger)
    }

    fn read_ahead(&self, ledger: LedgerId, keys: &[Arc<[u8]>]) {
        metrics::counter!("quorate_state_cache_misses_total").increment(keys.len() as u64);
        if let Some(view) = self.by_id(ledger) {
            read_ahead(view, keys);
        }
    }
}
