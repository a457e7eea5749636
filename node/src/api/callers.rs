//! What callers can read: the outermost layer of the server, which every answer of every service passes.
//!
//! Contract: inside, each error is a status whose details are a `google.rpc.Status` (`quorate_proto::convert`). Here an
//! error of tonic's own gets its reason, and programs made for release 0.1.0 get the details in the encoding of that time:
//! without them, they would take `not_leader` for final. Who calls is known by the user agent. The client library of that
//! release has only that of tonic; later ones, and programs of other languages, put their own name first.

use std::task::{Context, Poll};

use futures::{FutureExt as _, future::BoxFuture};
use http_body_util::BodyExt as _;
use hyper::{HeaderMap, Request, Response, header::USER_AGENT};
use quorate_proto::convert::{self, Reader};
use tonic::{Status, body::Body};
use tower::Service;

use super::errors;
use crate::tls::ConnectionInfo;

/// How the user agent of the client library of release 0.1.0 begins.
const FIRST_RELEASE: &str = "tonic/";

/// How that of later ones begins.
const CLIENT_LIBRARY: &str = "quorate-client/";

/// What the user agents of gRPC libraries hold that go with lenient Protocol Buffers. `grpc-c` is the core of those for
/// Python, C++, Ruby and PHP.
const LENIENT: [&str; 3] = ["grpc-go/", "grpc-java-", "grpc-c/"];

fn agent(headers: &HeaderMap) -> &str {
    headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default()
}

/// Where a call comes from.
#[derive(Debug, Clone, Default)]
pub(super) struct CallOrigin {
    /// What its connection proved.
    pub(super) connection: Option<ConnectionInfo>,
    /// Whether the caller compares an answer with what it sent, and so notices by itself that its idempotency key belongs to
    /// another request. The client libraries do, and with proof. Any program can have tonic's own user agent.
    pub(super) compares_answers: bool,
}

impl CallOrigin {
    pub(super) fn of<T>(request: &tonic::Request<T>) -> Self {
        let agent = agent(request.metadata().as_ref());
        let compares_answers = agent.starts_with(CLIENT_LIBRARY);
        Self { connection: request.extensions().get().cloned(), compares_answers }
    }
}

fn reader(headers: &HeaderMap) -> Reader {
    let agent = agent(headers);
    if agent.starts_with(FIRST_RELEASE) {
        Reader::FirstRelease
    } else if LENIENT.iter().any(|library| agent.contains(library)) {
        Reader::Lenient
    } else {
        Reader::Standard
    }
}

/// A service whose errors are encoded as each caller reads them.
#[derive(Debug, Clone)]
pub(super) struct Readable<S>(pub(super) S);

impl<S> Service<Request<Body>> for Readable<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<Body>, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let reader = reader(request.headers());
        let answer = self.0.call(request);
        async move {
            let mut response = answer.await?;
            translate(response.headers_mut(), reader);
            if reader == Reader::Standard {
                return Ok(response);
            }
            // The error of a stream comes behind its messages.
            Ok(response.map(|body| {
                Body::new(body.map_frame(move |mut frame| {
                    if let Some(trailers) = frame.trailers_mut() {
                        translate(trailers, reader);
                    }
                    frame
                }))
            }))
        }
        .boxed()
    }
}

/// Translates the error in these headers or trailers, if there is one.
fn translate(headers: &mut HeaderMap, reader: Reader) {
    if headers.get("grpc-status").is_none_or(|code| code == "0") {
        return;
    }
    let Some(status) = Status::from_header_map(headers) else { return };
    let status = Status::with_details(status.code(), status.message(), status.details().to_vec().into());
    let readable = convert::encoded_for(errors::with_reason(status), reader);
    // Only a message that no header can hold fails here, and this one came out of a header.
    readable.add_header(headers).ok();
}
