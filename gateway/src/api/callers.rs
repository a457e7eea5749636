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
use quorate_trail::{Route, names};
use tokio::time::Instant;

use crate::console::guard::Guard;
use crate::problem::Problem;

/// How long the connections of a caller stay open after its last request.
pub(crate) const IDLE_CALLER: Duration = Duration::from_secs(30);
/// Beyond this number, the longest-idle caller has to reconnect.
const MAX_CALLERS: usize = 256;
/// Beyond this number of trails, those of a caller are looked up again.
const MAX_ROUTES: usize = 64;

/// By the hash of the key, so that the time of a lookup reveals nothing about other keys.
type Clients = BTreeMap<Option<Hash>, Caller>;

struct Caller {
    client: Client,
    used: Instant,
    /// By the name of the trail.
    routes: BTreeMap<String, Route>,
}

pub(crate) struct Callers {
    anonymous: ClientBuilder,
    guard: Guard,
    clients: Mutex<Clients>,
}

impl Callers {
    pub(crate) fn new(anonymous: ClientBuilder, hosts: Vec<String>) -> Self {
        Self { anonymous, guard: Guard { hosts, origins: Vec::new() }, clients: Mutex::default() }
    }

    pub(super) fn client(&self, headers: &HeaderMap) -> Result<Client, Problem> {
        self.with_caller(headers, |caller| caller.client.clone())
    }

    /// The caller's route to the current ledger of a trail, which saves reading `_system` for every request.
    pub(super) fn route(&self, headers: &HeaderMap, trail: &str) -> Result<Route, Problem> {
        self.with_caller(headers, |Caller { client, routes, .. }| {
            let route = || Route::new(&client.ledger(trail));
            if names::check(trail).is_err() {
                return route();
            }
            if routes.len() >= MAX_ROUTES && !routes.contains_key(trail) {
                routes.pop_first();
            }
            routes.entry(trail.to_owned()).or_insert_with(route).clone()
        })
    }

    fn with_caller<T>(&self, headers: &HeaderMap, read: impl FnOnce(&mut Caller) -> T) -> Result<T, Problem> {
        let key = bearer_key(headers)?;
        // Any web page can make its visitor's browser send requests to this port, also behind a firewall.
        if key.is_none() && self.guard.admit(headers).is_err() {
            return Err(unauthenticated(
                "send an API key as a bearer token; requests without one must not come from another site, and must use an IP address or a name given with --host",
            ));
        }
        let id = key.as_ref().map(|key| sha256(&[key.reveal().as_bytes()]));
        if let Some(caller) = self.clients().get_mut(&id) {
            caller.used = Instant::now();
            return Ok(read(caller));
        }
        let client = key.into_iter().fold(self.anonymous.clone(), ClientBuilder::api_key).build()?;
        let mut clients = self.clients();
        if clients.len() >= MAX_CALLERS
            && let Some((&oldest, _)) = clients.iter().min_by_key(|(_, caller)| caller.used)
        {
            clients.remove(&oldest);
        }
        Ok(read(clients.entry(id).or_insert(Caller {
            client,
            used: Instant::now(),
            routes: BTreeMap::new(),
        })))
    }

    /// Forgets the callers that have been idle for this long, after saving the checkpoints that they saw.
    pub(crate) async fn release(&self, idle: Duration) -> Result<(), Error> {
        let released: Vec<Client> = self
            .clients()
            .extract_if(.., |_, caller| caller.used.elapsed() >= idle)
            .map(|(_, caller)| caller.client)
            .collect();
        futures::future::join_all(released.iter().map(Client::flush)).await.into_iter().collect()
    }

    fn clients(&self) -> MutexGuard<'_, Clients> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A secret that only holders of the caller's API key can compute. An anonymous caller has none.
pub(super) fn secret(headers: &HeaderMap) -> Result<Option<Hash>, Problem> {
    Ok(bearer_key(headers)?.map(|key| sha256(&[b"quorate gateway secret\n", key.reveal().as_bytes()])))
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
        let detail = "a gateway refuses signing keys, because only their holder may be able to sign with them; replace this key, and send an ordinary API key";
        return Err(Problem::new(StatusCode::FORBIDDEN, "signing_key", detail));
    }
    Ok(Some(key))
}

fn unauthenticated(detail: impl ToString) -> Problem {
    Problem::new(StatusCode::UNAUTHORIZED, "unauthenticated", detail)
}
