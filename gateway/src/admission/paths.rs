//! Authenticates an API server that cannot be configured to send a token, by the secret paths in its webhook configurations.
//!
//! Contract: a call is accepted only at a path `/admission/GATE/STEP/SCOPE/TOKEN` that is configured, or was seconds ago. The
//! configurations are the only copy of the paths, so every replica accepts a new one as soon as the API server uses it.
//!
//! When a call fails, the API server shows its URL to the user, unless the webhook's failures are ignored. So only such a webhook
//! may have the [scope](Scope) of all namespaces.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::Uri;
use quorate_client::Hash;
use quorate_core::hash::sha256;
use serde::Deserialize;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use super::kubernetes::{Api, ApiError};
use super::review::list;

const MIN_TOKEN_BYTES: usize = 32;
const INTERVAL: Duration = Duration::from_secs(5);
/// Anyone can ask for a read, by calling an unknown path.
const MIN_INTERVAL: Duration = Duration::from_millis(250);
/// How long a path is accepted after it was last read. It exceeds the interval, because API servers notice a change one by one.
const LIFETIME: Duration = Duration::from_secs(8);
/// How long a call to an unknown path waits for the configurations.
const PATIENCE: Duration = Duration::from_secs(5);

/// The namespaces whose pull secrets a call may use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Scope {
    All,
    /// The call must be about this namespace.
    Namespace(String),
    None,
}

pub(super) struct Paths {
    /// The name of both configurations.
    name: String,
    known: watch::Sender<Known>,
    is_wanted: Notify,
}

#[derive(Default)]
struct Known {
    /// When the last read that has ended was started.
    read_at: Option<Instant>,
    /// With the time at which each was last read. Only digests are compared, so timing says nothing about a token.
    scopes: BTreeMap<Hash, (Scope, Instant)>,
}

#[derive(Deserialize)]
struct Configuration {
    #[serde(default, deserialize_with = "list")]
    webhooks: Vec<Webhook>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Webhook {
    name: String,
    failure_policy: String,
    client_config: ClientConfig,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClientConfig {
    service: Service,
    url: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Service {
    path: String,
}

impl Paths {
    pub(super) fn new(name: String) -> Self {
        Self { name, known: watch::Sender::default(), is_wanted: Notify::new() }
    }

    /// `None` if no webhook has this path.
    pub(super) async fn scope_of(&self, path: &str) -> Option<Scope> {
        let (digest, arrival) = (sha256(&[path.as_bytes()]), Instant::now());
        let find = || self.known.borrow().scopes.get(&digest).map(|(scope, _)| scope.clone());
        if find().is_none() && stated_scope(path).is_some() {
            // A read that started earlier may have missed the change that led to this call.
            let mut known = self.known.subscribe();
            self.is_wanted.notify_one();
            timeout(PATIENCE, known.wait_for(|it| it.read_at >= Some(arrival))).await.ok();
        }
        find()
    }

    /// Never returns.
    pub(super) async fn follow(&self, api: &Api) {
        loop {
            let started = Instant::now();
            let scopes = self.read(api).await.inspect_err(|error| {
                api.telemetry.warn_sparingly(&format!("the previous webhook paths stay in use: {error}"));
            });
            self.known.send_modify(|known| known.update(started, scopes.ok()));
            sleep(MIN_INTERVAL).await;
            timeout(INTERVAL, self.is_wanted.notified()).await.ok();
        }
    }

    async fn read(&self, api: &Api) -> Result<Vec<(Hash, Scope)>, ApiError> {
        let (mutating, validating) = tokio::try_join!(
            api.webhook_configuration::<Configuration>("mutatingwebhookconfigurations", &self.name),
            api.webhook_configuration::<Configuration>("validatingwebhookconfigurations", &self.name),
        )?;
        let mut scopes = Vec::new();
        for webhook in mutating.into_iter().chain(validating).flat_map(|it| it.webhooks) {
            match webhook.credential() {
                Ok(credential) => scopes.push(credential),
                Err(why) => {
                    api.telemetry.warn_sparingly(&format!("the webhook {} is rejected: {why}", webhook.name));
                }
            }
        }
        Ok(scopes)
    }
}

impl Known {
    /// `scopes` is `None` if the read has failed.
    fn update(&mut self, read_at: Instant, scopes: Option<Vec<(Hash, Scope)>>) {
        self.read_at = Some(read_at);
        if let Some(scopes) = scopes {
            self.scopes.retain(|_, (_, seen_at)| read_at.duration_since(*seen_at) < LIFETIME);
            self.scopes.extend(scopes.into_iter().map(|(digest, scope)| (digest, (scope, read_at))));
        }
    }
}

impl Webhook {
    fn credential(&self) -> Result<(Hash, Scope), &'static str> {
        let url = self.client_config.url.parse::<Uri>().ok();
        let path = url.as_ref().map_or(self.client_config.service.path.as_str(), Uri::path);
        match stated_scope(path).ok_or("its path does not end with a scope and a token")? {
            Scope::All if self.failure_policy != "Ignore" => {
                Err("its path covers all namespaces and would be shown to users; set failurePolicy to Ignore")
            }
            scope => Ok((sha256(&[path.as_bytes()]), scope)),
        }
    }
}

/// The special scopes have a dot, which the name of a namespace cannot have.
fn stated_scope(path: &str) -> Option<Scope> {
    let ["", "admission", _, _, scope, token] = path.split('/').collect::<Vec<_>>()[..] else { return None };
    (token.len() >= MIN_TOKEN_BYTES).then(|| match scope {
        "all.namespaces" => Scope::All,
        "no.namespace" => Scope::None,
        namespace => Scope::Namespace(namespace.to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_path_expires_but_a_failed_read_removes_none() {
        let (mut known, start) = (Known::default(), Instant::now());
        known.update(start, Some(vec![(Hash::new([1; 32]), Scope::All)]));
        known.update(start + INTERVAL, Some(Vec::new()));
        known.update(start + LIFETIME, None);
        assert_eq!(known.scopes.len(), 1);
        known.update(start + LIFETIME, Some(Vec::new()));
        assert!(known.scopes.is_empty());
    }
}
