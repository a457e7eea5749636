//! Ports for the nodes of a development cluster.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};

use crate::error::DevError;

/// Distance between the ports of one node and those of the next.
const STEP: u16 = 10;

/// Free ports are chosen below the range that operating systems use for outgoing connections, so that they are still free
/// next time.
const RANGE: std::ops::Range<u16> = 10_000..30_000;

const ATTEMPTS: usize = 200;

/// The ports of a node: for clients, for nodes, HTTP.
pub(crate) type NodePorts = [u16; 3];

/// Keeps other clusters of `quorate dev` from choosing the ports of this one, also while no node listens on them: before it has
/// started, or after it was killed.
///
/// A claim is the UDP port of the same number. That leaves the TCP port to the node, holds for all users, and ends with the process.
#[derive(Debug, Default)]
pub(crate) struct Claims(Vec<UdpSocket>);

impl Claims {
    /// Ports for `nodes` nodes: from `base` on, or free ones if it is 0.
    pub(crate) fn choose(&mut self, base: u16, nodes: u16) -> Result<Vec<NodePorts>, DevError> {
        if base != 0 {
            return block(base, nodes).ok_or_else(|| {
                DevError::invalid(
                    format!("--base-port {base}: there are not enough ports above it"),
                    "choose a lower port",
                )
            });
        }
        for _ in 0..ATTEMPTS {
            let ports = block(random_base(nodes)?, nodes);
            if let Some(ports) = ports.filter(|ports| self.take_if_free(ports.as_flattened())) {
                return Ok(ports);
            }
        }
        Err(DevError::invalid("no free ports were found on 127.0.0.1", "choose ports with --base-port"))
    }

    /// Claims ports that a node has in any case. Whether it can listen on them is for the node to say.
    pub(crate) fn keep(&mut self, ports: NodePorts) {
        self.0.extend(ports.into_iter().filter_map(claim));
    }

    /// Claims all of these ports, or none.
    fn take_if_free(&mut self, ports: &[u16]) -> bool {
        // The claim comes first: to try a TCP port is to keep its node from it for a moment.
        let take = |&port| claim(port).filter(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok());
        let Some(taken) = ports.iter().map(take).collect::<Option<Vec<_>>>() else { return false };
        self.0.extend(taken);
        true
    }
}

fn claim(port: u16) -> Option<UdpSocket> {
    UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok()
}

fn block(base: u16, nodes: u16) -> Option<Vec<NodePorts>> {
    let node = |n: u16| {
        let first = base.checked_add(n.checked_mul(STEP)?)?;
        Some([first, first.checked_add(1)?, first.checked_add(2)?])
    };
    (0..nodes).map(node).collect()
}

/// A random multiple of [`STEP`] with room for `nodes` in [`RANGE`]. Not the first free one: that may be of a cluster that is stopped.
fn random_base(nodes: u16) -> Result<u16, DevError> {
    let mut random = [0; 2];
    getrandom::fill(&mut random).map_err(DevError::failed)?;
    let places = (RANGE.end - RANGE.start) / STEP - nodes;
    Ok(RANGE.start + u16::from_le_bytes(random) % places * STEP)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_free_distinct_and_below_those_of_outgoing_connections() {
        let mut claims = Claims::default();
        let ports = claims.choose(0, 9).unwrap().concat();
        assert_eq!(ports.len(), 27);
        let is_free = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
        assert!(ports.iter().all(|port| RANGE.contains(port) && is_free(*port)));
        assert_eq!(std::collections::BTreeSet::from_iter(&ports).len(), 27);
        for _ in 0..10_000 {
            let ports = block(random_base(9).unwrap(), 9).unwrap().concat();
            assert!(ports.iter().all(|port| RANGE.contains(port)), "{ports:?}");
        }
    }

    #[test]
    fn ports_that_were_chosen_are_taken_before_anybody_listens_on_them() {
        let mut first = Claims::default();
        for port in first.choose(0, 3).unwrap().concat() {
            assert!(!Claims::default().take_if_free(&[port]), "{port}");
        }
    }

    #[test]
    fn a_port_of_another_program_is_not_taken() {
        let other = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        assert!(!Claims::default().take_if_free(&[other.local_addr().unwrap().port()]));
    }

    #[test]
    fn a_base_port_is_kept_to_and_must_leave_room() {
        assert_eq!(Claims::default().choose(7400, 2).unwrap(), [[7400, 7401, 7402], [7410, 7411, 7412]]);
        let error = Claims::default().choose(65_530, 3).unwrap_err().to_string();
        assert!(error.contains("--base-port 65530"), "{error}");
    }
}
