//! What the ledger says about artifacts, for callers that apply a policy of their own.

use quorate_verdict::Artifact;
use quorate_verdict::rule::{Profile, Review};

use super::handle::Notary;
use crate::error::Error;

impl Notary {
    /// Reads the verdicts of artifacts, without combining them. The reviews are in the artifacts' order.
    pub async fn review(&self, artifacts: &[Artifact]) -> Result<Vec<Review>, Error> {
        self.lookup().review(artifacts).await
    }

    /// Reads all facts about artifacts, including their SBOMs and attestations. The profiles are in the artifacts' order.
    pub async fn examine(&self, artifacts: &[Artifact]) -> Result<Vec<Profile>, Error> {
        let mut lookup = self.lookup();
        let reviews = lookup.review(artifacts).await?;
        lookup.examine(&reviews).await
    }
}
