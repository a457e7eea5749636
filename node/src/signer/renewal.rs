//! Signing the newest checkpoint of a ledger again, so that its cosignatures say a later time.
//!
//! Nothing but the time changes: size and root are those signed before (docs/security.md, rule 5). Clients judge by these times
//! how old an answer is and which values have expired, so a ledger in which nobody writes needs it now and then. Only
//! the newest checkpoint can be signed again, because a node never signs a smaller size later.
//!
//! Cosignatures carry whole seconds, so a node signs again at most once a second, however many callers wait.

use std::{sync::Arc, time::Duration};

use futures::{Stream, stream::FuturesUnordered};
use quorate_core::{
    name::LedgerName,
    policy::MAX_CLOCK_SKEW_S,
    position::{Micros, NodeId, TreeSize},
};
use quorate_proto::peer::v1 as pb;
use tokio::sync::watch;

use super::{
    certification::Requirement,
    signer::{OwnKey, Signer, to_wire},
    signing_guard::CheckpointToSign,
};
use crate::sync::lock;

/// Age from which a checkpoint is signed again when somebody asks, seconds (docs/security.md, rule 5).
const STALE_S: u64 = 10;

/// How long a round of renewals waits for the other members, and the shortest time between two rounds for a ledger.
const ROUND_TIMEOUT: Duration = Duration::from_millis(500);
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// A signature that is at most this many seconds old shows that its node can sign.
const ACTIVE_S: u64 = 2;

/// Pause before a member is asked again whose signature is still old: its clock may be a little behind.
const PAUSE: Duration = Duration::from_millis(50);

/// How often outside witnesses are asked while somebody waits for them.
const ASK_WITNESSES_EVERY: Duration = Duration::from_millis(250);

impl Signer {
    /// Has the head of a ledger signed again, here and at the other members, where signatures are over 10 s old. Returns as
    /// soon as the required ones are recent, or when the attempt has ended.
    pub async fn refresh(&self, ledger: &LedgerName, required: &Requirement) {
        let since = self.0.context.clock.agreed().as_secs().saturating_sub(STALE_S);
        let head = lock(&self.0.cosignatures).head_size(ledger);
        tokio::select! {
            biased;
            _ = self.settled(ledger, head, required, since) => {}
            _ = async { self.join_round(ledger, since).changed().await } => {}
        }
    }

    /// Returns a channel that closes when the current round of renewals ends, and starts a round if one is due. The round is a
    /// task of its own, because other callers still depend on it when the first one has left.
    fn join_round(&self, ledger: &LedgerName, since: u64) -> watch::Receiver<()> {
        let now = self.0.context.clock.monotonic();
        let mut rounds = lock(&self.0.rounds);
        if let Some((started, round)) = rounds.get(ledger)
            && now.saturating_sub(*started) < ROUND_INTERVAL
        {
            return round.clone();
        }
        let (running, round) = watch::channel(());
        rounds.insert(ledger.clone(), (now, round.clone()));
        let signer = self.clone();
        let ledger = ledger.clone();
        tokio::spawn(async move {
            signer.0.witnesses.request(&ledger, TreeSize::ZERO, 0);
            let renewals = signer.members().into_iter().map(|node| signer.renew(&ledger, node, since));
            tokio::time::timeout(ROUND_TIMEOUT, futures::future::join_all(renewals)).await.ok();
            drop(running);
        });
        round
    }

    /// Waits until the head of a ledger, which has this size, carries the required cosignatures from the second `since`
    /// or later, and has it signed again for that. Gives up after `timeout`.
    ///
    /// Returns false if the ledger has grown instead: then only a newer checkpoint can carry them.
    pub async fn wait_for_newer_cosignatures(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        required: &Requirement,
        since: u64,
        timeout: Duration,
    ) -> bool {
        tokio::select! {
            biased;
            is_head = self.settled(ledger, size, required, since) => is_head,
            () = self.keep_renewing(ledger, required, since) => true,
            () = tokio::time::sleep(timeout) => true,
        }
    }

    /// Waits until [`Self::is_cosigned_since`] has a result.
    async fn settled(&self, ledger: &LedgerName, size: TreeSize, required: &Requirement, since: u64) -> bool {
        let mut changes = self.0.changes.subscribe();
        loop {
            changes.mark_unchanged();
            if let Some(is_head) = self.is_cosigned_since(ledger, size, required, since) {
                return is_head;
            }
            if changes.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Whether a size carries the required cosignatures from `since` or later; `Some(false)` if it no longer can.
    fn is_cosigned_since(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        required: &Requirement,
        since: u64,
    ) -> Option<bool> {
        let recent = since..=self.0.context.clock.agreed().as_secs().saturating_add(MAX_CLOCK_SKEW_S);
        let mut cosignatures = lock(&self.0.cosignatures);
        let is_head = cosignatures.head_size(ledger) <= size;
        let cosigned =
            cosignatures.checkpoint(ledger, size).map(|checkpoint| checkpoint.signed_within(&recent));
        match cosigned.is_some_and(|checkpoint| checkpoint.times_meeting(required).is_some()) {
            true => Some(true),
            false => (!is_head).then_some(false),
        }
    }

    /// Has signatures from before `since` renewed. One caller does so for all who wait for a ledger. Never returns: more
    /// may be required than the members can sign.
    async fn keep_renewing(&self, ledger: &LedgerName, required: &Requirement, since: u64) {
        let turn = Arc::clone(lock(&self.0.renewing).entry(ledger.clone()).or_default());
        let _turn = turn.lock().await;
        // A second is signed only once it has begun.
        let begins = Micros::from_secs(since).and_then(|begins| begins.since(self.0.context.clock.agreed()));
        tokio::time::sleep(Duration::from_micros(begins.unwrap_or_default())).await;
        let members = self.members().into_iter().map(|node| async move {
            while self.renew(ledger, node, since).await {
                tokio::time::sleep(PAUSE).await;
            }
        });
        let witnesses = self.keep_asking_witnesses(ledger, required, since);
        futures::future::join(futures::future::join_all(members), witnesses).await;
    }

    async fn keep_asking_witnesses(&self, ledger: &LedgerName, required: &Requirement, since: u64) {
        loop {
            if required.names_witnesses() {
                self.0.witnesses.request(ledger, TreeSize::ZERO, since);
            }
            tokio::time::sleep(ASK_WITNESSES_EVERY).await;
        }
    }

    /// Yields each member as soon as it has shown that it can sign. Members without a recent signature are asked to sign
    /// the head of `_system` again.
    pub(crate) fn active_cosigners(&self) -> impl Stream<Item = NodeId> + '_ {
        self.members().into_iter().map(|node| self.wait_until_active(node)).collect::<FuturesUnordered<_>>()
    }

    async fn wait_until_active(&self, node: NodeId) -> NodeId {
        let system = LedgerName::system();
        let last_time = || {
            let signed = lock(&self.0.cosignatures).signed_by(node, &system, TreeSize::ZERO, usize::MAX);
            signed.last().map_or(0, |(_, signed)| signed.time)
        };
        // Any newer signature counts too, so that the node's clock does not have to agree with this one.
        let recent = self.0.context.clock.agreed().as_secs().saturating_sub(ACTIVE_S);
        let since = recent.min(last_time().saturating_add(1));
        while last_time() < since {
            self.renew(&system, node, since).await;
            tokio::time::sleep(PAUSE).await;
        }
        node
    }

    fn members(&self) -> Vec<NodeId> {
        lock(&self.0.cosignatures).newest_set().nodes().collect()
    }

    /// Has a member sign the head of a ledger again, if its signature is from before `since`. False if it is not.
    async fn renew(&self, ledger: &LedgerName, node: NodeId, since: u64) -> bool {
        let head = {
            let mut cosignatures = lock(&self.0.cosignatures);
            let head = cosignatures.head_size(ledger);
            let signed = cosignatures.checkpoint(ledger, head).and_then(|head| head.by_nodes.get(&node));
            if signed.is_some_and(|signed| signed.time >= since) {
                return false;
            }
            head
        };
        if node == self.0.context.id {
            self.sign_again(ledger, since).await;
        } else {
            self.ask(node, ledger.clone(), head, true).await;
        }
        true
    }

    /// Signs the head of a ledger again if this node signed it before `since`. One that it has not signed yet is signed
    /// in its turn, and is not deferred.
    async fn sign_again(&self, ledger: &LedgerName, since: u64) {
        let head = lock(&self.0.cosignatures).head_size(ledger);
        self.demand(|deferral| deferral.demand_for_peer(ledger, head));
        let again = {
            let mut cosignatures = lock(&self.0.cosignatures);
            let size = cosignatures.head_size(ledger);
            cosignatures.checkpoint(ledger, size).and_then(|head| {
                let own = head.by_nodes.get(&self.0.context.id)?;
                let root = head.root.filter(|root| own.root == *root && own.time < since)?;
                Some(CheckpointToSign {
                    ledger: ledger.clone(),
                    size,
                    root,
                    refresh: true,
                    begins_epoch: false,
                })
            })
        };
        if let Some(again) = again {
            let size = again.size;
            self.sign(&[again]).await;
            if let OwnKey::External(key) = &self.0.key
                && self.0.context.health.signer_problem().is_none()
            {
                key.wait_for(ledger, size).await;
            }
        }
    }

    /// This node's own cosignatures of a ledger from a size on, for a member that asks. With `refresh`, the newest
    /// checkpoint is signed again first, unless that happened within this second. Of those that are no longer in memory,
    /// it gets the one of `from`. If that was deferred, it is signed and sent shortly afterwards.
    pub async fn own_cosignatures(
        &self,
        ledger: &LedgerName,
        from: TreeSize,
        limit: usize,
        refresh: bool,
    ) -> Vec<pb::Cosignature> {
        self.demand(|deferral| deferral.demand_for_peer(ledger, from));
        if refresh {
            self.sign_again(ledger, self.now_s()).await;
        }
        let own = lock(&self.0.cosignatures).signed_by(self.0.context.id, ledger, from, limit);
        let stored = match own.first() {
            Some((first, _)) if *first == from => None,
            _ => self.own_old_cosignature(ledger, from),
        };
        stored
            .map(|signed| (from, signed))
            .into_iter()
            .chain(own)
            .take(limit)
            .map(|(size, signed)| to_wire(ledger, size, &signed))
            .collect()
    }
}
