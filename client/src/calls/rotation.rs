//! Finds out whether a ledger was rotated, so that the name of a trail never silently stands for its first ledger.
//!
//! `_system` proves it. A client that cannot obtain that proof asks all nodes for their claims.
//! A majority decides, so one node can neither hide a rotation nor feign one. Without a majority, one report of a rotation fails the read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use prost::Message as _;
use quorate_base::time::clock::{self, Deadline};
use quorate_core::answer::TrailErasures;
use quorate_core::name::LedgerName;
use quorate_core::position::{LogIndex, Micros};
use quorate_core::state_tree::Query;
use quorate_core::system::frozen::{FROZEN_PREFIX, FreezeRecord, frozen_key};
use quorate_core::trail;
use quorate_proto::v1;

use super::freezes::{FreezeChange, freezes_in};
use super::system_records::unreadable;
use crate::client::Client;
use crate::error::{Error, OrUntrusted as _, Outcome, TrustError};
use crate::ledger::Ledger;
use crate::options::{Consistency, ReadLimits, ReadOptions};
use crate::rotation_checks::{RotationCheck, RotationChecks, Terms};
use crate::session::LedgerState;
use crate::transport::{Replica, Rpc};
use crate::values::Read;

/// A proof that is older than this may be a replay from before the rotation. No age limit of a check is shorter, because nodes sign the
/// idle `_system` less often than a busy ledger.
const SUSPECT_AGE: Duration = Duration::from_secs(60);

/// The freeze that rotated a ledger. A later thaw does not undo it.
#[derive(Debug, Clone)]
pub struct Rotation {
    /// The next ledger of the trail.
    pub successor: String,
    /// The time of the freeze.
    pub time: Micros,
    /// The log index of the freeze in `_system`.
    pub index: LogIndex,
}

impl Rotation {
    pub(super) fn among(ledger: &str, changes: Vec<FreezeChange>) -> Option<Self> {
        changes.into_iter().filter(|change| change.frozen).find_map(|change| {
            let successor = trail::successor(ledger, &change.reason)?.to_owned();
            Some(Self { successor, time: change.time, index: change.index })
        })
    }
}

impl Client {
    /// Proves whether a ledger was rotated before this call.
    ///
    /// # Errors
    /// [`Error`]. A client that cannot read `_system` gets the reason for that only if the nodes report a rotation.
    pub async fn rotation_of(&self, ledger: &str) -> Result<Option<Rotation>, Error> {
        let name = LedgerName::new(ledger).map_err(|error| Error::invalid("ledger", error.to_string()))?;
        let rotation = match self.freeze_history(ledger).await {
            Ok(changes) => Rotation::among(ledger, changes),
            Err(cause) if prevents_proof(&cause) => {
                let timeout = self.shared.settings.timeout;
                let poll = Poll { client: self.clone(), ledger: name, checks: Arc::default(), timeout };
                let is_rotated = Box::pin(poll.is_said_to_be_rotated(Some(&cause))).await?;
                return if is_rotated { Err(cause) } else { Ok(None) };
            }
            Err(error) => return Err(error),
        };
        // The other handles of this client need not wait for their next check.
        if let (Some(_), Some(state)) =
            (&rotation, self.used_ledger(&name, &self.shared.membership.current()))
        {
            state.rotation.refusal.get_or_init(|| Error::rotated(ledger));
        }
        Ok(rotation)
    }

    /// Proves the rotation of a ledger, that of its successor and so on, up to the ledger that was current when this call began.
    ///
    /// # Errors
    /// As [`Client::rotation_of`].
    pub async fn rotations_from(&self, ledger: &str) -> Result<Vec<Rotation>, Error> {
        // Most ledgers were not rotated, and a client without access to `_system` can find that out too.
        let Some(first) = self.rotation_of(ledger).await? else { return Ok(Vec::new()) };
        let key = |name: &str| [FROZEN_PREFIX, name.as_bytes()].concat();
        // The names of later ledgers sort by their numbers, and `:` follows the digits.
        let end = format!("{}.:", trail::control(trail::split(ledger).0));
        let later = Query::Range { first: key(&first.successor), end: Some(key(&end)) };
        let mut histories: BTreeMap<_, _> = (self.freeze_histories(later).await?.into_iter())
            .map(|(name, changes)| (name.to_string(), changes))
            .collect();
        let next =
            |Rotation { successor, .. }: &Rotation| Rotation::among(successor, histories.remove(successor)?);
        Ok(std::iter::successors(Some(first), next).collect())
    }

    async fn is_proven_rotated(&self, name: &LedgerName, terms: Terms) -> Result<bool, Error> {
        // Without a quorum, nobody could renew the signatures of `_system` for a read that accepts stale ones.
        let (consistency, suspect_age) = match terms.consistency {
            Consistency::Linearizable => (Consistency::Linearizable, SUSPECT_AGE),
            Terms::ANY_AGE => (Terms::ANY_AGE, Duration::MAX),
            Consistency::MaxStaleness(bound) => (Terms::ANY_AGE, bound.min(SUSPECT_AGE)),
        };
        let mut system = self.auxiliary().ledger(LedgerName::SYSTEM);
        system.limits = ReadLimits {
            max_age: terms.max_age,
            consistency: Some(consistency),
            ignores_freshness: true,
            follows_change: false,
            defers_store: false,
        };
        let (key, options) = (frozen_key(name), ReadOptions::new().timeout(terms.timeout));
        let mut read = system.get(&key, options).await?;
        // An age limit would stop clients whose clock is wrong, whereas asking the other nodes only costs time.
        let signed = read.checkpoint.as_ref().and_then(|checkpoint| checkpoint.effective_time());
        if signed.is_some_and(|time| clock::now().as_secs().saturating_sub(time) > suspect_age.as_secs())
            && let Some(newest) = system.newest_of_all(None).await?
            && let Some(index) = newest.checkpoint().size.last_index()
            && !read.size.contains(index)
        {
            read = system.get(&key, options.at(index)).await?;
        }
        if read.written.is_none() {
            return Ok(false);
        }
        // A later thaw does not undo a rotation, so the whole history counts.
        let as_of = read.size.last_index().into_iter().fold(options, ReadOptions::at);
        Ok(Rotation::among(name.as_str(), freezes_in(&system, name, as_of).await?).is_some())
    }
}

async fn check(poll: Poll, terms: Terms) -> Result<(), Error> {
    let refusal = || Error::rotated(poll.ledger.as_str());
    let mut cause = None;
    if !terms.unverified && !poll.is_denied() {
        match poll.client.is_proven_rotated(&poll.ledger, terms).await {
            Ok(true) => return Err(poll.checks.refusal.get_or_init(refusal).clone()),
            Ok(false) => return Ok(()),
            Err(error) if prevents_proof(&error) => cause = Some(error),
            Err(error) => return Err(error),
        }
    }
    if poll.is_said_to_be_rotated(cause.as_ref()).await? { Err(refusal()) } else { Ok(()) }
}

/// Whether the client's policy, trust store or roles keep it from reading `_system`. A policy for one ledger has always been enough to
/// use that ledger, and remains so until it is rotated.
const fn prevents_proof(error: &Error) -> bool {
    matches!(
        error,
        Error::Config(_) | Error::Denied { .. } | Error::TrustStore(TrustError::FirstContact { .. })
    )
}

impl Ledger {
    /// Applies the check of every read on its own, for a caller that goes on to use [`Ledger::single_ledger`] or other data.
    ///
    /// # Errors
    /// If this handle was made from the name of a trail that [was rotated](Error::is_rotated); otherwise as [`Ledger::get`].
    pub async fn require_unrotated(&self) -> Result<(), Error> {
        if self.is_single_ledger() {
            return Ok(());
        }
        self.begin_read(ReadOptions::new()).await?.confirm_unrotated().await
    }

    /// Starts or joins the check for a call. `read` has the options of a read of keys or of a transaction. Other calls,
    /// and reads of the past, accept any replica's state.
    ///
    /// # Errors
    /// If the rotation is already proven.
    pub(crate) fn check_rotation(
        &self,
        state: &LedgerState,
        read: Option<ReadOptions>,
        timeout: Option<Duration>,
    ) -> Result<Option<RotationCheck>, Error> {
        if self.is_single_ledger() {
            return Ok(None);
        }
        if let Some(refusal) = state.rotation.refusal.get() {
            return Err(refusal.clone());
        }
        let settings = &state.shared.settings;
        let consistency = |options: ReadOptions| {
            options.consistency.or(self.limits.consistency).unwrap_or(settings.consistency)
        };
        let current = read.filter(|options| options.at.is_none());
        let consistency = current.map_or(Terms::ANY_AGE, consistency);
        let freshness = settings.freshness.filter(|_| consistency == Consistency::Linearizable);
        let max_age = current.and(self.limits.max_age.into_iter().chain(freshness).min());
        let terms = Terms {
            consistency,
            max_age: max_age.map(|limit| limit.max(SUSPECT_AGE)),
            unverified: read.is_some_and(|options| options.unverified),
            timeout: timeout.unwrap_or_default().max(settings.timeout),
        };
        Ok(state.rotation.join(terms, || -> BoxFuture<'static, _> {
            let (ledger, checks) = (state.origin.ledger().clone(), Arc::clone(&state.rotation));
            Box::pin(check(
                Poll { client: self.client().clone(), ledger, checks, timeout: terms.timeout },
                terms,
            ))
        }))
    }
}

/// How long to wait for each further node while there is no majority.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct Poll {
    pub(super) client: Client,
    pub(super) ledger: LedgerName,
    pub(super) checks: Arc<RotationChecks>,
    pub(super) timeout: Duration,
}

impl Poll {
    /// `cause` is the reason why the proof failed, if it was attempted.
    pub(super) async fn is_said_to_be_rotated(&self, cause: Option<&Error>) -> Result<bool, Error> {
        let denial = cause.filter(|cause| self.note_denial(cause));
        let replicas = self.client.shared.replicas.distinct();
        let asked = replicas.len();
        let nodes = self.client.policy().replicas(self.client.cluster()).count().max(asked);
        // These tasks outlive this call, because a node closes the connection of an anonymous client that abandons calls.
        let ask = |replica| tokio::spawn(self.clone().claim_of(Some(replica)));
        let mut claims: FuturesUnordered<_> = replicas.into_iter().map(ask).collect();
        let (mut rotated, mut unrotated) = (0, 0);
        while rotated.max(unrotated) <= nodes / 2
            && let Ok(Some(claim)) = tokio::time::timeout(RESPONSE_TIMEOUT, claims.next()).await
        {
            rotated += usize::from(matches!(claim, Ok(Ok(true))));
            unrotated += usize::from(matches!(claim, Ok(Ok(false))));
        }
        if unrotated > nodes / 2 {
            return Ok(false);
        }
        if rotated > 0 && rotated <= asked / 2 {
            let last = format!(
                "a node reports that {} was rotated, but no majority confirms or denies it",
                self.ledger
            );
            return Err(Error::unavailable(Outcome::NotDone, 1, last));
        }
        // An ordinary call also waits for a node to return, and for a login to be renewed.
        if rotated > 0 || (unrotated == 0 && self.clone().claim_of(None).await?) {
            return Ok(true);
        }
        // Every principal with a role may read `_system`, so only a majority outweighs a denial that may be feigned.
        denial.filter(|_| !self.is_anonymous()).map_or(Ok(false), |denial| Err(denial.clone()))
    }

    /// Whether a request to `_system` would only add another denial to the audit trail.
    pub(super) fn is_denied(&self) -> bool {
        self.is_anonymous() && self.checks.was_denied_recently()
    }

    /// Returns whether `error` is a denial.
    fn note_denial(&self, error: &Error) -> bool {
        error.denial().inspect(|_| self.checks.note_denial()).is_some()
    }

    fn is_anonymous(&self) -> bool {
        self.client.shared.replicas.identity().key_id().is_none()
    }

    /// The list of ledgers needs no access to `_system`, but it can be long, so it comes second.
    async fn claim_of(self, replica: Option<Arc<Replica>>) -> Result<bool, Error> {
        let name = self.ledger.as_str();
        let is_rotation = |frozen: bool, reason: &str| frozen && trail::successor(name, reason).is_some();
        if !self.is_denied() {
            match self.freeze_at(replica.as_deref()).await {
                Ok(record) => return Ok(record.is_some_and(|it| is_rotation(it.is_frozen(), &it.reason))),
                Err(error) if self.note_denial(&error) => {}
                Err(error) => return Err(error),
            }
        }
        let (listed, _) = self.send(v1::ListLedgersRequest {}, replica.as_deref()).await?;
        let freeze = listed.ledgers.into_iter().find(|it| it.name == name).and_then(|it| it.freeze);
        Ok(freeze.is_some_and(|it| is_rotation(it.frozen, &it.reason)))
    }

    async fn freeze_at(&self, replica: Option<&Replica>) -> Result<Option<FreezeRecord>, Error> {
        let request = v1::GetRequest {
            ledger: LedgerName::SYSTEM.to_owned(),
            key: frozen_key(&self.ledger).into(),
            options: Some(ReadOptions::new().unverified().to_wire(Terms::ANY_AGE, None, 0, (Vec::new(), 0))),
        };
        let (response, endpoint) = self.send(request, replica).await?;
        let read =
            Read::claimed(response.item, response.size, &TrailErasures::default()).or_untrusted(&endpoint)?;
        read.value.map(|it| FreezeRecord::decode(it.value).map_err(unreadable)).transpose()
    }

    /// Sends a request to one replica, or to any, and returns the response with its endpoint.
    async fn send<R: Rpc>(
        &self,
        request: R,
        replica: Option<&Replica>,
    ) -> Result<(R::Response, Arc<str>), Error> {
        let Some(replica) = replica else {
            let answered = self.client.shared.replicas.call(&request, Deadline::after(self.timeout)).await?;
            return Ok((answered.response, Arc::clone(answered.replica.endpoint())));
        };
        let response = request.probe(replica, self.timeout).await;
        Ok((response.map_err(|it| it.into_error(1, Outcome::NotDone))?, Arc::clone(replica.endpoint())))
    }
}
