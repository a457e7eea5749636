//! Runs all checks of a machine.

use std::path::Path;

use quorate_config::check::Finding;

use super::{disk, files, ports, system};
use crate::{
    agent::{AgentKey, PublicKey},
    clock::Clock,
    config::{NodeConfig, check::node_certificates, cluster::Cluster},
    lifecycle,
};

/// Examines the machine of the node with this configuration file. Also returns the configuration and the cluster, if
/// they can be read.
pub async fn examine(config: &Path, clock: &Clock) -> (Vec<Finding>, Option<(NodeConfig, Cluster)>) {
    let place = config.display().to_string();
    let loaded = match NodeConfig::load(config) {
        Ok(loaded) => loaded,
        Err(error) => {
            let next = "correct the file; deploy/quorate.toml explains every key";
            return (vec![Finding::fail("configuration", place, error, next)], None);
        }
    };
    let mut found = vec![Finding::ok("configuration", place, "it is valid")];
    let cluster = match Cluster::load(&loaded.node.cluster_file) {
        Ok(cluster) => cluster,
        Err(error) => {
            let next = "copy the cluster file from another node: all nodes have the same one";
            let place = loaded.node.cluster_file.display().to_string();
            found.push(Finding::fail("cluster file", place, error, next));
            return (found, None);
        }
    };
    found.push(keys(&loaded, &cluster));
    found.extend(signer(&loaded).await);
    found.extend(files::examine(&loaded, &cluster, clock));
    found.extend(node_certificates(&loaded, &cluster, clock.now()));
    found.extend(disk::examine(&loaded, clock));
    found.extend(system::examine(&loaded));
    found.extend(ports::examine(&loaded, &cluster).await);
    (found, Some((loaded, cluster)))
}

/// Checks that the node is in the cluster file, with the keys that it has.
fn keys(config: &NodeConfig, cluster: &Cluster) -> Finding {
    let place = config.node.cluster_file.display().to_string();
    match lifecycle::check_keys(config, cluster) {
        Ok(()) => {
            Finding::ok("keys", place, "this node is in the cluster file, and its keys are the right ones")
        }
        Err(error) => {
            let next = "put the right files in place; a key that others could read may be stolen";
            Finding::fail("keys", place, error, next)
        }
    }
}

/// Has the agent sign, if there is one. A public key that cannot be read is reported by [`keys`].
async fn signer(config: &NodeConfig) -> Option<Finding> {
    let socket = config.keys.cosigner_agent.as_ref()?;
    let mut key = AgentKey::new(socket, PublicKey::load(&config.keys.cosigner).ok()?);
    let place = socket.display().to_string();
    Some(match key.sign(AgentKey::TRIAL).await {
        Ok(_) => Finding::ok("signer", place, "it signs with this node's cosigner key"),
        Err(error) => {
            Finding::fail("signer", place, format!("it {}", error.problem), "docs/operations/keys.md")
        }
    })
}
