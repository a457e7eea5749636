//! Fetches what a reader needs to verify proofs offline across membership changes.

use quorate_core::checkpoint::Checkpoint;
use quorate_core::proof::consistency;
use quorate_proto::v1;
use quorate_verifier::{Anchor, MembershipFile};

use crate::client::Client;
use crate::error::{Distrust, Error};
use crate::ledger::Ledger;
use crate::options::CheckpointOptions;
use crate::trust::Prover as _;

impl Client {
    /// Fetches the proofs of all membership changes, including those before this client's policy. Keep the file with receipts, so
    /// that a reader with an earlier policy can verify them ([`Signers`](crate::Signers)).
    ///
    /// The proofs are not verified here, because that depends on the reader's policy.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn membership_file(&self) -> Result<MembershipFile, Error> {
        let deadline = self.deadline();
        let mut epochs: Vec<v1::EpochProof> = Vec::new();
        while epochs.len() <= MembershipFile::MAX_EPOCHS {
            let from_epoch = epochs.last().map_or(1, |last| last.epoch.saturating_add(1));
            let request = v1::ListEpochsRequest { from_epoch, limit: 0 };
            let answered = self.shared.replicas.call(&request, deadline).await.map_err(Error::of_read)?;
            let Some(first) = answered.response.epochs.first() else { break };
            if first.epoch < from_epoch {
                let what = Distrust::NotAsked { what: "epochs before the one asked for" };
                return Err(Error::untrusted(answered.replica.endpoint(), what));
            }
            epochs.extend(answered.response.epochs);
        }
        Ok(MembershipFile::new(epochs))
    }
}

impl Ledger {
    /// Proves that the latest checkpoint extends an earlier one. With this anchor in a [`MembershipFile`], a current policy verifies
    /// proofs that former members signed.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if the checkpoint is of another ledger or beyond the latest; [`Error::Untrusted`] if it is not
    /// part of this ledger's history.
    pub async fn anchor(&self, old: &Checkpoint) -> Result<Anchor, Error> {
        let latest = self.single_ledger().checkpoint(CheckpointOptions::latest()).await?;
        let new = latest.checkpoint();
        if old.origin != new.origin || old.size > new.size {
            let message = format!("it is not a checkpoint of {} up to size {}", new.origin, new.size);
            return Err(Error::invalid("checkpoint", message));
        }
        let (endpoint, path) = match old.size == new.size {
            true => ("the cluster".into(), Vec::new()),
            false => self.state().await?.prove(old.size, new.size).await?,
        };
        consistency::verify(old.size, &old.root, new.size, &new.root, &path)
            .map_err(|error| Error::untrusted(&endpoint, error))?;
        Ok(Anchor::new(old.size, latest.note().clone(), path))
    }
}
