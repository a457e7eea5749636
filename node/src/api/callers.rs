//! Where a call comes from, and the outermost layer of the server, which gives tonic's own errors a reason.

use std::task::{Context, Poll};

use futures::{FutureExt as _, future::BoxFuture};
use hyper::{HeaderMap, Request, Response, header::USER_AGENT};
use tonic::{Status, body::Body};
use tower::Service;

use super::errors;
use crate::tls::ConnectionInfo;

/// How the user agent of the client library begins.
const CLIENT_LIBRARY: &str = "quorate-client/";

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
        let agent = request.metadata().as_ref().get(USER_AGENT);
        let compares_answers =
            agent.is_some_and(|agent| agent.as_bytes().starts_with(CLIENT_LIBRARY.as_bytes()));
        Self { connection: request.extensions().get().cloned(), compares_answers }
    }
}

/// A service whose errors all have a reason.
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
        let answer = self.0.call(request);
        async move {
            let mut response = answer.await?;
            add_reason(response.headers_mut());
            Ok(response)
        }
        .boxed()
    }
}

/// Completes the error in these headers, if there is one.
fn add_reason(headers: &mut HeaderMap) {
    if headers.get("grpc-status").is_none_or(|code| code == "0") {
        return;
    }
    let Some(status) = Status::from_header_map(headers) else { return };
    let status = Status::with_details(status.code(), status.message(), status.details().to_vec().into());
    // Only a message that no header can hold fails here, and this one came out of a header.
    errors::with_reason(status).add_header(headers).ok();
}
