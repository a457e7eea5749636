//! The console of a node: a client of its cluster that shows no key.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use hyper::HeaderMap;
use prost::Message as _;
use quorate_client::{Policy, Relay};
use quorate_core::name::LedgerName;
use quorate_node::api::is_for_everybody;
use quorate_node::config::NodeConfig;
use quorate_node::config::cluster::Cluster;
use quorate_proto::v1;
use serde_json::json;

use super::guard::Guard;
use super::host::{Host, Refusal, Route};
use super::{page, server};
use crate::error::CliError;
use crate::policy_files;
use crate::session::{builder_of_node, log_key_of_node};

/// How long a replica may take.
const TIMEOUT: Duration = Duration::from_secs(10);

const NO_KEYS: &str = "a node takes no keys, since it could use them at the others: sign in with `quorate console` on your machine";

struct Node {
    config: NodeConfig,
    cluster: Cluster,
    relay: Relay,
    /// The owner's, or that of the founders for `_system`.
    policy: Policy,
    is_owners_policy: bool,
}

/// Opens the console port, if the configuration has one.
pub(crate) async fn serve_for_node(config: &NodeConfig) -> Result<(), CliError> {
    let Some(console) = &config.console else { return Ok(()) };
    if let Err(error) = page::require_built() {
        // The cluster needs this node more than its page.
        tracing::error!(%error, "[console] is not served");
        return Ok(());
    }
    let cluster = Cluster::load(&config.node.cluster_file).map_err(CliError::other)?;
    let system = LedgerName::system();
    let log_key = log_key_of_node(config, &cluster, &system)?;
    let client =
        builder_of_node(config, &cluster, &system, &log_key)?.anonymous().timeout(TIMEOUT).build()?;
    let is_owners_policy = !console.policy.is_empty();
    let policy =
        if is_owners_policy { policy_files::load(&console.policy)? } else { Policy::clone(&client.policy()) };
    let node = Node { config: config.clone(), cluster, relay: client.relay(), policy, is_owners_policy };
    let guard = Guard { hosts: console.hosts.clone(), origins: console.allow_origins.clone() };
    let address = server::spawn(console.listen, guard, node).await?;
    tracing::info!("the console is at http://{address}/console/");
    Ok(())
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
    fn permit(&self, route: &Route<'_>, _: &HeaderMap) -> Result<(), Refusal> {
        is_for_everybody(route.form()).then_some(()).ok_or_else(|| Refusal::forbidden(NO_KEYS))
    }

    fn relay(&self) -> Relay {
        self.relay.clone()
    }

    async fn config(&self) -> Result<serde_json::Value, Refusal> {
        let mut policy = self.policy.clone();
        if !self.is_owners_policy {
            // The public may not read the registry in `_system`, where clients look these keys up.
            let names = self.public_ledgers().await;
            let keys = names.iter().map(|name| log_key_of_node(&self.config, &self.cluster, name));
            let keys = tokio::task::block_in_place(|| keys.collect::<Result<Vec<_>, _>>())?;
            policy = policy_files::with_logs(&keys.iter().collect::<Vec<_>>(), &policy)
                .map_err(CliError::other)?;
        }
        Ok(json!({"source": "node", "node": self.config.node.id, "policy": policy.to_string()}))
    }

    async fn sign_in(&self, _: &str) -> Result<(), Refusal> {
        Err(Refusal::forbidden(NO_KEYS))
    }
}
