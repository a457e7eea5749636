//! What calls work with: [`Shared`] is shared by all ledgers of a client, [`LedgerState`] by all calls on a ledger, and
//! each call has a [`Session`].

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_base::time::clock::{self, Deadline};
use quorate_core::agreement::{AgreementError, advance};
use quorate_core::checkpoint::Checkpoint;
use quorate_core::hash::Hash;
use quorate_core::name::{ClusterOrigin, LedgerName, Origin};
use quorate_core::note::{OpenedNote, SignedNote};
use quorate_core::policy::{CertifiedCheckpoint, Policy, PolicyError};
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::proof::consistency;
use quorate_core::system::restore::RestoreRecord;
use quorate_proto::convert::{CheckpointParts, LeafAt, path_from_wire};
use quorate_proto::v1;
use quorate_verifier::{AnswerCheckpoint, AsOfIndex, NoteCache};
use tokio::sync::Mutex;

use crate::archive::{Archives, FromArchive};
use crate::credentials::{Identity, Warnings};
use crate::demands::Demands;
use crate::error::{Distrust, Error, OrUntrusted as _, Outcome};
use crate::membership::{Membership, MembershipTracker, SLOW_CALL};
use crate::options::{Consistency, ReadLimits, ReadOptions, Settings};
use crate::policy_files::have_same_replicas;
use crate::rotation_checks::{RotationCheck, RotationChecks};
use crate::routing::{Answered, Replicas};
use crate::shared_gets::SharedGets;
use crate::transport::{Replica, Route, Rpc};
use crate::trust::{ChainPosition, Prover, TrustState, TrustStore};
use crate::values::Comparison;

/// The longest time that a server waits for a checkpoint.
const MAX_CHECKPOINT_WAIT: Duration = Duration::from_secs(60);
/// The shortest time to wait for a checkpoint that outside witnesses have to sign: they are only asked now and then.
const WITNESS_WAIT: Duration = Duration::from_secs(2);

/// What all ledgers of a client share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) cluster: ClusterOrigin,
    pub(crate) replicas: Replicas,
    pub(crate) membership: MembershipTracker,
    pub(crate) trust: Arc<dyn TrustStore>,
    pub(crate) archives: Archives,
    pub(crate) settings: Settings,
    pub(crate) warnings: Warnings,
    /// Whether the latest listing of access was only a node's claim. A change that may be derived from it is not signed.
    pub(crate) has_unproven_listing: AtomicBool,
    /// Whether a proof has shown that the cluster is hardened, which is permanent.
    pub(crate) is_hardened: AtomicBool,
    /// The result of [`Client::restore`](crate::Client::restore), once it can no longer change.
    pub(crate) final_restore: OnceLock<Option<RestoreRecord>>,
}

/// What a client knows of one ledger.
#[derive(Debug)]
pub(crate) struct LedgerState {
    pub(crate) shared: Arc<Shared>,
    pub(crate) origin: Origin,
    pub(crate) policy: Arc<Policy>,
    /// The number of the membership that the policy is for.
    pub(crate) membership: u64,
    /// The last cross-check and until when it counts. Locked while the next one is made, so that there is only one.
    pub(crate) cross_check: Mutex<Option<(Deadline, Arc<Comparison>)>>,
    /// The size of the largest checkpoint that a call has accepted. The trusted one is smaller until that one is linked,
    /// which a replica can put off. The states for all memberships share it.
    pub(crate) seen: Arc<AtomicU64>,
    pub(crate) gets: SharedGets,
    /// The states for all memberships share these too.
    pub(crate) rotation: Arc<RotationChecks>,
    /// Whether the ledger was dropped and its archive is open, so that requests go there at once.
    pub(crate) is_archived: AtomicBool,
    /// Whether a write has returned although its checkpoint could not be stored. No other is sent until it is.
    has_unstored: AtomicBool,
    demands: Demands,
    pub(crate) notes: NoteCache,
    trust: TrustState,
}

impl LedgerState {
    pub(crate) fn new(
        name: &LedgerName,
        policy: Arc<Policy>,
        membership: &Membership,
        shared: Arc<Shared>,
        (store, allows_first_contact): (Arc<dyn TrustStore>, bool),
        earlier: Option<&Self>,
    ) -> Self {
        let origin = shared.cluster.ledger(name);
        let keys = policy.keys().iter().chain(&membership.earlier_keys).cloned().collect();
        let trust = TrustState::new(origin.to_string(), keys, store, allows_first_contact);
        // A new policy file for the same replicas does not undo a fork that they signed.
        let of_same_replicas =
            earlier.filter(|earlier| have_same_replicas(&earlier.policy, &policy, &shared.cluster));
        if let Some(failure) = of_same_replicas.and_then(|earlier| earlier.trust.failure()) {
            trust.stop_trusting(failure);
        }
        Self {
            demands: Demands::of(&policy, &shared.cluster),
            notes: NoteCache::new(Arc::clone(&policy)),
            trust,
            is_archived: AtomicBool::new(shared.archives.offline.is_some()),
            has_unstored: AtomicBool::new(false),
            shared,
            origin,
            policy,
            membership: membership.number,
            cross_check: Mutex::default(),
            seen: earlier.map(|earlier| Arc::clone(&earlier.seen)).unwrap_or_default(),
            gets: SharedGets::default(),
            rotation: earlier.map(|earlier| Arc::clone(&earlier.rotation)).unwrap_or_default(),
        }
    }

    /// Begins a call, whether or not the replicas agree.
    pub(crate) async fn begin(self: &Arc<Self>, timeout: Option<Duration>) -> Result<Session, Error> {
        let trusted = self.trust.load_newest().await?;
        let deadline = Deadline::after(timeout.unwrap_or(self.shared.settings.timeout));
        let seen = TreeSize::new(self.seen.load(Ordering::Acquire));
        let identity = self.shared.replicas.identity();
        Ok(Session {
            state: Arc::clone(self),
            identity,
            trusted,
            seen,
            deadline,
            limits: ReadLimits::default(),
            rotation: None,
        })
    }

    /// How many keys of replicas the policy has.
    pub(crate) fn replica_count(&self) -> usize {
        let is_replica = |key: &str| self.origin.cluster().node_of(key).is_some();
        self.policy.witnesses().iter().filter(|witness| is_replica(witness.key().name())).count()
    }

    /// The newest trusted checkpoint, if the trust store held none when this ledger was first used.
    pub(crate) fn first_contact(&self) -> Option<Checkpoint> {
        self.trust.newest().filter(|_| self.trust.is_first_contact())
    }

    /// Stops trusting this ledger: every later call fails with this error.
    pub(crate) fn stop_trusting(&self, error: &Error) {
        self.keep_evidence(error);
        self.trust.stop_trusting(error);
    }

    /// Submits the evidence in an error, and writes it to a file. If that fails, the caller still gets it with the error.
    pub(crate) fn keep_evidence(&self, error: &Error) {
        let Some(evidence) = error.evidence() else { return };
        self.shared.membership.convictions.report(evidence, &self.shared.replicas);
        if let Some(directory) = &self.shared.settings.evidence {
            directory.keep(evidence).ok();
        }
    }

    /// Checks a note against the policy, without counting convicted nodes.
    pub(crate) fn certify(&self, note: &str) -> Result<Arc<CertifiedCheckpoint>, PolicyError> {
        let convictions = &self.shared.membership.convictions;
        self.notes.open(&convictions.strip(note)).map_err(|error| convictions.explain(&self.policy, error))
    }

    /// Returns the checkpoint of a note that satisfies the policy only with the signature of a convicted node.
    pub(crate) fn relies_on_convicted(&self, note: &str) -> Option<Arc<CertifiedCheckpoint>> {
        let stripped = self.shared.membership.convictions.strip(note);
        if stripped.len() == note.len() || self.notes.open(&stripped).is_ok() {
            return None;
        }
        self.notes.open(note).ok()
    }

    /// The name of the ledger, for requests.
    pub(crate) fn name(&self) -> String {
        self.origin.ledger().to_string()
    }

    /// How many cosignatures to ask for: what the policy requires, or more.
    pub(crate) fn min_cosigners(&self, asked: Option<u32>) -> u32 {
        asked.unwrap_or_default().max(self.demands.cosigners)
    }

    /// The key ids of the outside witnesses that count for the policy, and how many of them it requires in any case.
    pub(crate) fn outside_witnesses(&self) -> (Vec<u32>, u32) {
        (self.demands.witnesses.clone(), self.demands.min_witnesses)
    }

    /// Links all accepted checkpoints, and stores the newest.
    pub(crate) async fn flush(&self) -> Result<(), Error> {
        let linked = self.trust.link(self).await;
        // A lock that has outlasted one call is not waited for again.
        let wait = if self.has_unstored() { Duration::ZERO } else { self.shared.settings.timeout };
        let stored = match (linked, self.trust.newest()) {
            (Ok(()), Some(newest)) => self.trust.save(newest.size, self, Deadline::after(wait)).await,
            (linked, _) => linked,
        };
        stored
            .inspect(|()| self.has_unstored.store(false, Ordering::Release))
            .inspect_err(|error| self.keep_evidence(error))
    }

    pub(crate) fn has_unstored(&self) -> bool {
        self.has_unstored.load(Ordering::Acquire)
    }

    /// Turns a failure of the trust store into a warning, because an error would make the caller repeat a change that is done. The
    /// checkpoint stays trusted in memory.
    pub(crate) fn warn_if_unstored(&self, stored: Result<(), Error>) -> Result<(), Error> {
        let Err(Error::TrustStore(error)) = stored else { return stored };
        if !self.has_unstored.swap(true, Ordering::AcqRel) {
            self.shared.warnings.send(&format!(
                "the change is done, but the checkpoint of {} was not stored, so the next process will not detect a rollback \
                 of it: {error}",
                self.origin
            ));
        }
        Ok(())
    }

    /// Does the same in the background, unless that is happening already. If a replica does not answer, the next
    /// unlinked checkpoint leads to another try; a contradiction is permanent.
    fn flush_in_background(self: &Arc<Self>) {
        if !self.trust.start_linking() {
            return;
        }
        let state = Arc::clone(self);
        tokio::spawn(async move {
            let linked = state.flush().await;
            state.trust.stop_linking();
            // Another call may have accepted a checkpoint after the last look, and left it to this task.
            if linked.is_ok() && state.trust.has_unlinked() {
                state.flush_in_background();
            }
        });
    }
}

impl Prover for LedgerState {
    async fn prove(&self, old: TreeSize, new: TreeSize) -> Result<(Arc<str>, Vec<Hash>), Error> {
        let request =
            v1::ConsistencyProofRequest { ledger: self.name(), old_size: old.get(), new_size: new.get() };
        let deadline = Deadline::after(self.shared.settings.timeout);
        let answered = self.call_or_read_archive(&request, deadline).await?;
        let endpoint = answered.replica.endpoint();
        let path = path_from_wire("path", &answered.response.path).or_untrusted(endpoint)?;
        Ok((Arc::clone(endpoint), path))
    }

    async fn prove_elsewhere(&self, old: &Checkpoint, new: &Checkpoint) -> Option<Vec<Hash>> {
        let request = v1::ConsistencyProofRequest {
            ledger: self.name(),
            old_size: old.size.get(),
            new_size: new.size.get(),
        };
        for replica in self.shared.replicas.all() {
            if let Ok(response) = request.clone().probe(&replica, self.shared.settings.timeout / 3).await
                && let Ok(path) = path_from_wire("path", &response.path)
                && consistency::verify(old.size, &old.root, new.size, &new.root, &path).is_ok()
            {
                return Some(path);
            }
        }
        None
    }
}

/// One call: what was trusted when it began, and when it must be over.
#[derive(Debug, Clone)]
pub(crate) struct Session {
    pub(crate) state: Arc<LedgerState>,
    /// Signs and sends the writes of this call, even if the client gets another identity meanwhile.
    pub(crate) identity: Arc<Identity>,
    pub(crate) deadline: Deadline,
    pub(crate) limits: ReadLimits,
    /// The call has no result before this has passed.
    pub(crate) rotation: Option<RotationCheck>,
    pub(crate) trusted: Option<Arc<OpenedNote>>,
    seen: TreeSize,
}

/// An accepted checkpoint. The rest of the answer still has to be verified.
#[derive(Debug)]
pub(crate) struct Accepted {
    pub(crate) checkpoint: AnswerCheckpoint,
    position: ChainPosition,
}

impl Session {
    /// The size of the newest trusted checkpoint.
    pub(crate) fn trusted_size(&self) -> Option<TreeSize> {
        self.trusted.as_ref().map(|trusted| trusted.checkpoint().size)
    }

    /// The size that the ledger is known to have had when the call began. An answer about the present has at least that.
    pub(crate) fn least_size(&self) -> TreeSize {
        self.seen.max(self.trusted_size().unwrap_or_default())
    }

    /// Requires the next checkpoint of this call to continue this one.
    pub(crate) fn continue_from(&mut self, certified: &CertifiedCheckpoint) {
        self.trusted = Some(Arc::new(certified.opened().clone()));
    }

    /// Continues this call with the state for new replicas. The answer must still be consistent with what was trusted
    /// when the call began.
    pub(crate) async fn switch_to(&mut self, state: Arc<LedgerState>) -> Result<(), Error> {
        // Loads what is stored, which the checks need.
        state.trust.load_newest().await?;
        self.state = state;
        Ok(())
    }

    /// Sends a request until it is answered, refused, or out of time.
    pub(crate) async fn call<R: FromArchive>(&self, request: &R) -> Result<Answered<R::Response>, Error> {
        self.call_and_wait(request, Duration::ZERO).await
    }

    /// The same for a request that replicas may answer only after this time.
    pub(crate) async fn call_and_wait<R: FromArchive>(
        &self,
        request: &R,
        wait: Duration,
    ) -> Result<Answered<R::Response>, Error> {
        if self.state.is_archived.load(Ordering::Acquire) {
            return self.state.call_dropped(request, None).await;
        }
        let refusal = match self.ask_replicas(request, wait).await {
            Err(refusal) => refusal,
            answered => return answered,
        };
        // What the first ledger of a trail lacks, a later one may have.
        match self.confirm_unrotated().await {
            Err(rotated) if rotated.is_rotated() => Err(rotated),
            _ if refusal.is_dropped() => self.state.call_dropped(request, Some(refusal)).await,
            _ => Err(refusal),
        }
    }

    pub(crate) async fn confirm_unrotated(&self) -> Result<(), Error> {
        let Some(check) = self.rotation.clone() else { return Ok(()) };
        // Boxed to keep the future of every call small.
        Box::pin(check.outcome(self.deadline)).await
    }

    /// If the cluster has shrunk, it may refuse the number of cosignatures that the old policy requires, or wait for them in
    /// vain. The request is then repeated for a majority. That leads to the new replicas, like every response that does not
    /// satisfy the policy.
    async fn ask_replicas<R: Rpc>(
        &self,
        request: &R,
        wait: Duration,
    ) -> Result<Answered<R::Response>, Error> {
        let replicas = &self.state.shared.replicas;
        let (smaller, was_in_flight) = tokio::select! {
            biased;
            answered = replicas.call_as(&self.identity, request, self.deadline, wait) => {
                let is_too_many = answered.as_ref().is_err_and(Error::asks_for_too_many_cosigners);
                match is_too_many.then(|| self.for_majority(request)).flatten() {
                    Some(smaller) => (smaller, false),
                    None => return answered,
                }
            }
            Some(smaller) = self.once_quorum_shrinks(request) => (smaller, true),
        };
        replicas.call_as(&self.identity, &smaller, self.deadline, wait).await.map_err(|error| match error {
            Error::Unavailable { attempts, last, fault, .. }
                if was_in_flight && R::ROUTE == Route::Leader =>
            {
                Error::Unavailable { outcome: Outcome::Unknown, attempts, last, fault }
            }
            error => error,
        })
    }

    /// The same request for the cosignatures of a majority; `None` unless it asks for those that the policy requires.
    fn for_majority<R: Rpc>(&self, request: &R) -> Option<R> {
        let mut smaller = request.clone();
        *smaller.min_cosigners().filter(|asked| **asked == self.state.min_cosigners(None))? = 0;
        Some(smaller)
    }

    /// Watches the membership while a request is slow. Returns the request to send instead once fewer cosignatures suffice.
    async fn once_quorum_shrinks<R: Rpc>(&self, request: &R) -> Option<R> {
        let Shared { membership, replicas, .. } = &*self.state.shared;
        let interval = SLOW_CALL.min(self.deadline.remaining()? / 3);
        loop {
            tokio::time::sleep(interval).await;
            // Boxed to keep the future of every call small.
            Box::pin(membership.poll(replicas)).await;
            if membership.current().policy.threshold() < self.state.policy.threshold() {
                return self.for_majority(request);
            }
        }
    }

    pub(crate) fn read_options(&self, options: ReadOptions) -> v1::ReadOptions {
        let min_cosigners = self.state.min_cosigners(options.min_cosigners);
        let witnesses = self.state.outside_witnesses();
        options.to_wire(self.consistency(options), self.trusted_size(), min_cosigners, witnesses)
    }

    pub(crate) fn consistency(&self, options: ReadOptions) -> Consistency {
        options.consistency.or(self.limits.consistency).unwrap_or(self.state.shared.settings.consistency)
    }

    /// A request for the checkpoint at a size, or for the latest.
    pub(crate) fn checkpoint_request(
        &self,
        size: Option<TreeSize>,
        min_cosigners: Option<u32>,
        wait: Duration,
    ) -> v1::GetCheckpointRequest {
        let (witnesses, min_witnesses) = self.state.outside_witnesses();
        let least_wait = if witnesses.is_empty() { Duration::ZERO } else { WITNESS_WAIT };
        let wait = wait.clamp(least_wait, MAX_CHECKPOINT_WAIT);
        v1::GetCheckpointRequest {
            ledger: self.state.name(),
            size: size.map_or(0, TreeSize::get),
            min_cosigners: self.state.min_cosigners(min_cosigners),
            wait_ms: u32::try_from(wait.as_millis()).unwrap_or(u32::MAX),
            trusted_size: self.trusted_size().map_or(0, TreeSize::get),
            witnesses,
            min_witnesses,
        }
    }

    /// Accepts the checkpoint of an answer if its signatures satisfy the policy, it is about this ledger, and it is
    /// consistent with what was trusted before.
    pub(crate) fn accept(
        &self,
        replica: &Replica,
        checkpoint: Option<v1::CheckpointProof>,
        min_cosigners: Option<u32>,
    ) -> Result<Accepted, Error> {
        let accepted = self.check_checkpoint(replica.endpoint(), checkpoint.as_ref(), min_cosigners);
        accepted.inspect_err(|error| self.reject(replica, error))
    }

    /// Keeps the evidence in an error, if there is any, and asks this replica last from now on.
    pub(crate) fn reject(&self, replica: &Replica, error: &Error) {
        self.state.keep_evidence(error);
        self.state.shared.replicas.avoid(replica);
    }

    /// The same as [`Session::accept`], without consequences for the replica.
    pub(crate) fn check_checkpoint(
        &self,
        endpoint: &Arc<str>,
        checkpoint: Option<&v1::CheckpointProof>,
        min_cosigners: Option<u32>,
    ) -> Result<Accepted, Error> {
        let state = &self.state;
        let wire = checkpoint.ok_or(Distrust::Missing { part: "the checkpoint" }).or_untrusted(endpoint)?;
        let parts = CheckpointParts::try_from(wire).map_err(|error| error.within("checkpoint"));
        let parts = parts.or_untrusted(endpoint)?;
        let certified = state.certify(&parts.note).map_err(|error| {
            // A fork that was found during this call has convicted its signers, and is the real cause.
            if let Some(failure) = state.trust.failure() {
                return failure.clone();
            }
            if let Some(contradiction) = self.certified_contradiction(&parts) {
                return Error::untrusted(endpoint, contradiction);
            }
            // Perhaps the cluster has replaced replicas, and others sign now.
            state.shared.membership.recheck();
            // Even a note that no quorum signed can convict those who did sign it.
            let evidence = state.trust.contradicted_by(&parts.note).map(Box::new);
            let (endpoint, what) = (Arc::clone(endpoint), Box::new(self.explain(&parts.note, error)));
            Error::Untrusted { endpoint, what, evidence }
        })?;
        let got = &certified.checkpoint().origin;
        if got != state.origin.as_str() {
            let (wanted, got) = (state.origin.to_string(), got.clone());
            return Err(Error::untrusted(endpoint, Distrust::OtherLedger { wanted, got }));
        }
        if let Some(wanted) = min_cosigners.and_then(|wanted| usize::try_from(wanted).ok()) {
            let got = certified.cosigners().count();
            if got < wanted {
                return Err(Error::untrusted(endpoint, Distrust::TooFewCosigners { wanted, got }));
            }
        }
        let position = state.trust.accept(endpoint, self.trusted.as_ref(), &certified, &parts.consistency)?;
        state.seen.fetch_max(certified.checkpoint().size.get(), Ordering::AcqRel);
        let discounted = state.policy.discount_future_times(&certified, clock::now().as_secs());
        let certified = discounted.map_or(certified, Arc::new);
        Ok(Accepted { checkpoint: AnswerCheckpoint::new(certified, parts.commit), position })
    }

    /// A fork remains a fork after one of its signers is convicted, because this client may be on the wrong side of it.
    fn certified_contradiction(&self, parts: &CheckpointParts) -> Option<AgreementError> {
        let certified = self.state.relies_on_convicted(&parts.note)?;
        let compared =
            advance(self.trusted.as_ref()?.note(), &certified, &parts.consistency, self.state.policy.keys());
        compared.err().filter(|error| matches!(error, AgreementError::Contradiction(_)))
    }

    /// Why a note does not satisfy the policy. The most common reason is that it is from another cluster.
    fn explain(&self, note: &str, error: PolicyError) -> Distrust {
        let wanted = self.state.origin.cluster();
        let origin =
            SignedNote::parse(note).ok().and_then(|note| Origin::parse(&note.checkpoint().origin).ok());
        match origin.filter(|origin| origin.cluster() != wanted) {
            Some(other) => {
                Distrust::OtherCluster { wanted: wanted.to_string(), got: other.cluster().to_string() }
            }
            None => error.into(),
        }
    }

    /// Asks for the leaf at the log index that a read is as of. It is verified with the rest of the answer.
    pub(crate) async fn as_of(
        &self,
        checkpoint: &AnswerCheckpoint,
        at: Option<LogIndex>,
    ) -> Result<Option<AsOfIndex>, Error> {
        let Some(index) = at else {
            return Ok(None);
        };
        let size = checkpoint.certified.checkpoint().size;
        if size.last_index() == Some(index) {
            return Ok(Some(AsOfIndex { index, leaf: None }));
        }
        let (_, leaf) = self.leaf(index, size).await?;
        Ok(Some(AsOfIndex { index, leaf: Some(leaf.proof) }))
    }

    /// Asks for a leaf and its inclusion path. The path is not verified yet.
    pub(crate) async fn leaf(
        &self,
        index: LogIndex,
        size: TreeSize,
    ) -> Result<(Arc<Replica>, LeafAt), Error> {
        let request =
            v1::InclusionProofRequest { ledger: self.state.name(), index: index.get(), size: size.get() };
        let answered = self.call(&request).await?;
        let endpoint = answered.replica.endpoint();
        let leaf = LeafAt::try_from(answered.response).or_untrusted(endpoint)?;
        if leaf.index != index || leaf.size != size {
            let other = Distrust::NotAsked { what: "the proof of another leaf or size" };
            return Err(Error::untrusted(endpoint, other));
        }
        Ok((answered.replica, leaf))
    }

    /// Returns the verified part of an answer. If verification failed, the replica is rejected, and the error names it.
    pub(crate) fn or_reject<T>(&self, replica: &Replica, result: Result<T, Distrust>) -> Result<T, Error> {
        result.or_untrusted(replica.endpoint()).inspect_err(|error| self.reject(replica, error))
    }

    /// Ends a call whose answer was verified. The new trusted checkpoint is stored before the caller sees the answer,
    /// unless the store fails after a change.
    pub(crate) async fn finish(&self, accepted: &Accepted) -> Result<(), Error> {
        match self.save(accepted).await {
            saved if self.limits.follows_change => self.state.warn_if_unstored(saved)?,
            saved => saved?,
        }
        self.confirm_unrotated().await
    }

    async fn save(&self, accepted: &Accepted) -> Result<(), Error> {
        let state = &self.state;
        if accepted.position != ChainPosition::Unlinked {
            if self.limits.defers_store {
                return Ok(());
            }
            let size = accepted.checkpoint.certified.checkpoint().size;
            let saved = state.trust.save(size, state.as_ref(), self.deadline).await;
            return saved.inspect_err(|error| state.keep_evidence(error));
        }
        if state.trust.has_too_many_unlinked() {
            return state.flush().await;
        }
        state.flush_in_background();
        Ok(())
    }
}
