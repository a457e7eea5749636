//! Everything that can go wrong, grouped by what a caller can do about it.

use std::path::PathBuf;
use std::sync::Arc;

use quorate_core::agreement::AgreementError;
use quorate_core::evidence::Evidence;
use quorate_core::note::NoteError;
use quorate_core::policy::{PolicyError, PolicyFileError};
use quorate_core::position::{LogIndex, Revision, TreeSize};
use quorate_core::system::dropped::DroppedLedger;
pub use quorate_verifier::Distrust;

/// Why a call failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// No replica answered in time.
    #[error("no replica answered the call ({attempts} attempts): {last}; {outcome}")]
    Unavailable {
        /// Whether the request may have been executed.
        outcome: Outcome,
        /// How often it was sent.
        attempts: u32,
        /// Why the last attempt failed.
        last: String,
        /// What was wrong with the connection of that attempt, if it is known.
        fault: Option<ConnectionFault>,
    },
    /// The cluster rejected the request, on all replicas alike. Nothing was written. Calls on a dropped ledger fail
    /// like this too ([`Error::is_dropped`]), and with the reason `archive_unreadable` if its archive cannot be read.
    /// So do reads under the name of a rotated trail ([`Error::is_rotated`]).
    #[error(transparent)]
    Rejected(Box<Rejection>),
    /// The ledger is frozen: it accepts no writes until it is thawed, but can still be read. Nothing was written. Like
    /// every rejection, this is not proven.
    #[error("{message}")]
    Frozen {
        /// Which ledger, why it is frozen, and who can thaw it, according to the replica.
        message: String,
    },
    /// The idempotency key was used before, for a different request. Nothing was written for this one.
    #[error(
        "the idempotency key was already used for transaction {index}, which wrote something else; use a new key"
    )]
    IdempotencyKeyReused {
        /// The transaction that the key belongs to, proven to be in the log.
        index: LogIndex,
    },
    /// An argument of the call is invalid.
    #[error("{}", naming(field, message))]
    InvalidArgument {
        /// The argument, such as `writes[2].put.key`.
        field: String,
        /// What is wrong with it.
        message: String,
    },
    /// What was asked for does not exist, according to a replica. This is not proven, unless the message says so.
    #[error("not found: {message}")]
    NotFound {
        /// What kind of thing was not found, such as `unknown_ledger` or `out_of_range`.
        reason: String,
        /// The replica's explanation.
        message: String,
    },
    /// This caller is not allowed to do that.
    #[error("not allowed: {reason}: {message}")]
    Denied {
        /// A stable word: `unauthenticated` if the cluster does not know who is calling, `not_permitted` if it does,
        /// `operator_only`, or another reason of the replica's.
        reason: String,
        /// The part of the request that it is about; may be empty.
        field: String,
        /// The replica's explanation.
        message: String,
    },
    /// A replica failed to serve the call, and trying again will not help.
    #[error("{endpoint} failed to serve the call ({code}): {message}")]
    Server {
        /// The replica.
        endpoint: Arc<str>,
        /// The name of the gRPC status code.
        code: String,
        /// The replica's explanation.
        message: String,
    },
    /// The answer failed verification. The client never retries after this.
    #[error("{endpoint} returned a response that failed verification: {what}{}", evidence_hint(evidence.as_deref()))]
    Untrusted {
        /// The replica that gave the answer.
        endpoint: Arc<str>,
        /// What is wrong with the answer.
        what: Box<Distrust>,
        /// The portable proof, if signed statements contradict each other.
        evidence: Option<Box<Evidence>>,
    },
    /// Fewer replicas agree than the settings require ([`Agreement`](crate::Agreement)). None of them contradicts the
    /// others.
    #[error(
        "{agreeing} replicas agree at size {size}, and {needed} are required; {behind} are behind, {silent} did not respond"
    )]
    NotAgreed {
        /// The size at which they were compared.
        size: TreeSize,
        /// How many agree.
        agreeing: usize,
        /// How many have to agree.
        needed: usize,
        /// How many have not reached that size yet.
        behind: usize,
        /// How many did not answer.
        silent: usize,
    },
    /// The trust store cannot be read or written. A write that fails with this error has changed nothing.
    #[error(transparent)]
    TrustStore(#[from] TrustError),
    /// The settings of the client are incomplete or wrong.
    #[error(transparent)]
    Config(#[from] ConfigError),
}

/// Whether a request that was not answered may have been executed.
///
/// Reads change nothing, so their outcome is always [`Outcome::NotDone`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Outcome {
    /// It may have been executed, or may still be. It is safe to repeat it with the same idempotency key.
    #[display("the outcome is unknown: repeat the request with the same idempotency key")]
    Unknown,
    /// It was not executed, and will not be.
    #[display("nothing was done")]
    NotDone,
}

/// Why a connection to a replica failed, as far as certificates can be the cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectionFault {
    /// The replica's certificate was not issued by the authority that this client trusts.
    OtherAuthority,
    /// The replica's certificate is not valid yet, by this machine's clock.
    CertificateNotValidYet,
    /// The replica's certificate has expired, by this machine's clock.
    CertificateExpired,
    /// The other side ended the connection without a response, as a replica does that refuses the client's certificate.
    Ended,
}

/// Why the cluster rejected a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("rejected ({reason}): {message}")]
pub struct Rejection {
    /// A stable name for the reason, such as `precondition_failed`.
    pub reason: String,
    /// The replica's explanation.
    pub message: String,
    /// The part of the request that it is about; may be empty.
    pub field: String,
    /// The precondition that failed, if that is the reason.
    pub precondition: Option<FailedPrecondition>,
}

/// The precondition that failed, and the state of its key. Reported by the leader: rejections are not proven.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FailedPrecondition {
    /// The index of the precondition in the transaction, from 0.
    pub number: u32,
    /// The revision of the key's newest write; `None` if it was never written.
    pub revision: Option<Revision>,
    /// The log index of the key's newest write.
    pub index: Option<LogIndex>,
    /// Whether the key has a value, that is, one that was neither deleted nor has expired.
    pub exists: bool,
}

/// Why the trust store cannot be used. The client never starts over with an empty one by itself.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TrustError {
    /// A file operation failed.
    #[error("trust store: cannot {action} {}: {reason}", path.display())]
    Io {
        /// What was tried, such as `open`.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The explanation of the operating system.
        reason: String,
    },
    /// The content of a file is not what this store writes.
    #[error(
        "trust store: {} is damaged: {reason}. It holds the last trusted checkpoint, so it is not replaced automatically. \
         Restore it from a copy, or move it away to trust this ledger again on first use",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// The stored checkpoint is of another log.
    #[error("trust store: what is stored for {wanted} is a checkpoint of {got}")]
    OtherOrigin {
        /// The origin of the log that was asked for.
        wanted: String,
        /// The origin in the stored checkpoint.
        got: String,
    },
    /// No key in the policy signed the stored checkpoint.
    #[error(
        "trust store: no key in the policy signed the stored checkpoint of {origin} ({reason}); was the policy \
         replaced? If the new policy is right, move the stored checkpoint away"
    )]
    NotSigned {
        /// The origin of the log.
        origin: String,
        /// What is wrong with the signatures.
        reason: NoteError,
    },
    /// No checkpoint of this log is stored, and the settings do not allow a first contact
    /// ([`ClientBuilder::known_only`](crate::ClientBuilder::known_only)).
    #[error(
        "trust store: no checkpoint of {origin} is stored, and the settings require one: without it, any history that \
         the policy's keys signed would be accepted. Restore the trust store, or allow a first contact"
    )]
    FirstContact {
        /// The origin of the log.
        origin: String,
    },
    /// The stored changes of the cosigner set do not follow from the policy.
    #[error(
        "trust store: the stored changes of the cosigner set in {origin} do not follow from the policy: {reason}. \
         Restore the file from a copy, or move it away: the client then asks the cluster for them again"
    )]
    Epochs {
        /// The origin of the log that they are in.
        origin: String,
        /// What is wrong.
        reason: String,
    },
    /// A smaller checkpoint was to replace a larger one.
    #[error("trust store: the checkpoint of {origin} at size {from} cannot be replaced by one at size {to}")]
    Backwards {
        /// The origin of the log.
        origin: String,
        /// The stored size.
        from: TreeSize,
        /// The size that was to be stored.
        to: TreeSize,
    },
    /// Other processes kept changing the stored checkpoint.
    #[error(
        "trust store: other processes changed the checkpoint of {origin} {attempts} times in a row; try again"
    )]
    Contended {
        /// The origin of the log.
        origin: String,
        /// How often it was changed.
        attempts: u32,
    },
}

/// What is wrong with the settings of a client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A required setting is missing.
    #[error("{setting} is not set; {help}")]
    Missing {
        /// The setting.
        setting: &'static str,
        /// How to set it.
        help: &'static str,
    },
    /// An endpoint is not a valid address.
    #[error("endpoint {endpoint:?}: {problem}; expected https://host:port or http://host:port")]
    Endpoint {
        /// The endpoint as it was given.
        endpoint: String,
        /// What is wrong with it.
        problem: String,
    },
    /// A certificate or key cannot be used.
    #[error("TLS: {what}: {problem}")]
    Tls {
        /// Which one.
        what: &'static str,
        /// What is wrong with it.
        problem: String,
    },
    /// The policy cannot be used.
    #[error("policy: {problem}")]
    Policy {
        /// Why not.
        problem: String,
    },
    /// The policy cannot be extended by the log of a ledger.
    #[error("policy of ledger {ledger}")]
    LedgerPolicy {
        /// The ledger.
        ledger: String,
        /// What is wrong with it.
        #[source]
        source: PolicyFileError,
    },
    /// The operating system provides no random numbers.
    #[error("the operating system provides no random numbers: {reason}")]
    Random {
        /// The explanation of the operating system.
        reason: String,
    },
}

const NOT_AFTER: &str = "not_after";

pub(crate) const DROPPED: &str = "ledger_dropped";
pub(crate) const MISSING_FROM_ARCHIVE: &str = "archive_lacks_value";
pub(crate) const ROTATED: &str = "trail_rotated";
pub(crate) const UNPROVEN: &str = "unverified";
const TOO_LARGE: &str = "answer_too_large";
pub(crate) const SEALED: &str = "sealed";
pub(crate) const AMENDMENT_REQUIRED: &str = "amendment_required";
/// The reason with which a hardened cluster rejects an unsigned call.
pub(crate) const SIGNATURE_REQUIRED: &str = "admin_signature_required";

impl Error {
    /// Whether the call failed because its ledger was dropped. The message says where the archive is, and
    /// [`Ledger::dropped`](crate::Ledger::dropped) proves it.
    #[must_use]
    pub fn is_dropped(&self) -> bool {
        matches!(self, Self::Rejected(why) if why.reason == DROPPED)
    }

    /// Whether a read failed because its handle has the name of a trail that now has several ledgers. `quorate-trail` lists them, and
    /// [`Ledger::single_ledger`](crate::Ledger::single_ledger) reads the first.
    #[must_use]
    pub fn is_rotated(&self) -> bool {
        self.is_rejection(ROTATED)
    }

    /// Whether a read of a key failed because the archive of a dropped ledger lacks a value that the ledger itself does not erase.
    /// The value may have been erased through the ledger's trail.
    #[must_use]
    pub fn is_missing_from_archive(&self) -> bool {
        self.is_rejection(MISSING_FROM_ARCHIVE)
    }

    /// Whether a write was denied because it needs the right to replace, to approve or to lift, which the caller's roles lack.
    #[must_use]
    pub fn is_sealed(&self) -> bool {
        self.denial() == Some(SEALED)
    }

    /// Whether a builder's transaction was rejected only because a put to an existing key is not marked as an
    /// [amendment](crate::PutOptions::amendment).
    #[must_use]
    pub fn needs_amendment(&self) -> bool {
        self.is_rejection(AMENDMENT_REQUIRED)
    }

    /// Whether a hardened cluster requires a signature that this client's identity cannot provide. The client signs automatically
    /// if it has a suitable key, so this is the result for a login or an anonymous client, for example.
    #[must_use]
    pub fn needs_signature(&self) -> bool {
        self.is_rejection(SIGNATURE_REQUIRED)
    }

    /// Whether a write needs more authority than the caller's role or credential has, so that repeating it cannot help.
    pub fn lacks_authority(&self) -> bool {
        self.is_sealed() || self.needs_amendment() || self.needs_signature()
    }

    pub(crate) fn dropped(ledger: &DroppedLedger) -> Self {
        Self::rejected(DROPPED, "ledger", ledger.to_string())
    }

    pub(crate) fn rotated(trail: &str) -> Self {
        let message = format!(
            "{trail} is a trail of several ledgers, and this call reads only one; name a later ledger of the trail, or ask for the \
             first as a single ledger"
        );
        Self::rejected(ROTATED, "ledger", message)
    }

    /// Whether the response would have been too large. A smaller part of the request may succeed.
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        self.is_rejection(TOO_LARGE)
    }

    pub(crate) fn too_large(message: &str) -> Self {
        Self::rejected(TOO_LARGE, "", message.to_owned())
    }

    /// Whether the cluster rejected the call for this reason.
    pub(crate) fn is_rejection(&self, reason: &str) -> bool {
        matches!(self, Self::Rejected(rejection) if rejection.reason == reason)
    }

    pub(crate) fn missing_from_archive(
        archive: &str,
        key: &[u8],
        written: quorate_core::position::LogIndex,
    ) -> Self {
        let message = format!(
            "{archive} lacks the value of {} that was written at log index {written}; it may have been erased through the trail \
             after the ledger was dropped",
            quorate_core::display::key(key)
        );
        Self::rejected(MISSING_FROM_ARCHIVE, "", message)
    }

    pub(crate) fn unreadable_archive(message: String) -> Self {
        Self::rejected("archive_unreadable", "", message)
    }

    /// A rejection that the client itself decides.
    pub(crate) fn not_found(reason: &str, message: String) -> Self {
        Self::NotFound { reason: reason.to_owned(), message }
    }

    pub(crate) fn rejected(reason: &str, field: &str, message: String) -> Self {
        let (reason, field) = (reason.to_owned(), field.to_owned());
        Self::Rejected(Box::new(Rejection { reason, message, field, precondition: None }))
    }

    /// Whether an answer failed verification.
    #[must_use]
    pub const fn is_untrusted(&self) -> bool {
        matches!(self, Self::Untrusted { .. })
    }

    /// The reason of a [denial](Self::Denied).
    #[must_use]
    pub fn denial(&self) -> Option<&str> {
        match self {
            Self::Denied { reason, .. } => Some(reason),
            _ => None,
        }
    }

    /// A denial that is about no particular field.
    pub fn denied(reason: &str, message: &str) -> Self {
        Self::Denied { reason: reason.to_owned(), field: String::new(), message: message.to_owned() }
    }

    /// No result arrived in time, for a cause other than a connection. `last` says which.
    pub const fn unavailable(outcome: Outcome, attempts: u32, last: String) -> Self {
        Self::Unavailable { outcome, attempts, last, fault: None }
    }

    /// Whether the time until which a write is valid does not fit the cluster's. The client sets it by this machine's clock.
    pub fn is_about_clock(&self) -> bool {
        match self {
            Self::Rejected(why) => why.field == NOT_AFTER,
            Self::InvalidArgument { field, .. } => field == NOT_AFTER,
            _ => false,
        }
    }

    /// The same error for a call that changes nothing, although the leader answers it.
    #[must_use]
    pub fn of_read(mut self) -> Self {
        if let Self::Unavailable { outcome, .. } = &mut self {
            *outcome = Outcome::NotDone;
        }
        self
    }

    /// The same error for a step after the cluster has acknowledged a change, where it must not say that nothing was done.
    pub(crate) fn after_change(self) -> Self {
        let (attempts, last, fault) = match self {
            Self::Unavailable { attempts, last, fault, .. } => (attempts, last, fault),
            Self::TrustStore(_) | Self::NotAgreed { .. } => (1, self.to_string(), None),
            _ if self.is_dropped() => (1, self.to_string(), None),
            _ => return self,
        };
        Self::Unavailable { outcome: Outcome::Unknown, attempts, last, fault }
    }

    /// Whether a note lacks signatures that the policy requires.
    pub(crate) fn is_unmet_policy(&self) -> bool {
        let unmet = |what: &Distrust| matches!(what, Distrust::Policy(PolicyError::NotMet { .. }));
        matches!(self, Self::Untrusted { what, .. } if unmet(what))
    }

    /// Whether a note lacks signatures that the policy or the caller requires.
    pub(crate) fn lacks_cosignatures(&self) -> bool {
        self.is_unmet_policy()
            || matches!(self, Self::Untrusted { what, .. } if matches!(**what, Distrust::TooFewCosigners { .. }))
    }

    /// Whether a request asked for more cosignatures than there are cosigners.
    pub(crate) fn asks_for_too_many_cosigners(&self) -> bool {
        matches!(self, Self::InvalidArgument { field, .. } if field.ends_with("min_cosigners"))
    }

    /// The portable proof that somebody signed contradictory statements, if the error carries one.
    #[must_use]
    pub fn evidence(&self) -> Option<&Evidence> {
        match self {
            Self::Untrusted { evidence, .. } => evidence.as_deref(),
            _ => None,
        }
    }

    /// The answer of this replica failed verification. Takes the evidence from the reason, if it holds any.
    pub(crate) fn untrusted(endpoint: &Arc<str>, what: impl Into<Distrust>) -> Self {
        let what = Box::new(what.into());
        let evidence = match what.as_ref() {
            Distrust::Agreement(AgreementError::Contradiction(evidence)) => Some(evidence.clone()),
            _ => None,
        };
        Self::Untrusted { endpoint: Arc::clone(endpoint), what, evidence }
    }

    pub(crate) fn invalid(field: impl Into<String>, message: impl Into<String>) -> Self {
        Self::InvalidArgument { field: field.into(), message: message.into() }
    }
}

/// A node's message names the field itself.
fn naming(field: &str, message: &str) -> String {
    if message.starts_with(field) { message.to_owned() } else { format!("{field}: {message}") }
}

fn evidence_hint(evidence: Option<&Evidence>) -> &'static str {
    match evidence {
        Some(_) => "; keep the evidence: it is signed",
        None => "",
    }
}

/// Turns the reason why an answer failed verification into an error that names the replica.
pub(crate) trait OrUntrusted<T> {
    fn or_untrusted(self, endpoint: &Arc<str>) -> Result<T, Error>;
}

impl<T, E: Into<Distrust>> OrUntrusted<T> for Result<T, E> {
    fn or_untrusted(self, endpoint: &Arc<str>) -> Result<T, Error> {
        self.map_err(|what| Error::untrusted(endpoint, what))
    }
}
