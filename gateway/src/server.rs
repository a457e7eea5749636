//! Starts a gateway, keeps its readiness and certificate current, and stops it gracefully.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use quorate_client::ClientBuilder;
use quorate_net::http::Deadlines;
use quorate_net::tls::{self, Listener, Security};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::certificate::{self, Certificate};
use crate::config::Config;
use crate::error::GatewayError;
use crate::problem::Problem;
use crate::rekor::Rekor;
use crate::router::{Services, router};
use crate::web;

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
    services: Arc<Services>,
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
        let services = Arc::new(Services::new(client, &config, Box::new(warn))?);
        if let Some(rekor) = required_log(&services)
            && let Ok(Err(error)) = timeout(CHECK_TIMEOUT, rekor.sequencer()).await
            && !matches!(error, quorate_sigstore::Error::Client(quorate_client::Error::Unavailable { .. }))
        {
            return Err(error.into());
        }
        let security =
            certificate.as_ref().map_or(Security::Plaintext, |it| Security::Server(it.tls.clone()));
        let limits = tls::Limits { connections: CONNECTIONS, ..tls::Limits::default() };
        let listener = tls::listen("gateway", &config.listen.to_string(), security, limits).await?;
        Ok(Self { config, listener, certificate, services })
    }

    /// The URL of the bound port.
    pub fn url(&self) -> String {
        let scheme = if self.certificate.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.listener.local_addr())
    }

    /// Serves until `stop` completes, and then finishes the requests that are in progress.
    pub async fn serve(self, stop: impl Future<Output = ()>) {
        let Self { config, listener, certificate, services } = self;
        let (serving, stopped) = oneshot::channel();
        let monitor = services.admission.clone().map(|admission| admission.monitor(stopped));
        let stopping = async {
            tokio::select! {
                () = stop => {}
                () = watch_cluster(&services) => {}
                () = maintain(&services, certificate.as_ref()) => {}
                () = certificate::watch(certificate.as_ref(), required_log(&services), &services.telemetry) => {}
            }
            services.unready.send_replace(Some("the gateway is stopping".to_owned()));
            sleep(config.limits.shutdown_delay).await;
        };
        // The router's own timeout must come first, because it explains itself.
        let answer = config.limits.request_timeout.saturating_add(Duration::from_secs(1));
        let deadlines = Deadlines { head: IDLE_TIMEOUT, answer, grace: answer, ..Deadlines::default() };
        web::serve(listener, router(Arc::clone(&services), &config), deadlines, stopping).await;
        drop(serving);
        // The monitor's timers must not outlive the runtime.
        if let Some(monitor) = monitor {
            monitor.await.ok();
        }
        release_callers(&services, Duration::ZERO).await;
    }
}

fn required_log(services: &Services) -> Option<&Rekor> {
    services.rekor.as_deref().filter(|rekor| rekor.config.required)
}

async fn watch_cluster(services: &Services) {
    let mut not_signing = None;
    loop {
        let checked = timeout(CHECK_TIMEOUT, check_cluster(services, &mut not_signing)).await;
        let problem = checked.map_or_else(|_| Some(unreachable()), Result::err);
        if problem.as_ref().is_some_and(Problem::is_unverified) {
            services.telemetry.verification_failure();
        }
        services.telemetry.ready(problem.is_none());
        let reason = problem.map(|problem| problem.detail);
        if services.unready.send_replace(reason.clone()) != reason
            && let Some(reason) = reason
        {
            services.telemetry.warn(&format!("not ready: {reason}"));
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// A log that cannot sign leaves the gateway ready, or a load balancer would take its other interfaces out of service too.
/// `not_signing` is the reason that was last logged.
async fn check_cluster(services: &Services, not_signing: &mut Option<String>) -> Result<(), Problem> {
    let Some(rekor) = required_log(services) else { return Ok(services.anonymous.ping().await?) };
    let sequencer = rekor.sequencer().await?;
    let (size, reason) = match sequencer.checkpoint().await {
        Ok(note) => (note.checkpoint().size, None),
        Err(error) => {
            let (size, problem) = (sequencer.log().size().await?, Problem::from(&error));
            if problem.is_unverified() {
                return Err(problem);
            }
            (size, Some(problem.detail))
        }
    };
    services.telemetry.log_size(size.get());
    if reason != *not_signing {
        services.telemetry.warn(reason.as_deref().unwrap_or("the Sigstore log accepts entries again"));
        *not_signing = reason;
    }
    Ok(())
}

fn unreachable() -> Problem {
    let detail = "the cluster does not respond; `quorate status` shows its state";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", detail)
}

async fn maintain(services: &Services, certificate: Option<&Certificate>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        services.limiter.rates.retain_recent();
        services.telemetry.upkeep();
        release_callers(services, crate::api::IDLE_CALLER).await;
        if let Some(certificate) = certificate {
            certificate.reload(&services.telemetry);
        }
    }
}

async fn release_callers(services: &Services, idle: Duration) {
    if let Some(callers) = &services.callers
        && let Err(error) = callers.release(idle).await
    {
        services.telemetry.report(&error.into());
    }
}
