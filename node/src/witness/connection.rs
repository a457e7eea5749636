//! The HTTP/1.1 connection to a witness: one request and one answer at a time. It is kept for the next one.
//!
//! This uses hyper's pooling client because reqwest cannot limit the size of response headers. The client follows no redirects
//! and ignores proxy variables, so a request goes only to the configured address.

use std::{error::Error, iter, sync::Arc, time::Duration};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::{
    Request, Uri,
    header::{CONTENT_TYPE, USER_AGENT},
    http::uri::InvalidUri,
};
use hyper_rustls::HttpsConnector;
use hyper_util::{
    client::legacy::{self, Client, connect::HttpConnector},
    rt::TokioExecutor,
};
use rustls::ClientConfig;
use rustls_pki_types::{InvalidDnsNameError, ServerName};

use super::message::{HttpAnswer, NotCosigned};

/// Longest body of an answer that is read, bytes.
const MAX_BODY: usize = 64 << 10;

/// Most bytes of an answer's head.
const MAX_HEAD: usize = 16 << 10;

/// Why the URL of a witness cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum AddressError {
    #[error(transparent)]
    Url(#[from] InvalidUri),
    #[error(transparent)]
    ServerName(#[from] InvalidDnsNameError),
}

#[derive(Debug, Clone)]
pub(super) struct WitnessAddress {
    uri: Uri,
    tls: Option<Arc<ClientConfig>>,
    timeout: Duration,
}

impl WitnessAddress {
    /// The endpoint below a submission prefix, with TLS or without.
    pub(super) fn new(
        prefix: &Uri,
        tls: Option<Arc<ClientConfig>>,
        timeout: Duration,
    ) -> Result<Self, AddressError> {
        if tls.is_some() {
            // Report an invalid name at startup instead of at the first request.
            ServerName::try_from(prefix.host().unwrap_or_default().trim_matches(['[', ']']))?;
        }
        let uri = format!("{}/add-checkpoint", prefix.to_string().trim_end_matches('/')).parse()?;
        Ok(Self { uri, tls, timeout })
    }
}

#[derive(Debug)]
enum Transport {
    Plain(Client<HttpConnector, Full<Bytes>>),
    Tls(Client<HttpsConnector<HttpConnector>, Full<Bytes>>),
}

/// Opened when it is needed.
#[derive(Debug)]
pub(super) struct WitnessConnection {
    address: WitnessAddress,
    transport: Transport,
    /// The last request succeeded, so the next one may reuse its connection.
    is_reusable: bool,
}

impl WitnessConnection {
    pub(super) fn new(address: WitnessAddress) -> Self {
        let mut tcp = HttpConnector::new();
        tcp.set_nodelay(true);
        tcp.enforce_http(address.tls.is_none());
        let mut client = Client::builder(TokioExecutor::new());
        client.http1_max_buf_size(MAX_HEAD).pool_max_idle_per_host(1).pool_idle_timeout(None);
        let transport = match address.tls.clone() {
            None => Transport::Plain(client.build(tcp)),
            Some(tls) => Transport::Tls(client.build(HttpsConnector::from((tcp, tls)))),
        };
        Self { address, transport, is_reusable: false }
    }

    /// Sends a body, and reads the answer.
    ///
    /// # Errors
    /// [`NotCosigned::Unreachable`], [`NotCosigned::Slow`], [`NotCosigned::BadAnswer`].
    pub(super) async fn post(&mut self, body: String) -> Result<HttpAnswer, NotCosigned> {
        let limit = self.address.timeout;
        let answered = tokio::time::timeout(limit, self.send_or_reconnect(Bytes::from(body))).await;
        let answered = answered.unwrap_or(Err(NotCosigned::Slow));
        self.is_reusable = answered.is_ok();
        answered
    }

    async fn send_or_reconnect(&self, body: Bytes) -> Result<HttpAnswer, NotCosigned> {
        match self.send(body.clone()).await {
            // The witness may have closed the idle connection while the request was in flight.
            Err(_) if self.is_reusable => self.send(body).await,
            result => result,
        }
    }

    async fn send(&self, body: Bytes) -> Result<HttpAnswer, NotCosigned> {
        let request = Request::post(&self.address.uri)
            .header(USER_AGENT, concat!("quorate/", env!("CARGO_PKG_VERSION")))
            .header(CONTENT_TYPE, "text/plain; charset=utf-8")
            .body(Full::new(body))
            .map_err(|error| NotCosigned::Unreachable(error.to_string()))?;
        let response = match &self.transport {
            Transport::Plain(client) => client.request(request),
            Transport::Tls(client) => client.request(request),
        };
        let response = response.await.map_err(|error| unreachable(&error))?;
        let status = response.status().as_u16();
        let header = response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let content_type = header.unwrap_or_default().to_owned();
        let body = Limited::new(response.into_body(), MAX_BODY).collect().await;
        let body =
            body.map_err(|error| NotCosigned::BadAnswer(format!("its body cannot be read: {error}")))?;
        Ok(HttpAnswer { status, content_type, body: body.to_bytes().to_vec() })
    }
}

/// The client's own message names only the phase that failed, so report its cause.
fn unreachable(error: &legacy::Error) -> NotCosigned {
    let mut causes = iter::successors(error.source(), |&cause| cause.source());
    let cause = if error.is_connect() { causes.last() } else { causes.next() };
    NotCosigned::Unreachable(cause.unwrap_or(error).to_string())
}
