//! Reads the facts that a policy needs from the ledger as it is now, and passes them to the [evaluation](quorate_verdict::evaluate).

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::Ledger;
use quorate_notary::{Artifact, Error as NotaryError, Lookup, Notary, Parts, Review};
use quorate_sigstore::{Attestations, SignerRegistry};
use quorate_verdict::gate::{Decision, GatePolicy, Support, adverse_facts, decide, needs_profile};
use quorate_verdict::rule::Profile;

use crate::error::Error;
use crate::signed::Signed;
use crate::vex::Statements;

const ARTIFACTS_IN_FLIGHT: usize = 32;

pub(crate) struct Gathering<'a> {
    pub(crate) policy: &'a GatePolicy,
    pub(crate) ledger: &'a Ledger,
    /// The ledger of the Sigstore log, if the policy needs it.
    pub(crate) log: Option<&'a Ledger>,
}

/// What verifies attestations, and the signers of the log.
type Verifiers = (Attestations, Option<SignerRegistry>);

impl Gathering<'_> {
    /// Sets the decision of each artifact. A refusal is added as soon as it is proven, so that it survives a later error.
    pub(crate) async fn run(&self, artifacts: &[Artifact], decisions: &mut [Decision]) -> Result<(), Error> {
        let mut parts = Parts::new(artifacts.len());
        while let Some(part) = parts.next_part() {
            match self.run_part(&artifacts[part.clone()], &mut decisions[part.clone()]).await {
                Err(Error::Notary(NotaryError::TooLarge { .. })) if parts.split() => {}
                Err(Error::Notary(error @ NotaryError::TooLarge { .. })) => {
                    decisions[part].iter_mut().for_each(|decision| decision.refuse_as_too_large(&error));
                }
                result => result?,
            }
        }
        Ok(())
    }

    async fn run_part(&self, artifacts: &[Artifact], decisions: &mut [Decision]) -> Result<(), Error> {
        let notary = Notary::new(self.ledger.clone()).with_max_memory(self.policy.max_memory);
        let mut lookup = notary.lookup(artifacts).for_policy(self.policy);
        self.decide(&mut lookup, artifacts, decisions).await?;
        // The refusals stand until the statements are verified, so that a failure to read them lifts nothing.
        if let Some(log) = self.log.filter(|_| !self.policy.vex.is_empty())
            && decisions.iter().flat_map(|it| &it.refusals).any(|it| it.advisory.is_some())
        {
            let reviews = lookup.review(artifacts).await?;
            let statements = Statements { policy: self.policy, ledger: self.ledger, log };
            if statements.grant(&mut lookup, &reviews).await? {
                let mut again: Vec<_> = artifacts.iter().map(Decision::new).collect();
                self.decide(&mut lookup, artifacts, &mut again).await?;
                decisions.swap_with_slice(&mut again);
            }
        }
        Ok(())
    }

    async fn decide(
        &self,
        lookup: &mut Lookup,
        artifacts: &[Artifact],
        decisions: &mut [Decision],
    ) -> Result<(), Error> {
        let mut reviews = Vec::new();
        let mut pending = Vec::new();
        for (review, decision) in lookup.review(artifacts).await?.into_iter().zip(decisions) {
            decision.refusals = adverse_facts(self.policy, &review, None);
            if needs_profile(&review) {
                reviews.push(review);
                pending.push(decision);
            }
        }
        let (profiles, verifiers) = futures::join!(self.profiles(lookup, &reviews), self.verifiers(&reviews));
        let profiles = profiles?;
        for (position, (review, decision)) in reviews.iter().zip(&mut pending).enumerate() {
            decision.refusals = adverse_facts(self.policy, review, profiles.get(position));
        }
        let support = self.support(lookup, &reviews, &profiles, verifiers?).await?;
        for (position, (review, decision)) in reviews.iter().zip(pending).enumerate() {
            // The digest stays the one that was asked about, even if a commit has only a record of `immudb_wrapper`.
            let sha256 = decision.sha256;
            *decision = decide(self.policy, review, profiles.get(position), &support[position]);
            decision.sha256 = sha256;
        }
        Ok(())
    }

    async fn profiles(&self, lookup: &mut Lookup, reviews: &[Review]) -> Result<Vec<Profile>, Error> {
        // A reader that could not find all withdrawals learns that from the profile.
        let is_needed =
            self.policy.needs_documents() || self.policy.needs_attestations() || !lookup.is_indexed();
        Ok(if is_needed { lookup.examine(reviews).await? } else { Vec::new() })
    }

    /// Returns `None` if no signature or attestation is needed.
    async fn verifiers(&self, reviews: &[Review]) -> Result<Option<Verifiers>, Error> {
        if reviews.is_empty() || !self.policy.needs_attestations() {
            return Ok(None);
        }
        let registry = match self.log {
            Some(ledger) => Some(SignerRegistry::open(ledger.clone()).await?),
            None => None,
        };
        Ok(Some((Attestations::open(self.ledger.clone(), registry.clone()).await?, registry)))
    }

    async fn support(
        &self,
        lookup: &mut Lookup,
        reviews: &[Review],
        profiles: &[Profile],
        verifiers: Option<Verifiers>,
    ) -> Result<Vec<Support>, Error> {
        let digests = if verifiers.is_some() { lookup.content_digests(reviews).await? } else { Vec::new() };
        let (policy, lookup) = (self.policy, &*lookup);
        let mut support = vec![Support::default(); reviews.len()];
        let recorded = async {
            lookup.add_writers(policy, reviews, &mut support).await?;
            Ok(lookup.add_sboms(policy, profiles, &mut support).await?)
        };
        let signed = async {
            let Some((store, registry)) = &verifiers else { return Ok::<Vec<_>, Error>(Vec::new()) };
            let approvers = registry.as_ref().filter(|_| policy.needs_signatures());
            let signed = Signed { policy, lookup, store, approvers };
            let reads: Vec<_> =
                profiles.iter().zip(&digests).map(|(it, digests)| signed.read(it, digests)).collect();
            futures::stream::iter(reads).buffered(ARTIFACTS_IN_FLIGHT).try_collect().await
        };
        let ((), signed) = futures::try_join!(recorded, signed)?;
        for (support, Support { signatures, attestations, .. }) in support.iter_mut().zip(signed) {
            (support.signatures, support.attestations) = (signatures, attestations);
        }
        Ok(support)
    }
}
