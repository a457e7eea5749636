//! The client: a handle on one cluster.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_core::checkpoint::Checkpoint;
use quorate_core::name::{ClusterOrigin, LedgerName};
use quorate_core::policy::Policy;

use crate::changes::Changes;
use crate::error::Error;
use crate::expiry::ExpiringCredential;
use crate::membership::Membership;
use crate::session::{LedgerState, Shared};
use crate::transcript::PinnedLedgers;
use crate::trust::{ReadOnlyTrust, TrustStore};

/// A client of one cluster.
///
/// It is cheap to clone. Clones share their connections and what they trust.
#[derive(Debug, Clone)]
pub struct Client {
    pub(crate) shared: Arc<Shared>,
    /// The ledgers used so far.
    ledgers: UsedLedgers,
    /// Those of the [auxiliary](Client::auxiliary) client; `None` in that client itself.
    auxiliary: Option<UsedLedgers>,
    /// What the client of a [`Transcript`](crate::Transcript) reads instead of the cluster.
    pub(crate) pinned: Option<Arc<PinnedLedgers>>,
}

type UsedLedgers = Arc<Mutex<BTreeMap<LedgerName, Arc<LedgerState>>>>;

impl Client {
    pub(crate) fn new(shared: Shared) -> Self {
        Self::sharing(Arc::new(shared))
    }

    /// A client with the same connections and trust store, which has used no ledger yet.
    pub(crate) fn sharing(shared: Arc<Shared>) -> Self {
        Self { shared, ledgers: Arc::default(), auxiliary: Some(Arc::default()), pinned: None }
    }

    pub(crate) fn reading_only(&self, ledgers: Arc<PinnedLedgers>) -> Self {
        Self { pinned: Some(ledgers), ..self.clone() }
    }

    /// The client that checks for rotations beside every read. That must add no requirement to the read, so it starts from the trust
    /// store without changing it, needs no outside witnesses, and does not compare the replicas.
    pub(crate) fn auxiliary(&self) -> Self {
        let ledgers = Arc::clone(self.auxiliary.as_ref().unwrap_or(&self.ledgers));
        Self { shared: Arc::clone(&self.shared), ledgers, auxiliary: None, pinned: self.pinned.clone() }
    }

    pub(crate) const fn is_auxiliary(&self) -> bool {
        self.auxiliary.is_none()
    }

    /// The policy in use: the one that the client was given or, if the cluster has replaced replicas since, the same
    /// policy for its present replicas.
    #[must_use]
    pub fn policy(&self) -> Arc<Policy> {
        Arc::clone(&self.shared.membership.current().policy)
    }

    /// The credentials that are due for replacement: the client's key or certificate, and the cluster's CA.
    ///
    /// This makes no call. It returns what the latest response of each replica reported, which is not proven. Call
    /// [`Self::status`] first to ask them all.
    #[must_use]
    pub fn expiring_credentials(&self) -> Vec<ExpiringCredential> {
        let replicas = self.shared.replicas.all();
        let mut reported: Vec<_> = replicas.iter().flat_map(|replica| replica.expiring()).collect();
        reported.sort();
        reported.dedup_by_key(|credential| credential.kind);
        reported
    }

    /// Whether this client reads [only an archive](crate::ClientBuilder::offline).
    #[must_use]
    pub fn is_offline(&self) -> bool {
        self.shared.archives.offline.is_some()
    }

    /// The origin of the cluster, taken from the policy.
    #[must_use]
    pub fn cluster(&self) -> &ClusterOrigin {
        &self.shared.cluster
    }

    /// Waits until all answers so far are proven consistent with each other and the last trusted checkpoints are
    /// stored. Also tells the trust store which replicas answer, so that the next process begins with them, and waits
    /// briefly for evidence that is being submitted.
    ///
    /// This is only needed before the process ends. Then do it if it made calls concurrently, or is short-lived.
    ///
    /// # Errors
    /// [`Error::Untrusted`] if two answers contradict each other; [`Error::TrustStore`].
    pub async fn flush(&self) -> Result<(), Error> {
        self.flush_ledgers(false).await
    }

    /// Like [`Self::flush`], for the end of a program that is run again if it fails. If the client has made [changes](Self::changes),
    /// a failure of the trust store is only a [warning](crate::ClientBuilder::on_warning).
    ///
    /// # Errors
    /// As [`Self::flush`]. After a change, [`Error::Unavailable`] has an unknown outcome.
    pub async fn finish(&self) -> Result<(), Error> {
        match self.changes().count {
            0 => self.flush().await,
            _ => self.flush_ledgers(true).await.map_err(Error::after_change),
        }
    }

    /// What the cluster has done for this client so far. This makes no call.
    #[must_use]
    pub fn changes(&self) -> Changes {
        self.shared.replicas.changes.get()
    }

    async fn flush_ledgers(&self, follows_change: bool) -> Result<(), Error> {
        if let Some(routes) = self.shared.replicas.news().filter(|_| !self.is_offline()) {
            let shared = Arc::clone(&self.shared);
            let store = move || shared.trust.store_routes(shared.cluster.as_ref(), &routes);
            tokio::task::spawn_blocking(store).await.ok();
        }
        let linking = async {
            for ledger in self.used_ledgers() {
                match ledger.flush().await {
                    stored if follows_change => ledger.warn_if_unstored(stored)?,
                    stored => stored?,
                }
            }
            Ok(())
        };
        let linked = linking.await;
        self.shared.membership.convictions.flush().await;
        linked
    }

    /// The newest checkpoint of each ledger that this client met for the first time.
    ///
    /// The trust store held no checkpoint of these ledgers. So the first answer was accepted because it satisfied the
    /// policy, not because it continued a known history.
    #[must_use]
    pub fn first_contacts(&self) -> Vec<Checkpoint> {
        self.used_ledgers().iter().filter_map(|ledger| ledger.first_contact()).collect()
    }

    /// The state of this ledger, if it was used before with this membership or a later one.
    pub(crate) fn used_ledger(&self, name: &LedgerName, membership: &Membership) -> Option<Arc<LedgerState>> {
        let ledgers = self.ledgers.lock().unwrap_or_else(PoisonError::into_inner);
        ledgers.get(name).filter(|state| state.membership >= membership.number).cloned()
    }

    /// Remembers a ledger and the policy for it. If two calls do so at once, the first one counts. The state for an
    /// earlier membership is dropped: what it trusted is read from the trust store again.
    pub(crate) fn remember_ledger(
        &self,
        name: &LedgerName,
        policy: Arc<Policy>,
        membership: &Membership,
    ) -> Arc<LedgerState> {
        let mut ledgers = self.ledgers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(state) = ledgers.get(name).filter(|state| state.membership >= membership.number) {
            return Arc::clone(state);
        }
        let earlier = ledgers.get(name).map(Arc::as_ref);
        let (shared, store) = (Arc::clone(&self.shared), Arc::clone(&self.shared.trust));
        let trust: (Arc<dyn TrustStore>, bool) = match self.is_auxiliary() {
            true => (Arc::new(ReadOnlyTrust::over(store)), true),
            false => (store, !shared.settings.known_only),
        };
        let state = Arc::new(LedgerState::new(name, policy, membership, shared, trust, earlier));
        if !self.is_auxiliary() {
            state.cross_check_on_schedule();
        }
        ledgers.insert(name.clone(), Arc::clone(&state));
        state
    }

    fn used_ledgers(&self) -> Vec<Arc<LedgerState>> {
        self.ledgers.lock().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }
}
