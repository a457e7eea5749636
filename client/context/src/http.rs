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
    #[error("{}", with_causes(.0))]
    Request(reqwest::Error),
    #[error("the server responded with {0}")]
    Status(StatusCode),
    #[error("the response is larger than {MAX_RESPONSE} bytes")]
    TooLarge,
    #[error("the response is not the expected JSON document (line {}, column {})", .0.line(), .0.column())]
    Json(serde_json::Error),
}

impl From<reqwest::Error> for HttpError {
    fn from(error: reqwest::Error) -> Self {
        Self::Request(error.without_url())
    }
}

/// The library's errors do not say why a connection failed, but their causes do.
fn with_causes(error: &reqwest::Error) -> String {
    let first: &dyn std::error::Error = error;
    let causes = std::iter::successors(Some(first), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

/// A client that follows at most this many redirections. Requests that carry a secret must follow none.
pub(crate) fn client(redirections: usize) -> Result<Client, HttpError> {
    // Only the first call has an effect.
    rustls::crypto::ring::default_provider().install_default().ok();
    let builder = Client::builder().timeout(TIMEOUT).redirect(redirect::Policy::limited(redirections));
    Ok(builder.user_agent(concat!("quorate/", env!("CARGO_PKG_VERSION"))).build()?)
}

/// The status and body of the response.
pub(crate) async fn send(request: RequestBuilder) -> Result<(StatusCode, Vec<u8>), HttpError> {
    let mut response = request.send().await?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        if body.len() > MAX_RESPONSE {
            return Err(HttpError::TooLarge);
        }
    }
    Ok((response.status(), body))
}

/// The JSON document in a successful response.
pub(crate) async fn json<T: DeserializeOwned>(request: RequestBuilder) -> Result<T, HttpError> {
    match send(request).await? {
        (status, body) if status.is_success() => serde_json::from_slice(&body).map_err(HttpError::Json),
        (status, _) => Err(HttpError::Status(status)),
    }
}
