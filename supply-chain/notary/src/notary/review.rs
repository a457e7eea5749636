//! What the ledger says about artifacts, for callers that apply a policy of their own.

use quorate_verdict::Artifact;
use quorate_verdict::rule::{Document, Profile, Review};

use super::allowance::in_parts;
use super::handle::Notary;
use crate::error::Error;

impl Notary {
    /// Reads the verdicts of artifacts, without combining them. The reviews are in the artifacts' order.
    pub async fn review(&self, artifacts: &[Artifact]) -> Result<Vec<Review>, Error> {
        in_parts(artifacts, |part| async move { self.lookup(part).review(part).await }).await
    }

    /// Reads all facts about artifacts, including their SBOMs and attestations. The profiles are in the artifacts' order.
    pub async fn examine(&self, artifacts: &[Artifact]) -> Result<Vec<Profile>, Error> {
        let examine = |part| async move {
            let mut lookup = self.lookup(part);
            let reviews = lookup.review(part).await?;
            lookup.examine(&reviews).await
        };
        in_parts(artifacts, examine).await
    }

    /// Lists the SBOMs and attestations of each artifact without reading them, so their size and form do not matter.
    pub async fn stated_documents(&self, artifacts: &[Artifact]) -> Result<Vec<Vec<Document>>, Error> {
        let list = |part| async move {
            let mut lookup = self.lookup(part);
            let reviews = lookup.review(part).await?;
            lookup.stated_documents(&reviews).await
        };
        in_parts(artifacts, list).await
    }
}
