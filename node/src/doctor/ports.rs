//! Checks the ports: in use by this node while it runs, free otherwise, and those that the cluster file names.

use std::{net::SocketAddr, time::Duration};

use quorate_config::check::Finding;
use quorate_core::position::NodeId;
use quorate_net::{http::probe, reachable};
use tokio::net::TcpStream;

use crate::config::{NodeConfig, cluster::Cluster};

/// How long a port may take to answer.
const ANSWERS_IN: Duration = Duration::from_secs(2);

pub(super) async fn examine(config: &NodeConfig, cluster: &Cluster) -> Vec<Finding> {
    let listen = &config.listen;
    let mut found = Vec::new();
    let running = is_running(listen.http).await;
    let state = if running { "this node is running" } else { "this node is not running" };
    found.push(Finding::ok("process", listen.http.to_string(), state));
    for (name, address) in
        [("client port", listen.client), ("peer port", listen.peer), ("HTTP port", listen.http)]
    {
        found.push(if running { answers(name, reachable(address)).await } else { is_free(name, address) });
    }
    if let Some(member) = cluster.members.get(&NodeId::new(config.node.id)) {
        for (name, told, address) in
            [("client address", &member.client, listen.client), ("peer address", &member.peer, listen.peer)]
        {
            found.push(same_port(name, told, address));
        }
    }
    found
}

/// Whether a node answers `/livez` there.
async fn is_running(http: SocketAddr) -> bool {
    probe(&reachable(http).to_string(), "/livez", ANSWERS_IN)
        .await
        .is_ok_and(|response| response.status == 200)
}

async fn answers(name: &'static str, address: SocketAddr) -> Finding {
    match tokio::time::timeout(ANSWERS_IN, TcpStream::connect(address)).await {
        Ok(Ok(_)) => Finding::ok(name, address.to_string(), "it accepts connections"),
        Ok(Err(error)) => {
            let next = "check the log of this node, and the firewall of this machine";
            Finding::fail(name, address.to_string(), format!("it accepts no connections: {error}"), next)
        }
        Err(_) => {
            Finding::fail(name, address.to_string(), "it does not respond", "check the log of this node")
        }
    }
}

fn is_free(name: &'static str, address: SocketAddr) -> Finding {
    match quorate_net::bind(address) {
        Ok(_) => Finding::ok(name, address.to_string(), "it is free"),
        Err(error) => {
            let next = format!("`ss -ltnp 'sport = :{}'` shows which process uses it", address.port());
            Finding::fail(name, address.to_string(), error, next)
        }
    }
}

/// Others dial the port in the cluster file. Another one is right only if something forwards to it.
fn same_port(name: &'static str, told: &str, listens: SocketAddr) -> Finding {
    let port = told.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    if port == Some(listens.port()) {
        return Finding::ok(name, told, format!("this node listens on port {}", listens.port()));
    }
    let found = format!("others dial {told}, and this node listens on port {}", listens.port());
    let next = "correct [listen], unless something forwards one port to the other";
    Finding::warn(name, told, found, next)
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use quorate_config::check::Verdict;

    #[tokio::test]
    async fn a_port_that_is_taken_and_one_that_differs_are_found() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = taken.local_addr().unwrap();
        assert_eq!(is_free("client port", address).verdict, Verdict::Fail);
        assert_eq!(answers("client port", address).await.verdict, Verdict::Ok);
        assert!(!is_running(address).await, "what listens there is not a node");
        drop(taken);
        assert_eq!(is_free("client port", address).verdict, Verdict::Ok);
        assert_eq!(answers("client port", address).await.verdict, Verdict::Fail);
        let at = SocketAddr::from(([0, 0, 0, 0], 7400));
        assert_eq!(same_port("client address", "host:7400", at).verdict, Verdict::Ok);
        assert_eq!(same_port("client address", "[::1]:7410", at).verdict, Verdict::Warn);
    }
}
