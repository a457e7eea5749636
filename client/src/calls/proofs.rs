//! Checkpoints, and proofs about the log itself.

use std::sync::Arc;

use quorate_core::hash::{Hash, leaf_hash};
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::proof::{consistency, inclusion};

use crate::clock::Deadline;
use crate::error::{Distrust, Error};
use crate::ledger::Ledger;
use crate::options::CheckpointOptions;
use crate::session::{Accepted, Session};
use crate::trust::Prover as _;
use crate::values::ProvenInclusion;

impl Ledger {
    /// Reads a certified checkpoint: the latest, or the one at a given size.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the size is not the end of a block, or was not reached in time; [`Error::Unavailable`] if
    /// the cosignatures were not there in time.
    pub async fn checkpoint(&self, options: CheckpointOptions) -> Result<Arc<CertifiedCheckpoint>, Error> {
        let (session, accepted) = match options.size {
            Some(_) => self.accepted_checkpoint(options).await?,
            None => self.newest_checkpoint(options).await?,
        };
        session.finish(&accepted).await?;
        Ok(accepted.checkpoint.certified)
    }

    /// Proves that a leaf is in the log at a given size, which must be the end of a block, or at the latest one.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such leaf or size.
    pub async fn inclusion_proof(
        &self,
        index: LogIndex,
        size: Option<TreeSize>,
    ) -> Result<ProvenInclusion, Error> {
        let (session, accepted) = match size {
            Some(size) => self.accepted_checkpoint(CheckpointOptions::at_size(size)).await?,
            None => self.newest_checkpoint(CheckpointOptions::latest()).await?,
        };
        let tree = accepted.checkpoint.certified.checkpoint();
        if !tree.size.contains(index) {
            let message = format!("there is no leaf {index} in the ledger of size {}", tree.size);
            return Err(Error::NotFound { reason: "out_of_range".to_owned(), message });
        }
        let (replica, leaf) = session.leaf(index, tree.size).await?;
        let hash = leaf_hash(&leaf.proof.leaf);
        let proven = inclusion::verify(&hash, index, tree.size, &leaf.proof.path, &tree.root);
        session.or_reject(&replica, proven.map_err(Distrust::from))?;
        session.finish(&accepted).await?;
        Ok(ProvenInclusion { index, proof: leaf.proof, checkpoint: accepted.checkpoint.certified })
    }

    /// Proves that the log at the size `old` is a prefix of the log at the size `new`, or at the latest one. Returns
    /// the RFC 6962 consistency path. Both sizes must be the end of a block.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no checkpoint of a size; [`Error::InvalidArgument`] unless 1 ≤ `old` ≤ `new`.
    pub async fn consistency_proof(&self, old: TreeSize, new: Option<TreeSize>) -> Result<Vec<Hash>, Error> {
        let options = new.map_or(CheckpointOptions::latest(), CheckpointOptions::at_size);
        let newer = self.checkpoint(options).await?;
        let large = newer.checkpoint();
        if old == TreeSize::ZERO || old > large.size {
            let message = format!("it must be from 1 to the new size, {}", large.size);
            return Err(Error::invalid("old_size", message));
        }
        let older = self.checkpoint(CheckpointOptions::at_size(old)).await?;
        let small = older.checkpoint();
        let (endpoint, path) = self.state().await?.prove(small.size, large.size).await?;
        consistency::verify(small.size, &small.root, large.size, &large.root, &path)
            .map_err(|error| Error::untrusted(&endpoint, error))?;
        Ok(path)
    }

    /// The latest checkpoint, with the call that it belongs to. It is never older than what this client has seen: the replica
    /// that answers may be a moment behind the one that took the last write.
    pub(super) async fn newest_checkpoint(
        &self,
        options: CheckpointOptions,
    ) -> Result<(Session, Accepted), Error> {
        let (session, accepted) = self.accepted_checkpoint(options).await?;
        let least = session.least_size();
        if accepted.checkpoint.certified.checkpoint().size >= least {
            return Ok((session, accepted));
        }
        let wait = options.wait.max(session.state.shared.settings.timeout);
        self.accepted_checkpoint(CheckpointOptions { size: Some(least), wait, ..options }).await
    }

    /// Accepts a checkpoint, and returns it with the call that it belongs to.
    pub(super) async fn accepted_checkpoint(
        &self,
        options: CheckpointOptions,
    ) -> Result<(Session, Accepted), Error> {
        let mut session = self.begin(None).await?;
        session.deadline =
            Deadline::after(session.state.shared.settings.timeout.saturating_add(options.wait));
        self.accepted_checkpoint_for(session, options).await
    }

    /// The same for a call that has begun.
    pub(super) async fn accepted_checkpoint_for(
        &self,
        mut session: Session,
        options: CheckpointOptions,
    ) -> Result<(Session, Accepted), Error> {
        let request = session.checkpoint_request(options.size, options.min_cosigners, options.wait);
        let answered = session.call_and_wait(&request, options.wait).await?;
        let replica = answered.replica;
        let accepted =
            self.accept(&mut session, &replica, answered.response.checkpoint, options.min_cosigners).await?;
        let got = accepted.checkpoint.certified.checkpoint().size;
        if options.size.is_some_and(|wanted| wanted != got) {
            let other = Err(Distrust::NotAsked { what: "a checkpoint of another size" });
            return session.or_reject(&replica, other);
        }
        Ok((session, accepted))
    }
}
