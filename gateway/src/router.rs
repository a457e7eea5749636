//! Mounts the interfaces. Each request passes through metrics, the timeout and the rate limit, in this order; probes are exempt.

use std::sync::Arc;

use axum::error_handling::HandleErrorLayer;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn_with_state, map_request_with_state};
use axum::response::Response;
use axum::routing::{any, any_service};
use axum::{BoxError, Router};
use quorate_client::{Client, ClientBuilder};
use tokio::sync::watch;
use tokio::time::Instant;
use tower::ServiceBuilder;

use crate::admission::{Admission, authenticate};
use crate::api::{self, Callers, Logs};
use crate::config::Config;
use crate::console::{self, guard::Guard, public::Public};
use crate::error::GatewayError;
use crate::limits::{Limiter, buffer_bodies, limit_rate};
use crate::problem::Problem;
use crate::rekor::Rekor;
use crate::telemetry::{Telemetry, Warn};
use crate::web::{RouterExt as _, TEXT, response};

const OTLP: &str = "otlp";

/// What the routes share with the background tasks.
pub(crate) struct Services {
    pub(crate) rekor: Option<Arc<Rekor>>,
    pub(crate) callers: Option<Arc<Callers>>,
    pub(crate) admission: Option<Arc<Admission>>,
    pub(crate) anonymous: Client,
    pub(crate) telemetry: Arc<Telemetry>,
    pub(crate) limiter: Arc<Limiter>,
    /// Why the gateway is not ready.
    pub(crate) unready: watch::Sender<Option<String>>,
}

impl Services {
    pub(crate) fn new(own: ClientBuilder, config: &Config, warn: Warn) -> Result<Self, GatewayError> {
        let telemetry = Arc::new(Telemetry::new(warn)?);
        let anonymous = own.clone().anonymous();
        let own = own.build()?;
        let admission = config.admission.clone().map(|it| Admission::new(&own, it, &telemetry));
        Ok(Self {
            rekor: config.log.clone().map(|log| Arc::new(Rekor::new(&own, log, &telemetry))),
            callers: config.api.then(|| {
                Arc::new(Callers::new(
                    anonymous.clone().idempotency_window(config.limits.idempotency_window),
                    config.hosts.clone(),
                ))
            }),
            admission: admission.transpose()?,
            anonymous: anonymous.build()?,
            telemetry,
            limiter: Arc::new(Limiter::new(config.limits)),
            unready: watch::Sender::new(Some("the gateway is starting".to_owned())),
        })
    }
}

pub(crate) fn router(services: Arc<Services>, config: &Config) -> Router {
    let limit = config.limits.request_timeout;
    let timed_out = move |_: BoxError| async move {
        let detail = format!(
            "the request took longer than {limit:?} (--request-timeout); a write may still be committed"
        );
        Problem::new(StatusCode::GATEWAY_TIMEOUT, "outcome_unknown", detail)
    };
    let interface = |label: &'static str, routes: Router| {
        ServiceBuilder::new()
            .layer(from_fn_with_state((Arc::clone(&services.telemetry), label), observe))
            .layer(HandleErrorLayer::new(timed_out))
            .timeout(limit)
            .layer(map_request_with_state(Arc::clone(&services.limiter), limit_rate))
            .service(routes)
    };
    let buffer =
        (from_fn_with_state(Arc::clone(&services.limiter), buffer_bodies), DefaultBodyLimit::disable());
    let buffered =
        |flag, routes: Option<Router>| routes.map_or_else(|| disabled(flag), |it| it.layer(buffer.clone()));
    let api = buffered("--api", services.callers.clone().map(|it| api::routes(it, config.limits.body_bytes)));
    let rekor = buffered("--sigstore-key", services.rekor.clone().map(Rekor::routes));
    let mut admission = buffered("--admission", services.admission.clone().map(Admission::routes));
    if let Some(state) = services.admission.clone() {
        admission = admission.layer(map_request_with_state(state, authenticate));
    }
    let guard = Guard { hosts: config.hosts.clone(), origins: config.allow_origins.clone() };
    let console = match config.console {
        true => console::server::routes(Public::new(&services.anonymous), guard),
        false => disabled("--console"),
    };
    let other = not_found("a gateway serves /v1/ (JSON), /api/v2/ (Rekor v2), /console/ and /admission/");
    Router::new()
        .route("/livez", any(|| async { text("ok") }))
        .route("/readyz", any(readiness))
        .route("/metrics", any(metrics))
        .route("/v1/logs", any_service(interface(OTLP, api.clone())))
        .prefix("/v1/", any_service(interface("api", api)))
        .prefix("/api/v2/", any_service(interface("sigstore", rekor)))
        .prefix("/admission/", any_service(interface("admission", admission)))
        .route("/", any_service(interface("console", console.clone())))
        .prefix("/console", any_service(interface("console", console)))
        .fallback_service(interface("other", other))
        .with_state(services)
}

/// Counts a request and reports its problem. Any layer can fail an OTLP request, so its errors are re-encoded here.
async fn observe(
    State((telemetry, interface)): State<(Arc<Telemetry>, &'static str)>,
    request: Request,
    next: Next,
) -> Response {
    let started = Instant::now();
    let otlp = Logs::encoding(request.headers()).filter(|_| interface == OTLP);
    let mut response = next.run(request).await;
    if let Some(problem) = response.extensions_mut().remove::<Problem>() {
        telemetry.report(&problem);
        if let Some(encoding) = otlp {
            response = problem.into_otlp_response(encoding);
        }
    }
    telemetry.request(interface, response.status(), started.elapsed());
    response
}

async fn metrics(State(services): State<Arc<Services>>, headers: HeaderMap) -> Response {
    let may_list_pods =
        services.admission.as_ref().is_some_and(|it| it.check_listing_token(&headers).is_ok());
    text(&services.telemetry.render(may_list_pods))
}

async fn readiness(State(services): State<Arc<Services>>) -> (StatusCode, Response) {
    match &*services.unready.borrow() {
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, text(reason)),
        None => (StatusCode::OK, text("ok")),
    }
}

fn text(line: &str) -> Response {
    response(TEXT, format!("{line}\n"))
}

fn disabled(flag: &str) -> Router {
    not_found(format!("this gateway was started without {flag}"))
}

fn not_found(detail: impl ToString) -> Router {
    Router::new().fallback_service(Problem::not_found(detail).always())
}
