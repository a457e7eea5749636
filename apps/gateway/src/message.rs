//! Requests and responses whose bodies are in memory.

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{self, HeaderValue};

pub(crate) type Request = hyper::Request<Bytes>;
pub(crate) type Response = hyper::Response<Vec<u8>>;

pub(crate) const TEXT: &str = "text/plain; charset=utf-8";
pub(crate) const JSON: &str = "application/json";

pub(crate) fn response(status: StatusCode, media_type: &'static str, body: impl Into<Vec<u8>>) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    for (name, value) in [
        (header::CONTENT_TYPE, media_type),
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

pub(crate) fn json(status: StatusCode, body: &serde_json::Value) -> Response {
    response(status, JSON, format!("{body}\n"))
}
