//! Authorization: checks every call before any work is done for it.
//!
//! Contract: what a call [needs](super::needs) is compared with the roles of its [caller](super::caller) in this node's applied
//! state. Writes are judged again when they are applied ([`quorate_ledger::access`]), by keys
//! too. Reads are judged again before they are answered ([`Reading`]). A stream ends soon after its caller may no longer open it
//! ([`Api::while_permitted`]).
//!
//! Before a refusal, the node catches up with the leader: it may not have applied the grant yet. One that has not caught up since it
//! started, or has heard no leader for a minute, cannot know who was shut out, so it serves only what is public.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{
    FutureExt as _,
    future::BoxFuture,
    stream::{BoxStream, Stream, StreamExt as _},
};
use quorate_core::{
    name::LedgerName,
    system::{
        access::{ANONYMOUS, OPERATOR, Right},
        login::PROVIDERS_KEY,
    },
};
use quorate_proto::convert;
use tonic::{Code, Status};

use super::{
    caller::Caller,
    needs::{Need, Subject, need_for, need_of},
};
use crate::{
    api::{callers::CallOrigin, interface::Api},
    consensus::ReadError,
};

/// How often it is checked that the caller of an open stream may still have it.
const CHECK_STREAMS: Duration = Duration::from_millis(500);

/// The least time between two questions to the leader before refusals.
const ASK_EVERY: Duration = Duration::from_millis(200);

/// How long a refusal waits for a leader that can be asked, unless the node is isolated before.
const WAIT_FOR_LEADER: Duration = Duration::from_secs(5);

/// A read whose answer has to be permitted, too. A node that is behind lets a call in by what it knows then, catches up, and reads
/// a later state. One that has just joined does not even know that the cluster is closed.
pub(in crate::api) struct Reading {
    call: &'static str,
    origin: CallOrigin,
    ledger: Option<String>,
    right: Right,
    document: Option<Bytes>,
}

impl Reading {
    /// `None` for other calls: who has changed something learns the outcome, even if that was to shut themselves out.
    pub(in crate::api) fn of(
        call: &'static str,
        origin: &CallOrigin,
        subject: &impl Subject,
    ) -> Option<Self> {
        let Need::On(right @ (Right::Prove | Right::Log | Right::Read)) = need_for(call, subject) else {
            return None;
        };
        let (ledger, document) = (subject.ledger().map(str::to_owned), subject.document().cloned());
        Some(Self { call, origin: origin.clone(), ledger, right, document })
    }

    /// The answer, if the state that is applied now allows it. That state is no older than the one that was read.
    pub(in crate::api) fn confirm<T>(&self, api: &Api, answer: Result<T, Status>) -> Result<T, Status> {
        if api.view().cluster().access.is_closed() {
            api.permit(self.call, &self.origin, self)?;
        }
        answer
    }
}

impl Subject for Reading {
    fn ledger(&self) -> Option<&str> {
        self.ledger.as_deref()
    }

    fn special_right(&self) -> Option<Right> {
        Some(self.right)
    }

    fn document(&self) -> Option<&Bytes> {
        self.document.as_ref()
    }
}

impl Api {
    /// Checks by the state that is applied here whether a caller may make a call.
    pub(in crate::api) fn permit(
        &self,
        call: &str,
        origin: &CallOrigin,
        subject: &impl Subject,
    ) -> Result<Caller, Status> {
        let (need, connection) = (need_for(call, subject), origin.connection.as_ref());
        if need == Need::Nothing {
            return Ok(Caller::anonymous(connection));
        }
        let mut caller = self.caller(connection)?;
        let view = self.view();
        let access = &view.cluster().access;
        if !access.is_closed() && !need.is_of_operators() {
            if !caller.is_proven()
                && let Some(info) = connection
            {
                self.0.unnamed.note(info.remote.ip(), self.parts().node.clock.now());
            }
            // Where nobody is asked, operators write like everybody else, as they did before there were permissions.
            if caller.is_operator {
                caller = Caller { is_operator: true, ..Caller::anonymous(connection) };
            }
            return match subject.act_as() {
                Some(name) => caller.clone().acting_as(name, &caller.name),
                None => Ok(caller),
            };
        }
        // A name that no ledger can have is refused by whoever looks for the ledger.
        let ledger =
            subject.ledger().and_then(|name| LedgerName::new(name).ok()).unwrap_or_else(LedgerName::system);
        if let Some(name) = subject.act_as().filter(|_| caller.is_proven()) {
            let mut usual = caller.clone();
            usual.choose_principal(need, access, &ledger, subject);
            let chosen = caller.acting_as(name, &usual.name)?;
            return match chosen.has_as(name, need, access, &ledger) {
                true => Ok(chosen),
                false => Err(Caller { other_names: Vec::new(), ..chosen }.refusal(call, need, &ledger)),
            };
        }
        // A caller that is not known must not write as `anonymous` in place of the principal that it asked for.
        if subject.act_as().is_some() {
            return Err(caller.refusal(call, need, &ledger));
        }
        if caller.choose_principal(need, access, &ledger, subject)
            || subject.document().is_some_and(|key| caller.may_get(&view, key))
        {
            return Ok(caller);
        }
        Err(caller.refusal(call, need, &ledger))
    }

    /// The same, but looks again before it refuses.
    pub(in crate::api) async fn authorise(
        &self,
        call: &'static str,
        origin: &CallOrigin,
        subject: &(impl Subject + Sync),
    ) -> Result<Caller, Status> {
        if let Ok(caller) = self.permit(call, origin, subject) {
            return Ok(caller);
        }
        // For a caller without a key too: there may be a new grant to `anonymous`.
        self.catch_up().await;
        self.permit(call, origin, subject).inspect_err(|refusal| {
            if !self.is_part_of_login(call, origin, subject) {
                self.count_denial(call, origin, refusal);
            }
        })
    }

    /// Whether a client makes this call on its way to a login, which succeeds without it: it asks where people log in, and which
    /// node leads.
    fn is_part_of_login(&self, call: &str, origin: &CallOrigin, subject: &impl Subject) -> bool {
        let view = self.view();
        let access = &view.cluster().access;
        let key = origin.connection.as_ref().and_then(|info| info.credential);
        let asks_for_leader = call == "Status" && access.issuers().values().any(|issuer| !issuer.is_ca());
        key.is_some_and(|key| !access.credentials().contains_key(&key) && !access.is_revoked(&key))
            && (asks_for_leader || subject.document().is_some_and(|key| key == PROVIDERS_KEY))
    }

    /// Counts a refusal for the audit trail, if it is one for want of permission in a closed cluster.
    pub(in crate::api) fn count_denial(&self, call: &'static str, origin: &CallOrigin, refusal: &Status) {
        if !matches!(refusal.code(), Code::PermissionDenied | Code::Unauthenticated) {
            return;
        }
        let view = self.view();
        let access = &view.cluster().access;
        let Some(trail) = self.parts().audit_trail.as_ref().filter(|_| access.is_closed()) else { return };
        let principal = origin.connection.as_ref().and_then(|info| match info.operator {
            true => Some(OPERATOR),
            false => access.registered_to(&info.credential?),
        });
        let reason = convert::detail(refusal).unwrap_or_default().reason;
        trail.count_denial(principal.unwrap_or(ANONYMOUS), call, reason);
    }

    /// Waits until this node has applied what was committed before the call. Callers share one question to the leader, and there are
    /// few of these in a second, so that many refusals are no load.
    pub(in crate::api) async fn catch_up(&self) {
        let clock = &self.parts().node.clock;
        let arrived = clock.monotonic();
        let mut last = self.0.caught_up.lock().await;
        while *last < Some(arrived) {
            if let Some(last) = *last {
                tokio::time::sleep(ASK_EVERY.saturating_sub(clock.monotonic().saturating_sub(last))).await;
            }
            let began = clock.monotonic();
            match self.wait_for_leader_position(None).await {
                Ok(_) => *last = Some(began),
                // Without a leader, what is known here stands.
                Err(ReadError::Isolated(_) | ReadError::Stopped) => return,
                Err(_) if clock.monotonic().saturating_sub(arrived) >= WAIT_FOR_LEADER => return,
                // One is being elected, or this node has just started and knows only an earlier one.
                Err(_) => tokio::time::sleep(ASK_EVERY).await,
            }
        }
    }

    /// Whether everybody may have what is at a path of the HTTP port, whose callers cannot say who they are.
    pub(in crate::api) fn is_public(&self, path: &str, ledger: Option<&LedgerName>) -> bool {
        let view = self.view();
        let access = &view.cluster().access;
        let need = need_of(path);
        if !access.is_closed() {
            return !need.is_of_operators();
        }
        let nobody = Caller::anonymous(None);
        nobody.has(need, access, ledger.unwrap_or(&LedgerName::system()))
    }

    /// A stream that ends with the refusal once its caller may no longer have it.
    pub(in crate::api) fn while_permitted<T: Send + 'static>(
        &self,
        call: &'static str,
        origin: CallOrigin,
        subject: impl Subject + Send + Sync + 'static,
        stream: BoxStream<'static, Result<T, Status>>,
    ) -> BoxStream<'static, Result<T, Status>> {
        let stream = match (Reading::of(call, &origin, &subject), self.clone()) {
            (Some(reading), api) => stream.map(move |message| reading.confirm(&api, message)).boxed(),
            (None, _) => stream,
        };
        let api = self.clone();
        let refused = async move {
            loop {
                tokio::time::sleep(CHECK_STREAMS).await;
                if let Err(refusal) = api.permit(call, &origin, &subject) {
                    api.count_denial(call, &origin, &refusal);
                    return refusal;
                }
            }
        };
        Permitted { stream, refused: Some(refused.boxed()) }.boxed()
    }
}

struct Permitted<T> {
    stream: BoxStream<'static, Result<T, Status>>,
    /// Completes when the caller may no longer have the stream; `None` once it has.
    refused: Option<BoxFuture<'static, Status>>,
}

impl<T> Stream for Permitted<T> {
    type Item = Result<T, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Some(refused) = &mut self.refused else { return Poll::Ready(None) };
        if let Poll::Ready(refusal) = refused.poll_unpin(context) {
            self.refused = None;
            return Poll::Ready(Some(Err(refusal)));
        }
        self.stream.poll_next_unpin(context)
    }
}
