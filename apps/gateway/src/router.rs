//! Applies the limits to a request, and passes it to its interface.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use http_body_util::{BodyExt as _, Full};
use hyper::StatusCode;
use hyper::body::{Body as _, Incoming};
use hyper::header::EXPECT;
use quorate_client::{Client, ClientBuilder};
use quorate_net::tls::ConnectionInfo;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::admission::Admission;
use crate::api::{Api, Logs};
use crate::budget::Budget;
use crate::config::{Config, Limits};
use crate::console::{guard::Guard, public::Public, server::Server};
use crate::error::GatewayError;
use crate::message::{Request, TEXT, response};
use crate::problem::Problem;
use crate::rekor::Rekor;
use crate::telemetry::Telemetry;

/// The memory for request bodies, and again for unsent responses.
const BUFFERED_BYTES: usize = 256 << 20;

type Response = hyper::Response<Full<Bytes>>;

pub(crate) struct Router {
    rekor: Option<Rekor>,
    pub(crate) api: Option<Api>,
    console: Option<Arc<Server<Public>>>,
    pub(crate) admission: Option<Admission>,
    pub(crate) anonymous: Client,
    pub(crate) telemetry: Telemetry,
    /// Why the gateway is not ready.
    pub(crate) unready: watch::Sender<Option<String>>,
    limits: Limits,
    rates: DefaultKeyedRateLimiter<IpAddr>,
    requests: Budget,
    responses: Budget,
}

impl Router {
    pub(crate) fn new(
        own: ClientBuilder,
        config: &Config,
        telemetry: Telemetry,
    ) -> Result<Self, GatewayError> {
        let anonymous = own.clone().anonymous();
        let guard = Guard { hosts: config.hosts.clone(), origins: config.allow_origins.clone() };
        let public = anonymous.clone().build()?;
        let own = own.build()?;
        let admission = config.admission.clone().map(|config| Admission::new(&own, config)).transpose();
        Ok(Self {
            rekor: config.log.clone().map(|log| Rekor::new(&own, log)),
            api: config.api.then(|| Api::new(anonymous, config.hosts.clone(), config.limits.body_bytes)),
            console: config.console.then(|| Server::new(Public::new(&public), guard)),
            admission: admission.map_err(|error| GatewayError::Kubernetes(error.to_string()))?,
            anonymous: public,
            telemetry,
            unready: watch::Sender::new(Some("the gateway is starting".to_owned())),
            limits: config.limits,
            rates: RateLimiter::keyed(Quota::per_second(config.limits.requests_per_second)),
            requests: Budget::new(BUFFERED_BYTES.max(config.limits.body_bytes)),
            responses: Budget::new(BUFFERED_BYTES),
        })
    }

    pub(crate) async fn respond(self: Arc<Self>, request: hyper::Request<Incoming>) -> Response {
        let text = |status, text: &str| response(status, TEXT, format!("{text}\n")).map(Full::from);
        let interface = match request.uri().path() {
            "/livez" => return text(StatusCode::OK, "ok"),
            "/readyz" if let Some(reason) = &*self.unready.borrow() => {
                return text(StatusCode::SERVICE_UNAVAILABLE, reason);
            }
            "/readyz" => return text(StatusCode::OK, "ok"),
            "/metrics" => return text(StatusCode::OK, &self.telemetry.render()),
            path => Interface::of(path),
        };
        let otlp = matches!(interface, Interface::Otlp).then(|| Logs::encoding(request.headers())).flatten();
        let (started, limit) = (Instant::now(), self.limits.request_timeout);
        let result = timeout(limit, Box::pin(self.route(interface, request))).await.unwrap_or_else(|_| {
            let detail = format!(
                "the request took longer than {limit:?} (--request-timeout); a write may still be committed"
            );
            Err(Problem::new(StatusCode::GATEWAY_TIMEOUT, "outcome_unknown", detail))
        });
        let response = result.unwrap_or_else(|problem| {
            self.report(&problem);
            match otlp {
                Some(encoding) => problem.into_otlp_response(encoding),
                None => problem.into_response(),
            }
            .map(Full::from)
        });
        self.telemetry.request(interface.label(), response.status(), started.elapsed());
        response
    }

    /// Only server errors are logged. The others can quote the request, in which a caller may have misplaced a key.
    pub(crate) fn report(&self, problem: &Problem) {
        if problem.is_unverified() {
            self.telemetry.verification_failure();
        }
        if problem.is_server_error() {
            self.telemetry.warn_sparingly(&problem.detail);
        }
    }

    pub(crate) fn required_log(&self) -> Option<&Rekor> {
        self.rekor.as_ref().filter(|rekor| rekor.config.required)
    }

    pub(crate) fn upkeep(&self) {
        self.rates.retain_recent();
        self.telemetry.upkeep();
    }

    async fn route(
        &self,
        interface: Interface,
        request: hyper::Request<Incoming>,
    ) -> Result<Response, Problem> {
        if request
            .extensions()
            .get::<ConnectionInfo>()
            .is_some_and(|from| self.rates.check_key(&from.remote.ip()).is_err())
        {
            let detail = format!(
                "this address exceeds {} requests per second (--rate-limit)",
                self.limits.requests_per_second
            );
            return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", detail));
        }
        let disabled = |flag| Problem::not_found(format!("this gateway was started without {flag}"));
        let response = match interface {
            Interface::Rekor => {
                self.rekor
                    .as_ref()
                    .ok_or_else(|| disabled("--sigstore-key"))?
                    .respond(&self.read(request).await?)
                    .await?
            }
            Interface::Api | Interface::Otlp => {
                self.api
                    .as_ref()
                    .ok_or_else(|| disabled("--api"))?
                    .respond(&self.read(request).await?)
                    .await?
            }
            Interface::Admission => {
                let admission = self.admission.as_ref().ok_or_else(|| disabled("--admission"))?;
                admission.respond(&self.read(request).await?, &self.telemetry).await?
            }
            Interface::Console => {
                return Ok(self.console.clone().ok_or_else(|| disabled("--console"))?.respond(request).await);
            }
            Interface::Other => {
                return Err(Problem::not_found(
                    "a gateway serves /v1/ (JSON), /api/v2/ (Rekor v2), /console/ and /admission/",
                ));
            }
        };
        let (head, body) = response.into_parts();
        let unread = || {
            Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "outcome_unknown",
                "too many responses are unread; try again later",
            )
        };
        Ok(Response::from_parts(head, self.responses.hold(body).ok_or_else(unread)?.into()))
    }

    async fn read(&self, request: hyper::Request<Incoming>) -> Result<Request, Problem> {
        let (head, mut body) = request.into_parts();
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
        let is_sent = buffer.is_ok() || !head.headers.contains_key(EXPECT);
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
        Ok(Request::from_parts(head, Bytes::from_owner(buffer?)))
    }
}

#[derive(Clone, Copy)]
enum Interface {
    Rekor,
    Api,
    Otlp,
    Admission,
    Console,
    Other,
}

impl Interface {
    fn of(path: &str) -> Self {
        match path {
            Logs::PATH => Self::Otlp,
            _ if path.starts_with(Rekor::PREFIX) => Self::Rekor,
            _ if path.starts_with(Api::PREFIX) => Self::Api,
            _ if path.starts_with(Admission::PREFIX) => Self::Admission,
            _ if path == "/" || path.starts_with("/console") => Self::Console,
            _ => Self::Other,
        }
    }

    const fn label(self) -> &'static str {
        match self {
            Self::Rekor => "sigstore",
            Self::Api => "api",
            Self::Otlp => "otlp",
            Self::Admission => "admission",
            Self::Console => "console",
            Self::Other => "other",
        }
    }
}
