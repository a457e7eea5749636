//! Calls the Kubernetes API with the credentials of a service account (`docs/design/supply-chain.md`).
//!
//! A [`Mirror`] is a local copy of a collection of Kubernetes objects, kept current by a list and a watch.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_base::service::{Backoff, Reloading};
use quorate_client::files::read_text;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Certificate, Client, RequestBuilder, Response, StatusCode, Url, redirect};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::telemetry::Telemetry;

const TIMEOUT: Duration = Duration::from_secs(5);
const CORE: &[&str] = &["api", "v1"];
const APPS: &[&str] = &["apis", "apps", "v1"];
const REGISTRATION: &[&str] = &["apis", "admissionregistration.k8s.io", "v1"];

/// A call to the API server failed, or its credentials are unusable.
#[derive(Debug, thiserror::Error)]
#[error("Kubernetes API: {0}")]
pub(super) struct ApiError(pub(super) String);

pub(super) struct Api {
    /// Replaced when `ca.crt` changes.
    client: Reloading<Client>,
    pub(super) telemetry: Arc<Telemetry>,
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
        Self(quorate_base::http::causes(&error))
    }
}

impl Api {
    /// `credentials` has the files `token`, `ca.crt` and `namespace`.
    pub(super) fn new(url: &str, credentials: &Path, telemetry: Arc<Telemetry>) -> Result<Self, ApiError> {
        let authorities = [credentials.join("ca.crt")];
        let url = Url::parse(url).ok().filter(|url| url.scheme() == "https");
        Ok(Self {
            client: Reloading::new(client_trusting(&authorities)?, authorities, client_trusting),
            telemetry,
            url: url.ok_or_else(|| ApiError("its address must be an https URL".to_owned()))?,
            token: credentials.join("token"),
            namespace: read_text(&credentials.join("namespace")).map_err(ApiError::of)?.trim().to_owned(),
        })
    }

    /// Reads an object of the core API, such as `["namespaces", "a", "secrets", "b"]`.
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &[&str]) -> Result<T, ApiError> {
        parse(self.request(path, &[], TIMEOUT).await?).await
    }

    /// Reads an object of the group `apps`.
    pub(super) async fn get_from_apps<T: DeserializeOwned>(&self, path: &[&str]) -> Result<T, ApiError> {
        let request = self.client().get(self.url(APPS, path)).timeout(TIMEOUT);
        parse(self.send(request).await?.error_for_status().map_err(ApiError::of)?).await
    }

    /// Reads an object of the core API, or returns `None` if the service account may not.
    pub(super) async fn get_if_granted<T: DeserializeOwned>(
        &self,
        path: &[&str],
    ) -> Result<Option<T>, ApiError> {
        self.get_unless(StatusCode::FORBIDDEN, self.url(CORE, path)).await
    }

    /// `None` if there is none of this name.
    pub(super) async fn webhook_configuration<T: DeserializeOwned>(
        &self,
        resource: &str,
        name: &str,
    ) -> Result<Option<T>, ApiError> {
        self.get_unless(StatusCode::NOT_FOUND, self.url(REGISTRATION, &[resource, name])).await
    }

    async fn get_unless<T: DeserializeOwned>(
        &self,
        status: StatusCode,
        url: Url,
    ) -> Result<Option<T>, ApiError> {
        match self.send(self.client().get(url).timeout(TIMEOUT)).await? {
            response if response.status() == status => Ok(None),
            response => parse(response.error_for_status().map_err(ApiError::of)?).await.map(Some),
        }
    }

    /// Starts a GET request, whose body must be complete within `timeout`.
    pub(super) async fn request(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
        timeout: Duration,
    ) -> Result<Response, ApiError> {
        let mut url = self.url(CORE, path);
        url.query_pairs_mut().extend_pairs(query);
        self.send(self.client().get(url).timeout(timeout)).await?.error_for_status().map_err(ApiError::of)
    }

    /// Creates an object, unless one with its name exists.
    pub(super) async fn create(&self, path: &[&str], object: &serde_json::Value) -> Result<(), ApiError> {
        let request = self.client().post(self.url(CORE, path)).header(CONTENT_TYPE, "application/json");
        match self.send(request.body(object.to_string()).timeout(TIMEOUT)).await? {
            response if response.status() == StatusCode::CONFLICT => Ok(()),
            response => response.error_for_status().map(drop).map_err(ApiError::of),
        }
    }

    fn client(&self) -> Arc<Client> {
        self.client.current(|problem| {
            self.telemetry.warn(&format!("the previous CA certificates stay in use: {problem}"))
        })
    }

    /// Each segment is escaped, because names come from requests.
    fn url(&self, group: &[&str], path: &[&str]) -> Url {
        let mut url = self.url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(group).extend(path);
        }
        url
    }

    /// The kubelet replaces the token before it expires, so it is read for each call.
    async fn send(&self, request: RequestBuilder) -> Result<Response, ApiError> {
        let token = read_text(&self.token).map_err(ApiError::of)?;
        request.bearer_auth(token.trim()).send().await.map_err(ApiError::of)
    }
}

fn client_trusting([authorities]: &[PathBuf; 1]) -> Result<Client, ApiError> {
    let pem = read_text(authorities).map_err(ApiError::of)?;
    let parsed = quorate_base::http::tls::certificates(pem.as_bytes())
        .map_err(|error| ApiError(format!("ca.crt: {error}")))?;
    let roots: Result<Vec<_>, _> = parsed.iter().map(|der| Certificate::from_der(der)).collect();
    // With HTTP/2, a watch and all other calls would share one connection, and stall together when it is lost.
    let client =
        quorate_base::http::client().tls_certs_only(roots.map_err(ApiError::of)?).http1_only().no_proxy();
    client.redirect(redirect::Policy::none()).build().map_err(ApiError::of)
}

/// The error does not quote the body, which can be a Secret.
pub(super) async fn parse<T: DeserializeOwned>(response: Response) -> Result<T, ApiError> {
    let path = response.url().path().to_owned();
    let body = response.bytes().await.map_err(ApiError::of)?;
    serde_json::from_slice(&body).map_err(|_| ApiError(format!("the response for {path} is malformed")))
}

const LIST_TIMEOUT: Duration = Duration::from_secs(60);
/// The server ends a watch after 60 seconds, so one that lasts much longer has lost its connection.
const WATCH_SECONDS: &str = "60";
const WATCH_TIMEOUT: Duration = Duration::from_secs(75);
const RETRIES: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(8));

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Object<T> {
    #[serde(default)]
    pub(super) metadata: Metadata,
    #[serde(flatten)]
    pub(super) body: T,
}

pub(super) struct Mirror<T> {
    resource: &'static str,
    selector: (&'static str, &'static str),
    state: Mutex<State<T>>,
}

pub(super) struct State<T> {
    /// By UID. They are kept while the API server is unreachable.
    pub(super) objects: BTreeMap<String, Object<T>>,
    pub(super) is_current: bool,
}

#[derive(Deserialize)]
struct Page<T> {
    metadata: Metadata,
    items: Vec<Object<T>>,
}

#[derive(Deserialize)]
#[serde(tag = "type", content = "object", rename_all = "UPPERCASE")]
enum Change<T> {
    #[serde(alias = "MODIFIED")]
    Added(Object<T>),
    Deleted(Object<T>),
    Bookmark(Object<T>),
    /// Usually, the server no longer has the version to continue from.
    Error(serde::de::IgnoredAny),
}

impl<T: DeserializeOwned> Mirror<T> {
    pub(super) const fn new(resource: &'static str, selector: (&'static str, &'static str)) -> Self {
        Self { resource, selector, state: Mutex::new(State { objects: BTreeMap::new(), is_current: false }) }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Never returns.
    pub(super) async fn follow(&self, api: &Api) {
        let mut retries = RETRIES;
        loop {
            if let Err(error) = self.list_and_watch(api).await {
                api.telemetry.warn_sparingly(&format!("cannot follow the {}: {error}", self.resource));
            }
            if std::mem::take(&mut self.state().is_current) {
                retries.reset();
            }
            tokio::time::sleep(retries.next_delay()).await;
        }
    }

    async fn list_and_watch(&self, api: &Api) -> Result<(), ApiError> {
        let mut version = self.list(api).await?;
        loop {
            let query = [
                self.selector,
                ("watch", "true"),
                ("allowWatchBookmarks", "true"),
                ("timeoutSeconds", WATCH_SECONDS),
                ("resourceVersion", &version),
            ];
            let mut response = api.request(&[self.resource], &query, WATCH_TIMEOUT).await?;
            let mut pending = Vec::new();
            while let Some(chunk) = response.chunk().await.map_err(ApiError::of)? {
                for part in chunk.split_inclusive(|byte| *byte == b'\n') {
                    pending.extend_from_slice(part);
                    if part.ends_with(b"\n") {
                        let change = serde_json::from_slice(&std::mem::take(&mut pending));
                        let Some(reached) = self.apply(change.map_err(ApiError::of)?) else { return Ok(()) };
                        version = reached;
                    }
                }
            }
        }
    }

    /// Returns the version to watch from.
    async fn list(&self, api: &Api) -> Result<String, ApiError> {
        let (mut objects, mut next_page) = (BTreeMap::new(), String::new());
        loop {
            let query = [self.selector, ("limit", "500"), ("continue", &next_page)];
            let page: Page<T> = parse(api.request(&[self.resource], &query, LIST_TIMEOUT).await?).await?;
            objects.extend(page.items.into_iter().map(|object| (object.metadata.uid.clone(), object)));
            if page.metadata.next_page.is_empty() {
                *self.state() = State { objects, is_current: true };
                return Ok(page.metadata.resource_version);
            }
            next_page = page.metadata.next_page;
        }
    }

    /// Returns the version that was reached, or `None` if the collection must be listed again.
    fn apply(&self, change: Change<T>) -> Option<String> {
        let (Change::Added(object) | Change::Deleted(object) | Change::Bookmark(object)) = &change else {
            return None;
        };
        let (uid, version) = (object.metadata.uid.clone(), object.metadata.resource_version.clone());
        match change {
            Change::Added(object) => drop(self.state().objects.insert(uid, object)),
            Change::Deleted(_) => drop(self.state().objects.remove(&uid)),
            Change::Bookmark(_) | Change::Error(_) => {}
        }
        Some(version)
    }
}
