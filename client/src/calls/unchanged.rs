//! Finds out with a few calls which of many ledgers have not changed.
//!
//! No proof shows that a checkpoint is the newest. A read takes one node's word for that, because the node could replay the checkpoint
//! that the caller already has. This takes the word of a majority of the known nodes instead, and needs no new signatures.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_core::checkpoint::Checkpoint;
use quorate_core::name::LedgerName;
use quorate_core::note::SignedNote;
use quorate_core::policy::CertifiedCheckpoint;
use quorate_proto::v1;
use quorate_verifier::registry;

use super::cluster::ANSWER;
use super::scan::MAX_PAGE;
use crate::client::Client;
use crate::error::Error;
use crate::options::{Consistency, ReadOptions};
use crate::transport::{Replica, Rpc as _};

/// Up to this many concurrent reads cost no more than asking the nodes for their lists.
const FEW: usize = 16;

/// The size and root of each ledger, as one node reports them.
type Heads = BTreeMap<String, (u64, Bytes)>;

impl Client {
    /// Looks up the log keys of many ledgers together. The first call on each would otherwise look up its own, and still does if
    /// its key is missing or unusable.
    ///
    /// # Errors
    /// As [`Ledger::get_many`](crate::Ledger::get_many) on `_system`.
    pub async fn prepare_ledgers(&self, mut names: Vec<LedgerName>) -> Result<(), Error> {
        let system = self.ledger(LedgerName::SYSTEM);
        system.state().await?;
        let membership = self.shared.membership.current();
        let origin = |name: &LedgerName| self.cluster().ledger(name).to_string();
        names.sort();
        names.dedup();
        names.retain(|name| {
            self.used_ledger(name, &membership).is_none() && membership.policy.log(&origin(name)).is_none()
        });
        for names in names.chunks(MAX_PAGE as usize) {
            let keys: Vec<_> = names.iter().map(registry::ledger_key).collect();
            for (name, read) in names.iter().zip(system.get_many(&keys, ReadOptions::new()).await?) {
                if let Some(record) = read.value
                    && let Ok((_, key)) = registry::parse(&record.value, name, &origin(name))
                    && let Ok(policy) = membership.policy.with_logs([&key])
                {
                    self.remember_ledger(name, Arc::new(policy), &membership);
                }
            }
        }
        Ok(())
    }

    /// Returns those of these earlier checkpoints that still satisfy the policy, and cover every write that was acknowledged before
    /// the call. Use [`Ledger::current_checkpoint`](crate::Ledger::current_checkpoint) for the others, which need not have changed.
    ///
    /// It confirms none if they are few, or if this client requires recent cosignatures or compares the replicas.
    ///
    /// # Errors
    /// As [`Ledger::policy`](crate::Ledger::policy), and if the trust store fails.
    pub async fn confirm_checkpoints(
        &self,
        earlier: Vec<(LedgerName, SignedNote)>,
    ) -> Result<BTreeMap<LedgerName, Arc<CertifiedCheckpoint>>, Error> {
        let settings = &self.shared.settings;
        let needs_reads = settings.consistency != Consistency::Linearizable
            || settings.freshness.is_some()
            || settings.agreement.is_some();
        let mut confirmed = BTreeMap::new();
        if needs_reads || earlier.len() <= FEW {
            return Ok(confirmed);
        }
        let Some(reports) = self.heads_of_majority().await else { return Ok(confirmed) };
        for (name, note) in earlier {
            let checkpoint = note.checkpoint();
            if !reports.iter().all(|heads| heads.get(name.as_str()).is_some_and(|it| is_head(checkpoint, it)))
            {
                continue;
            }
            let session = self.ledger(name.as_str()).single_ledger().begin(None).await?;
            // Only a read proves how it relates to another checkpoint that this client knows.
            if session.trusted.as_ref().is_none_or(|trusted| trusted.checkpoint() == checkpoint)
                && session.least_size() <= checkpoint.size
                && checkpoint.origin == session.state.origin.as_str()
                && let Ok(certified) = session.state.certify(&note.to_string())
            {
                confirmed.insert(name, certified);
            }
        }
        Ok(confirmed)
    }

    /// The reports of the first majority to respond.
    async fn heads_of_majority(&self) -> Option<Vec<Heads>> {
        let replicas = self.shared.replicas.distinct();
        let majority = replicas.len() / 2 + 1;
        // These tasks outlive this call, because a node closes the connection of an anonymous client that abandons calls.
        let ask = |replica| tokio::spawn(self.clone().heads_at(replica));
        let mut responses: FuturesUnordered<_> = replicas.into_iter().map(ask).collect();
        let mut reports = Vec::new();
        while reports.len() < majority {
            reports.extend(responses.next().await?.ok().flatten());
        }
        Some(reports)
    }

    /// Only the list of ledgers is linearizable, and only the status has roots. A ledger is left out unless both give the same size.
    async fn heads_at(self, replica: Arc<Replica>) -> Option<Heads> {
        let timeout = self.shared.settings.timeout.min(ANSWER);
        let listed = v1::ListLedgersRequest {}.probe(&replica, timeout).await.ok()?;
        let status = v1::StatusRequest {}.probe(&replica, timeout).await.ok()?;
        let sizes: BTreeMap<_, _> = listed.ledgers.into_iter().map(|it| (it.name, it.size)).collect();
        let current =
            status.ledgers.into_iter().filter(|it| !it.dropped && sizes.get(&it.name) == Some(&it.size));
        status.fault.is_empty().then(|| current.map(|it| (it.name, (it.size, it.log_root))).collect())
    }
}

fn is_head(checkpoint: &Checkpoint, (size, root): &(u64, Bytes)) -> bool {
    checkpoint.size.get() == *size && checkpoint.root.as_bytes()[..] == root[..]
}
