//! Fetches manifests and blobs from one repository, and answers the registry's authentication challenges.
//!
//! Contract: the returned bytes are not verified. Credentials are looked up only after the registry has asked for them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http_auth::ChallengeRef;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{HeaderMap, HeaderValue, WWW_AUTHENTICATE};
use reqwest::{StatusCode, Url};
use serde_json::Value;

use super::credential::Credential;
use super::reference::Reference;
use super::transport::{Reply, Request, Tls, Transport, is_loopback};
use crate::error::ImageError;

const MANIFEST_TYPES: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json";
/// The largest response of a token service, in bytes.
const MAX_TOKEN: usize = 1 << 20;

/// `C` looks up the credential for the repository.
pub(super) struct Client<'a, C> {
    image: &'a Reference,
    api: Url,
    transport: Transport,
    credential: C,
    has_credential: bool,
    authorization: Option<HeaderValue>,
}

impl<'a, C: AsyncFn() -> Result<Option<Credential>, ImageError>> Client<'a, C> {
    pub(super) async fn connect(image: &'a Reference, tls: Tls, credential: C) -> Self {
        let (mut api, mut transport) = (image.api.clone(), Transport::new(&image.api, tls));
        // HTTP is probed first, so that a certificate error is reported instead of causing a fallback. A TLS server responds
        // to the probe with status 400, or not at all.
        if is_loopback(&api)
            && let Ok(plain) = Url::parse(&format!("http://{}/v2/", image.registry))
            && let Ok(reply) = transport.send(&Request::get(plain.clone())).await
            && reply.status != StatusCode::BAD_REQUEST
            && !reply.is_foreign
        {
            api = plain;
        }
        Self { image, api, transport, credential, has_credential: false, authorization: None }
    }

    /// Requests `manifests/TAG`, `manifests/DIGEST` or `blobs/DIGEST`. Returns `None` if the registry does not have it.
    pub(super) async fn get(&mut self, name: &str) -> Result<Option<Reply>, ImageError> {
        let mut request = Request::get(self.api.clone());
        request.url.set_path(&format!("/v2/{}/{name}", self.image.repository));
        if name.starts_with("manifests/") {
            request.accept = MANIFEST_TYPES;
        }
        request.authorization = self.authorization.clone();
        let mut reply = self.send(&request).await?;
        // This also renews an expired token. The challenge of another host must not obtain this registry's credentials.
        if reply.status == StatusCode::UNAUTHORIZED && !reply.is_foreign {
            self.authorization = Some(self.authorize(&reply.headers).await?);
            request.authorization = self.authorization.clone();
            reply = self.send(&request).await?;
        }
        match reply.status {
            StatusCode::OK => Ok(Some(reply)),
            StatusCode::NOT_FOUND => Ok(None),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Err(self.denied()),
            status => Err(self.failed(format!("the registry responded with status {status}"))),
        }
    }

    async fn authorize(&mut self, headers: &HeaderMap) -> Result<HeaderValue, ImageError> {
        let values = headers.get_all(WWW_AUTHENTICATE).into_iter().filter_map(|value| value.to_str().ok());
        let challenges: Vec<_> =
            values.filter_map(|value| http_auth::parse_challenges(value).ok()).flatten().collect();
        let offered = |scheme: &str| challenges.iter().find(|one| one.scheme.eq_ignore_ascii_case(scheme));
        let credential = (self.credential)().await?;
        self.has_credential = credential.is_some();
        match offered("Bearer") {
            Some(challenge) => self.token(challenge, credential).await,
            None => offered("Basic").and(credential.as_ref()).and_then(basic).ok_or_else(|| self.denied()),
        }
    }

    /// Obtains a token that permits pulling from this repository and nothing else, whatever scope the challenge suggests.
    async fn token(
        &mut self,
        challenge: &ChallengeRef<'_>,
        credential: Option<Credential>,
    ) -> Result<HeaderValue, ImageError> {
        let parameter = |wanted: &str| {
            let found = challenge.params.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted));
            found.map(|(_, value)| value.to_unescaped())
        };
        let realm = parameter("realm").and_then(|realm| Url::parse(&realm).ok());
        let realm =
            realm.ok_or_else(|| self.failed("the registry names no valid token service".to_owned()))?;
        let (service, scope) = (parameter("service"), format!("repository:{}:pull", self.image.repository));
        let mut fields = vec![("scope", scope.as_str())];
        fields.extend(service.as_deref().map(|service| ("service", service)));
        let mut request = Request::get(realm);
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
            StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                return Err(self.denied());
            }
            status => return Err(self.failed(format!("the token service responded with status {status}"))),
        }
        let body = reply.body(MAX_TOKEN).await.map_err(|cause| self.failed(cause))?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        let mut tokens = ["token", "access_token"].into_iter().filter_map(|name| body[name].as_str());
        let header =
            tokens.find(|token| !token.is_empty()).and_then(|token| sensitive(format!("Bearer {token}")));
        header.ok_or_else(|| self.failed("the token service returned no token".to_owned()))
    }

    async fn send(&mut self, request: &Request<'_>) -> Result<Reply, ImageError> {
        self.transport.send(request).await.map_err(|cause| self.failed(cause))
    }

    fn failed(&self, cause: String) -> ImageError {
        ImageError::Registry { image: self.image.to_string(), cause }
    }

    fn denied(&self) -> ImageError {
        ImageError::Denied {
            image: self.image.to_string(),
            registry: self.image.registry.clone(),
            has_credential: self.has_credential,
        }
    }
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
