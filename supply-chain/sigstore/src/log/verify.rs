//! Verifies checkpoints and bundles against the ledger, where cosign relies on the log key alone.

use quorate_client::{Checkpoint, Hash, LogIndex, Micros, ReadOptions, SignedNote, TreeSize};
use quorate_core::proof::inclusion;
use quorate_core::tree::Frontier;

use super::descriptor::Descriptor;
use super::handle::Log;
use super::layout::{self, written_once};
use super::search::LoggedEntry;
use super::succession::Succession;
use crate::error::Error;
use crate::format::bundle::{Bundle, Content};
use crate::format::entry::{Digest, Entry};
use crate::format::statement::Statement;

const BAD_PROOF: Error = Error::Unverified("the bundle's inclusion proof is missing or wrong");
const NOT_SIGNED: Error = Error::Unverified("the checkpoint is not signed with this log's key");
const SIGNED_AFTER_CLOSING: Error = Error::Unverified(
    "the checkpoint is signed with a closed key of the log: that key was misused, or a gateway of an earlier release is running",
);

/// A bundle whose signature is valid and whose entry the cluster has certified. Its signer may still be untrusted.
#[derive(Debug, Clone)]
pub struct VerifiedBundle {
    /// The bundle's entry in the log.
    pub entry: LoggedEntry,
    pub(crate) signed: Signed,
}

#[derive(Debug, Clone)]
pub(crate) enum Signed {
    Digest(Digest),
    Statement(Statement),
}

impl Log {
    /// Verifies that a signed checkpoint is in the ledger's history, and that its key was not yet closed at that size.
    ///
    /// One that is not in the history fails with [`Error::Lost`] if a restore explains that, and else with [`Error::ForeignCheckpoint`].
    pub async fn verify_checkpoint(&self, note: &str) -> Result<Checkpoint, Error> {
        let (note, keys) = (parse_note(note)?, self.succession().await?);
        let signer = keys.descriptors().find(|descriptor| descriptor.has_signed(&note)).ok_or(NOT_SIGNED)?;
        self.verify_signed(note, signer, &keys).await
    }

    async fn verify_signed(
        &self,
        note: SignedNote,
        signer: &Descriptor,
        keys: &Succession,
    ) -> Result<Checkpoint, Error> {
        let checkpoint = note.checkpoint();
        let closed = keys.closed.iter().find(|closed| closed.descriptor == *signer);
        let batch = self.batch_ending(checkpoint.size).await?;
        if batch.as_ref().is_some_and(|(tree, _)| signer.checkpoint(tree) == *checkpoint) {
            let is_in_force = closed.is_none_or(|closed| checkpoint.size <= closed.size);
            return is_in_force.then(|| checkpoint.clone()).ok_or(SIGNED_AFTER_CLOSING);
        }
        let cut_off = match closed {
            Some(closed) => closed.cut_off,
            None => self.cut_off(keys).await?,
        };
        // A restore does not explain a checkpoint that contradicts the entries that it kept.
        if cut_off.is_some_and(|cut_off| batch.is_none_or(|(_, time)| time > cut_off)) {
            return Err(Error::Lost(Box::new(note)));
        }
        Err(Error::ForeignCheckpoint(Box::new(note)))
    }

    /// The tree after the batch that holds the last of `size` entries, and its time. Gateways sign only at the end of a batch.
    async fn batch_ending(&self, size: TreeSize) -> Result<Option<(Frontier, Micros)>, Error> {
        let Some(last) = size.last_index() else { return Ok(Some((Frontier::new(), Micros::new(0)))) };
        let key = layout::entry(last.get());
        let read = self.ledger.get(&key, ReadOptions::new()).await?;
        if read.written.is_none() {
            return Ok(None);
        }
        self.batch_at(written_once(&key, read.value)?.index).await.map(Some)
    }

    /// Why a bundle has no entry under any key of the log. A restore can lose a successor together with all its entries.
    async fn absence(&self, bundle: &Bundle, keys: &Succession) -> Result<Error, Error> {
        let proofs = bundle.log_entries.iter().filter_map(|entry| entry.inclusion_proof.as_ref());
        let notes: Vec<_> = proofs.filter_map(|proof| parse_note(&proof.checkpoint.envelope).ok()).collect();
        for note in notes {
            let has_origin = |descriptor: &Descriptor| descriptor.key.name() == note.checkpoint().origin;
            if keys.closed.iter().any(|closed| closed.cut_off.is_some() && has_origin(&closed.descriptor))
                || (has_origin(&keys.current) && self.cut_off(keys).await?.is_some())
            {
                return Ok(Error::Lost(Box::new(note)));
            }
        }
        Ok(Error::NotLogged(keys.current.url.clone()))
    }

    /// Verifies a bundle's signature, its inclusion proof, and that the ledger holds both its checkpoint and its entry.
    pub async fn verify_bundle(&self, bundle: &Bundle) -> Result<VerifiedBundle, Error> {
        let keys = self.succession().await?;
        let found = bundle.log_entries.iter().find_map(|entry| {
            let signer = keys.descriptors().find(|it| entry.log_id.key_id.0 == it.id().as_bytes())?;
            Some((entry, signer))
        });
        let Some((claimed, signer)) = found else { return Err(self.absence(bundle, &keys).await?) };
        let proof = claimed.inclusion_proof.as_ref().ok_or(BAD_PROOF)?;
        let note = Some(parse_note(&proof.checkpoint.envelope)?).filter(|note| signer.has_signed(note));
        let checkpoint = self.verify_signed(note.ok_or(NOT_SIGNED)?, signer, &keys).await?;

        let entry = Entry::parse(&claimed.canonicalized_body.0).map_err(|_| BAD_PROOF)?;
        if bundle.certificate.as_ref().is_some_and(|der| !entry.has_certificate(der)) {
            return Err(Error::Unverified("the bundle's certificate is not the one that was logged"));
        }
        let path = proof.hashes.iter().map(|hash| Hash::try_from(hash.0.as_slice()).map_err(|_| BAD_PROOF));
        let (index, path) = (LogIndex::new(claimed.log_index), path.collect::<Result<Vec<_>, _>>()?);
        inclusion::verify(&entry.leaf_hash(), index, checkpoint.size, &path, &checkpoint.root)
            .map_err(|_| BAD_PROOF)?;
        let signed = match &bundle.content {
            Content::Message(message) => {
                entry.verify_message(&message.message_digest, &message.signature)?;
                Signed::Digest(message.message_digest.clone())
            }
            Content::Envelope(envelope) => {
                entry.verify_envelope(envelope)?;
                Signed::Statement(Statement::in_envelope(envelope)?)
            }
        };

        let logged = self.entries(&[claimed.log_index], &self.signers().await?).await?.pop();
        let logged = logged.filter(|logged| logged.entry.body() == entry.body());
        Ok(VerifiedBundle {
            entry: logged.ok_or_else(|| Error::damaged_key(layout::entry(claimed.log_index)))?,
            signed,
        })
    }
}

fn parse_note(note: &str) -> Result<SignedNote, Error> {
    SignedNote::parse(note).map_err(|error| Error::invalid("checkpoint", error))
}
