//! Routes the requests of admission control, and checks the bearer tokens that their callers must present.
//!
//! Contract: a request is authenticated before its body is read, and the listing's token opens no webhook.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::handler::Handler as _;
use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::Response;
use axum::routing::any;
use axum::{Extension, Router};
use bytes::Bytes;
use futures::future::OptionFuture;
use quorate_base::service::Reloading;
use quorate_client::{Client, Hash};
use quorate_core::hash::sha256;
use quorate_gate::Outbox;
use quorate_net::tls::files::read_secret;
use quorate_notary::Registries;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};

use super::deadlines::Deadlines;
use super::images::ImageGate;
use super::kubernetes::Api;
use super::monitor::Monitor;
use super::paths::{Paths, Scope};
use super::reader::ImageReader;
use super::webhook::{Call, Step};
use crate::config::{AdmissionConfig, WebhookCredential};
use crate::error::GatewayError;
use crate::problem::Problem;
use crate::telemetry::Telemetry;
use crate::web::{Document, TEXT, response};

const SEND_INTERVAL: Duration = Duration::from_secs(1);
/// After a failure, which is usually a missing ledger or role.
const SEND_PAUSE: Duration = Duration::from_secs(30);
const LISTING: &str = "/admission/pods";
const JSON_LISTING: &str = "/admission/pods.json";

pub(crate) struct Admission {
    /// These namespaces are admitted whatever the webhooks select, so that a gate cannot stop what it needs to recover.
    exempt: BTreeSet<String>,
    api_server: ApiServer,
    listing_tokens: Option<Tokens>,
    monitor: Monitor,
    /// By the name of the gate.
    outboxes: BTreeMap<String, Arc<Outbox>>,
}

/// How the API server is recognised.
enum ApiServer {
    Tokens(Tokens),
    Paths(Paths),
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
        let outboxes = config
            .gates
            .iter()
            .map(|(name, policy)| (name.clone(), Arc::new(Outbox::new(client, policy, &config.outbox))))
            .collect();
        let gates = config.gates.into_iter().map(|(name, policy)| {
            let results = config.results.as_deref();
            let reader = ImageReader::new(Arc::clone(&registries));
            let ledger = &config.default_ledger;
            (name, ImageGate::new(client, policy, ledger, results, reader, Arc::clone(telemetry)))
        });
        let always_exempt = ["kube-system".to_owned(), api.namespace.clone()];
        Ok(Arc::new(Self {
            exempt: config.exempt.into_iter().chain(always_exempt).collect(),
            api_server: match config.webhook_credential {
                WebhookCredential::TokenFile(path) => ApiServer::Tokens(Tokens::load(&path)?),
                WebhookCredential::PathsOf(name) => ApiServer::Paths(Paths::new(name)),
            },
            listing_tokens: config.listing_token_file.as_deref().map(Tokens::load).transpose()?,
            monitor: Monitor::new(gates.collect(), api),
            outboxes,
        }))
    }

    async fn send_records(&self) {
        loop {
            let mut pause = SEND_INTERVAL;
            for outbox in self.outboxes.values() {
                if let Err(error) = outbox.send().await {
                    self.monitor.api.telemetry.warn_sparingly(&outbox.warning(error));
                    pause = SEND_PAUSE;
                }
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// Rechecks the running Pods, sends the gates' records and follows the webhooks' paths, until the sender of `stop` is dropped.
    ///
    /// The monitor has a thread of its own, because a pass over thousands of Pods would delay the requests of a runtime's worker.
    pub(crate) fn monitor(self: Arc<Self>, stop: oneshot::Receiver<()>) -> JoinHandle<()> {
        let runtime = Handle::current();
        spawn_blocking(move || {
            let paths = OptionFuture::from(match &self.api_server {
                ApiServer::Tokens(_) => None,
                ApiServer::Paths(paths) => Some(paths.follow(&self.monitor.api)),
            });
            runtime.block_on(async {
                tokio::select! {
                    biased;
                    _ = stop => {}
                    _ = Box::pin(async { tokio::join!(self.monitor.run(), self.send_records(), paths) }) => {}
                }
            });
        })
    }

    pub(crate) fn routes(self: Arc<Self>) -> Router {
        let unknown = || async { Problem::not_found("expected GET /admission/pods, or a webhook's POST") };
        let mut routes = Router::new()
            .route(LISTING, any(unknown).head(unknown).get(pods))
            .route(JSON_LISTING, any(unknown).head(unknown).get(pods_json));
        for (name, step) in [("pin", Step::Pin), ("check", Step::Check), ("break-glass", Step::BreakGlass)] {
            for credential in ["", "/{scope}/{token}"] {
                let webhook = any(unknown).post(review.layer(Extension(step)));
                routes = routes.route(&format!("/admission/{{gate}}/{name}{credential}"), webhook);
            }
        }
        routes.fallback(unknown).with_state(self)
    }

    /// Whether the caller may know which Pods are flagged. The error says why not.
    pub(crate) fn check_listing_token(&self, headers: &HeaderMap) -> Result<(), &'static str> {
        match (&self.listing_tokens, &self.api_server) {
            (Some(tokens), _) | (None, ApiServer::Tokens(tokens)) => {
                tokens.check(headers, &self.monitor.api.telemetry)
            }
            (None, ApiServer::Paths(_)) => {
                Err("this gateway was started without --admission-listing-token-file")
            }
        }
    }

    async fn identify(&self, path: &str, headers: &HeaderMap) -> Result<Scope, &'static str> {
        if matches!(path, LISTING | JSON_LISTING) {
            return self.check_listing_token(headers).map(|()| Scope::None);
        }
        match &self.api_server {
            ApiServer::Tokens(tokens) => {
                tokens.check(headers, &self.monitor.api.telemetry).map(|()| Scope::All)
            }
            ApiServer::Paths(paths) => {
                paths.scope_of(path).await.ok_or("no webhook is configured with this path")
            }
        }
    }
}

/// Middleware that requires a credential, and gives the request its [`Scope`]. A path can be a credential, so none is ever quoted.
pub(crate) async fn authenticate(
    State(admission): State<Arc<Admission>>,
    request: Request,
) -> Result<Request, Problem> {
    let (mut head, body) = request.into_parts();
    let scope = admission.identify(head.uri.path(), &head.headers).await.map_err(|why| {
        // The API server hides the failure of a break-glass webhook from its user.
        admission
            .monitor
            .api
            .telemetry
            .warn_sparingly(&format!("a caller of admission control was rejected: {why}"));
        let detail = format!("{why}; see \"Credentials\" in docs/admission.md");
        Problem::new(StatusCode::UNAUTHORIZED, "unauthenticated", detail)
    })?;
    head.extensions.insert(scope);
    Ok(Request::from_parts(head, body))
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
    Extension(scope): Extension<Scope>,
    uri: Uri,
    body: Bytes,
) -> Result<Document, Problem> {
    let Admission { exempt, outboxes, monitor: Monitor { gates, api, .. }, .. } = &*admission;
    let gate_name = uri.path().split('/').nth(2).unwrap_or_default();
    let images = gates.get(gate_name).ok_or_else(|| Problem::not_found("there is no such gate"))?;
    let deadlines = Deadlines::of_call(&uri);
    let outbox = &outboxes[gate_name];
    Call { step, scope, gate_name, images, outbox, api, exempt, deadlines }.respond(&body).await.map(Document)
}

/// The API server's proxy removes `Authorization`, so a caller can send the token in this header instead.
const PROXIED_TOKEN: &str = "quorate-token";
const MIN_TOKEN_BYTES: usize = 16;

/// Only digests are compared, so the time that a comparison takes says nothing about a token.
pub(super) struct Tokens(Reloading<BTreeSet<Hash>>);

impl Tokens {
    /// The file has one token on each line, so that a token can be replaced without an interruption.
    pub(super) fn load(path: &Path) -> Result<Self, GatewayError> {
        let paths = [path.to_owned()];
        let digests = read(&paths).map_err(GatewayError::Kubernetes)?;
        Ok(Self(Reloading::new(digests, paths, read)))
    }

    /// The error says why the request is not authenticated.
    pub(super) fn check(&self, headers: &HeaderMap, telemetry: &Telemetry) -> Result<(), &'static str> {
        let known = self.0.current(|why| telemetry.warn(&format!("the previous tokens stay in use: {why}")));
        let header = |name: &str| headers.get(name)?.to_str().ok();
        let authorization = header(AUTHORIZATION.as_str()).and_then(|it| it.split_once(' '));
        let bearer = authorization.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        match header(PROXIED_TOKEN).or(bearer.map(|(_, token)| token)) {
            Some(token) if known.contains(&sha256(&[token.trim().as_bytes()])) => Ok(()),
            Some(_) => Err("the token is not one that this path accepts"),
            None => Err("this path needs a token, in the header Authorization or Quorate-Token"),
        }
    }
}

fn read([path]: &[PathBuf; 1]) -> Result<BTreeSet<Hash>, String> {
    let text = read_secret(path).map_err(|error| error.to_string())?;
    let lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let tokens: Vec<_> = lines.filter(|line| !line.is_empty()).collect();
    let is_token = |line: &&[u8]| line.len() >= MIN_TOKEN_BYTES && line.iter().all(u8::is_ascii_graphic);
    if tokens.is_empty() || !tokens.iter().all(is_token) {
        return Err(format!(
            "{} must have one token on each line, of at least {MIN_TOKEN_BYTES} ASCII characters without spaces; \
             `openssl rand -hex 32` prints one",
            path.display()
        ));
    }
    Ok(tokens.into_iter().map(|token| sha256(&[token])).collect())
}
