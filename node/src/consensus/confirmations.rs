//! Which nodes still followed this leader after a read had arrived.
//!
//! openraft asks that too, but cannot be relied on alone. It takes an answer for the answer to every request that ends at the same
//! entry, also to one that it made later to say what is committed. So after a pause of a leader's process, the answers that were
//! waiting for it would confirm a leadership that has ended. Here an answer counts for the one request that it answers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use tokio::sync::watch;

use super::membership::NodeId;

/// When a request was sent: in which term, and after the beginning of which round of reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sent {
    pub(crate) term: u64,
    pub(crate) round: u64,
}

/// The latest request of this node that each other one has taken for that of its leader. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Confirmations {
    round: Arc<AtomicU64>,
    latest: watch::Sender<BTreeMap<NodeId, Sent>>,
}

impl Confirmations {
    /// Begins a round of reads, for which only requests count that are sent from now on.
    pub(crate) fn begin_round(&self) -> u64 {
        self.round.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// For a request that is about to be sent.
    pub(crate) fn sending(&self, term: u64) -> Sent {
        Sent { term, round: self.round.load(Ordering::SeqCst) }
    }

    /// `node` has answered that request, and knew of no later term.
    pub(crate) fn confirm(&self, node: NodeId, request: Sent) {
        self.latest.send_if_modified(|latest| {
            let latest = latest.entry(node).or_default();
            request > std::mem::replace(latest, request.max(*latest))
        });
    }

    /// Returns when a majority of each set of voters has confirmed a request that was sent `since` then, in the same term.
    pub(crate) async fn by_majority(&self, own: NodeId, voters: &[BTreeSet<NodeId>], since: Sent) {
        let are_enough = |latest: &BTreeMap<NodeId, Sent>| {
            let counts = |sent: &Sent| sent.term == since.term && sent.round >= since.round;
            let follows = |node: &&NodeId| **node == own || latest.get(node).is_some_and(counts);
            voters.iter().all(|set| set.iter().filter(follows).count() > set.len() / 2)
        };
        // The sender is here, so the channel is not closed.
        self.latest.subscribe().wait_for(are_enough).await.ok();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn only_later_requests_of_the_same_term_count_and_each_set_needs_its_majority() {
        let confirmations = Confirmations::default();
        let before = confirmations.sending(7);
        let since = Sent { term: 7, round: confirmations.begin_round() };
        let after = confirmations.sending(7);
        let (three, joint) = ([[1, 2, 3].into()], [[1, 2, 3].into(), [3, 4, 5].into()]);
        let enough = || {
            [&three[..], &joint]
                .map(|voters| confirmations.by_majority(1, voters, since).now_or_never().is_some())
        };
        for (node, request) in
            [(2, before), (2, confirmations.sending(6)), (3, confirmations.sending(8)), (4, after)]
        {
            confirmations.confirm(node, request);
            assert_eq!(enough(), [false, false], "node {node}, {request:?}");
        }
        confirmations.confirm(2, after);
        confirmations.confirm(2, before);
        assert_eq!(enough(), [true, false]);
        confirmations.confirm(5, after);
        assert_eq!(enough(), [true, true]);
    }
}
