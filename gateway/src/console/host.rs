//! What differs between the console of a node and that of a user, and what both have in common: refusals.

use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use quorate_client::{Error, Relay};

use crate::web::{TEXT, response};

/// The route of all files of the page.
pub(crate) const FILE_ROUTE: &str = "/console/<file>";

/// Whoever serves the page.
pub(crate) trait Host: Send + Sync + 'static {
    /// Asked before any work is done for a request. `route` is the form of its path, such as `/console/relay/<call>`.
    fn permit(&self, route: &str, headers: &HeaderMap) -> Result<(), Refusal>;

    fn relay(&self) -> Relay;

    /// What the page starts with.
    fn config(&self) -> impl Future<Output = Result<serde_json::Value, Refusal>> + Send;

    /// Relays with an API key or a token from now on; with an empty text, as nobody.
    fn sign_in(&self, secret: &str) -> impl Future<Output = Result<(), Refusal>> + Send;

    /// Answers an impact query. It copies a whole ledger, so a console that serves the public refuses.
    fn impact(&self, _request: &[u8]) -> impl Future<Output = Result<Bytes, Refusal>> + Send {
        let why = "this console is shared and keeps no copy of the ledger: run `quorate console` or `quorate impact` on your machine";
        std::future::ready(Err(Refusal::forbidden(why)))
    }
}

/// Why a request is not answered, in words for the page's reader.
#[derive(Clone)]
pub(crate) struct Refusal {
    status: StatusCode,
    message: String,
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, message: impl ToString) -> Self {
        Self { status, message: message.to_string() }
    }

    pub(crate) fn internal(error: impl ToString) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, error)
    }

    pub(crate) fn forbidden(message: &str) -> Self {
        Self::new(StatusCode::FORBIDDEN, message)
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (self.status, response(TEXT, self.message + "\n")).into_response()
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        match error {
            Error::Denied { message, .. } => Self::forbidden(&message),
            Error::NotFound { message, .. } => Self::new(StatusCode::NOT_FOUND, message),
            Error::InvalidArgument { .. } | Error::Rejected(_) => Self::new(StatusCode::BAD_REQUEST, error),
            Error::Unavailable { last, .. } => Self::new(StatusCode::BAD_GATEWAY, last),
            _ => Self::new(StatusCode::BAD_GATEWAY, error),
        }
    }
}
