//! `quorate doctor --config`: the node on this machine.

use std::path::Path;

use quorate_client::{Client, NodeId};
use quorate_cluster::diagnosis::{self, Diagnosis, Finding, OwnNode};
use quorate_cluster::node_client::{NodeClientError, client_of_node, log_key_of_node};
use quorate_config::{NodeConfig, cluster::Cluster};
use quorate_core::name::LedgerName;
use quorate_node::doctor;
use quorate_runtime::clock::Clock;

use crate::args::Global;

/// The machine of a node first, then its cluster.
pub(super) async fn examine(global: &Global, path: &Path, clock: &Clock) -> Diagnosis {
    let (mut findings, loaded) = doctor::examine(path, clock).await;
    let Some((config, members)) = loaded else { return Diagnosis { findings, roots_differ: false } };
    match client(global, &config, &members) {
        Ok(client) => {
            let (id, peers) = (NodeId::new(config.node.id), members.peers());
            let own = OwnNode { id, peers, limit: global.timeout };
            let cluster = diagnosis::examine(&client, "default", Some(own)).await;
            findings.extend(cluster.findings);
            Diagnosis { findings, roots_differ: cluster.roots_differ }
        }
        Err(error) => {
            let next = "fix what is reported above, then run this again";
            findings.push(Finding::fail("cluster", members.origin.as_str(), error, next));
            Diagnosis { findings, roots_differ: false }
        }
    }
}

/// A client that knows the log of `_system`, where it finds the nodes that took the founders' places.
fn client(global: &Global, config: &NodeConfig, members: &Cluster) -> Result<Client, NodeClientError> {
    let ledger = LedgerName::system();
    let log_key = log_key_of_node(config, members, &ledger)?;
    client_of_node(config, members, &ledger, &log_key, global.timeout)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_client::Status;
    use quorate_cluster::diagnosis::page_about;
    use quorate_node::health::{Ailment, DiskGuard};

    #[test]
    fn each_limitation_leads_to_its_page() {
        let page = |limitation: String| page_about(&Status { limitation, ..Status::default() });
        let clock = Ailment::Clock { ahead_us: 70_000_000 }.to_string();
        assert!(page(format!("it should not lead: {clock}")).ends_with("clock-wrong.md"), "{clock}");
        let slow = Ailment::Slow { delay: Duration::from_secs(2) }.to_string();
        assert!(page(format!("it should not lead: {slow}")).ends_with("slow-disk.md"), "{slow}");
        let full = DiskGuard::new(&["/".into()], u64::MAX).low().unwrap();
        assert!(page(full.clone()).ends_with("disk-full.md"), "{full}");
    }
}
