//! Answers the requests of a console port, within its limits.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::{Request, StatusCode};
use percent_encoding::percent_decode_str;
use quorate_client::{NodeId, RelayTarget};
use quorate_net::http::{self, Deadlines};
use quorate_net::tls::{self, Limits, Security};
use serde_json::json;
use tokio::sync::Semaphore;

use super::error::ConsoleError;
use super::guard::Guard;
use super::host::{Host, Refusal, Route};
use super::page::{File, security_policy};
use crate::budget::Budget;

/// Half of them are served at a time.
const CONNECTIONS: usize = 512;
/// Calls to replicas in flight; more wait.
const CALLS: usize = 32;
const REQUEST_BYTES: usize = 256 << 10;
/// Answers that browsers have not fetched yet: slow readers must not use up the memory of a node.
const UNSENT_BYTES: usize = 128 << 20;
/// For the body of a request and its answer together.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

const TEXT: &str = "text/plain; charset=utf-8";
const JSON: &str = "application/json";

type Response = hyper::Response<Full<Bytes>>;

pub(crate) struct Server<H> {
    host: H,
    guard: Guard,
    calls: Semaphore,
    unsent: Budget,
}

/// Serves until the process ends. Gives the address that was bound.
pub(crate) async fn spawn(
    address: SocketAddr,
    guard: Guard,
    host: impl Host,
) -> Result<SocketAddr, ConsoleError> {
    let limits = Limits { connections: CONNECTIONS, ..Limits::default() };
    let port = tls::listen("console", &address.to_string(), Security::Plaintext, limits).await?;
    let server = Server::new(host, guard);
    let handler = move |request| Arc::clone(&server).respond(request);
    let deadlines = Deadlines { answer: ANSWER_WITHIN, ..Deadlines::default() };
    let bound = port.local_addr();
    tokio::spawn(http::serve_with(port.incoming(), handler, deadlines, std::future::pending()));
    Ok(bound)
}

impl<H: Host> Server<H> {
    pub(crate) fn new(host: H, guard: Guard) -> Arc<Self> {
        Arc::new(Self { host, guard, calls: Semaphore::new(CALLS), unsent: Budget::new(UNSENT_BYTES) })
    }

    pub(crate) async fn respond(self: Arc<Self>, request: Request<Incoming>) -> Response {
        let other_site = match self.guard.admit(request.headers()) {
            Ok(origin) => origin,
            Err(refusal) => return refused(refusal),
        };
        let mut response = self.route(request).await.unwrap_or_else(refused);
        response.headers_mut().extend(other_site.map(|origin| (header::ACCESS_CONTROL_ALLOW_ORIGIN, origin)));
        response
    }

    async fn route(&self, request: Request<Incoming>) -> Result<Response, Refusal> {
        let (head, body) = request.into_parts();
        if matches!(head.uri.path(), "/" | "/console") {
            let mut moved = refused(Refusal::new(StatusCode::FOUND, "the page is at /console/"));
            moved.headers_mut().insert(header::LOCATION, HeaderValue::from_static("console/"));
            return Ok(moved);
        }
        let route = Route::parse(&head.method, head.uri.path());
        let route = route.ok_or_else(|| {
            Refusal::new(StatusCode::NOT_FOUND, "nothing is here; the page is at /console/")
        })?;
        self.host.permit(&route, &head.headers)?;
        match route {
            Route::File(file) => Ok(send_file(file, &head.headers)),
            Route::Config => Ok(response(JSON, self.host.config().await?.to_string())),
            Route::Replicas => {
                let describe =
                    |one: &RelayTarget| json!({"endpoint": one.endpoint, "node": one.node.map(NodeId::get)});
                let replicas: serde_json::Value =
                    self.host.relay().replicas().await.iter().map(describe).collect();
                Ok(response(JSON, replicas.to_string()))
            }
            Route::Call(call) => {
                self.call(call, head.uri.query().unwrap_or_default(), read(body).await?).await
            }
            Route::Session => {
                self.host.sign_in(String::from_utf8_lossy(&read(body).await?).trim()).await?;
                Ok(response(TEXT, ""))
            }
        }
    }

    async fn call(&self, call: &str, query: &str, request: Bytes) -> Result<Response, Refusal> {
        let replica =
            percent_decode_str(query.strip_prefix("replica=").unwrap_or_default()).decode_utf8_lossy();
        let _turn = self.calls.acquire().await;
        let bytes = self.host.relay().call(&replica, call, request).await?;
        let busy = "this console has too many responses in flight: try again in a moment";
        let bytes =
            self.unsent.hold(bytes).ok_or_else(|| Refusal::new(StatusCode::SERVICE_UNAVAILABLE, busy))?;
        Ok(response("application/x-protobuf", bytes))
    }
}

async fn read(body: Incoming) -> Result<Bytes, Refusal> {
    let whole = Limited::new(body, REQUEST_BYTES).collect().await.map_err(|_| {
        Refusal::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the request is cut off, or has more than {REQUEST_BYTES} bytes"),
        )
    })?;
    Ok(whole.to_bytes())
}

fn send_file(file: &'static File, headers: &HeaderMap) -> Response {
    let accepted =
        headers.get(header::ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let Some(packed) = file.gzip().filter(|_| accepted.split(',').any(|coding| coding.trim() == "gzip"))
    else {
        return response(file.media_type, file.bytes);
    };
    let mut response = response(file.media_type, packed);
    response.headers_mut().insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    response
}

fn refused(refusal: Refusal) -> Response {
    let mut response = response(TEXT, refusal.message + "\n");
    *response.status_mut() = refusal.status;
    response
}

fn response(media_type: &'static str, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(Full::new(body.into()));
    let headers = response.headers_mut();
    for (name, value) in [
        ("content-type", media_type),
        ("cache-control", "no-store"),
        ("x-content-type-options", "nosniff"),
        ("referrer-policy", "same-origin"),
        ("cross-origin-resource-policy", "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    let policy = security_policy("'self'", "'self'", "'self'") + "; frame-ancestors 'none'";
    headers.extend(HeaderValue::try_from(policy).map(|policy| (header::CONTENT_SECURITY_POLICY, policy)));
    response
}
