//! Following the replicas of a cluster as they are replaced.
//!
//! Contract: a client starts with the replicas in its policy. Before its first call and every minute it asks how the
//! cosigner set has changed since, and verifies each change ([`EpochChain`]): a quorum of the old set and a quorum of
//! the new set must have signed it. From then on it uses the policy for the newest set, and knows the addresses of its
//! members. It asks at once when a note does not satisfy the policy, and while a call waits unusually long.
//!
//! The proofs are kept in the trust store. Every process verifies them again from the policy on, so the store is
//! trusted only with which changes an earlier release accepted.
//!
//! A replica that withholds changes only keeps a client where it is: notes signed by the new set
//! do not satisfy the old policy.
//!
//! A reloaded policy cannot take a client back to an earlier set: the changes are verified again from it, and must lead at least as
//! far as the client has come.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use prost::Message as _;
use quorate_base::time::clock::{Deadline, Stopwatch};
use quorate_core::hash::Hash;
use quorate_core::key::VerifierKey;
use quorate_core::name::{ClusterOrigin, LedgerName};
use quorate_core::policy::Policy;
use quorate_core::position::{Epoch, NodeId};
use quorate_core::system::epochs::EpochChain;
use quorate_proto::v1;
use quorate_verifier as verify;

use crate::convictions::Convictions;
use crate::error::{Distrust, Error, TrustError};
use crate::policy_files::{Offer, PolicyFiles, check_logs, have_same_replicas};
use crate::routing::Replicas;
use crate::trust::{LockWait, TrustStore};

/// How often the cluster is asked for changes.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The interval after nobody answered.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// How long the cluster may take to answer, unless a call cannot continue without the answer.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The shortest interval between checks on behalf of slow calls, however many there are.
pub(crate) const SLOW_CALL: Duration = Duration::from_secs(1);
/// Most pages of changes that are read at once.
const MAX_PAGES: usize = 1_000;

/// Whose signatures count.
#[derive(Debug)]
pub(crate) struct Membership {
    /// The policy for the newest known set of replicas: the client's own until the first change.
    pub(crate) policy: Arc<Policy>,
    /// Keys of earlier sets, which may have signed stored checkpoints.
    pub(crate) earlier_keys: Vec<VerifierKey>,
    /// Counts the changes that this client has followed.
    pub(crate) number: u64,
}

/// Follows the changes of the cosigner set.
#[derive(Debug)]
pub(crate) struct MembershipTracker {
    current: RwLock<Arc<Membership>>,
    pub(crate) convictions: Arc<Convictions>,
    pub(crate) policy_files: PolicyFiles,
    /// Locked while the cluster is asked.
    epochs: tokio::sync::Mutex<KnownEpochs>,
    /// Nobody needs to ask before this time.
    next_check: Mutex<Option<Deadline>>,
    cluster: ClusterOrigin,
    system: String,
    store: Arc<dyn TrustStore>,
    lock_wait: LockWait,
    /// How long a call waits for the lock of the store.
    lock_timeout: Duration,
}

/// The proofs in the trust store. Earlier releases read and write them as a `ListEpochsResponse`.
#[derive(prost::Message)]
struct StoredEpochs {
    #[prost(message, repeated, tag = "1")]
    epochs: Vec<v1::EpochProof>,
    /// The last epoch that an earlier release followed, when weaker sets needed no approval. `None` if such a release stored
    /// all the proofs. Later proofs are not exempt, because a client with a weaker policy may have stored them.
    #[prost(uint64, optional, tag = "100")]
    exempt_until: Option<u64>,
}

#[derive(Debug, Clone)]
struct KnownEpochs {
    /// The policy from which the chain begins.
    given: Arc<Policy>,
    /// The id of the client's key, whose approvals count.
    own_key: Option<Hash>,
    accepts_weaker_sets: bool,
    /// See [`StoredEpochs::exempt_until`].
    exempt_until: u64,
    /// `None` if the policy does not allow for other replicas than its own.
    chain: Option<EpochChain>,
    /// Whether the policy lists the log of `_system`. If not, a refused change is no error: the client stays with the last proven
    /// set, and works for as long as enough of its members sign.
    lists_system: bool,
    /// The proofs of the chain, in order.
    proofs: Vec<v1::EpochProof>,
    /// Where clients reached each member of any set so far.
    addresses: BTreeSet<(NodeId, String)>,
    /// The unverified evidence in the last response.
    evidence: Vec<String>,
    is_loaded: bool,
    /// Whether changes were followed that are neither stored nor in use yet: the call that asked may have been dropped.
    has_news: bool,
    /// Why the cluster did not say what has changed, when it was last asked.
    unanswered: Option<Error>,
    /// When the last check on behalf of a slow call ended, or began if it was cancelled.
    polled: Option<Stopwatch>,
}

impl MembershipTracker {
    pub(crate) fn new(
        policy: Arc<Policy>,
        policy_files: PolicyFiles,
        cluster: &ClusterOrigin,
        store: Arc<dyn TrustStore>,
        lock_timeout: Duration,
        own_key: Option<Hash>,
        accepts_weaker_sets: bool,
    ) -> Self {
        let system = cluster.ledger(&LedgerName::system()).to_string();
        let epochs = KnownEpochs::new(Arc::clone(&policy), cluster, own_key, accepts_weaker_sets);
        Self {
            convictions: Convictions::new(&policy, cluster, Arc::clone(&store)),
            current: RwLock::new(Arc::new(Membership { policy, earlier_keys: Vec::new(), number: 0 })),
            policy_files,
            epochs: tokio::sync::Mutex::new(epochs),
            next_check: Mutex::new(None),
            cluster: cluster.clone(),
            system,
            store,
            lock_wait: LockWait::default(),
            lock_timeout,
        }
    }

    pub(crate) fn current(&self) -> Arc<Membership> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Makes the next call ask for changes: something suggests that there are some.
    pub(crate) fn recheck(&self) {
        *self.next_check() = None;
    }

    /// Asks how the cosigner set has changed, if it is time to.
    ///
    /// # Errors
    /// [`Error::Untrusted`] if a change is not proven; [`Error::TrustStore`]. If no replica answers, that is not an
    /// error here: the call that follows will report it.
    pub(crate) async fn update(&self, replicas: &Replicas) -> Result<(), Error> {
        if self.is_up_to_date() {
            return Ok(());
        }
        // Boxed to keep the future of every call small.
        Box::pin(self.lock_wait.limit(Deadline::after(self.lock_timeout), self.check(replicas))).await
    }

    async fn check(&self, replicas: &Replicas) -> Result<(), Error> {
        let mut epochs = self.epochs.lock().await;
        if self.is_up_to_date() {
            return Ok(());
        }
        self.load_once(&mut epochs, replicas).await?;
        let offer = self.policy_files.current();
        self.examine(&offer, &mut epochs, replicas).await;
        // Other calls must keep waiting for this check.
        self.recheck();
        self.policy_files.set_examined(offer);
        if epochs.chain.is_none() {
            *self.next_check() = Some(Deadline::after(Duration::MAX));
            return Ok(());
        }
        // A new policy may be the first that can follow changes.
        self.load_once(&mut epochs, replicas).await?;
        let interval =
            if self.fetch(&mut epochs, replicas, TIMEOUT).await? { CHECK_INTERVAL } else { RETRY_INTERVAL };
        *self.next_check() = Some(Deadline::after(interval));
        Ok(())
    }

    async fn load_once(&self, epochs: &mut KnownEpochs, replicas: &Replicas) -> Result<(), TrustError> {
        if epochs.chain.is_some() && !epochs.is_loaded {
            self.load(epochs)?;
            if epochs.chain.as_ref().is_some_and(|chain| *chain.policy() != *self.current().policy) {
                replicas.check_cluster(&self.cluster).await;
            }
            self.use_newest(epochs, replicas);
        }
        Ok(())
    }

    /// Switches to the policy in the files if it is new and can be verified. Every check examines a refused one again, because the
    /// proof of its replicas may become available later.
    async fn examine(&self, offer: &Offer, epochs: &mut KnownEpochs, replicas: &Replicas) {
        let Some(policy) = offer.policy.as_ref().filter(|it| it.to_bytes() != epochs.given.to_bytes()) else {
            return;
        };
        if let Err(problem) = check_logs(&epochs.given, policy, &self.cluster) {
            return self.policy_files.report_refused(offer, &problem);
        }
        // The new policy may be the approval that a weaker set lacks, so the changes up to it need only their signatures.
        let mut ahead = KnownEpochs { accepts_weaker_sets: true, ..epochs.clone() };
        let is_unanswered = ahead.chain.is_some() && matches!(ahead.ask(replicas, TIMEOUT).await, Ok(false));
        match epochs.replayed(Arc::new(policy.clone()), &ahead.proofs, &self.cluster) {
            Some(new) => {
                *epochs = new;
                self.use_newest(epochs, replicas);
                self.policy_files.report_accepted(offer, policy);
            }
            None if is_unanswered => {}
            None => {
                let problem = "no proven membership changes connect the replicas in the new one with the current replicas";
                self.policy_files.report_refused(offer, problem);
            }
        }
    }

    /// Asks for changes on behalf of a slow call. Unlike after [`Self::recheck`], other calls do not wait for the result.
    pub(crate) async fn poll(&self, replicas: &Replicas) {
        let mut epochs = self.epochs.lock().await;
        if !epochs.is_loaded || epochs.polled.is_some_and(|last| last.elapsed() < SLOW_CALL) {
            return;
        }
        epochs.polled = Some(Stopwatch::start());
        if self.fetch(&mut epochs, replicas, TIMEOUT).await.is_err() {
            // The slow call may be a write that succeeds, so the next call reports the error.
            self.recheck();
        }
        epochs.polled = Some(Stopwatch::start());
    }

    /// If the last check timed out, repeats it with the time that a call has left. A slow link would otherwise hide every change.
    pub(crate) async fn retry_until(&self, replicas: &Replicas, deadline: Deadline) -> Result<(), Error> {
        let mut epochs = self.epochs.lock().await;
        if matches!(epochs.unanswered, Some(Error::Unavailable { .. }))
            && let Some(remaining) = deadline.remaining()
        {
            self.fetch(&mut epochs, replicas, remaining).await?;
        }
        Ok(())
    }

    /// Fetches, stores and applies the changes. Returns whether a replica responded.
    async fn fetch(
        &self,
        epochs: &mut KnownEpochs,
        replicas: &Replicas,
        timeout: Duration,
    ) -> Result<bool, Error> {
        epochs.set_own_key(replicas.identity().key_id(), &self.cluster);
        let answered = epochs.ask(replicas, timeout).await;
        if epochs.has_news {
            self.save(epochs).await?;
            self.use_newest(epochs, replicas);
            epochs.has_news = false;
        }
        let members = epochs.chain.as_ref().map(EpochChain::members).unwrap_or_default();
        // An earlier process may have stored evidence that it could not submit.
        self.convictions.load(&self.current().policy)?;
        self.convictions.update(members, &epochs.evidence, replicas);
        answered
    }

    /// [`Error::Unavailable`] if the cluster could not be asked for changes the last time.
    pub(crate) async fn unavailable(&self) -> Option<Error> {
        self.epochs.lock().await.unanswered.clone().filter(|error| matches!(error, Error::Unavailable { .. }))
    }

    /// Uses the policy for the newest known set from now on.
    fn use_newest(&self, epochs: &KnownEpochs, replicas: &Replicas) {
        let policy = epochs.chain.as_ref().map_or(&*epochs.given, EpochChain::policy);
        let before = self.current();
        let is_same = before.policy.as_ref() == policy;
        if is_same && !epochs.has_moved() {
            return;
        }
        let keys = before.policy.keys().iter().chain(epochs.chain.iter().flat_map(EpochChain::earlier_keys));
        let mut earlier_keys: Vec<VerifierKey> = Vec::new();
        for key in keys.chain(&before.earlier_keys) {
            let is_known = |known: &VerifierKey| known.same_key(key);
            if !policy.keys().iter().any(is_known) && !earlier_keys.iter().any(is_known) {
                earlier_keys.push(key.clone());
            }
        }
        if !is_same {
            let policy = Arc::new(policy.clone());
            let number = before.number.saturating_add(1);
            *self.current.write().unwrap_or_else(PoisonError::into_inner) =
                Arc::new(Membership { policy, earlier_keys, number });
        }
        let Some(chain) = epochs.chain.as_ref().filter(|chain| chain.epoch().is_some()) else { return };
        // In this order: a new member may have the address of one that left.
        replicas.keep_only(&chain.members().iter().map(|member| member.node()).collect::<Vec<_>>());
        epochs.leave_former(replicas);
        for member in chain.members() {
            replicas.add_proven(member.node(), member.client_address());
        }
    }

    /// Reads the stored proofs, and verifies them from the policy on.
    fn load(&self, epochs: &mut KnownEpochs) -> Result<(), TrustError> {
        if let Some(bytes) = self.store.load_epochs(&self.system)? {
            let damaged = |reason: String| TrustError::Epochs { origin: self.system.clone(), reason };
            let stored =
                StoredEpochs::decode(bytes.as_slice()).map_err(|error| damaged(error.to_string()))?;
            for proof in stored.epochs {
                let is_exempt = stored.exempt_until.is_none_or(|last| epochs.next() <= last);
                match epochs.follow(proof, is_exempt) {
                    // The store is intact. The refusal is reported when the cluster is asked for this change.
                    Err(error) if error.is_weaker_set() => break,
                    followed => followed.map_err(|error| damaged(error.to_string()))?,
                }
            }
            epochs.exempt_until = stored.exempt_until.unwrap_or(epochs.next().saturating_sub(1));
        }
        epochs.is_loaded = true;
        Ok(())
    }

    /// Stores the proofs, unless another process has stored later ones.
    async fn save(&self, epochs: &KnownEpochs) -> Result<(), TrustError> {
        let last_epoch = |bytes: &[u8]| {
            StoredEpochs::decode(bytes).ok().and_then(|stored| Some(stored.epochs.last()?.epoch))
        };
        let new = StoredEpochs { epochs: epochs.proofs.clone(), exempt_until: Some(epochs.exempt_until) }
            .encode_to_vec();
        let newest = epochs.proofs.last().map(|proof| proof.epoch);
        let attempt =
            || ready(self.store.try_swap_epochs(&self.system, &new, &|stored| last_epoch(stored) < newest));
        self.lock_wait.retry(attempt).await
    }

    fn is_up_to_date(&self) -> bool {
        !self.policy_files.have_changed() && self.next_check().is_some_and(|time| time.remaining().is_some())
    }

    fn next_check(&self) -> MutexGuard<'_, Option<Deadline>> {
        self.next_check.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl KnownEpochs {
    fn new(
        given: Arc<Policy>,
        cluster: &ClusterOrigin,
        own_key: Option<Hash>,
        accepts_weaker_sets: bool,
    ) -> Self {
        let mut chain = EpochChain::begin(Policy::clone(&given), cluster.clone()).ok();
        if let Some((chain, own_key)) = chain.as_mut().zip(own_key) {
            chain.trust_administrator(own_key);
        }
        Self {
            lists_system: given.log(cluster.ledger(&LedgerName::system()).as_str()).is_some(),
            given,
            own_key,
            accepts_weaker_sets,
            exempt_until: 0,
            chain,
            proofs: Vec::new(),
            addresses: BTreeSet::new(),
            evidence: Vec::new(),
            is_loaded: false,
            has_news: false,
            unanswered: None,
            polled: None,
        }
    }

    /// Verifies proofs again, from another policy. Returns `None` unless they lead at least as far as this chain.
    fn replayed(
        &self,
        policy: Arc<Policy>,
        proofs: &[v1::EpochProof],
        cluster: &ClusterOrigin,
    ) -> Option<Self> {
        let mut new = Self::new(policy, cluster, self.own_key, self.accepts_weaker_sets);
        for proof in proofs {
            if new.follow(proof.clone(), proof.epoch <= self.exempt_until).is_err() {
                break;
            }
        }
        let has_begun = !new.proofs.is_empty();
        if new.next() < self.next() || !(has_begun || have_same_replicas(&new.given, &self.given, cluster)) {
            return None;
        }
        // Processes that share the trust store may have an earlier policy, and need the earlier proofs.
        new.proofs = proofs.iter().filter(|proof| proof.epoch < new.next()).cloned().collect();
        new.addresses.extend(self.addresses.iter().cloned());
        Some(Self { exempt_until: self.exempt_until, is_loaded: self.is_loaded, has_news: has_begun, ..new })
    }

    /// Counts the approvals of a new key. Those of the previous key stop counting, unless the chain depends on one.
    fn set_own_key(&mut self, own_key: Option<Hash>, cluster: &ClusterOrigin) {
        if std::mem::replace(&mut self.own_key, own_key) == own_key {
            return;
        }
        if let Some(new) = self.replayed(Arc::clone(&self.given), &self.proofs, cluster) {
            *self = new;
        } else if let Some((chain, own_key)) = self.chain.as_mut().zip(own_key) {
            chain.trust_administrator(own_key);
        }
    }

    /// Asks for changes and verifies them, page by page. Returns whether anybody answered.
    async fn ask(&mut self, replicas: &Replicas, timeout: Duration) -> Result<bool, Error> {
        let mut from = self.next();
        for _ in 0..MAX_PAGES {
            let request = v1::ListEpochsRequest { from_epoch: from, limit: 0 };
            let answered = replicas.call(&request, Deadline::after(timeout)).await;
            self.unanswered = answered.as_ref().err().cloned();
            let Ok(answered) = answered else {
                return Ok(false);
            };
            let endpoint = answered.replica.endpoint();
            self.evidence = answered.response.evidence;
            let Some(last) = answered.response.epochs.last().map(|proof| proof.epoch) else {
                return Ok(true);
            };
            for proof in answered.response.epochs {
                self.follow(proof, false).map_err(|what| Error::untrusted(endpoint, what))?;
            }
            if last < from {
                let what = Distrust::NotAsked { what: "epochs before the one asked for" };
                return Err(Error::untrusted(endpoint, what));
            }
            from = last.saturating_add(1);
        }
        Ok(true)
    }

    /// Whether a member is reached elsewhere than before.
    fn has_moved(&self) -> bool {
        let mut members = self.chain.iter().flat_map(EpochChain::members);
        members.any(|member| {
            let mut known = self.addresses.iter();
            known.any(|(node, address)| *node == member.node() && address != member.client_address())
        })
    }

    /// Marks the replicas at former members' addresses as having left, also if they never said who they are.
    fn leave_former(&self, replicas: &Replicas) {
        let present: Vec<&str> =
            self.chain.iter().flat_map(EpochChain::members).map(|member| member.client_address()).collect();
        for replica in replicas.all() {
            let is_at = |address: &str| {
                replica.address().sibling(address).is_ok_and(|address| address == *replica.address())
            };
            let was_members = self.addresses.iter().any(|(_, address)| is_at(address));
            if was_members && !present.iter().any(|address| is_at(address)) {
                replica.set_left();
            }
        }
    }

    /// The first epoch that is not known.
    fn next(&self) -> u64 {
        let known = self.chain.as_ref().and_then(EpochChain::epoch);
        known.and_then(Epoch::next).map_or(1, Epoch::get)
    }

    /// Verifies one change. Changes before the set that the policy names are skipped.
    fn follow(&mut self, mut proof: v1::EpochProof, is_exempt: bool) -> Result<(), Distrust> {
        let Some(chain) = &mut self.chain else { return Ok(()) };
        chain.accept_weaker_sets(is_exempt || self.accepts_weaker_sets);
        let followed = verify::follow_epoch(chain, &proof);
        let is_followed = if self.lists_system { followed? } else { followed.unwrap_or(false) };
        if is_followed {
            let members = chain.members().iter();
            self.addresses.extend(members.map(|member| (member.node(), member.client_address().to_owned())));
            // No signature covers this field, and a false one would make the stored proofs look newer than all later ones.
            proof.epoch = chain.epoch().map_or(0, Epoch::get);
            self.proofs.push(proof);
            self.has_news = self.is_loaded;
        }
        Ok(())
    }
}
