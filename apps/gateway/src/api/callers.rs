//! Connects to the cluster as the caller of a request.
//!
//! An API key is proven in the TLS handshake, so each caller needs its own connections. The key is in memory for as long as they
//! are open, and is never written anywhere. The nodes check permissions on every call, so a revocation applies at once.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, StatusCode};
use quorate_client::{ApiKey, Client, ClientBuilder, Error, Hash};
use quorate_core::hash::sha256;
use tokio::time::Instant;

use crate::console::guard::Guard;
use crate::problem::Problem;

/// How long the connections of a caller stay open after its last request.
pub(crate) const IDLE_CALLER: Duration = Duration::from_secs(30);
/// HTTP clients retry with long pauses, so the library's default of one minute is too short.
const IDEMPOTENCY_WINDOW: Duration = Duration::from_secs(600);
/// Beyond this number, the longest-idle caller has to reconnect.
const MAX_CALLERS: usize = 256;

/// By the hash of the key, so that the time of a lookup reveals nothing about other keys.
type Clients = BTreeMap<Option<Hash>, (Client, Instant)>;

pub(crate) struct Callers {
    anonymous: ClientBuilder,
    guard: Guard,
    clients: Mutex<Clients>,
}

impl Callers {
    pub(crate) fn new(anonymous: ClientBuilder, hosts: Vec<String>) -> Self {
        Self {
            anonymous: anonymous.idempotency_window(IDEMPOTENCY_WINDOW),
            guard: Guard { hosts, origins: Vec::new() },
            clients: Mutex::default(),
        }
    }

    pub(super) fn client(&self, headers: &HeaderMap) -> Result<Client, Problem> {
        let key = bearer_key(headers)?;
        // Any web page can make its visitor's browser send requests to this port, also behind a firewall.
        if key.is_none() && self.guard.admit(headers).is_err() {
            return Err(unauthenticated(
                "send an API key as a bearer token; requests without one must not come from another site, and must use an IP address or a name given with --host",
            ));
        }
        let id = key.as_ref().map(|key| sha256(&[key.reveal().as_bytes()]));
        if let Some((client, used)) = self.clients().get_mut(&id) {
            *used = Instant::now();
            return Ok(client.clone());
        }
        let client = key.into_iter().fold(self.anonymous.clone(), ClientBuilder::api_key).build()?;
        let mut clients = self.clients();
        if clients.len() >= MAX_CALLERS
            && let Some((&oldest, _)) = clients.iter().min_by_key(|(_, (_, used))| *used)
        {
            clients.remove(&oldest);
        }
        Ok(clients.entry(id).or_insert((client, Instant::now())).0.clone())
    }

    /// Forgets the callers that have been idle for this long, after saving the checkpoints that they saw.
    pub(crate) async fn release(&self, idle: Duration) -> Result<(), Error> {
        let released: Vec<Client> = self
            .clients()
            .extract_if(.., |_, (_, used)| used.elapsed() >= idle)
            .map(|(_, (client, _))| client)
            .collect();
        futures::future::join_all(released.iter().map(Client::flush)).await.into_iter().collect()
    }

    fn clients(&self) -> MutexGuard<'_, Clients> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn bearer_key(headers: &HeaderMap) -> Result<Option<ApiKey>, Problem> {
    let Some(value) = headers.get(AUTHORIZATION) else { return Ok(None) };
    let parts = value
        .to_str()
        .ok()
        .and_then(|value| value.split_once(' '))
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let (_, token) =
        parts.ok_or_else(|| unauthenticated("expected the header `Authorization: Bearer API_KEY`"))?;
    let key: ApiKey = token.parse().map_err(unauthenticated)?;
    if key.is_signing_key() {
        let detail = "a gateway refuses signing keys, because it could sign with them; replace this key, and send an ordinary API key";
        return Err(Problem::new(StatusCode::FORBIDDEN, "signing_key", detail));
    }
    Ok(Some(key))
}

fn unauthenticated(detail: impl ToString) -> Problem {
    Problem::new(StatusCode::UNAUTHORIZED, "unauthenticated", detail)
}
