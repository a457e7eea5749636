//! Asks the nodes of a cluster to register a new node, and decides whose response to believe.
//!
//! Only the leader decides, but any node can claim to. A dishonest one could otherwise prevent its own replacement, with a refusal
//! or a false log secret. So every node is asked, and the response of the node that most of them take for the leader counts.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use futures::{StreamExt as _, stream::FuturesUnordered};
use quorate_core::position::NodeId;
use zeroize::Zeroizing;

use crate::{
    clock::Clock,
    peer::{Joined, Peers},
};

/// How long to keep asking the cluster.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);

/// The pause after all nodes were asked.
const PAUSE: Duration = Duration::from_millis(300);

/// The log secret, or the reason for a refusal.
type Decision = Result<Zeroizing<[u8; 32]>, String>;

/// Returns the leader's decision, or the last problem if there is none in time. `says` is called with each problem.
pub(super) async fn ask(
    peers: &Peers,
    addresses: BTreeMap<NodeId, String>,
    record: Bytes,
    clock: &Clock,
    says: impl Fn(&str),
) -> Result<Decision, String> {
    for (node, address) in &addresses {
        peers.learn_address(*node, address);
    }
    let mut last = "no node was asked".to_owned();
    let end = clock.monotonic().saturating_add(TIMEOUT);
    while clock.monotonic() < end {
        let mut calls = FuturesUnordered::new();
        for (node, address) in &addresses {
            let record = record.clone();
            calls.push(async move { (*node, address, peers.join(*node, record).await) });
        }
        let mut responses = Responses::default();
        while let Some((node, address, response)) = calls.next().await {
            last = match &response {
                Ok(Joined::NotLeader(_)) => format!("node {node} at {address} does not lead"),
                Ok(_) => format!("node {node} at {address} claims to lead, but the others do not confirm it"),
                Err(error) => format!("node {node} at {address}: {error}"),
            };
            responses.0.extend(response.map(|response| (node.get(), response)));
            if let Some(decision) = responses.decision(calls.len()) {
                return Ok(decision);
            }
        }
        says(&last);
        tokio::time::sleep(PAUSE).await;
    }
    Err(last)
}

/// The responses of one round, by node.
#[derive(Default)]
struct Responses(BTreeMap<u64, Joined>);

impl Responses {
    /// The decision of the node that a majority of the responses supports, whatever the `outstanding` ones say.
    fn decision(&self, outstanding: usize) -> Option<Decision> {
        // Nodes that refuse for the same reason support each other: followers check a record too.
        let support = |node: u64, response: &Joined| {
            let supports = |(other, theirs): &(&u64, &Joined)| match (theirs, response) {
                (Joined::NotLeader(leader), _) => *leader == node,
                (Joined::Refused(theirs), Joined::Refused(why)) => theirs == why,
                _ => **other == node,
            };
            self.0.iter().filter(supports).count()
        };
        self.0.iter().find_map(|(node, response)| {
            let decision = match response {
                Joined::Registered(secret) => Ok(secret.clone()),
                Joined::Refused(why) => Err(why.clone()),
                Joined::NotLeader(_) => return None,
            };
            (support(*node, response) * 2 > self.0.len() + outstanding).then_some(decision)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn registered(secret: u8) -> Joined {
        Joined::Registered(Zeroizing::new([secret; 32]))
    }

    fn refused(why: &str) -> Joined {
        Joined::Refused(why.to_owned())
    }

    /// The responses are those of nodes 1, 2 and so on.
    fn decide<const N: usize>(responses: [Joined; N], outstanding: usize) -> Option<Result<u8, String>> {
        let decision = Responses((1..).zip(responses).collect()).decision(outstanding)?;
        Some(decision.map(|secret| secret[0]))
    }

    #[test]
    fn one_node_cannot_speak_for_the_leader() {
        assert_eq!(decide([refused("no"), registered(2), Joined::NotLeader(2)], 0), Some(Ok(2)));
        assert_eq!(decide([registered(1), registered(2), Joined::NotLeader(2)], 0), Some(Ok(2)));
        assert_eq!(decide([registered(1), Joined::NotLeader(0), Joined::NotLeader(0)], 0), None);
        assert_eq!(decide([registered(1)], 2), None);
    }

    #[test]
    fn an_honest_cluster_decides_with_the_nodes_that_respond() {
        assert_eq!(decide([registered(1)], 0), Some(Ok(1)));
        assert_eq!(decide([registered(1), Joined::NotLeader(1)], 1), Some(Ok(1)));
        assert_eq!(decide([Joined::NotLeader(2), refused("used")], 1), Some(Err("used".to_owned())));
        assert_eq!(
            decide([refused("malformed"), refused("malformed")], 1),
            Some(Err("malformed".to_owned()))
        );
    }
}
