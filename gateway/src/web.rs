//! What all interfaces add to axum: the usual response headers, prefix routes, and serving on a bounded listener.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};
use axum::routing::MethodRouter;
use http_body_util::Full;
use quorate_net::http::{Deadlines, serve_with};
use quorate_net::tls::Listener;
use tower::ServiceExt as _;

pub(crate) const TEXT: &str = "text/plain; charset=utf-8";
pub(crate) const JSON: &str = "application/json";

pub(crate) fn response(media_type: &'static str, body: impl Into<Body>) -> Response {
    let headers =
        [(CONTENT_TYPE, media_type), (CACHE_CONTROL, "no-store"), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
    (headers, body.into()).into_response()
}

/// A JSON response, which ends with a newline.
pub(crate) struct Document(pub(crate) serde_json::Value);

impl IntoResponse for Document {
    fn into_response(self) -> Response {
        response(JSON, format!("{}\n", self.0))
    }
}

pub(crate) trait RouterExt<S> {
    /// Routes every path that begins with `prefix`. A wildcard alone does not match an empty remainder.
    fn prefix(self, prefix: &str, methods: MethodRouter<S>) -> Self;
}

impl<S: Clone + Send + Sync + 'static> RouterExt<S> for Router<S> {
    fn prefix(self, prefix: &str, methods: MethodRouter<S>) -> Self {
        self.route(prefix, methods.clone()).route(&format!("{prefix}{{*rest}}"), methods)
    }
}

/// Serves until `stop` completes, and then finishes the requests that are in progress.
pub(crate) async fn serve(
    listener: Listener,
    router: Router,
    deadlines: Deadlines,
    stop: impl Future<Output = ()>,
) {
    let handler = move |request| {
        let router = router.clone();
        async move {
            let Ok(response) = router.oneshot(request).await;
            let (mut head, body) = response.into_parts();
            // The router adds the length 0, but here the header may only state that of the unchanged representation.
            if head.status == StatusCode::NOT_MODIFIED {
                head.headers.remove(CONTENT_LENGTH);
            }
            // Every body is a single buffer, so this neither fails nor copies, and the buffer keeps its share of a budget.
            Response::from_parts(head, Full::new(to_bytes(body, usize::MAX).await.unwrap_or_default()))
        }
    };
    serve_with(listener.incoming(), handler, deadlines, stop).await;
}
