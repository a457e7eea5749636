//! Routes the requests of admission control.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::handler::Handler as _;
use axum::http::Uri;
use axum::response::Response;
use axum::routing::any;
use axum::{Extension, Router};
use bytes::Bytes;
use quorate_client::Client;
use quorate_notary::Registries;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};

use super::deadlines::Deadlines;
use super::images::ImageGate;
use super::kubernetes::Api;
use super::monitor::Monitor;
use super::reader::ImageReader;
use super::tokens::Tokens;
use super::webhook::{Call, Step};
use crate::config::AdmissionConfig;
use crate::error::GatewayError;
use crate::problem::Problem;
use crate::telemetry::Telemetry;
use crate::web::{Document, TEXT, response};

const LISTING: &str = "/admission/pods";
const JSON_LISTING: &str = "/admission/pods.json";

pub(crate) struct Admission {
    /// These namespaces are admitted whatever the webhooks select, so that a gate cannot stop what it needs to recover.
    exempt: BTreeSet<String>,
    webhook_tokens: Option<Tokens>,
    listing_tokens: Option<Tokens>,
    monitor: Monitor,
}

impl Admission {
    pub(crate) fn new(
        client: &Client,
        config: AdmissionConfig,
        telemetry: &Arc<Telemetry>,
    ) -> Result<Arc<Self>, GatewayError> {
        let api = Api::new(&config.api_server, &config.credentials, Arc::clone(telemetry));
        let api = api.map_err(|error| GatewayError::Kubernetes(error.to_string()))?;
        let registries = Arc::new(Registries::from_environment().with_mirrors(config.registry_mirrors));
        let gates = config.gates.into_iter().map(|(name, policy)| {
            let results = config.results.as_deref();
            let reader = ImageReader::new(Arc::clone(&registries));
            let ledger = &config.default_ledger;
            (name, ImageGate::new(client, policy, ledger, results, reader, Arc::clone(telemetry)))
        });
        let always_exempt = ["kube-system".to_owned(), api.namespace.clone()];
        Ok(Arc::new(Self {
            exempt: config.exempt.into_iter().chain(always_exempt).collect(),
            webhook_tokens: config.token_file.as_deref().map(Tokens::load).transpose()?,
            listing_tokens: config.listing_token_file.as_deref().map(Tokens::load).transpose()?,
            monitor: Monitor::new(gates.collect(), api),
        }))
    }

    /// Rechecks the running Pods until the sender of `stop` is dropped.
    ///
    /// The monitor has a thread of its own, because a pass over thousands of Pods would delay the requests of a runtime's worker.
    pub(crate) fn monitor(self: Arc<Self>, stop: oneshot::Receiver<()>) -> JoinHandle<()> {
        let runtime = Handle::current();
        spawn_blocking(move || {
            runtime.block_on(async {
                tokio::select! {
                    biased;
                    _ = stop => {}
                    () = Box::pin(self.monitor.run()) => {}
                }
            });
        })
    }

    pub(crate) fn routes(self: Arc<Self>) -> Router {
        let unknown = || async { Problem::not_found("expected GET /admission/pods, or a webhook's POST") };
        let webhook = |step: Step| any(unknown).post(review.layer(Extension(step)));
        Router::new()
            .route(LISTING, any(unknown).head(unknown).get(pods))
            .route(JSON_LISTING, any(unknown).head(unknown).get(pods_json))
            .route("/admission/{gate}/pin", webhook(Step::Pin))
            .route("/admission/{gate}/check", webhook(Step::Check))
            .route("/admission/{gate}/break-glass", webhook(Step::BreakGlass))
            .fallback(unknown)
            .with_state(self)
    }
}

/// Middleware that requires a token, if one is configured for the path.
pub(crate) async fn authenticate(
    State(admission): State<Arc<Admission>>,
    request: Request,
) -> Result<Request, Problem> {
    let is_listing = matches!(request.uri().path(), LISTING | JSON_LISTING);
    let tokens = admission.listing_tokens.as_ref().filter(|_| is_listing);
    if let Some(tokens) = tokens.or(admission.webhook_tokens.as_ref()) {
        tokens.require(request.headers(), &admission.monitor.api.telemetry)?;
    }
    Ok(request)
}

async fn pods(State(admission): State<Arc<Admission>>) -> Response {
    response(TEXT, admission.monitor.findings.borrow().to_text())
}

async fn pods_json(State(admission): State<Arc<Admission>>) -> Document {
    Document(admission.monitor.findings.borrow().to_json())
}

async fn review(
    State(admission): State<Arc<Admission>>,
    Extension(step): Extension<Step>,
    uri: Uri,
    body: Bytes,
) -> Result<Document, Problem> {
    let Admission { exempt, monitor: Monitor { gates, api, .. }, .. } = &*admission;
    let gate_name = uri.path().split('/').nth(2).unwrap_or_default();
    let images = gates.get(gate_name).ok_or_else(|| Problem::not_found("there is no such gate"))?;
    let deadlines = Deadlines::of_call(&uri);
    Call { step, gate_name, images, api, exempt, deadlines }.respond(&body).await.map(Document)
}
