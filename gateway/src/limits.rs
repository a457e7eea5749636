//! Middleware that limits the request rate of each address, and the memory for bodies.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Extension;
use axum::body::{Body, HttpBody as _, to_bytes};
use axum::extract::{Request, State};
use axum::http::header::EXPECT;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use http_body_util::BodyExt as _;
use quorate_net::tls::ConnectionInfo;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::config::Limits;
use crate::problem::Problem;

/// The memory for request bodies, and again for unsent responses.
const BUFFERED_BYTES: usize = 256 << 20;

/// Shared by all interfaces.
pub(crate) struct Limiter {
    limits: Limits,
    pub(crate) rates: DefaultKeyedRateLimiter<IpAddr>,
    requests: Budget,
    responses: Budget,
}

pub(crate) async fn limit_rate(
    State(limiter): State<Arc<Limiter>>,
    Extension(connection): Extension<ConnectionInfo>,
    request: Request,
) -> Result<Request, Problem> {
    if limiter.rates.check_key(&connection.remote.ip()).is_err() {
        let rate = limiter.limits.requests_per_second;
        let detail = format!("this address exceeds {rate} requests per second (--rate-limit)");
        return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", detail));
    }
    Ok(request)
}

/// Reads the whole request before it is routed, and charges both bodies to their budgets. Errors are small, and are always sent.
pub(crate) async fn buffer_bodies(
    State(limiter): State<Arc<Limiter>>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let body = limiter.read(&head.headers, body).await?;
    let response = next.run(Request::from_parts(head, body.into())).await;
    if !response.status().is_success() {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await.map_err(Problem::failed)?;
    let Some(body) = limiter.responses.hold(body.into()) else {
        let detail = "too many responses are unread; try again later";
        return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "outcome_unknown", detail));
    };
    Ok(Response::from_parts(head, body.into()))
}

impl Limiter {
    pub(crate) fn new(limits: Limits) -> Self {
        Self {
            limits,
            rates: RateLimiter::keyed(Quota::per_second(limits.requests_per_second)),
            requests: Budget::new(BUFFERED_BYTES.max(limits.body_bytes)),
            responses: Budget::new(BUFFERED_BYTES),
        }
    }

    async fn read(&self, headers: &HeaderMap, mut body: Body) -> Result<Bytes, Problem> {
        let limit = self.limits.body_bytes;
        let too_large = || Problem::too_large(format!("the body exceeds {limit} bytes (--max-body-bytes)"));
        let busy = || Problem::overloaded("too many large requests are in progress; try again later");
        let mut buffer = if body.size_hint().lower() > limit as u64 {
            Err(too_large())
        } else {
            self.requests.buffer(Vec::new()).ok_or_else(busy)
        };
        // A refused body is read to its end, unless the client waits for permission to send it. Most clients would otherwise
        // report a broken connection instead of the reason.
        let is_sent = buffer.is_ok() || !headers.contains_key(EXPECT);
        while is_sent && let Some(frame) = body.frame().await {
            let data = frame
                .map_err(|_| Problem::invalid("the body is incomplete"))?
                .into_data()
                .unwrap_or_default();
            buffer = buffer.and_then(|mut buffer| {
                if buffer.as_ref().len() + data.len() > limit {
                    return Err(too_large());
                }
                self.requests.append(&mut buffer, &data).map(|()| buffer).ok_or_else(busy)
            });
        }
        Ok(Bytes::from_owner(buffer?))
    }
}

/// Bounds the memory that slow clients can occupy with requests and responses.
pub(crate) struct Budget(Arc<Semaphore>);

/// Bytes that count against a [`Budget`] until they are dropped.
pub(crate) struct Buffer {
    bytes: Vec<u8>,
    permit: OwnedSemaphorePermit,
}

impl Budget {
    pub(crate) fn new(bytes: usize) -> Self {
        Self(Arc::new(Semaphore::new(bytes.min(Semaphore::MAX_PERMITS))))
    }

    /// Returns `None` if the budget is exhausted, as do the other methods.
    pub(crate) fn buffer(&self, bytes: Vec<u8>) -> Option<Buffer> {
        Some(Buffer { permit: self.reserve(bytes.len())?, bytes })
    }

    pub(crate) fn append(&self, buffer: &mut Buffer, more: &[u8]) -> Option<()> {
        buffer.permit.merge(self.reserve(more.len())?);
        buffer.bytes.extend_from_slice(more);
        Some(())
    }

    pub(crate) fn hold(&self, bytes: Vec<u8>) -> Option<Bytes> {
        self.buffer(bytes).map(Bytes::from_owner)
    }

    fn reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.0).try_acquire_many_owned(bytes.try_into().ok()?).ok()
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_count_until_their_last_reference_is_dropped() {
        let budget = Budget::new(10);
        let response = budget.hold(vec![0; 6]).unwrap().slice(..1);
        let mut request = budget.buffer(vec![0; 4]).unwrap();
        assert!(budget.append(&mut request, &[1]).is_none());
        drop(response);
        assert!(budget.append(&mut request, &[1; 6]).is_some());
        assert!(budget.hold(vec![0]).is_none());
    }
}
