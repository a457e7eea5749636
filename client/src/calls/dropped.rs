//! Calls on dropped ledgers.
//!
//! A replica's word that a ledger was dropped is checked against `_system`. Only the proven record decides which root the
//! archive must have, and where it is looked for.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::BoxFuture;
use prost::Message as _;
use quorate_base::time::clock::Deadline;
use quorate_core::name::LedgerName;
use quorate_core::note::SignedNote;
use quorate_core::position::TreeSize;
use quorate_core::system::dropped::{DropRecord, DroppedLedger, ExpiryRecord, dropped_key, expired_key};
use quorate_proto::convert::{CheckpointParts, path_to_wire};
use quorate_proto::v1;

use crate::archive::{FromArchive, Index, Known, Needs, Offline, blocking};
use crate::client::Client;
use crate::error::{Distrust, Error};
use crate::ledger::{Ledger, note_of};
use crate::options::ReadOptions;
use crate::routing::Answered;
use crate::session::LedgerState;

impl Ledger {
    /// Proves whether this ledger was dropped, and returns its final size and root and the location of its archive. The
    /// policy must list the log of `_system`.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn dropped(&self) -> Result<Option<Arc<DroppedLedger>>, Error> {
        let name =
            LedgerName::new(self.name()).map_err(|error| Error::invalid("ledger", error.to_string()))?;
        Ok(self.client().proven_drop(&name).await?.map(|known| Arc::clone(&known.ledger)))
    }

    /// Ends the retention of this dropped ledger, so that backups delete their copies of it. It cannot be undone.
    ///
    /// # Errors
    /// [`Error::Denied`] if the caller is not an administrator. Another [`Error`] if the ledger was not dropped.
    pub async fn expire(&self) -> Result<(), Error> {
        let Some(dropped) = self.dropped().await? else {
            return Err(Error::invalid(
                "ledger",
                format!("ledger {} was not dropped, so it cannot expire", self.name()),
            ));
        };
        let record = ExpiryRecord { ledger: self.name().to_owned() };
        let request = v1::ExpireLedgerRequest { ledger: record.ledger.clone() };
        let expired = self.client().administer(request, |_, records, _| {
            Ok(vec![records.next_write(&expired_key(dropped.name()), record.encode_to_vec())])
        });
        expired.await.map(drop)
    }
}

impl Client {
    /// Boxed, because this is a call that another call makes.
    fn proven_drop<'a>(&'a self, name: &'a LedgerName) -> BoxFuture<'a, Result<Option<Arc<Known>>, Error>> {
        Box::pin(async move {
            let archives = &self.shared.archives;
            match archives.known(name) {
                None if !name.is_system() => {}
                known => return Ok(known),
            }
            let system = self.ledger(LedgerName::SYSTEM);
            let read = system.get(dropped_key(name), ReadOptions::new().linearizable()).await?;
            let Some(value) = read.value else { return Ok(None) };
            let dropped = parse(&value.value)?;
            if dropped.name() != name {
                return Err(wrong(name.as_str(), "the record of its drop names another ledger"));
            }
            Ok(Some(archives.remember(dropped)))
        })
    }
}

/// Reads a proven record.
pub(super) fn parse(record: &[u8]) -> Result<DroppedLedger, Error> {
    let dropped = DropRecord::decode(record).ok().and_then(|record| record.validate().ok());
    dropped.ok_or_else(|| wrong("", "the record of a drop is invalid"))
}

const NOT_FINAL: Distrust =
    Distrust::NotAsked { what: "a checkpoint that is not the final one of the dropped ledger" };

fn is_final(note: &SignedNote, ledger: &DroppedLedger) -> bool {
    (note.checkpoint().size, note.checkpoint().root) == (ledger.size(), ledger.root())
}

fn wrong(ledger: &str, what: &'static str) -> Error {
    Error::untrusted(&"the cluster".into(), Distrust::Registry { ledger: ledger.to_owned(), what })
}

impl LedgerState {
    /// Sends a request to the replicas, or answers it from the archive if the ledger was dropped.
    pub(crate) async fn call_or_read_archive<R: FromArchive>(
        &self,
        request: &R,
        deadline: Deadline,
    ) -> Result<Answered<R::Response>, Error> {
        if self.is_archived.load(Ordering::Acquire) {
            return self.call_dropped(request, None).await;
        }
        match self.shared.replicas.call(request, deadline).await {
            Err(refusal) if refusal.is_dropped() => self.call_dropped(request, Some(refusal)).await,
            answered => answered,
        }
    }

    /// Answers a request from the archive, or fails with the proven reason. `refusal` is that of a replica, unless the
    /// drop was proven before.
    pub(crate) fn call_dropped<'a, R: FromArchive>(
        &'a self,
        request: &'a R,
        refusal: Option<Error>,
    ) -> BoxFuture<'a, Result<Answered<R::Response>, Error>> {
        Box::pin(async move {
            let known = self.confirm_drop(refusal).await?;
            let needs = request.needs(known.ledger.size());
            if matches!(needs, Needs::Ledger) {
                return Err(Error::dropped(&known.ledger));
            }
            let index = self.shared.archives.open(&known).await?;
            self.is_archived.store(true, Ordering::Release);
            let Answered { response: mut checkpoint, replica } =
                self.final_checkpoint(&index, &needs).await?;
            let request = request.clone();
            let response = blocking(move || {
                if let (Some(proof), Needs::Checkpoint { trusted_size, .. }) = (&mut checkpoint, needs) {
                    proof.consistency =
                        path_to_wire(&index.consistency(TreeSize::new(trusted_size), index.size())?);
                }
                request.answer(index, checkpoint)
            });
            Ok(Answered { response: response.await?, replica })
        })
    }

    async fn confirm_drop(&self, refusal: Option<Error>) -> Result<Arc<Known>, Error> {
        let name = self.origin.ledger();
        match (Client::sharing(Arc::clone(&self.shared)).proven_drop(name).await, refusal) {
            (Ok(Some(known)), _) => Ok(known),
            (Ok(None), _) => {
                let what = "a claim that the ledger was dropped, although _system proves that it was not";
                Err(Error::untrusted(&"a replica".into(), Distrust::NotAsked { what }))
            }
            (Err(error @ (Error::Config(_) | Error::Denied { .. })), Some(Error::Rejected(mut claim))) => {
                claim.message =
                    format!("{}; this is one node's claim, and cannot be proven: {error}", claim.message);
                Err(Error::Rejected(claim))
            }
            (Err(error), _) => Err(error),
        }
    }

    /// The checkpoint for an answer from the archive, and who is to blame if that answer fails verification.
    async fn final_checkpoint(
        &self,
        index: &Index,
        needs: &Needs,
    ) -> Result<Answered<Option<v1::CheckpointProof>>, Error> {
        let archive = Arc::clone(&index.replica);
        let &Needs::Checkpoint { min_cosigners, .. } = needs else {
            return Ok(Answered { response: None, replica: archive });
        };
        if let Some(Offline { ledger, checkpoint }) = &self.shared.archives.offline {
            // Checked here, because a call would ask the cluster for new members if the policy were not met.
            self.certify(&checkpoint.to_string())
                .map_err(|error| Error::untrusted(archive.endpoint(), error))?;
            if !is_final(checkpoint, ledger) {
                return Err(Error::untrusted(archive.endpoint(), NOT_FINAL));
            }
            let commit = ledger.last_leaf().clone();
            let proof = CheckpointParts { note: checkpoint.to_string(), commit, consistency: Vec::new() };
            return Ok(Answered { response: Some(proof.into()), replica: archive });
        }
        let ((witnesses, min_witnesses), timeout) = (self.outside_witnesses(), self.shared.settings.timeout);
        let mut request = v1::GetCheckpointRequest {
            ledger: self.name(),
            size: index.size().get(),
            min_cosigners,
            wait_ms: u32::try_from((timeout / 4).as_millis()).unwrap_or(u32::MAX).min(10_000),
            trusted_size: 0,
            witnesses,
            min_witnesses,
        };
        let (replicas, deadline) = (&self.shared.replicas, Deadline::after(timeout));
        let mut answered = replicas.call(&request, deadline).await;
        if min_cosigners == self.min_cosigners(None)
            && answered.as_ref().is_err_and(Error::asks_for_too_many_cosigners)
        {
            // The cluster has shrunk. A majority's signatures lead to its new members.
            request.min_cosigners = 0;
            answered = replicas.call(&request, deadline).await;
        }
        let Answered { response: v1::GetCheckpointResponse { checkpoint }, replica } = answered?;
        let note = note_of(checkpoint.as_ref()).filter(|note| is_final(note, &index.ledger));
        let note = note.ok_or_else(|| Error::untrusted(replica.endpoint(), NOT_FINAL))?;
        let replica = if self.policy.certify(note).is_ok() { archive } else { replica };
        Ok(Answered { response: checkpoint, replica })
    }
}
