//! Verifies checkpoints and bundles against the ledger, where cosign relies on the log key alone.

use quorate_client::{Checkpoint, Hash, LogIndex, ReadOptions};
use quorate_core::proof::inclusion;
use quorate_core::tree::Frontier;

use super::handle::{Log, written_once};
use super::layout;
use super::search::LoggedEntry;
use crate::error::Error;
use crate::format::bundle::{Bundle, Content};
use crate::format::entry::{Digest, Entry};
use crate::format::statement::Statement;

const BAD_PROOF: Error = Error::Unverified("the bundle's inclusion proof is missing or wrong");

/// A bundle whose signature is valid and whose entry the cluster has certified. Its signer may still be untrusted.
#[derive(Debug, Clone)]
pub struct VerifiedBundle {
    pub(crate) entry: LoggedEntry,
    pub(crate) signed: Signed,
}

#[derive(Debug, Clone)]
pub(crate) enum Signed {
    Digest(Digest),
    Statement(Statement),
}

impl VerifiedBundle {
    /// The bundle's entry in the log.
    pub const fn entry(&self) -> &LoggedEntry {
        &self.entry
    }
}

impl Log {
    /// Verifies that a signed checkpoint is in the ledger's history, or fails with [`Error::ForeignCheckpoint`].
    pub async fn verify_checkpoint(&self, note: &str) -> Result<Checkpoint, Error> {
        let note = self.descriptor.open(note)?;
        let tree = match note.checkpoint().size.last_index() {
            None => Some(Frontier::new()),
            // Gateways sign only at the end of a batch, so the transaction that wrote the last entry wrote this head.
            Some(last) => {
                let key = layout::entry(last.get());
                let read = self.ledger.get(&key, ReadOptions::new()).await?;
                match read.written {
                    Some(_) => Some(self.batch_at(written_once(&key, read.value)?.index).await?.0),
                    None => None,
                }
            }
        };
        let recorded =
            tree.map(|tree| self.descriptor.checkpoint(&tree)).filter(|it| it == note.checkpoint());
        recorded.ok_or_else(|| Error::ForeignCheckpoint(Box::new(note)))
    }

    /// Verifies a bundle's signature, its inclusion proof, and that the ledger holds both its checkpoint and its entry.
    pub async fn verify_bundle(&self, bundle: &Bundle) -> Result<VerifiedBundle, Error> {
        let id = self.descriptor.id();
        let claimed = bundle.log_entries.iter().find(|entry| entry.log_id.key_id.0 == id.as_bytes());
        let claimed = claimed.ok_or_else(|| Error::NotLogged(self.descriptor.url.clone()))?;
        let proof = claimed.inclusion_proof.as_ref().ok_or(BAD_PROOF)?;
        let checkpoint = self.verify_checkpoint(&proof.checkpoint.envelope).await?;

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
