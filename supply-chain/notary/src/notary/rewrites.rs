//! Finds out when the attestations of an artifact last lost something.

use std::collections::BTreeSet;

use quorate_client::{Micros, Query, Revision};
use quorate_verdict::rule::{Facts, Grant, Profile};
use quorate_verdict::{Artifact, Identity};

use super::handle::PAGE;
use super::lookup::Lookup;
use crate::error::Error;

impl Lookup {
    /// When a key that lists an attestation of the artifact was last written again; 0 if none ever was. A retraction, a deletion and
    /// the storing of a retracted document all do that, so any of them may have removed or replayed an earlier statement.
    pub async fn attestations_rewritten_at(&self, profile: &Profile) -> Result<Micros, Error> {
        let (ledger, retractions) = (&self.notary.ledger, self.facts.retractions().unwrap_or_default());
        let digests = profile
            .identities
            .iter()
            .filter(|it| matches!(it, Identity::Digest(_)))
            .filter_map(Identity::key);
        let mut rewrites = BTreeSet::new();
        for digest in digests {
            let query = Query::Prefix(Facts::attestation_prefix(&digest.to_string()).into());
            let mut scan =
                ledger.scan(query, self.notary.read_options).with_absent().keys_only().page_size(PAGE);
            while let Some(page) = scan.next_page().await? {
                for written in page.entries.iter().filter_map(|entry| entry.written) {
                    // The retraction has not yet deleted the key.
                    if retractions.covers(written.index) {
                        return Ok(Micros::new(u64::MAX));
                    }
                    rewrites.extend((written.revision > Revision::FIRST).then_some(written.index));
                }
            }
        }
        let last = self.provenances(rewrites.last().copied().into_iter().collect()).await?;
        Ok(last.values().map(|it| it.time).max().unwrap_or_default())
    }

    /// Adds exceptions of an artifact that the caller has verified. They apply to the later conclusions of this lookup.
    pub fn grant(&mut self, artifact: &Artifact, grants: Vec<Grant>) {
        self.facts.add_grants(artifact.sha256, grants);
    }
}
