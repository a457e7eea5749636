//! Who may make which call.
//!
//! Contract: every call and every path is in the one [`TABLE`] and is checked against it before any work is done for it; what is
//! missing there is for administrators alone. A caller is known by what its connection proved ([`crate::tls`]) and by what this
//! node's applied state says about that key. Writes are judged again when they are applied ([`quorate_ledger::access`]), by keys
//! too. Reads are judged again before they are answered ([`Reading`]). A stream ends soon after its caller may no longer open it
//! ([`Api::while_permitted`]).
//!
//! Before a refusal, the node catches up with the leader: it may not have applied the grant yet. One that has heard no leader for
//! a minute cannot know who was shut out, so it serves only what is public.

use std::{
    net::IpAddr,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use futures::{
    FutureExt as _,
    future::BoxFuture,
    stream::{BoxStream, Stream, StreamExt as _},
};
use quorate_core::{
    access::{ANONYMOUS, Grant, OPERATOR, Right},
    hash::Hash,
    name::LedgerName,
};
use quorate_ledger::{
    access::{Access, BadCredential},
    registry::NodeState,
};
use quorate_proto::{convert, v1};
use tonic::{Code, Status};

use crate::{
    api::{callers::CallOrigin, errors::Reason, interface::Api, limits::shares::Holder},
    consensus::ReadError,
    tls::ConnectionInfo,
};

/// What a call needs in a closed cluster. An open one asks only who changes the cluster itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::api) enum Need {
    /// Nothing: it tells nothing about any ledger.
    Nothing,
    /// To have any right, on any ledger.
    Known,
    /// A right on the ledger that it names.
    On(Right),
    /// To write to all of the ledger that it creates.
    Create,
    /// To run the cluster, in an open one too.
    Operate,
    /// To decide who may do what, in an open one too.
    Administer,
}

impl Need {
    /// Whether only operators have it in an open cluster: what cannot be undone is not for everybody.
    const fn is_of_operators(self) -> bool {
        matches!(self, Self::Operate | Self::Administer | Self::On(Right::Erase))
    }
}

/// Every call of `quorate.v1`, and every path of the HTTP port and the console port. The other services of the client port,
/// `grpc.health.v1.Health` and `grpc.reflection`, tell nothing about any ledger.
pub(in crate::api) const TABLE: &[(&str, Need)] = &[
    ("Commit", Need::On(Right::Write)),
    ("CommitStream", Need::Known),
    ("Get", Need::On(Right::Read)),
    ("GetMany", Need::On(Right::Read)),
    ("Scan", Need::On(Right::Read)),
    ("History", Need::On(Right::Read)),
    // Of a ledger that they may not read, callers get their own transactions.
    ("GetTransaction", Need::On(Right::Prove)),
    ("ListTransactions", Need::On(Right::Log)),
    ("Subscribe", Need::On(Right::Log)),
    ("InclusionProof", Need::On(Right::Prove)),
    ("ConsistencyProof", Need::On(Right::Prove)),
    ("GetCheckpoint", Need::On(Right::Prove)),
    ("CreateLedger", Need::Create),
    ("ListLedgers", Need::Known),
    ("ListEpochs", Need::On(Right::Prove)),
    // The token says who is calling.
    ("Login", Need::Nothing),
    ("Status", Need::Known),
    ("ListMembers", Need::Operate),
    ("Invite", Need::Operate),
    ("Promote", Need::Operate),
    ("Remove", Need::Operate),
    ("Replace", Need::Operate),
    ("MoveNodes", Need::Operate),
    ("TransferLeadership", Need::Operate),
    ("Drain", Need::Operate),
    ("Freeze", Need::Operate),
    ("Thaw", Need::Operate),
    ("ListAccess", Need::Administer),
    ("ChangeAccess", Need::Administer),
    ("/livez", Need::Nothing),
    ("/readyz", Need::Nothing),
    ("/metrics", Need::Nothing),
    ("/<ledger>/checkpoint", Need::On(Right::Prove)),
    ("/<ledger>/tile/<L>/<N>", Need::On(Right::Prove)),
    ("/<ledger>/tile/entries/<N>", Need::On(Right::Prove)),
    ("/console/<file>", Need::Nothing),
    // These make calls at the client ports, without a key. Each of them is judged there by its own row.
    ("/console/config.json", Need::Nothing),
    ("/console/relay", Need::Nothing),
    ("/console/relay/<call>", Need::Nothing),
];

/// Whether a node serves a path of this form on its console port, where nobody can say who they are.
#[must_use]
pub fn is_for_everybody(path: &str) -> bool {
    need_of(path) == Need::Nothing
}

/// What a call or a path needs.
fn need_of(name: &str) -> Need {
    TABLE.iter().find(|(own, _)| *own == name).map_or(Need::Administer, |(_, need)| *need)
}

/// What a call needs with this request.
fn need_for(call: &str, subject: &impl Subject) -> Need {
    subject.special_right().map_or_else(|| need_of(call), Need::On)
}

/// How often it is checked that the caller of an open stream may still have it.
const CHECK_STREAMS: Duration = Duration::from_millis(500);

/// The least time between two questions to the leader before refusals.
const ASK_EVERY: Duration = Duration::from_millis(200);

/// How long a refusal waits for a leader that can be asked, unless the node is isolated before.
const WAIT_FOR_LEADER: Duration = Duration::from_secs(5);

/// A node that has not heard from a leader for so long serves only what is public.
const LONGEST_SILENCE: Duration = Duration::from_secs(60);

/// What a request says about the ledger that it is for.
pub(in crate::api) trait Subject {
    /// The ledger that it names.
    fn ledger(&self) -> Option<&str> {
        None
    }

    /// The right that it needs in place of what its call needs.
    fn special_right(&self) -> Option<Right> {
        None
    }
}

/// The subject of a call that names its ledgers later.
pub(in crate::api) struct AnyLedger;

impl Subject for AnyLedger {}

/// A read whose answer has to be permitted, too. A node that is behind lets a call in by what it knows then, catches up, and reads
/// a later state. One that has just joined does not even know that the cluster is closed.
pub(in crate::api) struct Reading {
    call: &'static str,
    origin: CallOrigin,
    ledger: Option<String>,
    right: Right,
}

impl Reading {
    /// `None` for other calls: who has changed something learns the outcome, even if that was to shut themselves out.
    pub(in crate::api) fn of(call: &'static str, origin: CallOrigin, subject: &impl Subject) -> Option<Self> {
        let Need::On(right @ (Right::Prove | Right::Log | Right::Read)) = need_for(call, subject) else {
            return None;
        };
        Some(Self { call, origin, ledger: subject.ledger().map(str::to_owned), right })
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
}

macro_rules! subjects {
    ($($request:ident $(($right:expr))?),*; $($other:ty),*) => {
        $(impl Subject for v1::$request {
            fn ledger(&self) -> Option<&str> {
                Some(&self.ledger)
            }
            $(fn special_right(&self) -> Option<Right> {
                $right(self)
            })?
        })*
        $(impl Subject for $other {})*
    };
}

/// Whether a transaction erases values.
fn erases(request: &v1::CommitRequest) -> bool {
    request.writes.iter().any(|write| matches!(write.write, Some(v1::write::Write::Erase(_))))
}

subjects! {
    CommitRequest (|asked: &Self| erases(asked).then_some(Right::Erase)),
    ListTransactionsRequest (|asked: &Self| asked.contents.then_some(Right::Read)),
    SubscribeRequest (|asked: &Self| asked.contents.then_some(Right::Read)),
    GetRequest, GetManyRequest, ScanRequest, HistoryRequest, GetTransactionRequest, InclusionProofRequest,
    ConsistencyProofRequest, GetCheckpointRequest, CreateLedgerRequest, FreezeRequest, ThawRequest;
    v1::LoginRequest, v1::ListLedgersRequest, v1::ListEpochsRequest, v1::StatusRequest, v1::ListMembersRequest,
    v1::InviteRequest, v1::PromoteRequest, v1::RemoveRequest, v1::ReplaceRequest, v1::MoveNodesRequest,
    v1::TransferLeadershipRequest, v1::DrainRequest, v1::ListAccessRequest, v1::ChangeAccessRequest,
    tonic::Streaming<v1::CommitStreamRequest>
}

/// Who makes a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::api) struct Caller {
    /// The name of the principal.
    pub(in crate::api) name: String,
    /// The key by which it is known.
    pub(in crate::api) credential: Option<Hash>,
    /// The key that it proved to have, known or not.
    pub(in crate::api) shown_key: Option<Hash>,
    pub(in crate::api) address: Option<IpAddr>,
    /// Whether it may run the cluster because of how it is connected.
    is_operator: bool,
    /// Whether it showed the certificate of a node: `quorate doctor` and `recover` examine the cluster from there.
    is_node: bool,
    /// Whether it showed a key that this node cannot judge now, for want of a leader.
    is_cut_off: bool,
    /// Why it is nobody although it showed a key.
    problem: Option<String>,
}

impl Caller {
    fn anonymous(origin: &CallOrigin, is_operator: bool, problem: Option<String>) -> Self {
        let info = origin.connection.as_ref();
        Self {
            name: ANONYMOUS.to_owned(),
            credential: None,
            shown_key: info.filter(|info| info.encrypted).and_then(|info| info.credential),
            address: info.map(|info| info.remote.ip()),
            is_operator,
            is_node: false,
            is_cut_off: false,
            problem,
        }
    }

    /// Whether the caller can be about to log in: it has to announce its key in `_system`, and to verify that.
    fn may_announce(&self, access: &Access) -> bool {
        self.shown_key.is_some() && access.takes_announcements()
    }

    /// Whether the caller has what a call needs. `access` is that of a closed cluster.
    fn has(&self, need: Need, access: &Access, ledger: &LedgerName) -> bool {
        let may = |right| self.is_operator || access.may(&self.name, right, ledger);
        if self.is_node {
            // Not what is in the ledgers of clients, and no change.
            let is_about_nodes = matches!(need, Need::Nothing | Need::Known | Need::On(Right::Prove));
            let reads = matches!(need, Need::On(Right::Log | Right::Read));
            return is_about_nodes || (reads && *ledger == LedgerName::system());
        }
        match need {
            Need::Nothing => true,
            Need::Known => self.is_known(access),
            Need::On(Right::Prove | Right::Write)
                if *ledger == LedgerName::system() && self.may_announce(access) =>
            {
                true
            }
            // Who are the nodes, whose are the keys, and which ledgers there are: clients need that to verify.
            Need::On(Right::Prove) if ledger.is_system() => self.is_known(access),
            Need::On(Right::Log | Right::Read) if *ledger == LedgerName::system() => {
                may(Right::Read) || (self.name != ANONYMOUS && self.is_known(access))
            }
            // Backups and audits of all ledgers are not whole without it.
            Need::On(right @ (Right::Log | Right::Read)) if ledger.as_str() == LedgerName::AUDIT => {
                let is_on_all = |grant: &Grant| grant.ledger == "*" && grant.role().allows(right);
                may(right) || (self.name != ANONYMOUS && access.grants(&self.name).iter().any(is_on_all))
            }
            Need::On(Right::Write) => may(Right::Write) || may(Right::Erase),
            Need::On(right) => may(right),
            Need::Create => self.is_operator || access.may_create(&self.name, ledger),
            Need::Operate => may(Right::Operate),
            Need::Administer => may(Right::Administer),
        }
    }

    /// Whether the caller is known by a key or a certificate.
    pub(in crate::api) fn is_proven(&self) -> bool {
        self.name != ANONYMOUS || self.is_node
    }

    /// Whether the caller is told that there is this ledger.
    pub(in crate::api) fn sees(&self, access: &Access, ledger: &LedgerName) -> bool {
        !access.is_closed() || self.has(Need::On(Right::Prove), access, ledger)
    }

    /// Whether the caller may read a transaction of this author. Those of `anonymous`, from when the cluster was open, are nobody's
    /// own.
    pub(in crate::api) fn reads(
        &self,
        access: &Access,
        ledger: &LedgerName,
        (author, contents): (&str, bool),
    ) -> bool {
        let right = if contents { Right::Read } else { Right::Log };
        let is_own = self.name != ANONYMOUS && author == self.name;
        !access.is_closed() || is_own || self.has(Need::On(right), access, ledger)
    }

    fn is_known(&self, access: &Access) -> bool {
        self.is_operator || !access.grants(&self.name).is_empty()
    }

    fn refusal(&self, call: &str, need: Need, ledger: &LedgerName) -> Status {
        if self.is_cut_off {
            // Not a denial: the client is to go to another node.
            return Reason::NoLeader.refuse(
                "this node has heard no leader for a minute, so it cannot know who may still do what: ask another one",
            );
        }
        if need == Need::Administer {
            return Reason::OperatorOnly.refuse(format!(
                "{call} is for administrators: use an operator certificate (--cert and --cert-key; `quorate init` wrote one \
                 to the operator directory), or the key of a principal with the role administrator"
            ));
        }
        if need == Need::Operate || (need.is_of_operators() && !self.is_proven()) {
            return Reason::OperatorOnly.refuse(format!(
                "{call} is for operators: use an operator certificate (--cert and --cert-key; `quorate init` wrote one to the \
                 operator directory)"
            ));
        }
        if self.name != ANONYMOUS {
            let place = if need == Need::Known { String::new() } else { format!(" on ledger {ledger}") };
            return Reason::NotPermitted.refuse(format!(
                "{} may not do this{place} ({call}): an administrator can allow it (`quorate access grant`)",
                self.name
            ));
        }
        let why = self.problem.as_deref().unwrap_or("it showed no key and no certificate");
        Reason::Unauthenticated.refuse(format!(
            "access control is enabled and this cluster does not know the caller: {why}; give an API key \
             (QUORATE_API_KEY_FILE, or `quorate login`), or the certificate that `quorate init` wrote to the client directory \
             (QUORATE_CERT, QUORATE_CERT_KEY)"
        ))
    }
}

impl Api {
    /// Who is calling, by the state that is applied here.
    pub(in crate::api) fn caller(&self, origin: &CallOrigin) -> Result<Caller, Status> {
        let view = self.view();
        let access = &view.cluster().access;
        let anonymous = |problem| Caller::anonymous(origin, false, problem);
        let Some(info) = &origin.connection else { return Ok(anonymous(None)) };
        if !info.encrypted {
            // Plaintext proves nothing about the caller, as its warning says.
            let problem = "the connection has no TLS".to_owned();
            return Ok(Caller::anonymous(origin, !access.is_closed(), Some(problem)));
        }
        if info.operator {
            let name = OPERATOR.to_owned();
            return Ok(Caller { name, is_operator: true, ..anonymous(None) });
        }
        let is_member = |node| {
            let record = view.cluster().registry.node(node);
            record.is_some_and(|record| record.standing() != NodeState::Removed)
        };
        if info.peer.is_some_and(is_member) {
            return Ok(Caller { is_node: true, ..anonymous(None) });
        }
        let Some(credential) = info.credential else { return Ok(anonymous(None)) };
        if access.is_closed() && self.backend().leader_silence() > LONGEST_SILENCE {
            return Ok(Caller { is_cut_off: true, ..anonymous(None) });
        }
        match access.owner(&credential, self.parts().node.clock.now()) {
            Ok(owner) => {
                let name = owner.to_owned();
                Ok(Caller { name, credential: Some(credential), ..anonymous(None) })
            }
            Err(why @ BadCredential::Unknown) => Ok(anonymous(Some(format!("{why} {credential}")))),
            Err(why) => Err(Reason::Unauthenticated
                .refuse(format!("{why} ({credential}): ask an administrator for a new one"))),
        }
    }

    /// Whose share a caller takes from.
    pub(in crate::api) fn holder(&self, caller: &Caller) -> Holder {
        if caller.is_operator || !self.view().cluster().access.is_closed() {
            Holder::Unbound
        } else if caller.is_proven() {
            Holder::Principal(caller.name.as_str().into())
        } else {
            Holder::Unknown
        }
    }

    /// Whose share a connection takes from.
    pub(in crate::api) fn holder_behind(&self, connection: Option<&ConnectionInfo>) -> Holder {
        let origin = CallOrigin { connection: connection.copied(), compares_answers: false };
        self.caller(&origin).map_or(Holder::Unknown, |caller| self.holder(&caller))
    }

    /// Checks by the state that is applied here whether a caller may make a call.
    pub(in crate::api) fn permit(
        &self,
        call: &str,
        origin: &CallOrigin,
        subject: &impl Subject,
    ) -> Result<Caller, Status> {
        let need = need_for(call, subject);
        if need == Need::Nothing {
            return Ok(Caller::anonymous(origin, false, None));
        }
        let caller = self.caller(origin)?;
        let view = self.view();
        let access = &view.cluster().access;
        if !access.is_closed() && !need.is_of_operators() {
            if !caller.is_proven()
                && let Some(info) = &origin.connection
            {
                self.0.unnamed.note(info.remote.ip(), self.parts().node.clock.now());
            }
            // Where nobody is asked, operators write like everybody else, as they did before there were permissions.
            return Ok(if caller.is_operator { Caller::anonymous(origin, true, None) } else { caller });
        }
        // A name that no ledger can have is refused by whoever looks for the ledger.
        let ledger =
            subject.ledger().and_then(|name| LedgerName::new(name).ok()).unwrap_or_else(LedgerName::system);
        if caller.has(need, access, &ledger) {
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
        self.permit(call, origin, subject).inspect_err(|refusal| self.count_denial(call, origin, refusal))
    }

    /// Counts a refusal for the audit trail, if it is one for want of permission in a closed cluster.
    pub(in crate::api) fn count_denial(&self, call: &'static str, origin: &CallOrigin, refusal: &Status) {
        if !matches!(refusal.code(), Code::PermissionDenied | Code::Unauthenticated) {
            return;
        }
        let view = self.view();
        let access = &view.cluster().access;
        let Some(trail) = self.parts().audit_trail.as_ref().filter(|_| access.is_closed()) else { return };
        let principal = origin.connection.and_then(|info| match info.operator {
            true => Some(OPERATOR),
            false => access.registered_to(&info.credential?),
        });
        let reason = convert::detail(refusal).unwrap_or_default().reason;
        trail.count_denial(principal.unwrap_or(ANONYMOUS), call, reason);
    }

    /// Waits until this node has applied what was committed before the call. Callers share one question to the leader, and there are
    /// few of these in a second, so that many refusals are no load.
    async fn catch_up(&self) {
        let clock = &self.parts().node.clock;
        let arrived = clock.monotonic();
        let mut last = self.0.caught_up.lock().await;
        while *last < arrived {
            tokio::time::sleep(ASK_EVERY.saturating_sub(clock.monotonic().saturating_sub(*last))).await;
            let began = clock.monotonic();
            match self.backend().read_barrier().await {
                Ok(()) => *last = began,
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
        let nobody = Caller::anonymous(&CallOrigin::default(), false, None);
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
        let stream = match (Reading::of(call, origin, &subject), self.clone()) {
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
