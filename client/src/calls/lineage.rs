//! Clusters that were restored or recovered from an earlier one: what they continue, and proofs that reach back to it.
//!
//! The documents under `lineage/` in `_system` name the earlier clusters.

use std::sync::Arc;

use quorate_core::checkpoint::Checkpoint;
use quorate_core::name::{LedgerName, Origin};
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::proof::consistency;
use quorate_core::state_tree::Query;
use quorate_core::system::lineage::LINEAGE_PREFIX;

use crate::client::Client;
use crate::error::{Distrust, Error};
use crate::ledger::Ledger;
use crate::options::{CheckpointOptions, ReadOptions};
use crate::trust::Prover as _;

pub use quorate_core::system::lineage::{Lineage, LineageLedger};

/// The proof that the history of this cluster begins with an old checkpoint.
#[derive(Debug, Clone)]
pub struct Continuation {
    /// The document that says how this cluster continues that of the old checkpoint.
    pub lineage: Lineage,
    /// The present checkpoint. The old tree is a prefix of its tree.
    pub checkpoint: Arc<CertifiedCheckpoint>,
}

impl Client {
    /// Lists the clusters whose history this one continues, starting with the first. The list is proven complete. The
    /// policy must list the log of `_system`.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn lineage(&self) -> Result<Vec<Lineage>, Error> {
        let system = self.ledger(LedgerName::SYSTEM);
        let entries = system.scan(Query::Prefix(LINEAGE_PREFIX.to_vec()), ReadOptions::new()).all().await?;
        let decode = |value: crate::values::Value| {
            prost::Message::decode(value.value).map_err(|_| {
                let what = "a document about its lineage cannot be decoded";
                Error::untrusted(&"the cluster".into(), Distrust::Registry { ledger: String::new(), what })
            })
        };
        let documents = entries.into_iter().filter_map(|entry| entry.value).map(decode);
        let mut documents: Vec<Lineage> = documents.collect::<Result<_, _>>()?;
        documents.sort_by_key(|document| document.number);
        Ok(documents)
    }
}

impl Ledger {
    /// Proves that this ledger begins with a checkpoint of an earlier cluster, which this one continues. Verify the old
    /// checkpoint first, with the policy of its own cluster.
    ///
    /// # Errors
    /// [`Error::NotFound`] with the reason `not_continued` if this cluster does not claim to continue that one, or
    /// `lost` if it does so from a smaller size; [`Error::Untrusted`] if it claims to, but its history begins
    /// differently.
    pub async fn continues(&self, old: &Checkpoint) -> Result<Continuation, Error> {
        let origin =
            Origin::parse(&old.origin).map_err(|error| Error::invalid("old.origin", error.to_string()))?;
        let state = self.state().await?;
        let cluster = state.origin.cluster();
        let documents = self.client().lineage().await?;
        let is_it = |document: &Lineage| document.previous == origin.cluster().as_str();
        let lineage = documents.into_iter().find(is_it).ok_or_else(|| {
            let message = format!("{cluster} does not continue the history of {}", origin.cluster());
            Error::not_found("not_continued", message)
        })?;
        let continued = lineage.ledgers.iter().find(|ledger| ledger.name == origin.ledger().as_str());
        let kept = continued.map_or(0, |ledger| ledger.size);
        if old.size.get() > kept {
            let message = format!(
                "{cluster} was {} from {} at size {kept} of ledger {}; what was at size {} is not in its history",
                lineage.kind,
                origin.cluster(),
                origin.ledger(),
                old.size
            );
            return Err(Error::not_found("lost", message));
        }
        let (session, accepted) =
            self.single_ledger().accepted_checkpoint(CheckpointOptions::latest()).await?;
        let certified = Arc::clone(&accepted.checkpoint.certified);
        let (size, root) = (certified.checkpoint().size, certified.checkpoint().root);
        let (endpoint, path) = if old.size == size {
            ("the cluster".into(), Vec::new())
        } else {
            session.state.prove(old.size, size).await?
        };
        consistency::verify(old.size, &old.root, size, &root, &path)
            .map_err(|what| Error::untrusted(&endpoint, what))?;
        session.finish(&accepted).await?;
        Ok(Continuation { lineage, checkpoint: certified })
    }
}
