//! Every refusal of the interface: one table of reasons, and the mapping of errors from the layers below.
//!
//! Contract: a call fails with a gRPC status whose details are an [`ErrorDetail`]. Its `reason` is stable and has
//! exactly one row in the table ([`Reason::row`]): the code, and whether it is certain that the request had no
//! effect. The message is for people: what, why, what to do.
//!
//! A refusal is an answer; a [`StoreFault`] is not. [`Problem`] keeps the two apart on the way up, and the
//! code that answers the call stops the node on a fault.

use quorate_core::system::hardening::HardeningError;
use quorate_core::{
    position::{LogIndex, Revision},
    seal::SealError,
    system::{change::ChangeError, dropped::DroppedLedger},
};
use quorate_ledger::{
    access::Denial,
    outcome::{KeyState, Rejection},
};
use quorate_proto::{convert, v1::ErrorDetail};
use tonic::{Code, Status};

use crate::{
    consensus::ReadError, membership::Refusal, sequencer::SubmitError, signer::CosignatureError,
    store::faults::StoreFault,
};

/// Defines the reasons and their table.
macro_rules! reasons {
    ($($reason:ident: $name:literal, $code:ident, $effect:ident;)*) => {
        /// Why a call is refused.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum Reason {
            $($reason,)*
        }

        impl Reason {
            /// Every reason.
            #[cfg(test)]
            pub(super) const ALL: &'static [Self] = &[$(Self::$reason,)*];

            /// The reason's row in the table: name, code, and whether the request certainly had no effect.
            pub(super) const fn row(self) -> (&'static str, Code, bool) {
                match self {
                    $(Self::$reason => ($name, Code::$code, Effect::$effect.is_none()),)*
                }
            }
        }
    };
}

/// What is certain about the effect of a refused request.
#[derive(Clone, Copy)]
enum Effect {
    /// It had no effect and never will.
    None,
    /// Uncertain: it may have taken effect, or may still do so.
    Unknown,
}

impl Effect {
    const fn is_none(self) -> bool {
        matches!(self, Self::None)
    }
}

reasons! {
    LedgerInvalid: "ledger_invalid", InvalidArgument, None;
    SystemLedger: "system_ledger", PermissionDenied, None;
    UnknownLedger: "unknown_ledger", NotFound, None;
    LedgerExists: "ledger_exists", AlreadyExists, None;
    IdempotencyKeyEmpty: "idempotency_key_empty", InvalidArgument, None;
    IdempotencyKeyTooLong: "idempotency_key_too_long", InvalidArgument, None;
    IdempotencyKeyReused: "idempotency_key_reused", InvalidArgument, None;
    AuthorTooLong: "author_too_long", InvalidArgument, None;
    NotAfterMissing: "not_after_missing", InvalidArgument, None;
    TooLate: "too_late", FailedPrecondition, None;
    TooFarAhead: "too_far_ahead", InvalidArgument, None;
    WritesEmpty: "writes_empty", InvalidArgument, None;
    TooManyWrites: "too_many_writes", InvalidArgument, None;
    WriteMissing: "write_missing", InvalidArgument, None;
    KeyEmpty: "key_empty", InvalidArgument, None;
    KeyTooLong: "key_too_long", InvalidArgument, None;
    KeyDuplicate: "key_duplicate", InvalidArgument, None;
    ValueTooLong: "value_too_long", InvalidArgument, None;
    AttributesTooLong: "attributes_too_long", InvalidArgument, None;
    SaltLength: "salt_length", InvalidArgument, None;
    RevisionMissing: "revision_missing", InvalidArgument, None;
    TooManyPreconditions: "too_many_preconditions", InvalidArgument, None;
    ConditionMissing: "condition_missing", InvalidArgument, None;
    ConditionFalse: "condition_false", InvalidArgument, None;
    WaitUnknown: "wait_unknown", InvalidArgument, None;
    PreconditionFailed: "precondition_failed", FailedPrecondition, None;
    DeleteOfAbsent: "delete_of_absent", FailedPrecondition, None;
    EraseOfUnknown: "erase_of_unknown", FailedPrecondition, None;
    Malformed: "malformed", InvalidArgument, None;
    LedgerFrozen: "ledger_frozen", FailedPrecondition, None;
    NotFreezable: "not_freezable", InvalidArgument, None;
    FreezeReasonTooLong: "reason_too_long", InvalidArgument, None;
    FreezeChanged: "freeze_changed", FailedPrecondition, None;
    LedgerDropped: "ledger_dropped", FailedPrecondition, None;
    NotFrozen: "not_frozen", FailedPrecondition, None;
    ArchiveMismatch: "archive_mismatch", FailedPrecondition, None;
    LocationInvalid: "location_invalid", InvalidArgument, None;
    BlockFull: "block_full", ResourceExhausted, None;
    RequestTooLarge: "request_too_large", InvalidArgument, None;
    KeysEmpty: "keys_empty", InvalidArgument, None;
    TooManyKeys: "too_many_keys", InvalidArgument, None;
    KeysMissing: "keys_missing", InvalidArgument, None;
    RangeEmpty: "range_empty", InvalidArgument, None;
    LimitTooLarge: "limit_too_large", InvalidArgument, None;
    PageTokenInvalid: "page_token_invalid", InvalidArgument, None;
    PageTokenMismatch: "page_token_mismatch", InvalidArgument, None;
    ConsistencyFalse: "consistency_false", InvalidArgument, None;
    WhichMissing: "which_missing", InvalidArgument, None;
    SizesOutOfOrder: "sizes_out_of_order", InvalidArgument, None;
    EvidenceInvalid: "evidence_invalid", InvalidArgument, None;
    WaitTooLong: "wait_too_long", InvalidArgument, None;
    TooManyCosigners: "too_many_cosigners", InvalidArgument, None;
    IndexBeyondEnd: "index_beyond_end", OutOfRange, None;
    SizeBeyondEnd: "size_beyond_end", OutOfRange, None;
    UnknownRequest: "unknown_request", NotFound, None;
    NotATransaction: "not_a_transaction", NotFound, None;
    NoCheckpoint: "no_checkpoint", NotFound, None;
    NotCertified: "not_certified", DeadlineExceeded, Unknown;
    AnswerTooLarge: "answer_too_large", ResourceExhausted, None;
    NotLeader: "not_leader", FailedPrecondition, None;
    NoLeader: "no_leader", Unavailable, None;
    DiskNearlyFull: "disk_nearly_full", ResourceExhausted, None;
    QueueFull: "queue_full", ResourceExhausted, None;
    TooManyCalls: "too_many_calls", ResourceExhausted, None;
    RateLimited: "rate_limited", ResourceExhausted, None;
    QuotaExceeded: "quota_exceeded", FailedPrecondition, None;
    AnswersUnread: "answers_unread", ResourceExhausted, Unknown;
    NotFounded: "not_founded", Unavailable, None;
    NodesTooOld: "nodes_too_old", FailedPrecondition, None;
    OutcomeUnknown: "outcome_unknown", Unavailable, Unknown;
    Timeout: "timeout", DeadlineExceeded, Unknown;
    OperatorOnly: "operator_only", PermissionDenied, None;
    AccessInvalid: "access_invalid", InvalidArgument, None;
    AccessChanged: "access_changed", FailedPrecondition, None;
    Unauthenticated: "unauthenticated", Unauthenticated, None;
    NotPermitted: "not_permitted", PermissionDenied, None;
    Sealed: "sealed", PermissionDenied, None;
    AmendmentRequired: "amendment_required", FailedPrecondition, None;
    AdminSignatureRequired: "admin_signature_required", FailedPrecondition, None;
    AdminSignatureStale: "admin_signature_stale", FailedPrecondition, None;
    SignatureMissing: "signature_missing", PermissionDenied, None;
    SignatureInvalid: "signature_invalid", PermissionDenied, None;
    LoginRefused: "login_refused", PermissionDenied, None;
    TooManyLogins: "too_many_logins", ResourceExhausted, None;
    IssuerUnreachable: "issuer_unreachable", Unavailable, None;
    SecretLength: "secret_length", InvalidArgument, None;
    NodeIdZero: "node_id_zero", InvalidArgument, None;
    UnknownNode: "unknown_node", NotFound, None;
    NodeRemoved: "node_removed", FailedPrecondition, None;
    NodeState: "node_state", FailedPrecondition, None;
    EpochChanged: "epoch_changed", FailedPrecondition, None;
    ChangeUnderWay: "change_under_way", FailedPrecondition, None;
    NotCaughtUp: "not_caught_up", FailedPrecondition, None;
    WouldLoseQuorum: "would_lose_quorum", FailedPrecondition, None;
    MemberRules: "member_rules", FailedPrecondition, None;
    OtherNode: "other_node", FailedPrecondition, None;
    NodeStopped: "node_stopped", Unavailable, None;
    StoreFault: "store_fault", Internal, Unknown;
}

impl Reason {
    /// Refuses a request for this reason.
    pub(crate) fn refuse(self, message: impl Into<String>) -> Status {
        self.detailed(message, ErrorDetail::default())
    }

    /// Refuses a request because of one field, such as `writes[2].put.key`. The message starts with the
    /// field.
    pub(crate) fn of(self, field: impl Into<String>, problem: impl std::fmt::Display) -> Status {
        let field = field.into();
        self.detailed(format!("{field}: {problem}"), ErrorDetail { field, ..ErrorDetail::default() })
    }

    /// Refuses a request with more details; `reason` and `no_effect` in `detail` are filled in here.
    pub(super) fn detailed(self, message: impl Into<String>, detail: ErrorDetail) -> Status {
        let (name, code, no_effect) = self.row();
        let detail = ErrorDetail { reason: name.to_owned(), no_effect, ..detail };
        convert::status(code, shortened(message.into()), &detail)
    }
}

/// Longest message of a refusal, bytes. It travels in the headers twice, and many gRPC libraries take no more than 8 KiB of
/// them: a longer one, which quotes what the caller sent, would replace the error by another one.
const MAX_MESSAGE: usize = 1_500;

fn shortened(mut message: String) -> String {
    if message.len() > MAX_MESSAGE {
        message.truncate(message.floor_char_boundary(MAX_MESSAGE));
        message.push('…');
    }
    message
}

/// Names the reason of a refusal by tonic itself, which reads messages before the services see them.
pub(super) fn with_reason(status: Status) -> Status {
    if status.code() != Code::OutOfRange || !status.details().is_empty() {
        return status;
    }
    metrics::counter!("quorate_over_limit_total", "limit" => "message_bytes").increment(1);
    let sizes = status.message().rsplit_once(": found ").map_or(status.message(), |(_, sizes)| sizes);
    Reason::RequestTooLarge.refuse(format!(
        "the request is larger than a message to this node may be (limits.message_bytes), so nothing was done: {sizes}"
    ))
}

/// Why a call could not be answered.
#[derive(Debug, derive_more::From)]
pub(crate) enum Problem {
    #[from]
    Refused(Status),
    /// The response cannot be proven from the view that was read, but can from a newer one.
    Outdated,
    /// The store failed: the node stops.
    #[from]
    Fault(StoreFault),
}

impl From<ReadError> for Problem {
    fn from(error: ReadError) -> Self {
        let advice = "try again, ask another replica, or accept a stale answer (max_staleness_ms)";
        Self::Refused(match &error {
            ReadError::Stopped => Reason::NodeStopped.refuse(error.to_string()),
            ReadError::NotLeader { leader } => {
                let detail = ErrorDetail { leader: leader.unwrap_or(0), ..ErrorDetail::default() };
                Reason::NoLeader.detailed(format!("no linearizable read: {error}; {advice}"), detail)
            }
            ReadError::NoQuorum | ReadError::Isolated(_) | ReadError::Peer(_) => {
                Reason::NoLeader.refuse(format!("no linearizable read: {error}; {advice}"))
            }
        })
    }
}

impl From<CosignatureError> for Problem {
    fn from(error: CosignatureError) -> Self {
        Self::Refused(match error {
            CosignatureError::Store(fault) => return Self::Fault(fault),
            CosignatureError::TooMany { .. } => Reason::TooManyCosigners.of("min_cosigners", error),
            CosignatureError::UnknownWitnesses { .. } => Reason::TooManyCosigners.of("min_witnesses", error),
            CosignatureError::Timeout { .. } | CosignatureError::Skipped { .. } => {
                Reason::NotCertified.refuse(format!("not certified in time: {error}"))
            }
        })
    }
}

impl From<SubmitError> for Problem {
    fn from(error: SubmitError) -> Self {
        let text = error.to_string();
        Self::Refused(match error {
            SubmitError::Full | SubmitError::Late { .. } => Reason::QueueFull.refuse(text),
            SubmitError::TooLarge { .. } => Reason::RequestTooLarge.refuse(text),
            SubmitError::NotLeader { leader } => {
                let leader = leader.map_or(0, u64::from);
                let whom =
                    if leader == 0 { "no leader is known".to_owned() } else { format!("ask node {leader}") };
                let detail = ErrorDetail { leader, ..ErrorDetail::default() };
                Reason::NotLeader.detailed(format!("{text}: {whom}"), detail)
            }
            SubmitError::Isolated(_) => Reason::NoLeader.refuse(format!("no write: {text}")),
            SubmitError::NotFounded => Reason::NotFounded.refuse(text),
            // The node may have stopped with the request in flight.
            SubmitError::OutcomeUnknown | SubmitError::Stopped(_) => Reason::OutcomeUnknown.refuse(text),
            SubmitError::NodesTooOld { .. } => Reason::NodesTooOld.refuse(text),
        })
    }
}

impl From<Rejection> for Problem {
    fn from(rejection: Rejection) -> Self {
        let text = rejection.to_string();
        Self::Refused(match rejection {
            Rejection::UnknownLedger { .. } => with_field(Reason::UnknownLedger, "ledger", text),
            Rejection::TooLate { .. } => with_field(Reason::TooLate, "not_after", text),
            Rejection::TooFarAhead { .. } => with_field(Reason::TooFarAhead, "not_after", text),
            Rejection::Precondition { position, state } => {
                let detail = ErrorDetail { precondition: Some(position), ..of_state(&state) };
                let field = format!("preconditions[{position}]");
                Reason::PreconditionFailed.detailed(text, ErrorDetail { field, ..detail })
            }
            Rejection::DeleteOfAbsent { position, state } => {
                let field = format!("writes[{position}].delete.key");
                Reason::DeleteOfAbsent.detailed(text, ErrorDetail { field, ..of_state(&state) })
            }
            Rejection::EraseOfUnknown { position, state, .. } => {
                let field = format!("writes[{position}].erase");
                Reason::EraseOfUnknown.detailed(text, ErrorDetail { field, ..of_state(&state) })
            }
            Rejection::Malformed { field, .. } => with_field(Reason::Malformed, &field, text),
            Rejection::NotContinued => Reason::NotFounded.refuse(text),
            Rejection::Frozen { .. } => with_field(Reason::LedgerFrozen, "ledger", text),
            Rejection::Dropped(_) => with_field(Reason::LedgerDropped, "ledger", text),
            Rejection::Denied(Denial::Credential { .. }) => Reason::Unauthenticated.refuse(text),
            Rejection::Denied(Denial::Unsigned { .. }) => Reason::SignatureMissing.refuse(text),
            Rejection::Denied(Denial::Signature(_) | Denial::NotSigningKey { .. }) => {
                Reason::SignatureInvalid.of("signature", text)
            }
            // Not a denial: a build that has an earlier client gets this in normal operation.
            Rejection::Denied(Denial::Seal { why: SealError::AmendmentRequired { .. }, .. }) => {
                Reason::AmendmentRequired.refuse(text)
            }
            Rejection::Denied(Denial::Seal { .. }) => Reason::Sealed.refuse(text),
            Rejection::Denied(Denial::Hardening(error)) => return error.into(),
            Rejection::Denied(_) => Reason::NotPermitted.refuse(text),
            Rejection::TooManyLedgers => Reason::BlockFull.refuse(text),
        })
    }
}

impl From<HardeningError> for Problem {
    fn from(error: HardeningError) -> Self {
        let reason = match error {
            HardeningError::SignatureRequired { .. }
            | HardeningError::SignedLedger { .. }
            | HardeningError::UnsignedWrite { .. }
            | HardeningError::UnsignedReplacement { .. }
            | HardeningError::UnregisteredSigner { .. } => Reason::AdminSignatureRequired,
            HardeningError::StaleLogin { .. } => Reason::Unauthenticated,
            HardeningError::OtherChange => Reason::AdminSignatureStale,
            HardeningError::InvalidSignature | HardeningError::OtherOrigin | HardeningError::Expired => {
                Reason::SignatureInvalid
            }
            HardeningError::MembershipChanging { .. } => Reason::ChangeUnderWay,
            HardeningError::NotListed { .. } | HardeningError::UnsignedAuthority { .. } => {
                return Self::Refused(with_field(Reason::NotPermitted, "signature", error.to_string()));
            }
            _ => Reason::NotPermitted,
        };
        Self::Refused(reason.refuse(error.to_string()))
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let text = refusal.to_string();
        Self::Refused(match refusal {
            Refusal::Change(ChangeError::UnknownNode(_)) => Reason::UnknownNode.refuse(text),
            Refusal::Change(ChangeError::Removed { .. }) => Reason::NodeRemoved.refuse(text),
            Refusal::Change(ChangeError::Epoch { .. }) => Reason::EpochChanged.refuse(text),
            Refusal::Change(ChangeError::Freeze { .. }) => Reason::FreezeChanged.refuse(text),
            Refusal::Change(ChangeError::Leaving(_) | ChangeError::NoReplacement { .. })
            | Refusal::State(_) => Reason::NodeState.refuse(text),
            Refusal::UnderWay(_) => Reason::ChangeUnderWay.refuse(text),
            Refusal::Behind { .. } => Reason::NotCaughtUp.refuse(text),
            Refusal::Quorum(_) => Reason::WouldLoseQuorum.refuse(text),
            Refusal::UnknownLedger(_) => with_field(Reason::UnknownLedger, "ledger", text),
            Refusal::NotFreezable(_) => with_field(Reason::NotFreezable, "ledger", text),
            Refusal::ReasonTooLong { .. } => with_field(Reason::FreezeReasonTooLong, "reason", text),
            Refusal::Dropped(_) => with_field(Reason::LedgerDropped, "ledger", text),
            Refusal::NotFrozen(_) => with_field(Reason::NotFrozen, "ledger", text),
            Refusal::OtherArchive { .. } => Reason::ArchiveMismatch.refuse(text),
            Refusal::Hardening(error) => return error.into(),
            Refusal::Rules(_) => Reason::MemberRules.refuse(text),
            Refusal::Timeout(_) => Reason::Timeout.refuse(text),
            Refusal::System(_) => Reason::OutcomeUnknown.refuse(text),
            Refusal::Submit(error) => return error.into(),
            Refusal::Read(error) => return error.into(),
            Refusal::Store(fault) => return Self::Fault(fault),
        })
    }
}

/// Refuses a request because its idempotency key belongs to the transaction at `index`, which did something else.
pub(super) fn key_reused(index: LogIndex) -> Status {
    let text = format!(
        "idempotency_key: it was already used for transaction {index}, which wrote something else, so nothing was done; \
         use a new key for each new request"
    );
    let field = "idempotency_key".to_owned();
    let detail = ErrorDetail { field, index: Some(index.get()), ..ErrorDetail::default() };
    Reason::IdempotencyKeyReused.detailed(text, detail)
}

/// Refuses a call that needs the entries of a dropped ledger.
pub(super) fn dropped(ledger: &DroppedLedger) -> Status {
    with_field(Reason::LedgerDropped, "ledger", ledger.to_string())
}

fn with_field(reason: Reason, field: &str, message: String) -> Status {
    reason.detailed(message, ErrorDetail { field: field.to_owned(), ..ErrorDetail::default() })
}

/// The state of a key, in machine-readable form.
fn of_state(state: &KeyState) -> ErrorDetail {
    ErrorDetail {
        revision: state.newest.map_or(0, |(_, revision)| Revision::get(revision)),
        index: state.newest.map(|(index, _)| LogIndex::get(index)),
        exists: state.exists,
        ..ErrorDetail::default()
    }
}
