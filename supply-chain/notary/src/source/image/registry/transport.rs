//! HTTP for a registry: TLS, proxies, redirects, retries, and limits on time and size.
//!
//! Contract: the secrets of a request are sent only to the origin of its URL. Plain HTTP is used only if the registry and the URL
//! are both on the loopback interface, or for a mirror that is configured so. Errors name origins, never URLs, whose queries may
//! hold signatures.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::http::is_loopback;
use reqwest::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue, LOCATION, RETRY_AFTER};
use reqwest::{Certificate, Client, Identity, Method, Response, StatusCode, Url, redirect};
use tokio::sync::OwnedSemaphorePermit;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest wait for the headers of a response, for the next chunk of a layer, or for the whole body of a document.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Shorter than the time after which load balancers usually drop an idle connection without notice.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_REDIRECTS: usize = 10;
const RETRY_DELAYS: [Duration; 3] =
    [Duration::from_millis(200), Duration::from_secs(1), Duration::from_secs(3)];
/// A server that asks for a longer delay is not retried.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(20);

/// What a registry needs in addition to the system's authorities.
#[derive(Default)]
pub(super) struct Tls {
    pub(super) roots: Vec<Certificate>,
    pub(super) identity: Option<Identity>,
}

pub(super) struct Request<'a> {
    pub(super) method: Method,
    pub(super) url: Url,
    pub(super) accept: &'a str,
    pub(super) authorization: Option<HeaderValue>,
    /// An anonymous token of another registry, with the only origin to which it is sent.
    pub(super) foreign_token: Option<(String, HeaderValue)>,
    /// Whether the client certificate is withheld.
    pub(super) is_anonymous: bool,
    /// Further headers, which are treated as secrets.
    pub(super) headers: &'a [(String, String)],
    /// A form to post.
    pub(super) form: Option<String>,
}

impl Request<'_> {
    pub(super) fn get(url: Url) -> Self {
        Self {
            method: Method::GET,
            url,
            accept: "*/*",
            authorization: None,
            foreign_token: None,
            is_anonymous: false,
            headers: &[],
            form: None,
        }
    }
}

pub(super) struct Reply {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    /// Whether a redirect led to another origin.
    pub(super) is_foreign: bool,
    /// Counts the request against the limit of its server until the body has been read.
    pub(super) permit: Option<OwnedSemaphorePermit>,
    pub(super) origin: String,
    response: Response,
}

impl Reply {
    /// The next part of the body, or `None` at its end.
    pub(super) async fn chunk(&mut self) -> Result<Option<Bytes>, String> {
        self.response.chunk().await.map_err(|error| format!("{}: {}", self.origin, root_cause(error)))
    }

    /// The whole body, if it has at most `limit` bytes.
    pub(super) async fn body(self, limit: usize) -> Result<Vec<u8>, String> {
        let Self { origin, response, permit: _permit, .. } = self;
        let body = tokio::time::timeout(TIMEOUT, quorate_base::http::read_body(response, limit)).await;
        let body = body.map_err(|_| format!("{origin}: a response timed out"))?;
        let body = body.map_err(|error| format!("{origin}: {}", root_cause(error)))?;
        let limit = if limit.is_multiple_of(1 << 20) {
            format!("{} MiB", limit >> 20)
        } else {
            format!("{limit} bytes")
        };
        body.ok_or_else(|| format!("{origin}: a response is larger than {limit}"))
    }
}

pub(super) struct Transport {
    tls: Tls,
    allows_http: bool,
    /// The URL of a mirror, whose origin may use plain HTTP.
    mirror: Option<Url>,
    /// Keyed by whether the URL uses TLS, and whether the request is anonymous.
    clients: Mutex<BTreeMap<(bool, bool), Client>>,
}

impl Transport {
    pub(super) fn new(registry: &Url, tls: Tls) -> Self {
        Self { tls, allows_http: is_loopback(registry), mirror: None, clients: Mutex::default() }
    }

    /// This has an effect only if `url` has the scheme `http`.
    pub(super) fn allowing_http_to(self, url: &Url) -> Self {
        Self { mirror: Some(url.clone()), ..self }
    }

    /// Sends a request, and repeats it while the server reports overload or an internal error.
    pub(super) async fn send(&self, request: &Request<'_>) -> Result<Reply, String> {
        let mut delays = RETRY_DELAYS.into_iter();
        loop {
            let reply = self.follow(request).await?;
            // nginx responds with 499 if a proxy in front of it gives up, and 501 stands for an API that the registry lacks.
            let is_transient = matches!(reply.status.as_u16(), 408 | 429 | 499 | 500 | 502..600);
            let asked = reply.headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
            match delays.next().map(|delay| asked.map_or(delay, Duration::from_secs)) {
                Some(delay) if is_transient && delay <= MAX_RETRY_AFTER => tokio::time::sleep(delay).await,
                _ => return Ok(reply),
            }
        }
    }

    async fn follow(&self, request: &Request<'_>) -> Result<Reply, String> {
        let (mut url, mut is_foreign) = (request.url.clone(), false);
        for _ in 0..=MAX_REDIRECTS {
            // It stays set, so that another host cannot direct an authenticated request back to the registry.
            is_foreign |= url.origin() != request.url.origin();
            let origin = url.origin().ascii_serialization();
            let failed = |cause: String| format!("{origin}: {cause}");
            let client = self.client(&url, request.is_anonymous).map_err(failed)?;
            let mut builder = match request.form.clone().filter(|_| !is_foreign) {
                Some(form) => client
                    .post(url.clone())
                    .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
                    .body(form),
                None => client.request(request.method.clone(), url.clone()),
            };
            let foreign_token = request.foreign_token.as_ref().filter(|(issuer, _)| *issuer == origin);
            let authorization = if is_foreign {
                foreign_token.map(|(_, token)| token)
            } else {
                request.authorization.as_ref()
            };
            if let Some(authorization) = authorization {
                builder = builder.header(AUTHORIZATION, authorization);
            }
            for (name, value) in request.headers.iter().filter(|_| !is_foreign) {
                builder = builder.header(name, value);
            }
            let builder = builder.header(ACCEPT, request.accept);
            let again = builder.try_clone();
            let response = match (builder.send().await, again) {
                // The server may have closed a kept connection just as it was used again, or reset a new one.
                (Err(error), Some(again)) if !error.is_timeout() => again.send().await,
                (response, _) => response,
            };
            let response = response.map_err(root_cause).map_err(failed)?;
            let (status, headers) = (response.status(), response.headers().clone());
            if !status.is_redirection() {
                return Ok(Reply { status, headers, is_foreign, permit: None, origin, response });
            }
            let target = headers.get(LOCATION).and_then(|location| url.join(location.to_str().ok()?).ok());
            url = target.ok_or_else(|| failed("a redirect has no valid target".to_owned()))?;
        }
        Err(format!("there are more than {MAX_REDIRECTS} redirects"))
    }

    fn client(&self, url: &Url, is_anonymous: bool) -> Result<Client, String> {
        let (is_tls, is_local) = (url.scheme() == "https", is_loopback(url));
        let is_mirror = self.mirror.as_ref().is_some_and(|mirror| mirror.origin() == url.origin());
        if !(is_tls || is_mirror || (url.scheme() == "http" && is_local && self.allows_http)) {
            return Err("HTTPS is required, except for a registry on the loopback interface".to_owned());
        }
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        let vacant = match clients.entry((is_tls, is_anonymous)) {
            Entry::Occupied(known) => return Ok(known.get().clone()),
            Entry::Vacant(vacant) => vacant,
        };
        let mut builder = quorate_base::http::client()
            .redirect(redirect::Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_idle_timeout(IDLE_TIMEOUT)
            .read_timeout(TIMEOUT);
        // Without TLS, the machine needs no certificates of authorities.
        builder =
            if is_tls { builder.tls_certs_merge(self.tls.roots.clone()) } else { builder.tls_certs_only([]) };
        if let Some(identity) = self.tls.identity.clone().filter(|_| !is_anonymous) {
            builder = builder.identity(identity);
        }
        Ok(vacant.insert(builder.build().map_err(root_cause)?).clone())
    }
}

fn root_cause(error: reqwest::Error) -> String {
    quorate_base::http::root_cause(&error.without_url())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only selects a client. No request is sent.
    #[test]
    fn plain_http_is_only_for_a_local_registry_and_a_local_url() {
        for (registry, url, is_allowed) in [
            ("https://localhost", "http://127.0.0.2:5000", true),
            ("https://[::1]", "http://localhost", true),
            ("https://localhost", "http://r.example", false),
            ("https://localhost", "http://localhost.r.example", false),
            ("https://localhost", "ftp://localhost", false),
            ("https://r.example", "http://r.example", false),
            ("https://r.example", "http://127.0.0.1", false),
            ("http://mirror.example", "http://mirror.example/token", true),
            ("http://mirror.example", "http://r.example", false),
        ] {
            let api = registry.parse().unwrap();
            let transport = Transport::new(&api, Tls::default()).allowing_http_to(&api);
            assert_eq!(
                transport.client(&url.parse().unwrap(), false).is_ok(),
                is_allowed,
                "{registry}, {url}"
            );
        }
    }
}
