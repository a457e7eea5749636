//! Fetches manifests and blobs by one route, and answers the server's authentication challenges.
//!
//! Contract: the returned bytes are not verified. The credentials of this process are looked up only after the server has asked for
//! some. A server gets only the credentials that are stored under its own name, and none over an unencrypted network.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http_auth::ChallengeRef;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_base::http::is_loopback;
use reqwest::header::{HeaderMap, HeaderValue, LINK, WWW_AUTHENTICATE};
use reqwest::{Method, StatusCode, Url};
use serde_json::Value;

use super::auth_files::{self, Credential, PullSecret};
use super::connections::{Authorization, Connection};
use super::reference::RegistryImage;
use super::route::Route;
use super::settings::Settings;
use super::transport::{Reply, Request};
use crate::error::ImageError;

const MANIFEST_TYPES: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json";
/// The largest response of a token service, in bytes.
const MAX_TOKEN: usize = 1 << 20;
const MAX_PAGES: usize = 50;

pub(super) struct Client<'a> {
    image: &'a RegistryImage,
    route: Route,
    connection: Arc<Connection>,
    settings: &'a Settings,
    /// Whether the network can neither read nor change the requests.
    is_secure: bool,
    /// Those of the pull secrets, which are tried before that of this process.
    credentials: Vec<Credential>,
    authorization: Arc<Authorization>,
    /// The token of the registry to which this one last redirected.
    foreign_token: tokio::sync::Mutex<Option<(String, HeaderValue)>>,
}

impl<'a> Client<'a> {
    pub(super) fn new(
        image: &'a RegistryImage,
        route: Route,
        connection: Arc<Connection>,
        settings: &'a Settings,
        secrets: &[PullSecret],
    ) -> Self {
        let is_secure = route.server.api.scheme() == "https" || is_loopback(&route.server.api);
        let name = route.name();
        let usable = secrets.iter().filter(|_| is_secure);
        let (fingerprints, credentials) =
            usable.filter_map(|secret| Some((secret.fingerprint(), secret.credential(&name)?))).unzip();
        let authorization = connection.authorization(&route.repository, fingerprints);
        Self {
            image,
            route,
            connection,
            settings,
            is_secure,
            credentials,
            authorization,
            foreign_token: None.into(),
        }
    }

    pub(super) fn host(&self) -> &str {
        &self.route.server.host
    }

    pub(super) const fn can_pull(&self) -> bool {
        self.route.can_pull
    }

    pub(super) const fn can_resolve(&self) -> bool {
        self.route.can_resolve && self.is_secure
    }

    /// Requests `manifests/TAG`, `manifests/DIGEST` or `blobs/DIGEST`. Returns `None` if the server does not have it.
    pub(super) async fn get(&self, name: &str) -> Result<Option<Reply>, ImageError> {
        self.found(self.exchange(Method::GET, self.url(name).await).await?)
    }

    pub(super) async fn document(&self, name: &str, limit: usize) -> Result<Option<Vec<u8>>, ImageError> {
        let Some(reply) = self.get(name).await? else { return Ok(None) };
        reply.body(limit).await.map(Some).map_err(|cause| self.failed(cause))
    }

    /// Returns the headers of a manifest, which are empty if the server does not support HEAD.
    pub(super) async fn head(&self, name: &str) -> Result<Option<HeaderMap>, ImageError> {
        let reply = self.exchange(Method::HEAD, self.url(name).await).await?;
        if is_unsupported(reply.status) {
            return Ok(Some(HeaderMap::new()));
        }
        Ok(self.found(reply)?.map(|reply| reply.headers))
    }

    /// Reads a list of at most `limit` bytes in all. Returns `None` if the server does not support it.
    pub(super) async fn pages(&self, name: &str, limit: usize) -> Result<Option<Vec<Vec<u8>>>, ImageError> {
        let mut url = self.url(name).await;
        let mut pages: Vec<Vec<u8>> = Vec::new();
        while pages.len() < MAX_PAGES && pages.iter().map(Vec::len).sum::<usize>() <= limit {
            let reply = self.exchange(Method::GET, url.clone()).await?;
            if pages.is_empty() && (is_unsupported(reply.status) || reply.status == StatusCode::NOT_FOUND) {
                return Ok(None);
            }
            let reply =
                self.found(reply)?.ok_or_else(|| self.failed(format!("a page of {name} is missing")))?;
            let next = next_page(&reply.headers).map(|link| url.join(link));
            pages.push(reply.body(limit).await.map_err(|cause| self.failed(cause))?);
            match next {
                None => return Ok(Some(pages)),
                // The request carries the authorization.
                Some(Ok(next)) if next.origin() == url.origin() => url = next,
                Some(_) => return Err(self.failed(format!("the next page of {name} is not on the registry"))),
            }
        }
        Err(self.failed(format!("{name} has more than {MAX_PAGES} pages or {} MiB", limit >> 20)))
    }

    async fn url(&self, name: &str) -> Url {
        let mut url = self.connection.api().await.clone();
        url.set_path(&format!("{}{}/{name}", url.path(), self.route.repository));
        if let Some(namespace) = &self.route.namespace {
            url.query_pairs_mut().append_pair("ns", namespace);
        }
        url
    }

    fn found(&self, reply: Reply) -> Result<Option<Reply>, ImageError> {
        match reply.status {
            StatusCode::OK => Ok(Some(reply)),
            StatusCode::NOT_FOUND => Ok(None),
            status => Err(self.failed(format!("the registry responded with status {status}"))),
        }
    }

    /// Sends a request with the authorization that last worked, and logs in if that is refused.
    async fn exchange(&self, method: Method, url: Url) -> Result<Reply, ImageError> {
        let permit = Arc::clone(&self.connection.requests).acquire_owned().await.ok();
        let mut request = Request { method, ..Request::get(url) };
        if !request.url.path().contains("/blobs/sha256:") {
            request.accept = MANIFEST_TYPES;
        }
        if self.is_secure {
            request.headers = &self.route.headers;
        }
        request.authorization = self.authorization.lock().await.clone();
        request.foreign_token = self.foreign_token.lock().await.clone();
        let mut reply = self.send(&request).await?;
        if is_denied(&reply) && !reply.is_foreign {
            reply = self.log_in(&mut request, reply).await?;
        }
        if is_denied(&reply) {
            reply = self.answer_anonymously(request, reply).await?;
        }
        reply.permit = permit;
        Ok(reply)
    }

    /// Repeats a request that was redirected to another registry. That host's challenge must not obtain any credentials, so only
    /// public images can be read this way.
    async fn answer_anonymously(
        &self,
        mut request: Request<'_>,
        refusal: Reply,
    ) -> Result<Reply, ImageError> {
        let denied = self.denied(request.authorization.is_some());
        let challenges = challenges(&refusal.headers);
        let Some(challenge) = offered(&challenges, "Bearer") else { return Err(denied) };
        // The repository can have another name there.
        let scope = parameter(challenge, "scope").unwrap_or_else(|| self.scope());
        let realm = self.realm(challenge)?;
        if !is_own_challenge(&refusal.origin, &realm, &scope) {
            return Err(denied);
        }
        let asking = Request { is_anonymous: true, ..Request::get(realm) };
        let Some(token) = self.token(challenge, asking, &scope, None).await? else { return Err(denied) };
        request.foreign_token = Some((refusal.origin.clone(), token));
        let reply = self.send(&request).await?;
        *self.foreign_token.lock().await = request.foreign_token;
        if is_denied(&reply) { Err(denied) } else { Ok(reply) }
    }

    /// Repeats a request that was refused with each credential in turn. This also renews an expired token. The result is
    /// a refusal only if that comes from another host.
    async fn log_in(&self, request: &mut Request<'_>, mut refusal: Reply) -> Result<Reply, ImageError> {
        let mut current = self.authorization.lock().await;
        if current.is_some() && *current != request.authorization {
            // A concurrent request has logged in meanwhile.
            request.authorization = current.clone();
            drop(current);
            let reply = self.send(request).await?;
            return if is_denied(&reply) && !reply.is_foreign {
                Err(self.denied(!self.credentials.is_empty()))
            } else {
                Ok(reply)
            };
        }
        *current = None;
        // Some registries refuse an expired token with status 403, and without a challenge.
        if refusal.status == StatusCode::FORBIDDEN && request.authorization.take().is_some() {
            refusal = self.send(request).await?;
            if !is_denied(&refusal) || refusal.is_foreign {
                return Ok(refusal);
            }
        }
        if refusal.status != StatusCode::UNAUTHORIZED {
            return Err(self.denied(false));
        }
        let mut has_credential = false;
        for secret in self.credentials.iter().map(Some).chain([None]) {
            let credential = match secret {
                None if self.is_secure => auth_files::find(self.settings, &self.route.name()).await?,
                secret => secret.cloned(),
            };
            has_credential |= credential.is_some();
            let Some(authorization) = self.authorize(&refusal.headers, credential).await? else { continue };
            request.authorization = Some(authorization);
            let reply = self.send(request).await?;
            if !is_denied(&reply) || reply.is_foreign {
                current.clone_from(&request.authorization);
                return Ok(reply);
            }
        }
        Err(self.denied(has_credential))
    }

    /// Returns `None` if the credential is refused, or does not fit the challenge.
    async fn authorize(
        &self,
        headers: &HeaderMap,
        credential: Option<Credential>,
    ) -> Result<Option<HeaderValue>, ImageError> {
        if let Some(Credential::RegistryToken(token)) = &credential {
            return Ok(sensitive(format!("Bearer {token}")));
        }
        let challenges = challenges(headers);
        match offered(&challenges, "Bearer") {
            Some(challenge) => {
                self.token(challenge, Request::get(self.realm(challenge)?), &self.scope(), credential).await
            }
            None => Ok(offered(&challenges, "Basic").and(credential.as_ref()).and_then(basic)),
        }
    }

    /// It permits pulling from this repository and nothing else, whatever scope a challenge suggests.
    fn scope(&self) -> String {
        format!("repository:{}:pull", self.route.repository)
    }

    fn realm(&self, challenge: &ChallengeRef<'_>) -> Result<Url, ImageError> {
        let realm = parameter(challenge, "realm").and_then(|realm| Url::parse(&realm).ok());
        realm.ok_or_else(|| self.failed("the registry names no valid token service".to_owned()))
    }

    async fn token(
        &self,
        challenge: &ChallengeRef<'_>,
        mut request: Request<'_>,
        scope: &str,
        credential: Option<Credential>,
    ) -> Result<Option<HeaderValue>, ImageError> {
        let service = parameter(challenge, "service");
        let mut fields = vec![("scope", scope)];
        fields.extend(service.as_deref().map(|service| ("service", service)));
        if let Some(Credential::IdentityToken(token)) = &credential {
            fields.extend([
                ("grant_type", "refresh_token"),
                ("client_id", "quorate"),
                ("refresh_token", token),
            ]);
            let encode = |(name, value)| format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC));
            request.form = Some(fields.into_iter().map(encode).collect::<Vec<_>>().join("&"));
        } else {
            request.url.query_pairs_mut().extend_pairs(fields);
            request.authorization = credential.as_ref().and_then(basic);
        }
        let reply = self.send(&request).await?;
        match reply.status {
            StatusCode::OK => {}
            // OAuth 2 reports an expired refresh token with status 400.
            StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => return Ok(None),
            status => return Err(self.failed(format!("the token service responded with status {status}"))),
        }
        let body = reply.body(MAX_TOKEN).await.map_err(|cause| self.failed(cause))?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        let mut tokens = ["token", "access_token"].into_iter().filter_map(|name| body[name].as_str());
        let header =
            tokens.find(|token| !token.is_empty()).and_then(|token| sensitive(format!("Bearer {token}")));
        header.map(Some).ok_or_else(|| self.failed("the token service returned no token".to_owned()))
    }

    async fn send(&self, request: &Request<'_>) -> Result<Reply, ImageError> {
        self.connection.send(request).await.map_err(|cause| self.failed(cause))
    }

    fn failed(&self, cause: String) -> ImageError {
        ImageError::Registry { image: self.image.to_string(), cause }
    }

    fn denied(&self, has_credential: bool) -> ImageError {
        ImageError::Denied { image: self.image.to_string(), registry: self.host().to_owned(), has_credential }
    }
}

/// Whether another host asks only to pull one repository, with a token from its own site, as `registry-1.docker.io` does with
/// `auth.docker.io`. It receives the token, so it must not choose just any service that this machine can reach.
pub(super) fn is_own_challenge(origin: &str, realm: &Url, scope: &str) -> bool {
    let Ok(origin) = Url::parse(origin) else { return false };
    let parent = origin
        .domain()
        .and_then(|name| name.split_once('.'))
        .map(|(_, parent)| parent)
        .filter(|parent| parent.contains('.'));
    let is_sibling = realm
        .domain()
        .zip(parent)
        .is_some_and(|(name, parent)| format!(".{name}").ends_with(&format!(".{parent}")));
    let name = scope.strip_prefix("repository:").and_then(|rest| rest.strip_suffix(":pull"));
    (realm.host() == origin.host() || is_sibling) && name.is_some_and(|name| !name.contains([':', ' ', ',']))
}

fn challenges(headers: &HeaderMap) -> Vec<ChallengeRef<'_>> {
    let values = headers.get_all(WWW_AUTHENTICATE).into_iter().filter_map(|value| value.to_str().ok());
    values.filter_map(|value| http_auth::parse_challenges(value).ok()).flatten().collect()
}

fn offered<'a, 'h>(challenges: &'a [ChallengeRef<'h>], scheme: &str) -> Option<&'a ChallengeRef<'h>> {
    challenges.iter().find(|one| one.scheme.eq_ignore_ascii_case(scheme))
}

fn parameter(challenge: &ChallengeRef<'_>, wanted: &str) -> Option<String> {
    let found = challenge.params.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted));
    found.map(|(_, value)| value.to_unescaped())
}

fn is_denied(reply: &Reply) -> bool {
    matches!(reply.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)
}

/// The ways in which registries respond to a method or an API that they lack.
fn is_unsupported(status: StatusCode) -> bool {
    matches!(status.as_u16(), 400 | 405 | 406 | 501)
}

/// The target of `Link: <TARGET>; rel="next"`.
pub(super) fn next_page(headers: &HeaderMap) -> Option<&str> {
    let values = headers.get_all(LINK).into_iter().filter_map(|value| value.to_str().ok());
    let mut links = values.flat_map(|value| value.split('<')).filter_map(|link| link.split_once('>'));
    links.find(|(_, parameters)| parameters.replace('"', "").contains("rel=next")).map(|(target, _)| target)
}

fn basic(credential: &Credential) -> Option<HeaderValue> {
    let Credential::Password { username, password } = credential else { return None };
    sensitive(format!("Basic {}", STANDARD.encode(format!("{username}:{password}"))))
}

fn sensitive(text: String) -> Option<HeaderValue> {
    let mut value = HeaderValue::try_from(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}
