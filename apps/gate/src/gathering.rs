//! Reads the facts that a policy needs from the ledger as it is now, and passes them to the [evaluation](quorate_verdict::evaluate).

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::Ledger;
use quorate_notary::{Artifact, Lookup, Notary, Review};
use quorate_sigstore::{Attestation, Attestations, SignerRegistry, Standing};
use quorate_verdict::gate::{
    Attested, Decision, GatePolicy, Signature, Signer, Support, adverse_facts, decide, needs_profile,
};
use quorate_verdict::rule::Profile;
use quorate_verdict::{Kind, Predicate, is_of_type};

use crate::error::Error;

/// The statement that `cosign sign` signs for an image. Other attestations describe an artifact without approving it.
const COSIGN_SIGNATURE: &str = "https://sigstore.dev/cosign/sign/v1";
const ARTIFACTS_IN_FLIGHT: usize = 32;

pub(crate) struct Gathering<'a> {
    pub(crate) policy: &'a GatePolicy,
    pub(crate) ledger: &'a Ledger,
    /// The ledger of the Sigstore log, if the policy needs it.
    pub(crate) log: Option<&'a Ledger>,
}

impl Gathering<'_> {
    /// Sets the decision of each artifact. A refusal is added as soon as it is proven, so that it survives a later error.
    pub(crate) async fn run(&self, artifacts: &[Artifact], decisions: &mut [Decision]) -> Result<(), Error> {
        let mut lookup = Notary::new(self.ledger.clone()).lookup();
        let mut reviews = Vec::new();
        let mut pending = Vec::new();
        for (review, decision) in lookup.review(artifacts).await?.into_iter().zip(decisions) {
            decision.refusals = adverse_facts(self.policy, &review, None);
            if needs_profile(&review) {
                reviews.push(review);
                pending.push(decision);
            }
        }
        let digests = if self.policy.needs_attestations() {
            lookup.content_digests(&reviews).await?
        } else {
            Vec::new()
        };
        let (profiles, support) =
            futures::join!(self.profiles(&mut lookup, &reviews), self.support(&reviews, &digests));
        let profiles = profiles?;
        let support = async {
            let mut support = support?;
            Notary::new(self.ledger.clone()).add_sboms(self.policy, &profiles, &mut support).await?;
            Ok(support)
        };
        let support: Result<_, Error> = support.await;
        for (position, (review, decision)) in reviews.iter().zip(pending).enumerate() {
            let profile = profiles.get(position);
            match &support {
                Ok(support) => {
                    // The digest stays the one that was asked about, even if a commit has only a record of `immudb_wrapper`.
                    let sha256 = decision.sha256;
                    *decision = decide(self.policy, review, profile, &support[position]);
                    decision.sha256 = sha256;
                }
                Err(_) => decision.refusals = adverse_facts(self.policy, review, profile),
            }
        }
        support.map(drop)
    }

    async fn profiles(&self, lookup: &mut Lookup, reviews: &[Review]) -> Result<Vec<Profile>, Error> {
        // A reader that could not find all withdrawals learns that from the profile.
        let is_needed = self.policy.needs_documents() || !lookup.is_indexed();
        Ok(if is_needed { lookup.examine(reviews).await? } else { Vec::new() })
    }

    /// `digests` has those of each artifact if the policy needs attestations.
    async fn support(&self, reviews: &[Review], digests: &[Vec<String>]) -> Result<Vec<Support>, Error> {
        let notary = Notary::new(self.ledger.clone());
        let mut recorded = vec![Support::default(); reviews.len()];
        let writers = async { Ok(notary.add_writers(self.policy, reviews, &mut recorded).await?) };
        let ((), signed) = futures::try_join!(writers, self.signed(reviews, digests))?;
        Ok(recorded
            .into_iter()
            .zip(signed)
            .map(|(Support { writers, .. }, signed)| Support { writers, ..signed })
            .collect())
    }

    async fn signed(&self, reviews: &[Review], digests: &[Vec<String>]) -> Result<Vec<Support>, Error> {
        if digests.is_empty() {
            return Ok(vec![Support::default(); reviews.len()]);
        }
        let registry = match self.log {
            Some(ledger) => Some(SignerRegistry::open(ledger.clone()).await?),
            None => None,
        };
        let store = Attestations::with_registry(self.ledger.clone(), registry.clone()).await?;
        let registry = registry.as_ref().filter(|_| self.policy.needs_signatures());
        let artifacts = reviews.iter().zip(digests);
        let reads: Vec<_> = artifacts
            .map(|(it, digests)| self.read_signed(&store, registry, &it.artifact, digests))
            .collect();
        futures::stream::iter(reads).buffered(ARTIFACTS_IN_FLIGHT).try_collect().await
    }

    /// `approvers` is given if signatures can be approvals.
    async fn read_signed(
        &self,
        store: &Attestations,
        approvers: Option<&SignerRegistry>,
        artifact: &Artifact,
        digests: &[String],
    ) -> Result<Support, Error> {
        let mut support = Support::default();
        if artifact.kind == Kind::Component {
            return Ok(support);
        }
        let mut add_signatures = |signers: &[quorate_sigstore::Signer], counts_from, covers_manifest| {
            let signature = |by| Signature { signer: signer(by), counts_from, covers_manifest };
            support.signatures.extend(signers.iter().map(signature));
        };
        // One that does not verify speaks for nothing. What it says against the artifact is in the profile.
        let listed = store.list(digests).await?.into_iter();
        let (indexes, verified): (Vec<_>, Vec<Attestation>) =
            listed.filter_map(|it| Some((it.index, it.verified.ok()?))).unzip();
        if let Some(log) = approvers.and_then(SignerRegistry::log) {
            for logged in log.first_signatures(artifact).await? {
                let covers_manifest =
                    artifact.manifests.iter().any(|it| it.as_bytes() == logged.entry.digest());
                add_signatures(&logged.signers, logged.time, covers_manifest);
            }
        }
        for attestation in verified.iter().filter(|_| approvers.is_some()) {
            let statement = attestation.document.statement();
            if statement.predicate_type == COSIGN_SIGNATURE
                && let Some((signers, counts_from)) = attestation.approval(&verified)
            {
                let covers_manifest =
                    artifact.manifests.iter().any(|it| statement.subjects.contains(&it.to_string()));
                add_signatures(&signers, counts_from, covers_manifest);
            }
        }
        for (index, attestation) in indexes.into_iter().zip(&verified) {
            let Some(predicate) = Predicate::of(attestation.document.bytes()) else { continue };
            let rules = self.policy.attestations.iter();
            let mut with_authors = rules.filter(|rule| rule.authors.is_some());
            let author = match with_authors.any(|rule| is_of_type(&predicate.kind, &rule.predicate_type)) {
                true => Notary::new(self.ledger.clone()).author(index).await?,
                false => None,
            };
            let signers = attestation.signers.iter().map(signer).collect();
            support.attestations.push(Attested { sha256: attestation.sha256, predicate, signers, author });
        }
        Ok(support)
    }
}

fn signer(signer: &quorate_sigstore::Signer) -> Signer {
    Signer {
        names: signer.names().map(str::to_owned).collect(),
        identity: signer.credential.identity().map(str::to_owned),
        key_id: signer.credential.key().id(),
        is_untrusted: matches!(signer.standing, Standing::Untrusted(_)),
    }
}
