//! Finds the first submission of a signature, so that a repetition never counts as a new approval.
//!
//! The log refuses only identical entries. Without the private key, anyone can submit a logged signature again as `(r, -s)`, with
//! another encoding of the key, with or without a certificate, or beside other signatures. The signature of an envelope can also
//! be logged as either kind of entry, and the two kinds are indexed under different digests.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use futures::future::try_join_all;
use quorate_client::Micros;
use quorate_notary::Artifact;

use super::handle::Log;
use super::search::{LoggedEntry, PAGE, Search};
use crate::error::Error;
use crate::format::envelope::Envelope;
use crate::signer::credential::SignerId;
use crate::signer::registry::Signers;

const ALL_TIMES: Range<Micros> = Micros::new(0)..Micros::new(u64::MAX);

impl Log {
    /// The entries of [`Self::search_artifact`] over all time, without the signatures that repeat an earlier one in any encoding.
    ///
    /// If only some signatures of an entry are repetitions, its [`signers`](LoggedEntry::signers) are those of the others.
    pub async fn first_signatures(&self, artifact: &Artifact) -> Result<Vec<LoggedEntry>, Error> {
        let mut entries = self.search_artifact(artifact, ALL_TIMES).await?;
        let related = self.entries_of_envelope_signers(&entries).await?;
        let mut first_indexes = BTreeMap::new();
        for logged in entries.iter().chain(&related) {
            for signature in logged.entry.signature_ids() {
                let first = first_indexes.entry(signature).or_insert(logged.index);
                *first = logged.index.min(*first);
            }
        }
        for logged in &mut entries {
            let signers = std::mem::take(&mut logged.signers);
            for (signer, signature) in signers.into_iter().zip(logged.entry.signature_ids()) {
                if first_indexes[&signature] == logged.index {
                    logged.signers.push(signer);
                }
            }
        }
        entries.retain(|logged| !logged.signers.is_empty());
        Ok(entries)
    }

    /// All entries by the keys that signed the `dsse` entries among `entries`.
    ///
    /// A `dsse` entry omits the digest that was signed, so only its keys lead to a `hashedrekord` with the same signature. This
    /// is rarely needed, because the payload of an envelope is normally a statement and not the artifact itself.
    async fn entries_of_envelope_signers(&self, entries: &[LoggedEntry]) -> Result<Vec<LoggedEntry>, Error> {
        let keys: BTreeSet<SignerId> = entries
            .iter()
            .filter(|logged| logged.entry.is_envelope())
            .flat_map(|logged| logged.entry.credentials())
            .map(|credential| SignerId::key(credential.key().id()))
            .collect();
        let mut found = Vec::new();
        for key in keys {
            found.extend(self.search(&Search::Signer(key), ALL_TIMES).await?);
        }
        Ok(found)
    }

    /// The earliest time at which any signature of `logged`, which is the entry of `envelope`, was submitted.
    pub(crate) async fn first_submission(
        &self,
        logged: &LoggedEntry,
        envelope: &Envelope,
    ) -> Result<Micros, Error> {
        let mut scans = Vec::new();
        for digest in logged.entry.digests_of(envelope) {
            scans.push(async move { self.indexes(&Search::Digest(digest), logged.index, usize::MAX).await });
        }
        let mut earlier = try_join_all(scans).await?.concat();
        earlier.sort_unstable();
        let signatures = logged.entry.signature_ids();
        for page in earlier.chunks(PAGE) {
            // The status of the signers does not matter here.
            for other in self.entries(page, &Signers::default()).await? {
                if other.entry.signature_ids().iter().any(|signature| signatures.contains(signature)) {
                    return Ok(other.time);
                }
            }
        }
        Ok(logged.time)
    }
}
