//! Requests the cosignatures that did not arrive, because a connection broke or this node was down.
//!
//! A request covers one ledger, and a member that is down is missing from every ledger that was written since. A member that fails to
//! respond is therefore *absent*: it is left out of the regular rounds and gets a single request at a time, until it responds again.
//! A call that waits for a checkpoint does not depend on this (`old_cosignatures`).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::future::join_all;
use quorate_core::{
    name::LedgerName,
    position::{NodeId, TreeSize},
};
use tokio::task::JoinHandle;

use super::{cosignatures::Lag, signer::Signer};
use crate::sync::lock;

/// The pause between two rounds of requests.
pub(super) const ASK_EVERY: Duration = Duration::from_millis(250);

impl Signer {
    /// Asks the members for the cosignatures that have been missing for a while.
    pub(super) async fn ask_for_missing(self) {
        let mut before: BTreeMap<LedgerName, (TreeSize, u32)> = BTreeMap::new();
        let mut absent: BTreeMap<NodeId, JoinHandle<()>> = BTreeMap::new();
        loop {
            tokio::time::sleep(ASK_EVERY).await;
            if !self.0.context.health.is_good() {
                return;
            }
            absent.retain(|_, probing| !probing.is_finished());
            let mut lagging = self.lagging(|node| node != self.0.context.id && !absent.contains_key(&node));
            let patience = self.rounds_before_asking();
            let mut now = BTreeMap::new();
            lagging.retain(|(ledger, from, _)| {
                let same = before.get(ledger).filter(|(size, _)| size == from);
                let rounds = same.map_or(0, |(_, rounds)| rounds.saturating_add(1));
                now.insert(ledger.clone(), (*from, rounds));
                // A signature that was not missing in the previous round is probably on its way.
                rounds > 0 && rounds.is_multiple_of(patience)
            });
            before = now;
            for node in self.ask_all(&lagging).await {
                absent.insert(node, tokio::spawn(self.clone().probe(node)));
            }
        }
    }

    /// Waits for an absent member to respond, and then immediately asks it for all that is missing. Runs as its own task, so that
    /// requests that time out do not delay those to the other members.
    async fn probe(self, node: NodeId) {
        let system = LedgerName::system();
        while self.0.context.health.is_good() && lock(&self.0.cosignatures).newest_set().contains(node) {
            tokio::time::sleep(ASK_EVERY * self.rounds_before_asking()).await;
            let head = lock(&self.0.cosignatures).head_size(&system);
            if self.ask(node, system.clone(), head, false).await
                && self.ask_all(&self.lagging(|missing| missing == node)).await.is_empty()
            {
                return;
            }
        }
    }

    /// What the selected nodes have not signed, except where signatures are only deferred.
    fn lagging(&self, is_asked: impl Fn(NodeId) -> bool) -> Vec<Lag> {
        let mut lagging = lock(&self.0.cosignatures).lagging(is_asked);
        lagging.retain(|(ledger, certified, _)| !lock(&self.0.deferral).is_resting(ledger, *certified));
        lagging
    }

    /// Returns the nodes that failed to respond to a request.
    async fn ask_all(&self, lagging: &[Lag]) -> BTreeSet<NodeId> {
        let mut requests = Vec::new();
        for (ledger, from, missing) in lagging {
            for &node in missing {
                requests.push(async move {
                    (!self.ask(node, ledger.clone(), *from, false).await).then_some(node)
                });
            }
        }
        join_all(requests).await.into_iter().flatten().collect()
    }
}
