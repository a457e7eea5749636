//! The handle on one ledger, which all calls on it are made on.
//!
//! The policy of a ledger may need its log key from the registry in `_system`, and replicas may be replaced while a
//! call is under way. Its name may also come to stand for a trail of several ledgers. This module deals with all three, so that the
//! calls do not have to.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use quorate_core::key::VerifierKey;
use quorate_core::name::LedgerName;
use quorate_core::note::SignedNote;
use quorate_core::policy::Policy;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::state_tree::Query;
use quorate_core::trail;
use quorate_proto::convert::CheckpointParts;
use quorate_proto::v1;
use quorate_verifier::registry::{self, LedgerRecord};

use crate::client::Client;
use crate::demands::without_outside_witnesses;
use crate::error::{ConfigError, Distrust, Error};
use crate::options::{ReadLimits, ReadOptions};
use crate::read_set::ReadSet;
use crate::session::{Accepted, LedgerState, Session};
use crate::transcript::{PinnedLedger, unproven};
use crate::transport::Replica;

/// A ledger of a cluster. It is cheap to make and to clone.
///
/// If its name is that of a trail (`docs/trails.md`), reads [fail](Error::is_rotated) within a second of the first rotation, because
/// the first ledger would prove that later writes do not exist. Writes fail with [`Error::Frozen`].
#[derive(Debug, Clone)]
pub struct Ledger {
    client: Client,
    name: Arc<str>,
    pub(crate) limits: ReadLimits,
    is_single: bool,
    reads: Option<ReadSet>,
    /// Whether it comes from [`Ledger::unrecorded`].
    pub(crate) is_shortcut: bool,
    /// The state that the last call used.
    state: Arc<Mutex<Option<Arc<LedgerState>>>>,
}

impl Client {
    /// Returns a ledger of the cluster. The first call on it checks the name.
    #[must_use]
    pub fn ledger(&self, name: impl Into<String>) -> Ledger {
        let name: Arc<str> = name.into().into();
        Ledger {
            client: self.clone(),
            // An offline client has only one archive, and no `_system`.
            is_single: !trail::is_name(&name) || self.is_offline(),
            name,
            limits: ReadLimits::default(),
            reads: None,
            is_shortcut: false,
            state: Arc::default(),
        }
    }

    /// The policy for a ledger: the client's own if it lists the log. Otherwise the same cosigners, with the log key
    /// from the registry.
    async fn policy_for(&self, name: &LedgerName) -> Result<Arc<Policy>, Error> {
        let own = self.policy();
        let origin = self.cluster().ledger(name).to_string();
        if self.is_auxiliary()
            && let Some(of_nodes) = without_outside_witnesses(&own, self.cluster())?
        {
            return Ok(Arc::new(of_nodes));
        }
        if own.log(&origin).is_some() {
            return Ok(own);
        }
        let system = self.cluster().ledger(&LedgerName::system()).to_string();
        if name.is_registry() {
            let problem =
                format!("it does not list the log of {system}; give the cluster's _system.policy too");
            return Err(ConfigError::Policy { problem }.into());
        }
        if own.log(&system).is_none() {
            let problem = format!(
                "it lists neither the log of {origin} nor that of {system}, where its key could be looked up; add the \
                 log line of one of them (quorate policy export)"
            );
            return Err(ConfigError::Policy { problem }.into());
        }
        let (_, key) = self.ledger(LedgerName::SYSTEM).registered(name).await?;
        let policy = own
            .with_logs([&key])
            .map_err(|source| ConfigError::LedgerPolicy { ledger: name.to_string(), source })?;
        Ok(Arc::new(policy))
    }
}

impl Ledger {
    /// The name that was passed to [`Client::ledger`].
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The policy for this ledger. If the client's policy does not list its log, the log's key is read from the
    /// registry in `_system`, with proof.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such ledger; [`Error::Config`] if the policy lists neither its log nor that
    /// of `_system`.
    pub async fn policy(&self) -> Result<Arc<Policy>, Error> {
        Ok(Arc::clone(&self.state().await?.policy))
    }

    /// The client that this ledger belongs to.
    #[must_use]
    pub const fn client(&self) -> &Client {
        &self.client
    }

    /// Returns a handle that means this one ledger, even if it is the first of a rotated trail.
    #[must_use]
    pub fn single_ledger(&self) -> Self {
        Self { is_single: true, ..self.clone() }
    }

    /// Whether the handle can only mean one ledger: it comes from [`Ledger::single_ledger`], no trail can have its name, or its client
    /// is offline.
    #[must_use]
    pub const fn is_single_ledger(&self) -> bool {
        self.is_single
    }

    /// Returns a handle that adds everything that is read through it, or through a handle derived from it, to `reads`.
    #[must_use]
    pub fn recording(&self, reads: &ReadSet) -> Self {
        Self { reads: Some(reads.clone()), ..self.clone() }
    }

    /// Returns a handle that records nothing, for a scan that replaces many smaller reads. The caller must
    /// [record](Ledger::record_read) each part of the result that it uses.
    ///
    /// A [`Transcript`](crate::Transcript) refuses such a scan as [too large](Error::is_too_large), because it would disclose other keys.
    #[must_use]
    pub fn unrecorded(&self) -> Self {
        Self { reads: None, is_shortcut: true, ..self.clone() }
    }

    /// Returns a handle whose reads trust their checkpoints only in memory. Call [`Client::flush`] before acting on them, which
    /// syncs the trust store once for all of them.
    #[must_use]
    pub fn until_flush(&self) -> Self {
        Self { limits: ReadLimits { defers_store: true, ..self.limits }, ..self.clone() }
    }

    /// Returns a handle for the reads that prove a change, which succeed even if their checkpoint cannot be stored.
    pub(crate) fn after_change(&self) -> Self {
        Self { limits: ReadLimits { follows_change: true, ..self.limits }, ..self.clone() }
    }

    /// Remembers a transaction for [`Client::changes`].
    pub(crate) fn record_commit(&self, index: LogIndex) {
        self.client.shared.replicas.changes.set_last_commit(Arc::clone(&self.name), index);
    }

    /// Reads what the registry says about a ledger, verified. This handle must be that of `_system`.
    pub(crate) async fn registered(&self, name: &LedgerName) -> Result<(LedgerRecord, VerifierKey), Error> {
        // Boxed because reading a ledger looks up its policy, which reads `_system`. The policy of `_system` itself is
        // never looked up.
        let read = Box::pin(self.get(registry::ledger_key(name), ReadOptions::new())).await?;
        let Some(value) = read.value else {
            return Err(Error::not_found(
                "unknown_ledger",
                format!("the cluster has no ledger {name} (proven by its registry)"),
            ));
        };
        let origin = self.client.cluster().ledger(name).to_string();
        registry::parse(&value.value, name, &origin).map_err(|error| {
            let what = Distrust::Registry { ledger: name.to_string(), what: error.as_str() };
            Error::untrusted(&"the cluster".into(), what)
        })
    }

    /// Adds to the reads of a [recording](Ledger::recording) handle. Every call whose result a later write can change does that.
    pub fn record_read(&self, query: impl FnOnce() -> Query) {
        if let Some(reads) = &self.reads {
            reads.add(query());
        }
    }

    /// What answers this handle's reads, if its client is that of a transcript.
    pub(crate) fn pinned(&self) -> Result<Option<&PinnedLedger>, Error> {
        self.client.pinned.as_deref().map(|ledgers| ledgers.get(&self.name)).transpose()
    }

    /// What is known of this ledger, for the present replicas.
    pub(crate) async fn state(&self) -> Result<Arc<LedgerState>, Error> {
        if self.client.pinned.is_some() {
            return Err(unproven("a transcript cannot serve this call"));
        }
        let shared = &self.client.shared;
        match self.client.is_offline() {
            true => shared.archives.check_available(&self.name)?,
            false => shared.membership.update(&shared.replicas).await?,
        }
        let membership = shared.membership.current();
        let last = self.state.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(state) = last.filter(|state| state.membership >= membership.number) {
            return Ok(state);
        }
        let name =
            LedgerName::new(&self.name).map_err(|error| Error::invalid("ledger", error.to_string()))?;
        let state = match self.client.used_ledger(&name, &membership) {
            Some(state) => state,
            None => {
                shared.membership.convictions.load(&membership.policy)?;
                let policy = self.client.policy_for(&name).await?;
                self.client.remember_ledger(&name, policy, &membership)
            }
        };
        *self.state.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(&state));
        Ok(state)
    }

    /// Begins a call that any replica can serve from its own state.
    pub(crate) async fn begin(&self, timeout: Option<Duration>) -> Result<Session, Error> {
        self.begin_call(None, timeout).await
    }

    /// Begins a call that is as fresh as these options require.
    pub(crate) async fn begin_read(&self, options: ReadOptions) -> Result<Session, Error> {
        self.begin_call(Some(options), options.timeout).await
    }

    /// Fails if the replicas have to agree and do not.
    async fn begin_call(
        &self,
        read: Option<ReadOptions>,
        timeout: Option<Duration>,
    ) -> Result<Session, Error> {
        let state = self.state().await?;
        let agreement = state.shared.settings.agreement.filter(|_| !self.client.is_auxiliary());
        if let Some(agreement) = agreement.filter(|agreement| agreement.is_required) {
            state.cross_check(&agreement).await?.check()?;
        }
        let mut session = state.begin(timeout).await?;
        session.limits = self.limits;
        session.rotation = self.check_rotation(&state, read, timeout)?;
        Ok(session)
    }
}

/// When to ask whether replicas were replaced, after a note did not satisfy the policy. The proof of a change is
/// available a moment after the first notes that only the new replicas signed.
pub(crate) const MEMBERSHIP_CHECKS: [Duration; 4] =
    [Duration::ZERO, Duration::from_millis(100), Duration::from_millis(300), Duration::from_millis(600)];

impl Ledger {
    /// Accepts the checkpoint of an answer, see [`Session::accept`].
    ///
    /// If it does not satisfy the policy, replicas may have been replaced since the call began. Then the call follows
    /// the change and continues with the new policy. So a write that was executed meanwhile is acknowledged like any
    /// other.
    pub(crate) async fn accept(
        &self,
        session: &mut Session,
        replica: &Replica,
        mut checkpoint: Option<v1::CheckpointProof>,
        min_cosigners: Option<u32>,
    ) -> Result<Accepted, Error> {
        session.replace_convicted(checkpoint.as_mut()).await;
        let accepted = session.check_checkpoint(replica.endpoint(), checkpoint.as_ref(), min_cosigners);
        if !accepted.as_ref().is_err_and(Error::is_unmet_policy) {
            return accepted.inspect_err(|error| session.reject(replica, error));
        }
        for pause in MEMBERSHIP_CHECKS {
            tokio::time::sleep(pause).await;
            if !self.update_membership(session).await? {
                continue;
            }
            let again = session.check_checkpoint(replica.endpoint(), checkpoint.as_ref(), min_cosigners);
            return match note_of(checkpoint.as_ref()).map(|note| note.checkpoint().size) {
                Some(size) if again.as_ref().is_err_and(Error::lacks_cosignatures) => {
                    self.signed_by_more(session, size, min_cosigners).await
                }
                _ => again.inspect_err(|error| session.reject(replica, error)),
            };
        }
        // Nobody is accused while it is not known who the replicas are.
        if accepted.as_ref().is_err_and(|error| error.evidence().is_none())
            && let Some(unavailable) = session.state.shared.membership.unavailable().await
        {
            return Err(unavailable);
        }
        accepted.inspect_err(|error| session.reject(replica, error))
    }

    /// Asks for the checkpoint of an answer again, now with the signatures that the new policy requires: the request
    /// asked for those that the old one required. What the answer proves is then proven under the same size.
    async fn signed_by_more(
        &self,
        session: &mut Session,
        size: TreeSize,
        min_cosigners: Option<u32>,
    ) -> Result<Accepted, Error> {
        let wait = session.deadline.remaining().unwrap_or_default();
        let answered = session.call(&session.checkpoint_request(Some(size), min_cosigners, wait)).await?;
        // A replacement changes the membership twice. The recursion ends, because each round needs a newer membership.
        let checkpoint = answered.response.checkpoint;
        let accepted = Box::pin(self.accept(session, &answered.replica, checkpoint, min_cosigners)).await?;
        if accepted.checkpoint.certified.checkpoint().size != size {
            let other = Err(Distrust::NotAsked { what: "a checkpoint of another size" });
            return session.or_reject(&answered.replica, other);
        }
        Ok(accepted)
    }

    /// Asks whether replicas were replaced since a call began. If so, the call continues with the new policy. (Boxed:
    /// the policy may have to be read from `_system`, which is a call like this one.)
    fn update_membership<'a>(&'a self, session: &'a mut Session) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let shared = &self.client.shared;
            shared.membership.recheck();
            if self.state().await?.membership <= session.state.membership {
                shared.membership.retry_until(&shared.replicas, session.deadline).await?;
            }
            let state = self.state().await?;
            if state.membership <= session.state.membership {
                return Ok(false);
            }
            session.switch_to(state).await?;
            Ok(true)
        })
    }
}

/// The note of an answer; nothing is verified.
pub(crate) fn note_of(checkpoint: Option<&v1::CheckpointProof>) -> Option<SignedNote> {
    let parts = CheckpointParts::try_from(checkpoint?).ok()?;
    SignedNote::parse(&parts.note).ok()
}
