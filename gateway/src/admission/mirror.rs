//! A local copy of a collection of Kubernetes objects, kept current by a list and a watch.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_base::service::Backoff;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::kubernetes::{Api, ApiError, Metadata, parse};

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
