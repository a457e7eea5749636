//! Reads the VEX statements of artifacts, and adds the exceptions that they [grant](vex_grants) to a lookup.

use std::collections::BTreeSet;

use quorate_base::time::clock;
use quorate_client::Ledger;
use quorate_notary::{ApprovedRelease, Kind, Lookup, Notary, Review};
use quorate_sigstore::{Attestations, Error as SigstoreError, SignerRegistry, Standing};
use quorate_verdict::gate::{GatePolicy, VexDocument, vex_grants};
use quorate_verdict::is_of_type;
use quorate_verdict::rule::{Content, Contents, Origin, Profile};

use crate::error::Error;

/// With more OpenVEX attestations than this, an artifact gets no exception from any.
const MAX_DOCUMENTS: usize = 100;

pub(crate) struct Statements<'a> {
    pub(crate) policy: &'a GatePolicy,
    pub(crate) ledger: &'a Ledger,
    /// It tells which keys are untrusted.
    pub(crate) log: &'a Ledger,
}

impl Statements<'_> {
    /// Returns whether any of the artifacts has got an exception.
    pub(crate) async fn grant(&self, lookup: &mut Lookup, reviews: &[Review]) -> Result<bool, Error> {
        if self.policy.vex.is_empty() {
            return Ok(false);
        }
        let mut profiles = lookup.examine(reviews).await?;
        profiles.retain(|it| {
            it.review.artifact.kind != Kind::Component && it.advisories().any(|it| it.exception.is_none())
        });
        if profiles.is_empty() {
            return Ok(false);
        }
        let store =
            Attestations::open(self.ledger.clone(), Some(SignerRegistry::open(self.log.clone()).await?))
                .await?;
        let (mut approved, mut has_granted) = (Vec::<ApprovedRelease>::new(), false);
        let products: BTreeSet<_> = self.policy.vex.iter().flat_map(|rule| &rule.products).collect();
        for product in products {
            approved.extend(Notary::new(self.ledger.clone()).approved_releases(Some(product)).await?);
        }
        for profile in &profiles {
            let artifact = &profile.review.artifact;
            // A builder chooses the label of an artifact, so only an approval shows its product.
            let releases = || approved.iter().filter(|it| it.digests.binary_search(&artifact.sha256).is_ok());
            let speaks_for = |products: &[String]| {
                releases().any(|it| products.iter().any(|name| name == it.release.product()))
            };
            let rules: Vec<_> = self.policy.vex.iter().filter(|rule| speaks_for(&rule.products)).collect();
            if !rules.is_empty()
                && let Some(documents) = read(lookup, &store, profile).await?
            {
                let not_before = lookup.attestations_rewritten_at(profile).await?;
                let grants = vex_grants(&rules, profile, &documents, not_before, clock::now());
                has_granted |= !grants.is_empty();
                lookup.grant(artifact, grants);
            }
        }
        Ok(has_granted)
    }
}

/// All OpenVEX attestations of an artifact; `None` if one cannot be read, because it may contradict the others.
async fn read(
    lookup: &Lookup,
    store: &Attestations,
    profile: &Profile,
) -> Result<Option<Vec<VexDocument>>, Error> {
    let mut documents = Vec::new();
    for document in &profile.documents {
        let Origin::Attested(sha256) = &document.origin else { continue };
        match &document.contents {
            Contents::Other(predicate) if is_of_type(&predicate.kind, VexDocument::TYPE) => {}
            Contents::Other(_) | Contents::Sbom(_) => continue,
            Contents::Unparsable(_) | Contents::Lost(_) => return Ok(None),
        }
        let Some(write) = lookup.reference(document).filter(|_| documents.len() < MAX_DOCUMENTS) else {
            return Ok(None);
        };
        let Content::Put { value: reference, .. } = &write.content else { return Ok(None) };
        if Attestations::described_by(reference).is_none_or(|(size, _)| size > VexDocument::MAX_SIZE) {
            return Ok(None);
        }
        let subject = document.key.split('/').nth(1).unwrap_or_default();
        let time = lookup.provenances([write.index].into()).await?[&write.index].time;
        let attestation = match store.load_referenced(subject, sha256, reference, time).await {
            Ok(attestation) => attestation,
            Err(SigstoreError::Client(error)) => return Err(error.into()),
            Err(_) => return Ok(None),
        };
        let is_untrusted = attestation.signers.iter().any(|it| matches!(it.standing, Standing::Untrusted(_)));
        let keys =
            attestation.signers.iter().filter(|_| !is_untrusted).map(|it| it.credential.key().id()).collect();
        let Some(read) = VexDocument::read(attestation.document.payload(), write.index, keys) else {
            return Ok(None);
        };
        documents.push(read);
    }
    Ok(Some(documents))
}
