//! Starts a gateway, keeps its readiness and certificate current, and stops it gracefully.

use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use quorate_client::ClientBuilder;
use quorate_net::http::{Deadlines, serve_with};
use quorate_net::tls::{self, Listener, Security};
use tokio::time::{sleep, timeout};

use crate::certificate::Certificate;
use crate::config::Config;
use crate::error::GatewayError;
use crate::problem::Problem;
use crate::router::Router;
use crate::telemetry::Telemetry;

/// Half of them are served at a time.
const CONNECTIONS: usize = 8_192;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Longer than a leader election, so that one does not take all gateways out of service.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// Longer than load balancers and Go's HTTP client keep idle connections, so that they never reuse one that is being closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// A gateway that has bound its port.
pub struct Gateway {
    config: Config,
    listener: Listener,
    certificate: Option<Certificate>,
    router: Arc<Router>,
}

impl Gateway {
    /// Binds the port. `client` carries the gateway's own identity, and `warn` receives messages for the administrator.
    ///
    /// # Errors
    /// If the settings are wrong. An unreachable cluster is not an error, but leaves the gateway unready.
    pub async fn bind(
        client: ClientBuilder,
        config: Config,
        warn: impl Fn(&str) + Send + Sync + 'static,
    ) -> Result<Self, GatewayError> {
        let certificate = config.tls.clone().map(Certificate::load).transpose()?;
        let router = Arc::new(Router::new(client, &config, Telemetry::new(Box::new(warn))?)?);
        if let Some(rekor) = router.required_log()
            && let Ok(Err(error)) = timeout(CHECK_TIMEOUT, rekor.sequencer()).await
            && !matches!(error, quorate_sigstore::Error::Client(quorate_client::Error::Unavailable { .. }))
        {
            return Err(error.into());
        }
        let security =
            certificate.as_ref().map_or(Security::Plaintext, |it| Security::Server(it.tls.clone()));
        let limits = tls::Limits { connections: CONNECTIONS, ..tls::Limits::default() };
        let listener = tls::listen("gateway", &config.listen.to_string(), security, limits).await?;
        Ok(Self { config, listener, certificate, router })
    }

    /// The URL of the bound port.
    pub fn url(&self) -> String {
        format!(
            "{}://{}",
            if self.certificate.is_some() { "https" } else { "http" },
            self.listener.local_addr()
        )
    }

    /// Serves until `stop` completes, and then finishes the requests that are in progress.
    pub async fn serve(self, stop: impl Future<Output = ()>) {
        let Self { config, listener, certificate, router } = self;
        // A task of its own, so that a large recheck does not delay new connections.
        let monitor = tokio::spawn(monitor_pods(Arc::clone(&router)));
        let stopping = async {
            tokio::select! {
                () = stop => {}
                () = watch_cluster(&router) => {}
                () = maintain(&router, certificate) => {}
            }
            router.unready.send_replace(Some("the gateway is stopping".to_owned()));
            sleep(config.limits.shutdown_delay).await;
        };
        // The router's own timeout must come first, because it explains itself.
        let answer = config.limits.request_timeout.saturating_add(Duration::from_secs(1));
        let deadlines = Deadlines { head: IDLE_TIMEOUT, answer, grace: answer, ..Deadlines::default() };
        let shared = Arc::clone(&router);
        serve_with(
            listener.incoming(),
            move |request| Arc::clone(&shared).respond(request),
            deadlines,
            stopping,
        )
        .await;
        monitor.abort();
        release_callers(&router, Duration::ZERO).await;
    }
}

async fn monitor_pods(router: Arc<Router>) {
    if let Some(admission) = &router.admission {
        admission.monitor(&router.telemetry).await;
    }
}

async fn watch_cluster(router: &Router) {
    loop {
        let problem =
            timeout(CHECK_TIMEOUT, check_cluster(router)).await.unwrap_or_else(|_| Err(unreachable())).err();
        if problem.as_ref().is_some_and(Problem::is_unverified) {
            router.telemetry.verification_failure();
        }
        router.telemetry.ready(problem.is_none());
        let reason = problem.map(|problem| problem.detail);
        if router.unready.send_replace(reason.clone()) != reason
            && let Some(reason) = reason
        {
            router.telemetry.warn(&format!("not ready: {reason}"));
        }
        sleep(CHECK_INTERVAL).await;
    }
}

async fn check_cluster(router: &Router) -> Result<(), Problem> {
    if let Some(rekor) = router.required_log() {
        router.telemetry.log_size(rekor.sequencer().await?.checkpoint().await?.checkpoint().size.get());
        return Ok(());
    }
    Ok(router.anonymous.ping().await?)
}

fn unreachable() -> Problem {
    Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "unavailable",
        "the cluster does not respond; `quorate status` shows its state",
    )
}

async fn maintain(router: &Router, mut certificate: Option<Certificate>) {
    let mut reported = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        router.upkeep();
        release_callers(router, crate::api::IDLE_CALLER).await;
        let error = certificate.as_mut().and_then(|it| it.reload().err()).map(|error| error.to_string());
        if error != reported
            && let Some(error) = &error
        {
            router.telemetry.warn(&format!("the previous TLS certificate stays in use: {error}"));
        }
        reported = error;
    }
}

async fn release_callers(router: &Router, idle: Duration) {
    if let Some(api) = &router.api
        && let Err(error) = api.callers.release(idle).await
    {
        router.report(&error.into());
    }
}
