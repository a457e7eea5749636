//! The connections and tokens that operations share.
//!
//! Contract: each server has its own certificates, and its own limit on concurrent requests. An authorization is reused only for
//! the same repository and the same pull secrets. Everything is dropped after [`LIFETIME`] or a network failure, so changed
//! certificates and credential files take effect.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_base::http::is_loopback;
use quorate_core::hash::Hash;
use reqwest::header::HeaderValue;
use reqwest::{StatusCode, Url};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::Instant;

use super::route::Server;
use super::settings::Settings;
use super::transport::{Reply, Request, Transport};
use crate::error::ImageError;

const LIFETIME: Duration = Duration::from_secs(600);
const REQUESTS_PER_SERVER: usize = 32;
/// The authors of Pods choose the servers and the repositories, so both are limited.
const MAX_SERVERS: usize = 128;
const MAX_AUTHORIZATIONS: usize = 1024;

/// The header that a repository last accepted. It is locked during a login, so that concurrent requests share that.
pub(super) type Authorization = tokio::sync::Mutex<Option<HeaderValue>>;
/// A repository, and the fingerprints of the pull secrets that apply to it.
type Login = (String, Vec<Hash>);

#[derive(Default)]
pub(super) struct Connections(Mutex<BTreeMap<Server, Arc<Connection>>>);

pub(super) struct Connection {
    transport: Transport,
    configured_api: Url,
    api: OnceCell<Url>,
    pub(super) requests: Arc<Semaphore>,
    authorizations: Mutex<BTreeMap<Login, Arc<Authorization>>>,
    created: Instant,
    has_failed: AtomicBool,
}

impl Connections {
    pub(super) fn to(&self, server: &Server, settings: &Settings) -> Result<Arc<Connection>, ImageError> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, it| it.created.elapsed() < LIFETIME && !it.has_failed.load(Ordering::Relaxed));
        if let Some(known) = all.get(server) {
            return Ok(Arc::clone(known));
        }
        let connection = Arc::new(Connection {
            transport: Transport::new(&server.api, settings.tls(server)?).allowing_http_to(&server.api),
            configured_api: server.api.clone(),
            api: OnceCell::new(),
            requests: Arc::new(Semaphore::new(REQUESTS_PER_SERVER)),
            authorizations: Mutex::default(),
            created: Instant::now(),
            has_failed: AtomicBool::new(false),
        });
        if all.len() >= MAX_SERVERS {
            let oldest = all.iter().min_by_key(|(_, it)| it.created).map(|(server, _)| server.clone());
            all.retain(|server, _| Some(server) != oldest.as_ref());
        }
        all.insert(server.clone(), Arc::clone(&connection));
        Ok(connection)
    }
}

impl Connection {
    /// The root of the API. A server on the loopback interface may use plain HTTP without being configured so.
    pub(super) async fn api(&self) -> &Url {
        self.api
            .get_or_init(|| async { self.probe_http().await.unwrap_or(self.configured_api.clone()) })
            .await
    }

    /// HTTP is probed first, so that a certificate error is reported instead of causing a fallback. A TLS server responds to the
    /// probe with status 400, or not at all.
    async fn probe_http(&self) -> Option<Url> {
        let mut plain = self.configured_api.clone();
        if plain.scheme() == "http" || !is_loopback(&plain) {
            return None;
        }
        plain.set_scheme("http").ok()?;
        let reply = self.transport.send(&Request::get(plain.clone())).await.ok()?;
        (reply.status != StatusCode::BAD_REQUEST && !reply.is_foreign).then_some(plain)
    }

    pub(super) async fn send(&self, request: &Request<'_>) -> Result<Reply, String> {
        self.transport.send(request).await.inspect_err(|_| self.has_failed.store(true, Ordering::Relaxed))
    }

    pub(super) fn authorization(&self, repository: &str, secrets: Vec<Hash>) -> Arc<Authorization> {
        let mut all = self.authorizations.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (repository.to_owned(), secrets);
        if all.len() >= MAX_AUTHORIZATIONS && !all.contains_key(&key) {
            all.pop_first();
        }
        Arc::clone(all.entry(key).or_default())
    }
}
