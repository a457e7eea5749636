//! Asks all nodes whether a ledger was rotated, for a client that cannot prove it.
//!
//! A majority decides, so one node can neither hide a rotation nor feign one. Without a majority, one report of a rotation fails the read.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use prost::Message as _;
use quorate_base::time::clock::Deadline;
use quorate_core::answer::TrailErasures;
use quorate_core::name::LedgerName;
use quorate_core::system::frozen::{FreezeRecord, frozen_key};
use quorate_core::trail;
use quorate_proto::v1;

use super::system_records::unreadable;
use crate::client::Client;
use crate::error::{Error, OrUntrusted as _, Outcome};
use crate::options::ReadOptions;
use crate::rotation_checks::{RotationChecks, Terms};
use crate::transport::{Replica, Rpc};
use crate::values::Read;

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
