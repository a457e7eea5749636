//! The console of a node: a client of its cluster that shows no key.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use axum::http::HeaderMap;
use bytes::Bytes;
use prost::Message as _;
use quorate_client::{Client, Policy, Relay};
use quorate_cluster::node_client::{builder_of_node, log_key_of_node};
use quorate_config::NodeConfig;
use quorate_config::cluster::Cluster;
use quorate_config::console::Console;
use quorate_core::name::LedgerName;
use quorate_proto::v1;
use serde_json::json;

use super::guard::Guard;
use super::host::{Host, Refusal};
use super::server;
use crate::error::GatewayError;

/// How long a replica may take.
const TIMEOUT: Duration = Duration::from_secs(10);

const NO_KEYS: &str = "a node takes no keys, since it could use them at the others: sign in with `quorate console` on your machine";

struct Node {
    config: NodeConfig,
    cluster: Cluster,
    relay: Relay,
    /// The owner's, or that of the founders for `_system`.
    client: Client,
    policy: Policy,
    is_owners_policy: bool,
    is_public: fn(&str) -> bool,
}

/// Serves the console of a node until the runtime shuts down, and returns the address that it listens on.
///
/// `owners_policy` is the content of `console.policy`, if any is configured. `is_public` tells whether a caller without a key may
/// use a route such as `/console/relay/<call>`.
pub async fn serve_for_node(
    config: &NodeConfig,
    console: &Console,
    owners_policy: Option<Policy>,
    is_public: fn(&str) -> bool,
) -> Result<SocketAddr, GatewayError> {
    let cluster = Cluster::load(&config.node.cluster_file)?;
    let system = LedgerName::system();
    let log_key = log_key_of_node(config, &cluster, &system)?;
    let client =
        builder_of_node(config, &cluster, &system, &log_key)?.anonymous().timeout(TIMEOUT).build()?;
    let is_owners_policy = owners_policy.is_some();
    let policy = owners_policy.unwrap_or_else(|| Policy::clone(&client.policy()));
    let node = Node {
        config: config.clone(),
        cluster,
        relay: client.relay(),
        client,
        policy,
        is_owners_policy,
        is_public,
    };
    let guard = Guard { hosts: console.hosts.clone(), origins: console.allow_origins.clone() };
    server::spawn(console.listen, guard, node).await
}

impl Node {
    /// The ledgers that a caller without a key is told of, by the first replica that names any.
    async fn public_ledgers(&self) -> BTreeSet<LedgerName> {
        let mut names = BTreeSet::new();
        for replica in self.relay.replicas().await {
            let answer = self.relay.call(&replica.endpoint, "Status", Bytes::new()).await.ok();
            let status = answer.and_then(|bytes| v1::StatusResponse::decode(bytes.as_slice()).ok());
            let ledgers = status.into_iter().flat_map(|status| status.ledgers);
            names.extend(ledgers.filter_map(|ledger| LedgerName::new(&ledger.name).ok()));
            if !names.is_empty() {
                break;
            }
        }
        names.insert(LedgerName::system());
        names
    }
}

impl Host for Node {
    fn permit(&self, route: &str, _: &HeaderMap) -> Result<(), Refusal> {
        (self.is_public)(route).then_some(()).ok_or_else(|| Refusal::forbidden(NO_KEYS))
    }

    fn relay(&self) -> Relay {
        self.relay.clone()
    }

    async fn config(&self) -> Result<serde_json::Value, Refusal> {
        let mut policy = self.policy.clone();
        if !self.is_owners_policy {
            // The public may not read the registry in `_system`, where clients look these keys up.
            let names = self.public_ledgers().await;
            // The page would refuse to follow from the initial members to a weaker set.
            let current = self.client.policy();
            if current.threshold() < policy.threshold() {
                policy = Policy::clone(&current);
            }
            let keys = names.iter().map(|name| log_key_of_node(&self.config, &self.cluster, name));
            let keys = tokio::task::block_in_place(|| keys.collect::<Result<Vec<_>, _>>())
                .map_err(Refusal::internal)?;
            policy = policy.with_logs(&keys).map_err(Refusal::internal)?;
        }
        Ok(json!({"source": "node", "node": self.config.node.id, "policy": policy.to_string()}))
    }

    async fn sign_in(&self, _: &str) -> Result<(), Refusal> {
        Err(Refusal::forbidden(NO_KEYS))
    }
}
