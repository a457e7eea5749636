//! Calls the Kubernetes API with the credentials of a service account (`docs/decisions/0038-gates.md`).

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_client::files::read_text;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Certificate, Client, RequestBuilder, Response, StatusCode, Url, redirect};
use serde::Deserialize;
use serde::de::DeserializeOwned;

const TIMEOUT: Duration = Duration::from_secs(5);

/// A call to the API server failed, or its credentials are unusable.
#[derive(Debug, thiserror::Error)]
#[error("Kubernetes API: {0}")]
pub(crate) struct ApiError(pub(super) String);

#[derive(Debug, Clone)]
pub(super) struct Api {
    client: Client,
    url: Url,
    token: PathBuf,
    /// The namespace that the gateway runs in.
    pub(super) namespace: String,
}

/// The fields of `ObjectMeta` and `ListMeta` that are used.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Metadata {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) uid: String,
    pub(super) resource_version: String,
    #[serde(rename = "continue")]
    pub(super) next_page: String,
    pub(super) labels: Labels,
}

#[derive(Debug, Clone, Default, Deserialize)]
pub(super) struct Labels {
    /// The name of a namespace's gate.
    #[serde(rename = "quorate.dev/gate")]
    pub(super) gate: Option<String>,
    /// The reason for which a namespace's gate is overridden.
    #[serde(rename = "quorate.dev/break-glass")]
    pub(super) break_glass: Option<String>,
}

impl ApiError {
    pub(super) fn of(error: impl std::error::Error) -> Self {
        let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |it| it.source());
        Self(causes.map(ToString::to_string).collect::<Vec<_>>().join(": "))
    }
}

impl Api {
    /// `credentials` has the files `token`, `ca.crt` and `namespace`.
    pub(super) fn new(url: &str, credentials: &Path) -> Result<Self, ApiError> {
        let read = |name| read_text(&credentials.join(name)).map_err(ApiError::of);
        let authorities = Certificate::from_pem_bundle(read("ca.crt")?.as_bytes()).map_err(ApiError::of)?;
        let url = Url::parse(url).ok().filter(|url| url.scheme() == "https");
        // Only the first call has an effect.
        rustls::crypto::ring::default_provider().install_default().ok();
        // With HTTP/2, a watch and all other calls would share one connection, and stall together when it is lost.
        let client = Client::builder().tls_certs_only(authorities).http1_only().no_proxy();
        Ok(Self {
            client: client.redirect(redirect::Policy::none()).build().map_err(ApiError::of)?,
            url: url.ok_or_else(|| ApiError("its address must be an https URL".to_owned()))?,
            token: credentials.join("token"),
            namespace: read("namespace")?.trim().to_owned(),
        })
    }

    /// Reads an object of the core API, such as `["namespaces", "a", "secrets", "b"]`.
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &[&str]) -> Result<T, ApiError> {
        parse(self.request(path, &[], TIMEOUT).await?).await
    }

    /// Starts a GET request, whose body must be complete within `timeout`.
    pub(super) async fn request(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
        timeout: Duration,
    ) -> Result<Response, ApiError> {
        let mut url = self.url(path);
        url.query_pairs_mut().extend_pairs(query);
        self.send(self.client.get(url).timeout(timeout)).await?.error_for_status().map_err(ApiError::of)
    }

    /// Creates an object, unless one with its name exists.
    pub(super) async fn create(&self, path: &[&str], object: &serde_json::Value) -> Result<(), ApiError> {
        let request = self.client.post(self.url(path)).header(CONTENT_TYPE, "application/json");
        match self.send(request.body(object.to_string()).timeout(TIMEOUT)).await? {
            response if response.status() == StatusCode::CONFLICT => Ok(()),
            response => response.error_for_status().map(drop).map_err(ApiError::of),
        }
    }

    /// Each segment is escaped, because names come from requests.
    fn url(&self, path: &[&str]) -> Url {
        let mut url = self.url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(["api", "v1"]).extend(path);
        }
        url
    }

    /// The kubelet replaces the token before it expires, so it is read for each call.
    async fn send(&self, request: RequestBuilder) -> Result<Response, ApiError> {
        let token = read_text(&self.token).map_err(ApiError::of)?;
        request.bearer_auth(token.trim()).send().await.map_err(ApiError::of)
    }
}

/// The error does not quote the body, which can be a Secret.
pub(super) async fn parse<T: DeserializeOwned>(response: Response) -> Result<T, ApiError> {
    let path = response.url().path().to_owned();
    let body = response.bytes().await.map_err(ApiError::of)?;
    serde_json::from_slice(&body).map_err(|_| ApiError(format!("the response for {path} is malformed")))
}
