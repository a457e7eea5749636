//! HTTP clients, bounded response bodies and readable errors.

use std::error::Error;
use std::iter::successors;

use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, Response};

use crate::http::{proxy, tls};

const MAX_REDIRECTS: usize = 3;

/// Starts to build an HTTP client. The caller sets the timeouts and the policy for redirects.
pub fn client() -> ClientBuilder {
    tls::install_provider();
    let proxy = proxy::from_variables(|name| std::env::var(name).ok());
    Client::builder().user_agent(concat!("quorate/", env!("CARGO_PKG_VERSION"))).proxy(proxy)
}

/// Follows a redirection only to HTTPS, so that a server cannot point the client at a plaintext service on the client's own machine.
pub fn https_redirects() -> Policy {
    Policy::custom(|attempt| {
        match attempt.url().scheme() == "https" && attempt.previous().len() <= MAX_REDIRECTS {
            true => attempt.follow(),
            false => attempt.error("a redirection is not to HTTPS, or there are too many"),
        }
    })
}

/// Reads the body of a response. Returns `None` as soon as it exceeds `limit` bytes.
pub async fn read_body(mut response: Response, limit: usize) -> reqwest::Result<Option<Vec<u8>>> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > limit {
            return Ok(None);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(Some(body))
}

/// An error followed by its causes. The errors of reqwest alone do not say why a connection failed.
pub fn causes(error: &dyn Error) -> String {
    let chain = successors(Some(error), |&error| error.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

/// The innermost cause of an error, such as "Connection refused".
pub fn root_cause(error: &dyn Error) -> String {
    successors(Some(error), |&error| error.source()).last().unwrap_or(error).to_string()
}
