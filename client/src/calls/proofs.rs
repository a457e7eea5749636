//! Checkpoints, and proofs about the log itself.

use std::sync::Arc;

use quorate_base::time::clock::Deadline;
use quorate_core::checkpoint::Checkpoint;
use quorate_core::hash::{Hash, leaf_hash};
use quorate_core::note::SignedNote;
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::proof::{consistency, inclusion};
use quorate_proto::v1;

use crate::error::{Distrust, Error};
use crate::ledger::{Ledger, note_of};
use crate::options::{CheckpointOptions, ReadOptions};
use crate::routing::Answered;
use crate::session::{Accepted, Session};
use crate::trust::Prover as _;
use crate::values::ProvenInclusion;

/// The checkpoint of a size that the caller named.
enum AtSize {
    Certified(Box<(Session, Accepted)>),
    /// Too few of its cosigners are still members, and the new ones never sign an earlier size. The latest checkpoint proves its root.
    OfFormerMembers(Checkpoint),
}

impl AtSize {
    fn certified(self) -> Result<(Session, Accepted), Error> {
        match self {
            Self::Certified(certified) => Ok(*certified),
            Self::OfFormerMembers(Checkpoint { size, .. }) => Err(Error::not_found(
                "former_members",
                format!(
                    "too few of the nodes that signed the checkpoint of size {size} are still members; use the \
                     latest checkpoint, which is proven to continue it"
                ),
            )),
        }
    }

    async fn proven(self) -> Result<Checkpoint, Error> {
        match self {
            Self::Certified(certified) => {
                let (session, accepted) = *certified;
                session.finish(&accepted).await?;
                Ok(accepted.checkpoint.certified.checkpoint().clone())
            }
            Self::OfFormerMembers(checkpoint) => Ok(checkpoint),
        }
    }
}

impl Ledger {
    /// Reads a certified checkpoint: the latest, or the one at a given size.
    ///
    /// The latest is the newest that one replica has certified, so it can lack writes that were acknowledged to other clients.
    /// [`Ledger::current_checkpoint`] has them.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the size is not the end of a block, or was not reached in time, and with the reason
    /// `former_members` if too few of its cosigners are still members; [`Error::Unavailable`] if the cosignatures
    /// were not there in time.
    pub async fn checkpoint(&self, options: CheckpointOptions) -> Result<Arc<CertifiedCheckpoint>, Error> {
        let (session, accepted) = match options.size {
            Some(_) => self.at_size(options).await?.certified()?,
            None => self.newest_checkpoint(options).await?,
        };
        session.finish(&accepted).await?;
        Ok(accepted.checkpoint.certified)
    }

    /// Reads a certified checkpoint that is as recent as a read with these options. With
    /// [`Consistency::Linearizable`](crate::Consistency::Linearizable), it covers every write that was acknowledged before the call.
    ///
    /// # Errors
    /// The same as [`Ledger::get`]. The caller needs permission to read every key.
    pub async fn current_checkpoint(&self, options: ReadOptions) -> Result<Arc<CertifiedCheckpoint>, Error> {
        // Only a read of a key makes the replica catch up with the leader. Any key will do.
        match self.get([0], options).await?.checkpoint {
            Some(checkpoint) => Ok(checkpoint),
            None => self.checkpoint(CheckpointOptions::latest()).await,
        }
    }

    /// Proves that a leaf is in the log at a given size, which must be the end of a block, or at the latest one.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such leaf, or no such [checkpoint](Self::checkpoint).
    pub async fn inclusion_proof(
        &self,
        index: LogIndex,
        size: Option<TreeSize>,
    ) -> Result<ProvenInclusion, Error> {
        let (session, accepted) = match size {
            Some(size) => self.at_size(CheckpointOptions::at_size(size)).await?.certified()?,
            None => self.newest_checkpoint(CheckpointOptions::latest()).await?,
        };
        let tree = accepted.checkpoint.certified.checkpoint();
        if !tree.size.contains(index) {
            let message = format!("there is no leaf {index} in the ledger of size {}", tree.size);
            return Err(Error::not_found("out_of_range", message));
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
        let large = match new {
            Some(new) => self.at_size(CheckpointOptions::at_size(new)).await?.proven().await?,
            None => self.checkpoint(CheckpointOptions::latest()).await?.checkpoint().clone(),
        };
        if old == TreeSize::ZERO || old > large.size {
            let message = format!("it must be from 1 to the new size, {}", large.size);
            return Err(Error::invalid("old_size", message));
        }
        let small = self.at_size(CheckpointOptions::at_size(old)).await?.proven().await?;
        let (endpoint, path) = self.state().await?.prove(small.size, large.size).await?;
        consistency::verify(small.size, &small.root, large.size, &large.root, &path)
            .map_err(|error| Error::untrusted(&endpoint, error))?;
        Ok(path)
    }

    async fn at_size(&self, options: CheckpointOptions) -> Result<AtSize, Error> {
        let session = self.begin_waiting(options).await?;
        let answered = ask(&session, options).await?;
        let note = note_of(answered.response.checkpoint.as_ref());
        let error = match self.accept_asked(session, answered, options).await {
            Ok(certified) => return Ok(AtSize::Certified(Box::new(certified))),
            Err(error) => error,
        };
        if error.is_unmet_policy()
            && error.evidence().is_none()
            && let Some(note) = note.filter(|note| Some(note.checkpoint().size) == options.size)
            && Box::pin(self.is_of_former_members(&note)).await?
        {
            return Ok(AtSize::OfFormerMembers(note.checkpoint().clone()));
        }
        Err(error)
    }

    /// Whether a note names a convicted node or one outside the policy, and the latest checkpoint continues it. That node's signature is not
    /// verified: a replica that makes one up only withholds the others, as it always can.
    async fn is_of_former_members(&self, note: &SignedNote) -> Result<bool, Error> {
        let state = self.state().await?;
        let mut of_nodes =
            note.signatures().iter().filter(|line| state.origin.cluster().node_of(line.name()).is_some());
        if of_nodes.all(|line| state.policy.keys().iter().any(|key| line.names(key)))
            && state.relies_on_convicted(&note.to_string()).is_none()
        {
            return Ok(false);
        }
        let (session, latest) = self.newest_checkpoint(CheckpointOptions::latest()).await?;
        session.finish(&latest).await?;
        let (old, new) = (note.checkpoint(), latest.checkpoint.certified.checkpoint());
        if old.origin != new.origin || old.size >= new.size {
            return Ok(false);
        }
        let (_, path) = state.prove(old.size, new.size).await?;
        Ok(consistency::verify(old.size, &old.root, new.size, &new.root, &path).is_ok())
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
        self.accepted_checkpoint_for(self.begin_waiting(options).await?, options).await
    }

    async fn begin_waiting(&self, options: CheckpointOptions) -> Result<Session, Error> {
        let mut session = self.begin(None).await?;
        session.deadline =
            Deadline::after(session.state.shared.settings.timeout.saturating_add(options.wait));
        Ok(session)
    }

    /// Accepts a checkpoint for a call that has begun.
    pub(super) async fn accepted_checkpoint_for(
        &self,
        session: Session,
        options: CheckpointOptions,
    ) -> Result<(Session, Accepted), Error> {
        let answered = ask(&session, options).await?;
        self.accept_asked(session, answered, options).await
    }

    async fn accept_asked(
        &self,
        mut session: Session,
        answered: Answered<v1::GetCheckpointResponse>,
        options: CheckpointOptions,
    ) -> Result<(Session, Accepted), Error> {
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

async fn ask(
    session: &Session,
    options: CheckpointOptions,
) -> Result<Answered<v1::GetCheckpointResponse>, Error> {
    let request = session.checkpoint_request(options.size, options.min_cosigners, options.wait);
    session.call_and_wait(&request, options.wait).await
}
