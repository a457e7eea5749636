//! Approves, withdraws and reads releases.

use quorate_client::{Bytes, Committed, Hash, Precondition, PutOptions, Query, Transaction};
use quorate_keys::Key;
use quorate_verdict::{ApprovedRelease, Release};

use super::handle::Notary;
use super::lookup::Lookup;
use super::notarize::{Claim, NotarizeOptions};
use super::write::Recorded;
use crate::error::{Error, ReleaseError};
use crate::source::Artifacts;

/// An approval can have several MiB.
const APPROVALS_IN_PAGE: u32 = 100;

impl Notary {
    /// The approved releases of a product, or of all products, oldest version first. They may have been withdrawn since.
    pub async fn approved_releases(&self, product: Option<&str>) -> Result<Vec<ApprovedRelease>, Error> {
        let notary = self.for_verdicts();
        let query = Query::Prefix(Release::prefix(product).into());
        let mut scan = notary.ledger.scan(query, self.read_options).page_size(APPROVALS_IN_PAGE);
        let mut approved = Vec::new();
        while let Some(page) = scan.next_page().await? {
            let mut lookup = Lookup::new(&notary).quiet();
            let keys = lookup.add_scanned(page).await?;
            approved.extend(lookup.complete(|facts| facts.approved_releases(&keys)).await?);
        }
        approved.sort_by(|one, other| one.release.cmp(&other.release));
        Ok(approved)
    }

    /// Notarizes the artifacts of a release in the caller's name, and fixes their digests. It needs the right to lift.
    ///
    /// The caller names the artifacts, because any builder can add one to the release. Without `replace`, they must be those of an
    /// earlier approval, if there is one.
    pub async fn approve_release(
        &self,
        release: &Release,
        artifacts: &Artifacts,
        claim: &Claim,
        replace: bool,
    ) -> Result<Recorded, Error> {
        let mut digests: Vec<Hash> = artifacts.distinct().iter().map(|it| it.sha256).collect();
        digests.sort();
        if !(1..=ApprovedRelease::MAX_DIGESTS).contains(&digests.len()) {
            return Err(ReleaseError::Size.into());
        }
        self.admit_to_release(artifacts, release).await?;
        for review in self.review(artifacts.distinct()).await? {
            if !review.background.records.iter().any(|it| it.release.as_ref() == Some(release)) {
                return Err(ReleaseError::NotAMember {
                    name: review.artifact.name,
                    release: release.clone(),
                }
                .into());
            }
        }
        let (mut lookup, keys) = (Lookup::new(self).quiet(), [release.key().to_string()]);
        let earlier = lookup.complete(|facts| facts.approved_releases(&keys)).await?.pop();
        if !replace && earlier.as_ref().is_some_and(|it| it.digests != digests) {
            return Err(ReleaseError::ApprovedOtherwise(release.clone()).into());
        }
        let options = NotarizeOptions {
            claim: claim.clone(),
            release: Some(release.clone()),
            ..NotarizeOptions::default()
        };
        let mut recorded = self.notarize(artifacts, &options).await?;
        // This comes last, so that a release is never published with artifacts that lack the approver's record.
        let value = ApprovedRelease::encode(release, &digests);
        let refusal = ReleaseError::Denied(release.clone());
        recorded.add_transaction(self.replace(&lookup, release.key(), value.into(), refusal).await?);
        Ok(recorded)
    }

    /// Untrusts every artifact of a release, including those that are added later. `public_reason` is what customers are told.
    pub async fn withdraw_release(
        &self,
        release: &Release,
        claim: &Claim,
        public_reason: Option<&str>,
    ) -> Result<Recorded, Error> {
        if public_reason.is_some_and(|it| it.chars().count() > ApprovedRelease::MAX_PUBLIC_REASON) {
            return Err(ReleaseError::ReasonTooLong.into());
        }
        let mut lookup = Lookup::new(self).quiet();
        // No failure of this read may block the withdrawal.
        let before = lookup.judge(&[release.artifact()]).await;
        let mut recorded = self.untrust(&vec![release.artifact()].into(), claim).await?;
        let was_withdrawn = before?.iter().any(|it| it.standing.is_some());
        // The reason of a withdrawal that was lifted must not be shown again.
        let earlier = lookup.complete(|facts| facts.public_reason(release)).await?.filter(|_| was_withdrawn);
        // It is written even if it is empty, because only a notary can write it: it shows that the withdrawal is deliberate.
        let reason = public_reason.map(str::to_owned).or(earlier).unwrap_or_default();
        let refusal = ReleaseError::NotAnnounced(release.clone());
        recorded.add_transaction(self.replace(&lookup, release.reason_key(), reason.into(), refusal).await?);
        Ok(recorded)
    }

    /// Sets a key that `lookup` has read. Without the precondition, a leader could hold the write back past a later one.
    async fn replace(
        &self,
        lookup: &Lookup,
        key: Key,
        value: Bytes,
        refusal: ReleaseError,
    ) -> Result<Committed, Error> {
        let revision = lookup.revisions.get(&key.to_string()).copied();
        let transaction = Transaction::new()
            .precondition(Precondition::RevisionEquals(key.clone().into(), revision))
            .put_reserved(key, value, PutOptions::new());
        match self.ledger.commit(transaction).await {
            Err(error) if error.is_sealed() => Err(refusal.into()),
            result => Ok(result?),
        }
    }
}
