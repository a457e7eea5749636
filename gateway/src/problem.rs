//! Errors as problem details (RFC 9457). The member `reason` is stable, and uses the words of the command line.

use std::fmt::Display;

use axum::Extension;
use axum::http::StatusCode;
use axum::http::header::{self, HeaderMap, HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, any};
use quorate_client::Error as ClientError;
use quorate_core::display::shorten;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_events::otlp::{self, Encoding};
use quorate_gate::Error as GateError;
use quorate_notary::Error as NotaryError;
use quorate_sigstore::Error as SigstoreError;
use serde_json::json;

use crate::web::response;

/// Parsers quote their input, which can be as long as the request.
const MAX_DETAIL: usize = 1_000;

#[derive(Debug, Clone)]
pub(crate) struct Problem {
    status: StatusCode,
    reason: String,
    pub(crate) detail: String,
    /// The member of the body, the parameter or the header that caused it.
    field: Option<String>,
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl Problem {
    pub(crate) fn new(status: StatusCode, reason: &str, detail: impl ToString) -> Self {
        let problem = Self {
            status,
            reason: reason.to_owned(),
            detail: shorten(&detail.to_string(), MAX_DETAIL),
            field: None,
            headers: Vec::new(),
        };
        match status {
            StatusCode::UNAUTHORIZED => {
                problem.with(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))
            }
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => {
                problem.with(header::RETRY_AFTER, 1.into())
            }
            _ => problem,
        }
    }

    /// The problem that an error states. Every error of a library takes this path.
    fn of(error: &dyn Diagnose) -> Self {
        let diagnosis = error.diagnose();
        let problem = match status(&diagnosis) {
            // The caller has no command line, and cannot correct the gateway's own settings or files.
            StatusCode::BAD_REQUEST => Self::invalid(error),
            StatusCode::INTERNAL_SERVER_ERROR => Self::failed(error),
            status => Self::new(status, diagnosis.reason, error),
        };
        match diagnosis.cause::<ClientError>() {
            Some(ClientError::InvalidArgument { field, .. }) => problem.about(field),
            Some(ClientError::IdempotencyKeyReused { .. }) => problem.about("Idempotency-Key"),
            Some(ClientError::Rejected(why)) if let Some(failed) = why.precondition => {
                problem.about(format!("preconditions[{}]", failed.number))
            }
            _ => problem,
        }
    }

    pub(crate) fn invalid(detail: impl ToString) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "invalid_argument", detail)
    }

    /// A field of the body is named by its path, such as `writes[1].put.value`.
    pub(crate) fn invalid_field(field: impl AsRef<str>, problem: impl Display) -> Self {
        Self::invalid(format!("{}: {problem}", field.as_ref())).about(field)
    }

    pub(crate) fn about(self, field: impl AsRef<str>) -> Self {
        Self { field: Some(shorten(field.as_ref(), MAX_DETAIL)).filter(|it| !it.is_empty()), ..self }
    }

    /// For a body that is only the part at `path` of the request that the cluster saw.
    pub(crate) fn relative_to(self, path: &str) -> Self {
        let strip = |text: &str| text.strip_prefix(path).unwrap_or(text).to_owned();
        Self { detail: strip(&self.detail), field: self.field.as_deref().map(strip), ..self }
    }

    pub(crate) fn not_found(detail: impl ToString) -> Self {
        Self::new(StatusCode::NOT_FOUND, "not_found", detail)
    }

    pub(crate) fn too_large(detail: impl ToString) -> Self {
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, "request_too_large", detail)
    }

    pub(crate) fn overloaded(detail: impl ToString) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "overloaded", detail)
    }

    pub(crate) fn failed(detail: impl ToString) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, "failed", detail)
    }

    /// A route that responds with this problem to every method that is not added to it.
    pub(crate) fn always<S: Clone + Send + Sync + 'static>(&self) -> MethodRouter<S> {
        let problem = self.clone();
        any(|| async { problem })
    }

    fn with(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.push((name, value));
        self
    }

    /// Whether the cluster's data failed verification.
    pub(crate) fn is_unverified(&self) -> bool {
        self.reason == Kind::Unverified.reason()
    }

    pub(crate) fn is_invalid(&self) -> bool {
        self.status == StatusCode::BAD_REQUEST
    }

    pub(crate) fn is_server_error(&self) -> bool {
        self.status.is_server_error()
    }

    /// OTLP has its own form for errors, in the encoding of the request.
    pub(crate) fn into_otlp_response(self, encoding: Encoding) -> Response {
        let body = otlp::failure(encoding, format!("{}: {}", self.reason, self.detail));
        (self.status, HeaderMap::from_iter(self.headers), response(encoding.media_type(), body))
            .into_response()
    }
}

/// The response carries the problem as an extension, so that the router can report it.
impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let Self { status, reason, detail, field, headers } = self.clone();
        let mut body = json!({"title": status.canonical_reason(), "status": status.as_u16(), "reason": reason, "detail": detail});
        if let Some(field) = field {
            body["field"] = field.into();
        }
        let body = response("application/problem+json", format!("{body}\n"));
        (status, HeaderMap::from_iter(headers), Extension(self), body).into_response()
    }
}

/// A route that responds with status 405 to every method that is not added to it.
pub(crate) fn allow<S: Clone + Send + Sync + 'static>(methods: &'static str) -> MethodRouter<S> {
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", format!("this path accepts {methods}"))
        .with(header::ALLOW, HeaderValue::from_static(methods))
        .always()
}

/// The status for each kind, and for the reasons for which HTTP has a more exact one.
fn status(diagnosis: &Diagnosis<'_>) -> StatusCode {
    match (diagnosis.kind, diagnosis.reason) {
        (_, "invalid_argument") => StatusCode::BAD_REQUEST,
        (_, "unauthenticated") => StatusCode::UNAUTHORIZED,
        (_, "lift_denied") => StatusCode::FORBIDDEN,
        (_, "trail_rotated" | "erase_of_unknown") => StatusCode::CONFLICT,
        (_, "ledger_dropped") => StatusCode::GONE,
        (_, "node_failed") => StatusCode::BAD_GATEWAY,
        (_, "overloaded" | "log_closed") => StatusCode::SERVICE_UNAVAILABLE,
        (Kind::Invalid, _) => StatusCode::BAD_REQUEST,
        (Kind::Denied, _) => StatusCode::FORBIDDEN,
        (Kind::NotFound, _) => StatusCode::NOT_FOUND,
        (Kind::Conflict | Kind::Refused | Kind::Frozen, _) => StatusCode::CONFLICT,
        (Kind::Config | Kind::File | Kind::Failed, _) => StatusCode::INTERNAL_SERVER_ERROR,
        (Kind::Unverified, _) => StatusCode::BAD_GATEWAY,
        (Kind::Unavailable, _) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Self {
        Self::of(&error)
    }
}

impl From<quorate_mirror::Error> for Problem {
    fn from(error: quorate_mirror::Error) -> Self {
        Self::of(&error)
    }
}

impl From<&NotaryError> for Problem {
    fn from(error: &NotaryError) -> Self {
        Self::of(error)
    }
}

impl From<NotaryError> for Problem {
    fn from(error: NotaryError) -> Self {
        Self::of(&error)
    }
}

impl From<&SigstoreError> for Problem {
    fn from(error: &SigstoreError) -> Self {
        match error {
            // Here the signature comes from the caller, so the cluster is not at fault.
            SigstoreError::Unverified(_)
            | SigstoreError::NotProven(_)
            | SigstoreError::NotLogged(_)
            | SigstoreError::Lost(_) => Self::invalid(error),
            SigstoreError::NoLog(_) => Self::not_found(error),
            // Sigstore's clients show only the detail.
            SigstoreError::SignerRefused(_) => {
                let next = error.diagnose().next.unwrap_or_default();
                Self { detail: shorten(&format!("{error}; {next}"), MAX_DETAIL), ..Self::of(error) }
            }
            SigstoreError::Duplicate(index) => {
                Self::of(error).with(HeaderName::from_static("x-log-index"), (*index).into())
            }
            _ => Self::of(error),
        }
    }
}

impl From<SigstoreError> for Problem {
    fn from(error: SigstoreError) -> Self {
        (&error).into()
    }
}

impl From<GateError> for Problem {
    fn from(error: GateError) -> Self {
        match error {
            GateError::Sigstore(error) => error.into(),
            error => Self::of(&error),
        }
    }
}
