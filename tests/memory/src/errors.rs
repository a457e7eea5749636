//! Error statuses, with the codes, reasons and details of a node (`node/src/api/errors.rs`).

use std::fmt::Display;

use quorate_core::seal::SealError;
use quorate_core::system::hardening::HardeningError;
use quorate_ledger::access::Denial;
use quorate_ledger::outcome::{KeyState, Rejection};
use quorate_proto::convert;
use quorate_proto::v1::ErrorDetail;
use tonic::{Code, Status};

/// A request that had no effect, because of one field.
pub(crate) fn refusal(code: Code, reason: &str, field: &str, problem: impl Display) -> Status {
    status(code, reason, format!("{field}: {problem}"), naming(field))
}

pub(crate) fn unavailable() -> Status {
    status(
        Code::Unavailable,
        "no_leader",
        "the test has made the cluster unavailable",
        ErrorDetail::default(),
    )
}

pub(crate) fn unimplemented(what: &str) -> Status {
    Status::unimplemented(format!("the in-memory cluster does not support {what}: test it with real nodes"))
}

pub(crate) fn rejected(rejection: &Rejection) -> Status {
    let (code, reason, detail) = match rejection {
        Rejection::UnknownLedger { .. } => (Code::NotFound, "unknown_ledger", naming("ledger")),
        Rejection::Frozen { .. } => (Code::FailedPrecondition, "ledger_frozen", naming("ledger")),
        Rejection::TooLate { .. } => (Code::FailedPrecondition, "too_late", naming("not_after")),
        Rejection::TooFarAhead { .. } => (Code::InvalidArgument, "too_far_ahead", naming("not_after")),
        Rejection::Malformed { field, .. } => (Code::InvalidArgument, "malformed", naming(field)),
        Rejection::Precondition { position, state } => {
            let mut detail = of_key(&format!("preconditions[{position}]"), state);
            detail.precondition = Some(*position);
            (Code::FailedPrecondition, "precondition_failed", detail)
        }
        Rejection::DeleteOfAbsent { position, state } => {
            let detail = of_key(&format!("writes[{position}].delete.key"), state);
            (Code::FailedPrecondition, "delete_of_absent", detail)
        }
        Rejection::EraseOfUnknown { position, state, .. } => {
            let detail = of_key(&format!("writes[{position}].erase"), state);
            (Code::FailedPrecondition, "erase_of_unknown", detail)
        }
        Rejection::Denied(denial) => {
            let (code, reason) = denied(denial);
            (code, reason, ErrorDetail::default())
        }
        other => return unimplemented(&format!("the rejection \"{other}\"")),
    };
    status(code, reason, rejection.to_string(), detail)
}

fn denied(denial: &Denial) -> (Code, &'static str) {
    match denial {
        Denial::Seal { why: SealError::AmendmentRequired { .. }, .. } => {
            (Code::FailedPrecondition, "amendment_required")
        }
        Denial::Seal { .. } => (Code::PermissionDenied, "sealed"),
        Denial::Hardening(
            HardeningError::SignatureRequired { .. } | HardeningError::UnsignedReplacement { .. },
        ) => (Code::FailedPrecondition, "admin_signature_required"),
        _ => (Code::PermissionDenied, "not_permitted"),
    }
}

fn status(code: Code, reason: &str, message: impl Into<String>, detail: ErrorDetail) -> Status {
    convert::status(code, message, &ErrorDetail { reason: reason.to_owned(), no_effect: true, ..detail })
}

fn naming(field: &str) -> ErrorDetail {
    ErrorDetail { field: field.to_owned(), ..ErrorDetail::default() }
}

fn of_key(field: &str, state: &KeyState) -> ErrorDetail {
    ErrorDetail {
        revision: state.newest.map_or(0, |(_, revision)| revision.get()),
        index: state.newest.map(|(index, _)| index.get()),
        exists: state.exists,
        ..naming(field)
    }
}
