//! Approves, withdraws and reads releases.

use quorate_client::{Hash, Precondition, PutOptions, Query, Revision, Transaction};
use quorate_keys::registry::RELEASE;
use quorate_verdict::{ApprovedRelease, Artifact, Record, Release};

use super::handle::Notary;
use super::lookup::Lookup;
use super::notarize::{Claim, NotarizeOptions};
use super::write::Recorded;
use crate::error::{Error, ReleaseError};

/// An approval can have several MiB.
const APPROVALS_IN_PAGE: u32 = 100;

impl Notary {
    /// The approved releases of a product, or of all products, oldest version first. They may have been withdrawn since.
    pub async fn approved_releases(&self, product: Option<&str>) -> Result<Vec<ApprovedRelease>, Error> {
        let prefix = RELEASE.key(product.map(|it| format!("{it}/")).unwrap_or_default());
        let notary = self.for_verdicts();
        // A deletion may be retracted.
        let scan = notary.ledger.scan(Query::Prefix(prefix.into()), self.read_options).with_absent();
        let mut scan = scan.page_size(APPROVALS_IN_PAGE);
        let mut approved = Vec::new();
        while let Some(page) = scan.next_page().await? {
            let mut lookup = Lookup::new(&notary).quiet();
            let keys = lookup.add_scanned(page).await?;
            approved.extend(lookup.complete(|facts| facts.approved_releases(&keys)).await?);
        }
        approved.sort_by(|one, other| one.release.cmp(&other.release));
        Ok(approved)
    }

    /// Fixes the digests of a release, replacing an earlier approval, and notarizes each of them in the caller's name. It needs the
    /// right to lift, and fails if the release or one of the artifacts is withdrawn.
    pub async fn approve_release(
        &self,
        release: &Release,
        digests: &[Hash],
        claim: &Claim,
    ) -> Result<Recorded, Error> {
        if digests.is_empty() {
            return Err(ReleaseError::Empty(release.clone()).into());
        }
        if digests.len() > ApprovedRelease::MAX_DIGESTS {
            return Err(ReleaseError::TooLarge(release.clone()).into());
        }
        let (_, revision) = self.approval(release).await?;
        let options = NotarizeOptions {
            claim: claim.clone(),
            release: Some(release.clone()),
            ..NotarizeOptions::default()
        };
        let artifacts = Vec::from_iter(digests.iter().copied().map(Artifact::from_hash)).into();
        self.admit_to_release(&artifacts, release).await?;
        self.admit_trust(&artifacts, false).await?;
        // This comes first, so that a caller without the right to approve a release writes nothing.
        self.write_approval(release, digests, None, revision).await?;
        self.notarize(&artifacts, &options).await
    }

    /// Untrusts every artifact of a release, including those that are added later. `public_reason` is what customers are told. Only
    /// an approved release is published, so for any other this fails after the withdrawal.
    pub async fn withdraw_release(
        &self,
        release: &Release,
        claim: &Claim,
        public_reason: Option<&str>,
    ) -> Result<Recorded, Error> {
        if public_reason.is_some_and(|it| it.chars().count() > ApprovedRelease::MAX_PUBLIC_REASON) {
            return Err(ReleaseError::ReasonTooLong.into());
        }
        let recorded = self.untrust(&vec![release.artifact()].into(), claim).await?;
        match self.approval(release).await? {
            // Without a reason, that of an earlier withdrawal must not be shown again.
            (Some(approved), revision) if approved.public_reason.as_deref() != public_reason => {
                self.write_approval(release, &approved.digests, public_reason, revision).await?;
            }
            (None, _) if public_reason.is_some() => {
                return Err(ReleaseError::NotApproved(release.clone()).into());
            }
            _ => {}
        }
        Ok(recorded)
    }

    /// The approval of a release, and the revision of its key.
    async fn approval(
        &self,
        release: &Release,
    ) -> Result<(Option<ApprovedRelease>, Option<Revision>), Error> {
        let (mut lookup, keys) = (Lookup::new(self).quiet(), [release.key().to_string()]);
        let approved = lookup.complete(|facts| facts.approved_releases(&keys)).await?.pop();
        Ok((approved, lookup.revisions.get(&keys[0]).copied()))
    }

    async fn write_approval(
        &self,
        release: &Release,
        digests: &[Hash],
        public_reason: Option<&str>,
        revision: Option<Revision>,
    ) -> Result<(), Error> {
        let value = ApprovedRelease::encode(digests, public_reason);
        // Without the precondition, a leader could hold back an approval until it has been replaced.
        let transaction = Transaction::new()
            .precondition(Precondition::RevisionEquals(release.key().into(), revision))
            .put_reserved(release.key(), value, PutOptions::new().content_type(Record::CONTENT_TYPE));
        match self.ledger.commit(transaction).await {
            Err(error) if error.is_sealed() => Err(ReleaseError::Denied(release.clone()).into()),
            result => Ok(result.map(drop)?),
        }
    }
}
