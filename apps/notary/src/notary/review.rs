//! What the ledger says about artifacts, for callers that apply a policy of their own.

use super::handle::Notary;
use crate::artifact::Artifact;
use crate::error::Error;
use crate::rule::{Assessment, Background, Profile, Review};

impl Notary {
    /// Reads the verdicts of artifacts, without combining them. The reviews are in the artifacts' order.
    pub async fn review(&self, artifacts: &[Artifact]) -> Result<Vec<Review>, Error> {
        self.lookup().review(artifacts).await
    }

    /// The [`Review::background`] of each review.
    pub async fn backgrounds(&self, reviews: &[Review]) -> Result<Vec<Background>, Error> {
        Ok(reviews.iter().map(|review| review.background.clone()).collect())
    }

    /// Reads all facts about artifacts, including their SBOMs and attestations. The profiles are in the artifacts' order.
    pub async fn examine(&self, artifacts: &[Artifact]) -> Result<Vec<Profile>, Error> {
        let mut lookup = self.lookup();
        let reviews = lookup.review(artifacts).await?;
        lookup.examine(&reviews).await
    }

    /// Finds the most severe withdrawal under the other identities of an artifact. Its own record is left to the caller.
    pub async fn withdrawal(&self, artifact: &Artifact) -> Result<Option<Assessment>, Error> {
        let review = self.lookup().quiet().review(std::slice::from_ref(artifact)).await?.pop();
        Ok(review.and_then(|review| review.withdrawal))
    }
}
