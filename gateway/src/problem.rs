//! Errors as problem details (RFC 9457). The member `reason` is stable, and uses the words of the command line.

use std::fmt::Display;

use axum::Extension;
use axum::http::StatusCode;
use axum::http::header::{self, HeaderMap, HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, any};
use quorate_client::{Error as ClientError, Outcome};
use quorate_core::display::shorten;
use quorate_events::otlp::{self, Encoding};
use quorate_gate::Error as GateError;
use quorate_notary::Error as NotaryError;
use quorate_sigstore::Error as SigstoreError;
use serde_json::json;

use crate::web::response;

const UNVERIFIED: &str = "unverified";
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
        self.reason == UNVERIFIED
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

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Self {
        let (status, reason) = match &error {
            ClientError::Unavailable { outcome: Outcome::Unknown, .. } => {
                (StatusCode::SERVICE_UNAVAILABLE, "outcome_unknown")
            }
            ClientError::Unavailable { .. } | ClientError::NotAgreed { .. } => {
                (StatusCode::SERVICE_UNAVAILABLE, "unavailable")
            }
            ClientError::Rejected(why) => match why.reason.as_str() {
                reason @ ("unknown_ledger" | "delete_of_absent") => (StatusCode::NOT_FOUND, reason),
                reason if error.is_dropped() => (StatusCode::GONE, reason),
                // These depend on the caller's role or credential, so they are not conflicts.
                reason if error.needs_amendment() || error.needs_signature() => {
                    (StatusCode::FORBIDDEN, reason)
                }
                reason => (StatusCode::CONFLICT, reason),
            },
            ClientError::Frozen { .. } => (StatusCode::CONFLICT, "ledger_frozen"),
            ClientError::IdempotencyKeyReused { .. } => (StatusCode::CONFLICT, "idempotency_key_reused"),
            ClientError::InvalidArgument { field, message } if message.starts_with(field) => {
                return Self::invalid(message).about(field);
            }
            ClientError::InvalidArgument { field, message } => return Self::invalid_field(field, message),
            ClientError::NotFound { reason, .. } if reason.is_empty() => return Self::not_found(error),
            ClientError::NotFound { reason, .. } => (StatusCode::NOT_FOUND, reason.as_str()),
            ClientError::Denied { .. } => match error.denial().unwrap_or_default() {
                reason @ "unauthenticated" => (StatusCode::UNAUTHORIZED, reason),
                reason => (StatusCode::FORBIDDEN, reason),
            },
            ClientError::Untrusted { .. } => (StatusCode::BAD_GATEWAY, UNVERIFIED),
            ClientError::Server { .. } => (StatusCode::BAD_GATEWAY, "node_failed"),
            ClientError::TrustStore(_) | ClientError::Config(_) => {
                (StatusCode::INTERNAL_SERVER_ERROR, "failed")
            }
        };
        let problem = Self::new(status, reason, &error);
        match &error {
            ClientError::Rejected(why) => match why.precondition {
                Some(failed) => problem.about(format!("preconditions[{}]", failed.number)),
                None => problem,
            },
            ClientError::IdempotencyKeyReused { .. } => problem.about("Idempotency-Key"),
            _ => problem,
        }
    }
}

impl From<&NotaryError> for Problem {
    fn from(error: &NotaryError) -> Self {
        match error {
            NotaryError::Client(error) => error.clone().into(),
            NotaryError::Incomplete { source, .. } => {
                Self { detail: error.to_string(), ..source.as_ref().into() }
            }
            NotaryError::RetrustRequired { .. } => Self::new(StatusCode::CONFLICT, "retrust_required", error),
            NotaryError::LiftDenied { .. } => Self::new(StatusCode::FORBIDDEN, "lift_denied", error),
            NotaryError::Advisory(_) | NotaryError::TooLarge { .. } => Self::invalid(error),
            NotaryError::Authorship(_) | NotaryError::Receipt { .. } | NotaryError::SbomChanged(_) => {
                Self::new(StatusCode::BAD_GATEWAY, UNVERIFIED, error)
            }
            _ => Self::failed(error),
        }
    }
}

impl From<&SigstoreError> for Problem {
    fn from(error: &SigstoreError) -> Self {
        match error {
            SigstoreError::Client(error) => error.clone().into(),
            SigstoreError::Notary(error) => error.into(),
            SigstoreError::File(_) | SigstoreError::RotatedMeanwhile => Self::failed(error),
            SigstoreError::Invalid { .. }
            | SigstoreError::Unverified(_)
            | SigstoreError::NotProven(_)
            | SigstoreError::NotLogged(_)
            | SigstoreError::Lost(_) => Self::invalid(error),
            SigstoreError::NoLog(_) => Self::not_found(error),
            SigstoreError::SignerRefused(_) => Self::new(
                StatusCode::FORBIDDEN,
                "signer_refused",
                format!("{error}; `quorate sigstore signers` lists who may sign"),
            ),
            SigstoreError::Duplicate(index) => Self::new(StatusCode::CONFLICT, "already_exists", error)
                .with(HeaderName::from_static("x-log-index"), (*index).into()),
            SigstoreError::Inherited(_) | SigstoreError::KeyMissing(_) => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "log_closed", error)
            }
            SigstoreError::Overloaded => Self::overloaded(error),
            SigstoreError::Damaged(_) | SigstoreError::ForeignCheckpoint(_) => {
                Self::new(StatusCode::BAD_GATEWAY, UNVERIFIED, error)
            }
        }
    }
}

impl From<GateError> for Problem {
    fn from(error: GateError) -> Self {
        match error {
            GateError::Client(error) => error.into(),
            GateError::Notary(error) => error.into(),
            GateError::Sigstore(error) => error.into(),
            GateError::Stale { .. } => Self::new(StatusCode::BAD_GATEWAY, UNVERIFIED, error),
        }
    }
}

impl From<NotaryError> for Problem {
    fn from(error: NotaryError) -> Self {
        (&error).into()
    }
}

impl From<SigstoreError> for Problem {
    fn from(error: SigstoreError) -> Self {
        (&error).into()
    }
}
