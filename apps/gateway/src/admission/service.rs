//! Routes the requests of admission control.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hyper::{Method, StatusCode};
use quorate_client::Client;
use quorate_gate::Gate;
use tokio::time::Instant;

use super::images::ImageGate;
use super::kubernetes::{Api, ApiError};
use super::monitor::{Monitor, Services};
use super::webhook::{Call, Step};
use crate::config::AdmissionConfig;
use crate::message::{Request, Response, TEXT, json, response};
use crate::problem::Problem;
use crate::telemetry::Telemetry;

/// The API server's default, which it states in the query.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Admission {
    gates: BTreeMap<String, ImageGate>,
    api: Api,
    /// These namespaces are admitted whatever the webhooks select, so that a gate cannot stop what it needs to recover.
    exempt: BTreeSet<String>,
    monitor: Monitor,
}

impl Admission {
    pub(crate) const PREFIX: &str = "/admission/";

    pub(crate) fn new(client: &Client, config: AdmissionConfig) -> Result<Self, ApiError> {
        let AdmissionConfig { gates, default_ledger, results, api_server, credentials, exempt } = config;
        let api = Api::new(&api_server, &credentials)?;
        let gate = |policy| ImageGate::new(Gate::new(client, policy, &default_ledger, results.as_deref()));
        Ok(Self {
            gates: gates.into_iter().map(|(name, policy)| (name, gate(policy))).collect(),
            exempt: exempt.into_iter().chain(["kube-system".to_owned(), api.namespace.clone()]).collect(),
            api,
            monitor: Monitor::new(),
        })
    }

    /// Rechecks the running Pods. Never returns.
    pub(crate) async fn monitor(&self, telemetry: &Telemetry) {
        self.monitor.run(Services { gates: &self.gates, api: &self.api, telemetry }).await;
    }

    pub(crate) async fn respond(
        &self,
        request: &Request,
        telemetry: &Telemetry,
    ) -> Result<Response, Problem> {
        let path: Vec<_> = request.uri().path()[Self::PREFIX.len()..].split('/').collect();
        let (gate_name, step) = match (request.method(), path.as_slice()) {
            (&Method::GET, ["pods"]) => {
                return Ok(response(StatusCode::OK, TEXT, self.monitor.findings.borrow().to_text()));
            }
            (&Method::GET, ["pods.json"]) => {
                return Ok(json(StatusCode::OK, &self.monitor.findings.borrow().to_json()));
            }
            (&Method::POST, [gate, "pin"]) => (*gate, Step::Pin),
            (&Method::POST, [gate, "check"]) => (*gate, Step::Check),
            (&Method::POST, [gate, "break-glass"]) => (*gate, Step::BreakGlass),
            _ => return Err(Problem::not_found("expected GET /admission/pods, or a webhook's POST")),
        };
        let images = self.gates.get(gate_name).ok_or_else(|| Problem::not_found("there is no such gate"))?;
        // The rest of the time is for the cluster, so that the user gets a refusal with its reason and not a timeout.
        let deadline = Instant::now() + timeout_of(request) / 2;
        let call =
            Call { step, gate_name, images, api: &self.api, telemetry, exempt: &self.exempt, deadline };
        Ok(json(StatusCode::OK, &call.respond(request.body()).await?))
    }
}

fn timeout_of(request: &Request) -> Duration {
    let stated = request.uri().query().and_then(|query| query.strip_prefix("timeout="));
    let stated = stated.and_then(|text| quorate_context::parse_duration(text).ok());
    stated.unwrap_or(DEFAULT_TIMEOUT).min(MAX_TIMEOUT)
}
