//! Routes the requests of admission control.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::handler::Handler as _;
use axum::http::Uri;
use axum::response::Response;
use axum::routing::any;
use axum::{Extension, Router};
use bytes::Bytes;
use quorate_client::Client;
use quorate_gate::Gate;
use tokio::time::Instant;

use super::digests::DigestGate;
use super::images::ImageGate;
use super::kubernetes::Api;
use super::monitor::Monitor;
use super::webhook::{Call, Step};
use crate::config::AdmissionConfig;
use crate::error::GatewayError;
use crate::problem::Problem;
use crate::telemetry::Telemetry;
use crate::web::{Document, TEXT, response};

/// The API server's default, which it states in the query.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Admission {
    /// These namespaces are admitted whatever the webhooks select, so that a gate cannot stop what it needs to recover.
    exempt: BTreeSet<String>,
    monitor: Monitor,
}

impl Admission {
    pub(crate) fn new(
        client: &Client,
        config: AdmissionConfig,
        telemetry: &Arc<Telemetry>,
    ) -> Result<Arc<Self>, GatewayError> {
        let AdmissionConfig { gates, default_ledger, results, api_server, credentials, exempt } = config;
        let api = Api::new(&api_server, &credentials, Arc::clone(telemetry));
        let api = api.map_err(|error| GatewayError::Kubernetes(error.to_string()))?;
        let gates = gates.into_iter().map(|(name, policy)| {
            let digests = DigestGate::new(client, policy.clone(), &default_ledger);
            let gate = Gate::new(client, policy, &default_ledger, results.as_deref());
            (name, ImageGate::new(gate, digests, Arc::clone(telemetry)))
        });
        let exempt = exempt.into_iter().chain(["kube-system".to_owned(), api.namespace.clone()]).collect();
        Ok(Arc::new(Self { exempt, monitor: Monitor::new(gates.collect(), api) }))
    }

    /// Rechecks the running Pods. Never returns.
    pub(crate) async fn monitor(self: Arc<Self>) {
        self.monitor.run().await;
    }

    pub(crate) fn routes(self: Arc<Self>) -> Router {
        let unknown = || async { Problem::not_found("expected GET /admission/pods, or a webhook's POST") };
        let webhook = |step: Step| any(unknown).post(review.layer(Extension(step)));
        Router::new()
            .route("/admission/pods", any(unknown).head(unknown).get(pods))
            .route("/admission/pods.json", any(unknown).head(unknown).get(pods_json))
            .route("/admission/{gate}/pin", webhook(Step::Pin))
            .route("/admission/{gate}/check", webhook(Step::Check))
            .route("/admission/{gate}/break-glass", webhook(Step::BreakGlass))
            .fallback(unknown)
            .with_state(self)
    }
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
    let Admission { exempt, monitor: Monitor { gates, api, .. } } = &*admission;
    let gate_name = uri.path().split('/').nth(2).unwrap_or_default();
    let images = gates.get(gate_name).ok_or_else(|| Problem::not_found("there is no such gate"))?;
    // The rest of the time is for the cluster, so that the user gets a refusal with its reason and not a timeout.
    let deadline = Instant::now() + timeout_of(&uri) / 2;
    Call { step, gate_name, images, api, exempt, deadline }.respond(&body).await.map(Document)
}

fn timeout_of(uri: &Uri) -> Duration {
    let stated = uri.query().and_then(|query| query.strip_prefix("timeout="));
    let stated = stated.and_then(|text| quorate_context::parse_duration(text).ok());
    stated.unwrap_or(DEFAULT_TIMEOUT).min(MAX_TIMEOUT)
}
