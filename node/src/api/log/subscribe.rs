//! Subscriptions: the log as it grows, on a stream that ends only with its reader, its connection or this
//! node.
//!
//! Contract: the first message proves the right edge of the tree at `from`. Every later message carries the
//! next leaves and the path that proves them under a certified checkpoint, so a reader needs no other call
//! and never has to accept anything uncertified. At the end of the log the stream waits for the next
//! certified checkpoint without polling. While idle it sends a heartbeat every few seconds: the newest
//! checkpoint, signed again if its signatures are old.
//!
//! Nothing is read ahead of the reader: a message is made from the current view when the connection has room
//! for it. A slow reader costs one message of memory here, and keeps no old data alive in the store.

use std::{sync::Arc, time::Duration};

use futures::stream::{self, BoxStream, StreamExt};
use quorate_core::position::TreeSize;
use quorate_proto::{convert, v1};
use tonic::Status;

use super::{proofs::consistency_between, transactions::chunk};
use crate::{
    api::{
        auth::caller::Caller,
        errors::{Problem, Reason},
        interface::{Api, Deadline, blocking, check_size, find},
        limits::shares::Share,
        validation::{self, CheckpointOptions, Subscription},
    },
    store::state::LedgerView,
};

/// An idle stream sends a heartbeat after this time.
const SIGN_OF_LIFE: Duration = Duration::from_secs(5);

/// How long to wait for a checkpoint that others certified first to be applied here, before looking again.
const LOOK_AGAIN: Duration = Duration::from_millis(5);

/// A stream of the log as it grows.
pub(crate) type Feed = BoxStream<'static, Result<v1::SubscribeResponse, Status>>;

/// What one reader has been sent.
struct Reader {
    api: Api,
    asked: Subscription,
    /// Size of the tree up to the last leaf sent.
    sent: TreeSize,
    /// Size of the checkpoint sent last; before the first one, of the checkpoint that the reader trusts.
    believed: TreeSize,
    /// Whether the first message was sent.
    begun: bool,
    /// Held for as long as the stream lives.
    _share: Share,
}

impl Api {
    /// The log from an index on, without end.
    pub(in crate::api) async fn answer_subscribe(
        &self,
        request: v1::SubscribeRequest,
        caller: &Caller,
    ) -> Result<Feed, Problem> {
        let asked = validation::subscription(&request)?;
        self.check_cosigners(&asked.wanted.need, "min_cosigners")?;
        let (from, trusted) = (TreeSize::new(asked.from.get()), asked.wanted.trusted);
        // A reader that comes from another replica may be ahead of this one, so wait for what is committed.
        let ledger = self
            .find(&asked.ledger, |ledger| {
                if from > ledger.size() {
                    let problem = format_args!(
                        "log index {from} is beyond the end: the ledger has size {}",
                        ledger.size()
                    );
                    return Err(Reason::IndexBeyondEnd.of("from", problem));
                }
                check_size(ledger, trusted, "trusted_size")
            })
            .await?;
        let share = self.stream_share(caller)?;
        self.backend().certify_deferred(&ledger, ledger.size()).await;
        let reader =
            Reader { api: self.clone(), asked, sent: from, believed: trusted, begun: false, _share: share };
        let messages = stream::try_unfold(reader, |mut reader| async move {
            match reader.next().await {
                Ok(message) => Ok(Some((message, reader))),
                Err(problem) => Err(reader.api.refusal(problem)),
            }
        });
        Ok(messages.boxed())
    }
}

impl Reader {
    /// The next message, once there is something to send.
    async fn next(&mut self) -> Result<v1::SubscribeResponse, Problem> {
        let mut quiet = std::pin::pin!(tokio::time::sleep(SIGN_OF_LIFE));
        loop {
            let ledger = self.view()?;
            let known = self.api.backend().newest_meeting(&self.asked.ledger, self.asked.wanted.need);
            let certified = known.min(ledger.size());
            // A replica that is behind the reader has nothing to send yet.
            let can_speak = certified > TreeSize::ZERO && certified >= self.sent;
            if can_speak && (!self.begun || certified > self.sent || quiet.is_elapsed()) {
                return self.message(&ledger, certified).await;
            }
            if quiet.is_elapsed() {
                quiet.set(tokio::time::sleep(SIGN_OF_LIFE));
            }
            let mut stopping = self.api.0.stopping.subscribe();
            tokio::select! {
                () = &mut quiet => {}
                () = tokio::time::sleep(LOOK_AGAIN), if known > certified => {}
                () = self.beyond(&ledger, certified), if known <= certified => {}
                // The sender belongs to the interface, so it outlives this stream.
                _ = stopping.wait_for(|stopping| *stopping) => {}
            }
        }
    }

    /// Returns when a larger size may have the required cosignatures.
    async fn beyond(&self, ledger: &Arc<LedgerView>, certified: TreeSize) {
        let (backend, need) = (self.api.backend(), self.asked.wanted.need);
        if need.names_witnesses() && ledger.size() > certified {
            // The reason does not matter here: the caller looks again, but not at once.
            if backend.reach(Arc::clone(ledger), ledger.size(), need, SIGN_OF_LIFE).await.is_err() {
                tokio::time::sleep(SIGN_OF_LIFE).await;
            }
        } else {
            backend.certified_beyond(&self.asked.ledger, certified).await;
        }
    }

    /// The ledger as it is now, while this node serves.
    fn view(&self) -> Result<Arc<LedgerView>, Problem> {
        if let Some(fault) = self.api.parts().node.health.fault() {
            return Err(Reason::NodeStopped.refuse(format!("this node has stopped serving: {fault}")).into());
        }
        if *self.api.0.stopping.borrow() {
            return Err(Reason::NodeStopped.refuse("this node is stopping: continue on another one").into());
        }
        Ok(find(&self.api.view(), &self.asked.ledger)?)
    }

    async fn message(
        &mut self,
        ledger: &Arc<LedgerView>,
        certified: TreeSize,
    ) -> Result<v1::SubscribeResponse, Problem> {
        let mut message = v1::SubscribeResponse::default();
        let mut sent = self.sent;
        if !self.begun {
            let edge = ledger.frontier_at(sent)?;
            message.edge = convert::path_to_wire(edge.as_ref().map_or(&[], |edge| edge.peaks()));
        } else if certified > sent {
            let (view, from, contents) = (Arc::clone(ledger), sent.next_index(), self.asked.contents.clone());
            let mut chunk = blocking(move || chunk(&view, from, certified, &contents)).await?;
            if self.asked.decoded {
                chunk.entries.iter_mut().for_each(convert::decode_entry);
            }
            (message.entries, sent) = (chunk.entries, TreeSize::new(chunk.next.get()));
        }
        if !self.begun || certified != self.believed || message.entries.is_empty() {
            let wanted = CheckpointOptions { trusted: self.believed, ..self.asked.wanted };
            let parts = self.api.parts();
            let time = Duration::from_millis(parts.node.limits.call_timeout_ms);
            let deadline = Deadline::after(&parts.node.clock, time);
            let checkpoint = self.api.checkpoint_proof(ledger, certified, wanted, &deadline).await?;
            message.checkpoint = Some(checkpoint.into());
        }
        if sent > TreeSize::ZERO && sent < certified {
            message.path = convert::path_to_wire(&consistency_between(ledger, sent, certified)?);
        }
        (self.sent, self.believed, self.begun) = (sent, certified, true);
        Ok(message)
    }
}
