//! Connections of the HTTP port, and the answers to their requests: methods, status codes and headers.
//!
//! Contract: idle connections keep nobody out. Half of the listener's places are served, and the rest is for those who arrive:
//! each takes the place of the connection that has begun no request for the longest time.

use std::{
    convert::Infallible,
    future::Future,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use http_body_util::Full;
use hyper::{
    Method, Request, Response, StatusCode,
    body::Incoming as RequestBody,
    header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderValue, RETRY_AFTER, X_CONTENT_TYPE_OPTIONS},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_runtime::clock::Clock;
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
};

use super::{
    path::{Route, parse},
    source::{HttpSource, ProbeAnswer, SourceError},
};
use crate::tls::{Connection, Incoming};

/// How long a client may take.
#[derive(Clone, Copy, Debug)]
pub struct Deadlines {
    /// For a request's head, from the moment the connection is ready for it. So this also limits how long a connection
    /// may be idle.
    pub head: Duration,
    /// For the source to answer.
    pub answer: Duration,
    /// After this time a connection is closed, once the request in progress is answered...
    pub connection: Duration,
    /// ...or after this much longer, even if the client does not read the answer. Also the time for requests in
    /// progress when the server stops.
    pub grace: Duration,
}

impl Default for Deadlines {
    fn default() -> Self {
        Self {
            head: Duration::from_secs(10),
            answer: Duration::from_secs(10),
            connection: Duration::from_secs(300),
            grace: Duration::from_secs(5),
        }
    }
}

/// The longest head of a request, bytes.
const MAX_HEAD: usize = 16 << 10;

/// Serves `source` on all connections of `incoming` until `shutdown` completes. Then it accepts no more, gives requests
/// in progress their grace time, and returns.
pub async fn serve<S: HttpSource>(
    incoming: Incoming,
    source: Arc<S>,
    deadlines: Deadlines,
    shutdown: impl Future<Output = ()>,
) {
    let handler = move |request| {
        let source = Arc::clone(&source);
        async move { respond(&*source, &request).await }
    };
    serve_with(incoming, handler, deadlines, shutdown).await;
}

/// The same limits for a port with other paths: `handler` answers its requests, whose extensions hold a `ConnectionInfo`.
pub async fn serve_with<A: Future<Output = Response<Full<Bytes>>> + Send + 'static>(
    mut incoming: Incoming,
    handler: impl Fn(Request<RequestBody>) -> A + Clone + Send + 'static,
    deadlines: Deadlines,
    shutdown: impl Future<Output = ()>,
) {
    let (stop, stopping) = watch::channel(());
    let mut tasks = JoinSet::new();
    let mut open: Vec<(LastUse, AbortHandle)> = Vec::new();
    let mut shutdown = pin!(shutdown);
    loop {
        let connection = tokio::select! {
            connection = incoming.accept() => connection,
            () = &mut shutdown => None,
        };
        let Some(connection) = connection else { break };
        while tasks.try_join_next().is_some() {}
        make_room(&mut open, incoming.limit() / 2);
        let used = LastUse::default();
        used.note();
        let serving =
            serve_connection(connection, used.clone(), handler.clone(), deadlines, stopping.clone());
        open.push((used, tasks.spawn(serving)));
    }
    drop((incoming, stop));
    while tasks.join_next().await.is_some() {}
}

/// When a connection was made, or began its last request: monotonic, nanoseconds.
#[derive(Clone, Default)]
struct LastUse(Arc<AtomicU64>);

impl LastUse {
    fn note(&self) {
        let now = Clock::system().monotonic().as_nanos();
        self.0.store(u64::try_from(now).unwrap_or(u64::MAX), Ordering::Relaxed);
    }
}

/// Ends a connection if `most` are open.
fn make_room(open: &mut Vec<(LastUse, AbortHandle)>, most: usize) {
    open.retain(|(_, task)| !task.is_finished());
    if open.len() >= most
        && let Some(oldest) = (0..open.len()).min_by_key(|at| open[*at].0.0.load(Ordering::Relaxed))
    {
        open.swap_remove(oldest).1.abort();
        metrics::counter!("quorate_connections_refused_total", "listener" => "http", "reason" => "limit")
            .increment(1);
    }
}

/// `stopping` changes when the server stops.
async fn serve_connection<A: Future<Output = Response<Full<Bytes>>>>(
    connection: Connection,
    used: LastUse,
    handler: impl Fn(Request<RequestBody>) -> A,
    deadlines: Deadlines,
    mut stopping: watch::Receiver<()>,
) {
    let info = connection.info();
    let remote = info.remote;
    let service = service_fn(move |mut request: Request<RequestBody>| {
        request.extensions_mut().insert(info.clone());
        used.note();
        let answer = handler(request);
        async move {
            let answer = tokio::time::timeout(deadlines.answer, answer).await;
            Ok::<_, Infallible>(answer.unwrap_or_else(|_| timed_out()))
        }
    });
    let mut served = pin!(
        http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(deadlines.head)
            .max_buf_size(MAX_HEAD)
            .serve_connection(TokioIo::new(connection), service)
    );
    tokio::select! {
        ended = served.as_mut() => return log(ended, remote),
        _ = stopping.changed() => {}
        () = tokio::time::sleep(deadlines.connection) => {}
    }
    served.as_mut().graceful_shutdown();
    if let Ok(ended) = tokio::time::timeout(deadlines.grace, served).await {
        log(ended, remote);
    }
}

fn log(ended: hyper::Result<()>, remote: std::net::SocketAddr) {
    if let Err(error) = ended {
        tracing::debug!(listener = "http", %remote, %error, "connection ended");
    }
}

const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");
const BINARY: HeaderValue = HeaderValue::from_static("application/octet-stream");
const METRICS: HeaderValue = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
/// A tile never changes.
const IMMUTABLE: HeaderValue = HeaderValue::from_static("public, max-age=31536000, immutable");
const NO_STORE: HeaderValue = HeaderValue::from_static("no-store");
const METHODS: HeaderValue = HeaderValue::from_static("GET, HEAD");
const ONE_SECOND: HeaderValue = HeaderValue::from_static("1");

type Body = Full<Bytes>;

/// A HEAD is answered like a GET; hyper leaves the body out.
async fn respond<S: HttpSource, B>(source: &S, request: &Request<B>) -> Response<Body> {
    let Some(route) = parse(request.uri().path()) else {
        return failure(StatusCode::NOT_FOUND, "not found: there is nothing at this path");
    };
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let mut response = failure(StatusCode::METHOD_NOT_ALLOWED, "method not allowed: use GET or HEAD");
        response.headers_mut().insert(ALLOW, METHODS);
        return response;
    }
    let (path, ledger) = route.subject();
    if let Err(refusal) = source.permit(path, ledger) {
        return answer_source(Err(refusal), TEXT, NO_STORE);
    }
    match route {
        Route::Live => health(source.live()),
        Route::Ready => health(source.ready()),
        Route::Metrics => response(StatusCode::OK, METRICS, NO_STORE, source.metrics().into()),
        Route::Checkpoint(ledger) => answer_source(source.checkpoint(&ledger).await, TEXT, NO_STORE),
        Route::Tile(ledger, kind, index, width) => {
            answer_source(source.tile(&ledger, kind, index, width).await, BINARY, IMMUTABLE)
        }
    }
}

/// The answer if the source takes too long.
pub(super) fn timed_out() -> Response<Body> {
    unavailable("unavailable: no answer in time; try again or ask another replica")
}

fn health(health: ProbeAnswer) -> Response<Body> {
    match health {
        ProbeAnswer::Good => response(StatusCode::OK, TEXT, NO_STORE, Bytes::from_static(b"ok\n")),
        ProbeAnswer::Limited(how) => {
            response(StatusCode::OK, TEXT, NO_STORE, format!("ok, but {how}\n").into())
        }
        ProbeAnswer::Bad(reason) => unavailable(&reason),
    }
}

fn answer_source(
    answer: Result<Bytes, SourceError>,
    kind: HeaderValue,
    caching: HeaderValue,
) -> Response<Body> {
    match answer {
        Ok(body) => response(StatusCode::OK, kind, caching, body),
        Err(error @ SourceError::Gone(_)) => failure(StatusCode::GONE, &error.to_string()),
        Err(error @ SourceError::NotFound(_)) => failure(StatusCode::NOT_FOUND, &error.to_string()),
        Err(error @ SourceError::Forbidden(_)) => failure(StatusCode::FORBIDDEN, &error.to_string()),
        Err(error @ SourceError::Unavailable(_)) => unavailable(&error.to_string()),
    }
}

fn unavailable(text: &str) -> Response<Body> {
    let mut response = failure(StatusCode::SERVICE_UNAVAILABLE, text);
    response.headers_mut().insert(RETRY_AFTER, ONE_SECOND);
    response
}

fn failure(status: StatusCode, text: &str) -> Response<Body> {
    response(status, TEXT, NO_STORE, format!("{text}\n").into())
}

fn response(status: StatusCode, kind: HeaderValue, caching: HeaderValue, body: Bytes) -> Response<Body> {
    let mut response = Response::new(Full::new(body));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, kind);
    headers.insert(CACHE_CONTROL, caching);
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}
