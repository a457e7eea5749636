//! The nodes of a cluster that is made: `--node ID=HOST`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;

use quorate_config::cluster::SettingsFile;
use quorate_config::provision::{NodePlan, Plan};

use crate::error::CliError;

/// The default ports of a node: for clients, for nodes, HTTP.
const PORTS: [u16; 3] = [7400, 7401, 7402];

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct NodesArgs {
    /// Node definition: its ID (starting at 1), the host name or address at which clients and peers reach it, and its client,
    /// peer and HTTP ports [default: 7400:7401:7402]
    #[arg(long = "node", value_name = "ID=HOST[:CLIENT[:PEER[:HTTP]]]", required = true, value_parser = NodeSpec::parse)]
    nodes: Vec<NodeSpec>,

    /// Address that the nodes listen on; :: serves IPv6 and IPv4 [default: 0.0.0.0, or :: if HOST is an IPv6 address, or HOST if
    /// it is a loopback address]
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<IpAddr>,

    /// Data directory on each node; a relative path is resolved against the node directory
    #[arg(long, value_name = "DIR", default_value = "data")]
    data_dir: PathBuf,
}

impl NodesArgs {
    /// The plan of these nodes; an error if two of them, or two ports of one, would have the same address.
    pub(crate) fn plan(&self, name: String) -> Result<Plan, CliError> {
        let nodes: Vec<NodePlan> = self.nodes.iter().map(|node| node.plan(self.listen)).collect();
        refuse_collisions(&nodes)?;
        Ok(Plan {
            name,
            nodes,
            data_dir: self.data_dir.clone(),
            settings: SettingsFile::default(),
            open: false,
        })
    }
}

fn refuse_collisions(nodes: &[NodePlan]) -> Result<(), CliError> {
    let ports = |node: &NodePlan| {
        [("clients", node.client_port), ("nodes", node.peer_port), ("HTTP", node.http_port)]
    };
    let all: Vec<_> =
        nodes.iter().flat_map(|node| ports(node).map(|(what, port)| (node, what, port))).collect();
    for (place, (node, what, port)) in all.iter().enumerate() {
        let taken = all[..place].iter().find(|(other, _, taken)| taken == port && share_machine(node, other));
        if let Some((first, first_what, _)) = taken {
            let [one, other] = [(first, first_what), (node, what)]
                .map(|(node, what)| format!("node {} for {what}", node.id));
            let host = if node.host.contains(':') { format!("[{}]", node.host) } else { node.host.clone() };
            return Err(CliError::usage(
                format!("{one} and {other} would both have the address {host}:{port}"),
                "nodes on the same machine need three distinct ports each: --node ID=HOST:CLIENT:PEER:HTTP, such as \
                 1=127.0.0.1:7400:7401:7402 and 2=127.0.0.1:7410:7411:7412",
            ));
        }
    }
    Ok(())
}

/// Whether two nodes cannot both listen on one port. Loopback addresses are all on this machine, and apart from each other only
/// where each node listens on its own.
fn share_machine(one: &NodePlan, other: &NodePlan) -> bool {
    let is_local = |node: &NodePlan| {
        node.host.eq_ignore_ascii_case("localhost")
            || node.host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    };
    let overlap = one.listen == other.listen || one.listen.is_unspecified() || other.listen.is_unspecified();
    let is_one_node_twice = one.id == other.id && !std::ptr::eq(one, other);
    if is_one_node_twice {
        // Refused for its id, which says more.
        return false;
    }
    one.host.eq_ignore_ascii_case(&other.host) || (is_local(one) && is_local(other) && overlap)
}

/// A `--node`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodeSpec {
    id: u64,
    host: String,
    ports: [u16; 3],
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum NodeSpecError {
    #[error("expected ID=HOST, such as 1=ledger-1.example")]
    MissingId,
    #[error("{0:?} is not a node id: ids start at 1")]
    Id(String),
    #[error("the ] after the address is missing")]
    UnclosedBracket,
    #[error("expected : after ]")]
    MissingColon,
    #[error("{0:?} is not a valid host name or address")]
    Host(String),
    #[error("expected up to three ports, CLIENT:PEER:HTTP; IPv6 addresses are written as [::1]")]
    PortList,
    #[error("{0:?} is not a port")]
    Port(String),
}

impl NodeSpec {
    /// Reads `ID=HOST[:CLIENT[:PEER[:HTTP]]]`.
    pub(crate) fn parse(text: &str) -> Result<Self, NodeSpecError> {
        let (id, rest) = text.split_once('=').ok_or(NodeSpecError::MissingId)?;
        let id = id.parse().ok().filter(|id| *id > 0).ok_or_else(|| NodeSpecError::Id(id.to_owned()))?;
        let (host, ports) = match rest.strip_prefix('[') {
            Some(rest) => {
                let (host, ports) = rest.split_once(']').ok_or(NodeSpecError::UnclosedBracket)?;
                (
                    host,
                    ports
                        .strip_prefix(':')
                        .or(ports.is_empty().then_some(""))
                        .ok_or(NodeSpecError::MissingColon)?,
                )
            }
            None => rest.split_once(':').unwrap_or((rest, "")),
        };
        let is_bad_address = host.contains(':') && host.parse::<Ipv6Addr>().is_err();
        if is_bad_address || host.is_empty() || host.contains(['/', ' ', '@']) {
            return Err(NodeSpecError::Host(host.to_owned()));
        }
        let mut node = Self { id, host: host.to_owned(), ports: PORTS };
        let given: Vec<&str> = ports.split(':').filter(|port| !port.is_empty()).collect();
        if given.len() > PORTS.len() || ports.split(':').count() > given.len().max(1) {
            return Err(NodeSpecError::PortList);
        }
        for (slot, port) in node.ports.iter_mut().zip(given) {
            *slot = port
                .parse()
                .ok()
                .filter(|port| *port > 0)
                .ok_or_else(|| NodeSpecError::Port(port.to_owned()))?;
        }
        Ok(node)
    }

    /// A loopback address is used by several nodes of one machine, so each listens on its own.
    pub(crate) fn plan(&self, listen: Option<IpAddr>) -> NodePlan {
        let listen = listen.unwrap_or_else(|| match self.host.parse::<IpAddr>() {
            Ok(own) if own.is_loopback() => own,
            Ok(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
            _ => Ipv4Addr::UNSPECIFIED.into(),
        });
        let [client_port, peer_port, http_port] = self.ports;
        NodePlan { id: self.id, host: self.host.clone(), listen, client_port, peer_port, http_port }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(text: &str) -> (u64, String, [u16; 3]) {
        let spec = NodeSpec::parse(text).unwrap();
        (spec.id, spec.host, spec.ports)
    }

    #[test]
    fn ports_that_are_not_given_are_the_usual_ones() {
        assert_eq!(spec("1=ledger-1.example"), (1, "ledger-1.example".to_owned(), PORTS));
        assert_eq!(spec("2=10.0.0.2:8000"), (2, "10.0.0.2".to_owned(), [8000, 7401, 7402]));
        assert_eq!(spec("3=host:1:2:3"), (3, "host".to_owned(), [1, 2, 3]));
        assert_eq!(spec("4=[::1]"), (4, "::1".to_owned(), PORTS));
        assert_eq!(spec("5=[2001:db8::5]:8000:8001"), (5, "2001:db8::5".to_owned(), [8000, 8001, 7402]));
    }

    #[test]
    fn what_is_no_node_is_refused_with_the_reason() {
        for (wrong, word) in [
            ("ledger-1", "ID=HOST"),
            ("0=host", "start at 1"),
            ("one=host", "\"one\""),
            ("1=", "not a valid host"),
            ("1=https://host", "port"),
            ("1=host:0", "\"0\""),
            ("1=host:70000", "\"70000\""),
            ("1=host:1:2:3:4", "three ports"),
            ("1=2001:db8::5", "[::1]"),
            ("1=[::1", "]"),
            ("1=[2001:db8:::5]", "not a valid host"),
        ] {
            let error = NodeSpec::parse(wrong).unwrap_err().to_string();
            assert!(error.contains(word), "{wrong}: {error}");
        }
    }

    #[test]
    fn nodes_whose_addresses_collide_are_refused() {
        let refused = |nodes: &[&str], listen: Option<&str>| {
            let listen = listen.map(|address| address.parse().unwrap());
            let plans: Vec<_> =
                nodes.iter().map(|text| NodeSpec::parse(text).unwrap().plan(listen)).collect();
            refuse_collisions(&plans).err().map(|error| error.to_string())
        };
        let colliding: [(&[&str], Option<&str>, &str); 6] = [
            (&["1=127.0.0.1:31750", "2=127.0.0.1:31760"], None, "node 1 for nodes and node 2 for nodes"),
            (&["1=127.0.0.1:1:2:3", "2=127.0.0.1:4:5:1"], None, "node 1 for clients and node 2 for HTTP"),
            (
                &["1=a.example", "2=b.example", "3=A.example"],
                None,
                "node 1 for clients and node 3 for clients",
            ),
            (&["1=a.example:7402"], None, "node 1 for clients and node 1 for HTTP"),
            (&["1=127.0.0.1", "2=127.0.0.2"], Some("0.0.0.0"), "7400"),
            (&["1=localhost", "2=127.0.0.1"], None, "127.0.0.1:7400"),
        ];
        for (nodes, listen, words) in colliding {
            let error = refused(nodes, listen).unwrap_or_else(|| panic!("{nodes:?} is accepted"));
            assert!(error.contains(words), "{nodes:?}: {error}");
        }
        for nodes in [
            &["1=a.example", "2=b.example", "3=c.example"][..],
            &["1=127.0.0.1", "2=127.0.0.2", "3=127.0.0.3"],
            &["1=a.example", "2=a.example:7410:7411:7412"],
        ] {
            assert_eq!(refused(nodes, None), None, "{nodes:?}");
        }
    }

    #[test]
    fn nodes_of_one_machine_listen_on_their_own_loopback_address() {
        let listen = |text, listen| NodeSpec::parse(text).unwrap().plan(listen).listen.to_string();
        assert_eq!(listen("1=127.0.1.1", None), "127.0.1.1");
        assert_eq!(listen("1=[::1]", None), "::1");
        assert_eq!(listen("1=[2001:db8::5]", None), "::");
        assert_eq!(listen("1=10.0.0.1", None), "0.0.0.0");
        assert_eq!(listen("1=ledger-1.example", None), "0.0.0.0");
        assert_eq!(listen("1=127.0.1.1", Some("0.0.0.0".parse().unwrap())), "0.0.0.0");
    }
}
