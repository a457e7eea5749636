//! The kind, the reason and the next step of each error of the client, including the reasons that nodes give.

use quorate_core::failure::{Diagnose, Diagnosis, Kind};

use crate::error::{
    AMENDMENT_REQUIRED, ConnectionFault, DROPPED, Distrust, Error, MISSING_FROM_ARCHIVE, Outcome, ROTATED,
    Rejection, SEALED, SIGNATURE_REQUIRED, UNPROVEN,
};

const LEDGERS: &str = "`quorate ledger list` lists the ledgers; `quorate ledger create NAME` creates one";
const CLOCKS: &str = "`quorate doctor` compares this machine's clock with those of the nodes; set the one that is \
                      wrong, then repeat the command";

impl Diagnose for Error {
    fn diagnose(&self) -> Diagnosis<'_> {
        let diagnosis = match self {
            Self::Unavailable { outcome, fault, .. } => unavailable(*outcome, *fault),
            Self::Rejected(why) if self.is_about_clock() => Kind::Conflict.advise(CLOCKS).because(&why.reason),
            Self::Rejected(why) => rejected(why).because(&why.reason),
            Self::Frozen { .. } => Kind::Frozen.advise(
                "this ledger can still be read and verified; `quorate ledger list` shows which ledgers accept writes",
            ),
            Self::IdempotencyKeyReused { .. } => Kind::Conflict
                .advise("`quorate tx --idempotency-key KEY` shows the transaction that the key belongs to")
                .because("idempotency_key_reused"),
            Self::InvalidArgument { .. } if self.is_about_clock() => {
                Kind::Invalid.advise(CLOCKS).because("invalid_argument")
            }
            Self::InvalidArgument { .. } => Kind::Invalid.diagnosis().because("invalid_argument"),
            Self::NotFound { reason, .. } => not_found(reason),
            // No role helps a key whose signature a hardened cluster does not accept. The node's message says what does.
            Self::Denied { reason, field, .. } if field == "signature" => Kind::Denied.diagnosis().because(reason),
            Self::Denied { reason, .. } => denied(reason),
            Self::Server { .. } => Kind::Failed
                .advise("`quorate status` shows the state of each node; the node's log says more")
                .because("node_failed"),
            Self::Untrusted { what, .. } => untrusted(what),
            Self::NotAgreed { .. } => Kind::Unavailable
                .advise("`quorate status` shows which nodes are behind or do not respond")
                .because("not_agreed"),
            Self::TrustStore(_) => {
                Kind::Failed.advise("--trust-dir sets the directory of the trust store").because("trust_store")
            }
            Self::Config(_) => Kind::Config.advise("`quorate context show` shows the settings in use"),
        };
        diagnosis.caused_by(self)
    }
}

fn unavailable(outcome: Outcome, fault: Option<ConnectionFault>) -> Diagnosis<'static> {
    let next = match (fault, outcome) {
        (Some(ConnectionFault::CertificateNotValidYet), _) => {
            "correct the clock of this machine: according to it, the nodes' certificates are not valid yet"
        }
        (Some(ConnectionFault::CertificateExpired), _) => {
            "if the clock of this machine is right, the nodes' certificates have to be renewed \
             (docs/operations/runbook/time.md#expired-certificate)"
        }
        (_, Outcome::Unknown) => {
            "`quorate status` shows which nodes respond; then repeat the command with the same --idempotency-key"
        }
        (_, Outcome::NotDone) => "`quorate status` shows which nodes respond; repeating the command is safe",
    };
    match outcome {
        Outcome::Unknown => Kind::Unavailable.advise(next).because("outcome_unknown"),
        Outcome::NotDone => Kind::Unavailable.advise(next),
    }
}

fn rejected(why: &Rejection) -> Diagnosis<'static> {
    match why.reason.as_str() {
        "unknown_ledger" => Kind::NotFound.advise(LEDGERS),
        DROPPED => Kind::Frozen
            .advise("get, history, scan, tx, events and export read it from its archive; nothing can change it"),
        ROTATED => Kind::Invalid.advise(
            "`quorate events` and `quorate sql` read the whole trail; `quorate trail show NAME` lists its ledgers, \
             of which --ledger selects a later one, and --single-ledger the first",
        ),
        // These two depend on the caller's role or credential, so they are not conflicts.
        AMENDMENT_REQUIRED => Kind::Denied.advise(
            "record an artifact again with `quorate notarize`; for other data, use a new key or the role writer",
        ),
        SIGNATURE_REQUIRED => Kind::Denied
            .advise("repeat it with a credential that can sign this change; docs/permissions.md lists them"),
        MISSING_FROM_ARCHIVE => Kind::Conflict
            .advise("`quorate ledger verify LOCATION` checks that an erasure accounts for every missing value"),
        UNPROVEN => Kind::Unverified.advise("repeat it in 15 seconds; if it fails again, run `quorate doctor`"),
        "archive_unreadable" => Kind::Conflict
            .advise("if the archive has moved, give --archive LOCATION; if it is encrypted, --identity FILE"),
        _ if why.precondition.is_some() => {
            Kind::Conflict.advise("`quorate history KEY` shows what was written; review it before you retry")
        }
        "delete_of_absent" | "erase_of_unknown" => Kind::NotFound.advise("`quorate history KEY` shows what was written"),
        "freeze_changed" => {
            Kind::Conflict.advise("`quorate ledger show NAME` shows its current state; review it before you retry")
        }
        _ => Kind::Conflict.diagnosis(),
    }
}

fn not_found(reason: &str) -> Diagnosis<'_> {
    let next = match reason {
        "" => return Kind::NotFound.diagnosis(),
        "unknown_ledger" => LEDGERS,
        "out_of_range" | "index_beyond_end" | "size_beyond_end" => {
            "`quorate checkpoint` shows the size of the log; the last index is one less"
        }
        "not_a_transaction" => "the leaf at that index ends a block; try the index before it",
        "unknown_request" => {
            "give the --idempotency-key of the write, and --author if another principal sent it"
        }
        _ => return Kind::NotFound.diagnosis().because(reason),
    };
    Kind::NotFound.advise(next).because(reason)
}

fn denied(reason: &str) -> Diagnosis<'_> {
    let next = match reason {
        SEALED => {
            "ask an administrator for the role that this write requires, or ask a notary to make the change"
        }
        "operator_only" => {
            "repeat it with --cert operator/operator.crt --cert-key operator/operator.key, from the directory that `quorate \
             init` or `quorate dev` created"
        }
        "unauthenticated" => {
            "`quorate login` saves an API key, which an administrator creates with `quorate access add`; or use the \
             certificate that `quorate init` created (--cert client/client.crt --cert-key client/client.key)"
        }
        "not_permitted" => {
            "ask an administrator for the role: `quorate access grant NAME --role ROLE --ledger LEDGER` gives it"
        }
        "system_ledger" => "`quorate ledger list` lists the ledgers",
        "login_refused" => "docs/ci.md says what to do about it",
        _ => return Kind::Denied.diagnosis().because(reason),
    };
    Kind::Denied.advise(next).because(reason)
}

fn untrusted(what: &Distrust) -> Diagnosis<'static> {
    if what.is_stale() {
        Kind::Unverified.advise("run `quorate doctor`")
    } else if what.is_weaker_set() {
        Kind::Unverified.diagnosis()
    } else {
        Kind::Unverified.advise(
            "do not repeat it until it is explained: keep this message, and compare `quorate status` and \
             `quorate checkpoint --single-node` of each endpoint",
        )
    }
}
