//! Answers the requests of a console port, within its limits.
//!
//! `build.rs` puts the files of the page into the program.

use std::io::Read as _;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::header::{self, HeaderMap};
use axum::http::{StatusCode, Uri};
use axum::middleware::{Next, from_fn_with_state, map_request_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, any, get, post};
use bytes::Bytes;
use flate2::Compression;
use flate2::read::GzEncoder;
use percent_encoding::percent_decode_str;
use quorate_client::{NodeId, RelayTarget};
use quorate_net::http::Deadlines;
use quorate_net::tls::{self, Limits, Security};
use serde_json::json;
use tokio::sync::Semaphore;

use super::guard::Guard;
use super::host::{FILE_ROUTE, Host, Refusal};
use crate::error::GatewayError;
use crate::limits::Budget;
use crate::web::{self, JSON, RouterExt as _, TEXT, response};

const CALL_PREFIX: &str = "/console/relay/";
/// Half of them are served at a time.
const CONNECTIONS: usize = 512;
/// Calls to replicas in flight; more wait.
const CALLS: usize = 32;
const REQUEST_BYTES: usize = 256 << 10;
/// Answers that browsers have not fetched yet: slow readers must not use up the memory of a node.
const UNSENT_BYTES: usize = 128 << 20;
/// For the body of a request and its answer together.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

struct Server<H> {
    host: H,
    calls: Semaphore,
    unsent: Budget,
}

/// Serves until the process ends. Gives the address that was bound.
pub(crate) async fn spawn(
    address: SocketAddr,
    guard: Guard,
    host: impl Host,
) -> Result<SocketAddr, GatewayError> {
    let limits = Limits { connections: CONNECTIONS, ..Limits::default() };
    let port = tls::listen("console", &address.to_string(), Security::Plaintext, limits).await?;
    let deadlines = Deadlines { answer: ANSWER_WITHIN, ..Deadlines::default() };
    let bound = port.local_addr();
    tokio::spawn(web::serve(port, routes(host, guard), deadlines, std::future::pending()));
    Ok(bound)
}

pub(crate) fn routes<H: Host>(host: H, guard: Guard) -> Router {
    let server = Arc::new(Server { host, calls: Semaphore::new(CALLS), unsent: Budget::new(UNSENT_BYTES) });
    let missing =
        || async { Refusal::new(StatusCode::NOT_FOUND, "nothing is here; the page is at /console/") };
    let moved = || async {
        ([(header::LOCATION, "console/")], Refusal::new(StatusCode::FOUND, "the page is at /console/"))
    };
    let permitted = |route: &'static str, methods: MethodRouter<Arc<Server<H>>>| {
        any(missing)
            .merge(methods.route_layer(map_request_with_state((Arc::clone(&server), route), permit::<H>)))
    };
    let mut router = Router::new()
        .route("/", any(moved))
        .route("/console", any(moved))
        .route("/console/config.json", permitted("/console/config.json", get(config)))
        .route("/console/relay", permitted("/console/relay", get(replicas)))
        .prefix(CALL_PREFIX, permitted("/console/relay/<call>", post(call)))
        .route("/console/impact", permitted("/console/impact", post(impact)))
        .route("/console/session", permitted("/console/session", post(session)));
    for file in &FILES {
        let send = get(move |headers: HeaderMap| send_file(file, headers));
        router = router.route(&format!("/console/{}", file.name), permitted(FILE_ROUTE, send));
    }
    router.fallback(missing).layer(from_fn_with_state(Arc::new(guard), protect)).with_state(server)
}

/// Applies the guard, and adds the browser's security headers to every response.
async fn protect(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> impl IntoResponse {
    let (other_site, response) = match guard.admit(request.headers()) {
        Ok(origin) => (origin, next.run(request).await),
        Err(refusal) => (None, refusal.into_response()),
    };
    let policy = security_policy("'self'", "'self'", "'self'") + "; frame-ancestors 'none'";
    (
        [("referrer-policy", "same-origin"), ("cross-origin-resource-policy", "same-origin")],
        [(header::CONTENT_SECURITY_POLICY, policy)],
        other_site.map(|origin| [(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin)]),
        response,
    )
}

async fn permit<H: Host>(
    State((server, route)): State<(Arc<Server<H>>, &'static str)>,
    request: Request,
) -> Result<Request, Refusal> {
    server.host.permit(route, request.headers())?;
    Ok(request)
}

async fn config<H: Host>(State(server): State<Arc<Server<H>>>) -> Result<Response, Refusal> {
    Ok(response(JSON, server.host.config().await?.to_string()))
}

async fn replicas<H: Host>(State(server): State<Arc<Server<H>>>) -> Response {
    let describe = |one: &RelayTarget| json!({"endpoint": one.endpoint, "node": one.node.map(NodeId::get)});
    let replicas: serde_json::Value = server.host.relay().replicas().await.iter().map(describe).collect();
    response(JSON, replicas.to_string())
}

async fn call<H: Host>(
    State(server): State<Arc<Server<H>>>,
    uri: Uri,
    body: Body,
) -> Result<Response, Refusal> {
    let replica = uri.query().and_then(|query| query.strip_prefix("replica=")).unwrap_or_default();
    let replica = percent_decode_str(replica).decode_utf8_lossy();
    // The body is read first, so that a slow sender does not occupy a turn.
    let request = read(body).await?;
    let _turn = server.calls.acquire().await;
    let bytes = server.host.relay().call(&replica, &uri.path()[CALL_PREFIX.len()..], request).await?;
    let busy = "this console has too many responses in flight: try again in a moment";
    let bytes =
        server.unsent.hold(bytes).ok_or_else(|| Refusal::new(StatusCode::SERVICE_UNAVAILABLE, busy))?;
    Ok(response("application/x-protobuf", bytes))
}

async fn impact<H: Host>(State(server): State<Arc<Server<H>>>, body: Body) -> Result<Response, Refusal> {
    Ok(response(JSON, server.host.impact(&read(body).await?).await?))
}

async fn session<H: Host>(State(server): State<Arc<Server<H>>>, body: Body) -> Result<Response, Refusal> {
    server.host.sign_in(String::from_utf8_lossy(&read(body).await?).trim()).await?;
    Ok(response(TEXT, ""))
}

async fn read(body: Body) -> Result<Bytes, Refusal> {
    let message = format!("the request is cut off, or has more than {REQUEST_BYTES} bytes");
    to_bytes(body, REQUEST_BYTES).await.map_err(|_| Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, message))
}

async fn send_file(file: &'static File, headers: HeaderMap) -> Response {
    let accepted =
        headers.get(header::ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let accepts = |wanted: &str| accepted.split(',').any(|coding| coding.trim() == wanted);
    if accepts("br") && !file.brotli.is_empty() {
        return ([(header::CONTENT_ENCODING, "br")], response(file.media_type, file.brotli)).into_response();
    }
    match file.gzip().filter(|_| accepts("gzip")) {
        Some(packed) => {
            ([(header::CONTENT_ENCODING, "gzip")], response(file.media_type, packed)).into_response()
        }
        None => response(file.media_type, file.bytes),
    }
}

pub(super) const HTML: &str = include_str!(concat!(env!("OUT_DIR"), "/index.html"));
pub(super) const STYLE: &str = include_str!(concat!(env!("OUT_DIR"), "/console.css"));
pub(super) const SCRIPT: &str = include_str!(concat!(env!("OUT_DIR"), "/console.js"));
const SCRIPT_BROTLI: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/console.js.br"));
pub(super) const WASM: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/quorate.wasm"));
const WASM_BROTLI: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/quorate.wasm.br"));

/// Whether this program has the page.
pub const IS_BUILT: bool = !HTML.is_empty();

pub(crate) struct File {
    pub(crate) name: &'static str,
    pub(crate) media_type: &'static str,
    pub(crate) bytes: &'static [u8],
    /// Empty unless the page was built with a compressed copy.
    pub(crate) brotli: &'static [u8],
    gzip: OnceLock<Option<Vec<u8>>>,
}

pub(crate) static FILES: [File; 4] = [
    File::new("", "text/html; charset=utf-8", HTML.as_bytes(), &[]),
    File::new("console.css", "text/css; charset=utf-8", STYLE.as_bytes(), &[]),
    File::new("console.js", "text/javascript; charset=utf-8", SCRIPT.as_bytes(), SCRIPT_BROTLI),
    File::new("quorate.wasm", "application/wasm", WASM, WASM_BROTLI),
];

impl File {
    const fn new(
        name: &'static str,
        media_type: &'static str,
        bytes: &'static [u8],
        brotli: &'static [u8],
    ) -> Self {
        Self { name, media_type, bytes, brotli, gzip: OnceLock::new() }
    }

    pub(crate) fn gzip(&self) -> Option<&[u8]> {
        let compress = || {
            let mut packed = Vec::new();
            GzEncoder::new(self.bytes, Compression::default()).read_to_end(&mut packed).ok()?;
            Some(packed)
        };
        self.gzip.get_or_init(compress).as_deref()
    }
}

/// The content security policy for these sources. With trusted types, the browser refuses to read any string as markup.
pub(super) fn security_policy(script: &str, style: &str, connect: &str) -> String {
    format!(
        "default-src 'none'; script-src {script} 'wasm-unsafe-eval'; style-src {style}; connect-src {connect}; img-src data:; \
         base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
    )
}
