//! Small HTTP requests to identity providers and to the publishers of ledgers.

use std::time::Duration;

use reqwest::{Client, RequestBuilder, StatusCode, redirect};
use serde::de::DeserializeOwned;

const TIMEOUT: Duration = Duration::from_secs(20);
const MAX_RESPONSE: usize = 1 << 20;

/// A request failed. The messages contain no query strings or bodies, which can hold secrets.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum HttpError {
    #[error("{}", quorate_base::http::causes(.0))]
    Request(reqwest::Error),
    #[error("the server responded with {0}")]
    Status(StatusCode),
    #[error("the response is larger than {MAX_RESPONSE} bytes")]
    TooLarge,
    #[error("the response is not the expected JSON document (line {}, column {})", .0.line(), .0.column())]
    Json(serde_json::Error),
}

impl HttpError {
    /// Whether the same request may succeed soon.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Request(error) => !error.is_builder() && !error.is_redirect(),
            Self::Status(status) => status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS,
            Self::TooLarge | Self::Json(_) => false,
        }
    }
}

impl From<reqwest::Error> for HttpError {
    fn from(error: reqwest::Error) -> Self {
        Self::Request(error.without_url())
    }
}

/// A client that follows at most this many redirections. Requests that carry a secret must follow none.
pub(crate) fn client(redirections: usize) -> Result<Client, HttpError> {
    Ok(quorate_base::http::client()
        .timeout(TIMEOUT)
        .redirect(redirect::Policy::limited(redirections))
        .build()?)
}

/// A client for a provider's metadata, which says where secrets are sent.
pub(crate) fn metadata_client() -> Result<Client, HttpError> {
    Ok(quorate_base::http::client()
        .timeout(TIMEOUT)
        .redirect(quorate_base::http::https_redirects())
        .build()?)
}

/// The status and body of the response.
pub(crate) async fn send(request: RequestBuilder) -> Result<(StatusCode, Vec<u8>), HttpError> {
    let response = request.send().await?;
    let status = response.status();
    let body = quorate_base::http::read_body(response, MAX_RESPONSE).await?;
    Ok((status, body.ok_or(HttpError::TooLarge)?))
}

/// The JSON document in a successful response.
pub(crate) async fn json<T: DeserializeOwned>(request: RequestBuilder) -> Result<T, HttpError> {
    match send(request).await? {
        (status, body) if status.is_success() => serde_json::from_slice(&body).map_err(HttpError::Json),
        (status, _) => Err(HttpError::Status(status)),
    }
}
