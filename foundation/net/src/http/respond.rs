//! Answers requests: methods, status codes and headers.

use bytes::Bytes;
use http_body_util::Full;
use hyper::{
    Method, Request, Response, StatusCode,
    header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderValue, RETRY_AFTER, X_CONTENT_TYPE_OPTIONS},
};

use super::{
    path::{Route, parse},
    source::{HttpSource, ProbeAnswer, SourceError},
};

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
pub(super) async fn respond<S: HttpSource, B>(source: &S, request: &Request<B>) -> Response<Body> {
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
