//! Applies the rules of a policy to what the ledger holds now.

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::Ledger;
use quorate_notary::{Artifact, Assessment, Background, Identity, Kind, Notary, Outcome, Review};
use quorate_sigstore::{Attestation, Attestations, Log, Standing};

use crate::approvals::{self, Signature, Writers, count_parties, names_manifest};
use crate::components::{self, Sbom};
use crate::decision::{Decision, Refusal, Rule};
use crate::error::Error;
use crate::policy::{Action, ApprovalRule, AttestationRule, Components, GatePolicy, is_of_type};

const ARTIFACTS_IN_FLIGHT: usize = 32;

pub(crate) struct Evaluation<'a> {
    pub(crate) policy: &'a GatePolicy,
    pub(crate) ledger: &'a Ledger,
    /// The ledger of the Sigstore log, if the policy needs it.
    pub(crate) log: Option<&'a Ledger>,
}

/// What has been signed about one artifact.
#[derive(Default)]
struct Signed {
    attestations: Vec<Attestation>,
    signatures: Vec<Signature>,
}

impl Evaluation<'_> {
    /// Adds to the decision of each artifact. A refusal is added as soon as it is proven, so that it survives a later error.
    pub(crate) async fn run(&self, artifacts: &[Artifact], decisions: &mut [Decision]) -> Result<(), Error> {
        let notary = Notary::new(self.ledger.clone());
        let (mut reviews, mut pending) = (Vec::new(), Vec::new());
        for (review, decision) in notary.review(artifacts).await?.into_iter().zip(decisions) {
            if review.artifact.kind == Kind::Component {
                decision.refusals.extend(components::refusal(self.policy, &decision.name, &review));
                continue;
            }
            let withdrawal = components::withdrawal(self.policy, &review);
            decision.refusals.extend(withdrawal.map(|it| withdrawn(&decision.name, it)));
            // Break-glass overrides the other refusals, so for those the components must still be checked.
            if withdrawal.is_none_or(|it| it.verdict.outcome() != Outcome::Untrusted) {
                reviews.push(review);
                pending.push(decision);
            }
        }
        let (backgrounds, signed) =
            futures::try_join!(async { Ok(notary.backgrounds(&reviews).await?) }, self.signed(&reviews))?;
        let writers = match &self.policy.approvals {
            Some(rule) => Writers::read(self.ledger, rule, &backgrounds).await?,
            None => Writers::default(),
        };
        let mut with_sboms = Vec::new();
        for (((review, background), signed), decision) in
            reviews.iter().zip(&backgrounds).zip(&signed).zip(&mut pending)
        {
            let sboms = Sbom::all(background.sbom.as_ref(), &signed.attestations);
            let case = Case { policy: self.policy, review, background, signed };
            case.decide(&writers, !sboms.is_empty(), decision);
            with_sboms.push((review.artifact.name.as_str(), sboms));
        }
        if self.policy.components != Components::Ignore {
            let refusals = components::check(self.ledger, self.policy, &with_sboms).await?;
            pending.into_iter().zip(refusals).for_each(|(decision, more)| decision.refusals.extend(more));
        }
        Ok(())
    }

    async fn signed(&self, reviews: &[Review]) -> Result<Vec<Signed>, Error> {
        if !self.policy.needs_attestations() || reviews.is_empty() {
            return Ok(reviews.iter().map(|_| Signed::default()).collect());
        }
        let log = match self.log {
            Some(ledger) => Some(Log::open(ledger.clone()).await?),
            None => None,
        };
        let store = Attestations::open(self.ledger.clone(), log.clone()).await?;
        let log = log.as_ref().filter(|_| self.policy.needs_signatures());
        let reads: Vec<_> = reviews.iter().map(|it| Signed::read(&store, log, &it.artifact)).collect();
        futures::stream::iter(reads).buffered(ARTIFACTS_IN_FLIGHT).try_collect().await
    }
}

impl Signed {
    async fn read(store: &Attestations, log: Option<&Log>, artifact: &Artifact) -> Result<Self, Error> {
        let listed = store.list(&artifact.subject_digests()).await?;
        let attestations: Vec<_> = listed.into_iter().filter_map(|it| it.verified.ok()).collect();
        let signatures = match log {
            Some(log) => approvals::signatures(log, artifact, &attestations).await?,
            None => Vec::new(),
        };
        Ok(Self { attestations, signatures })
    }
}

fn withdrawn(name: &str, Assessment { verdict, reason, key, .. }: &Assessment) -> Refusal {
    let rule = match verdict.outcome() {
        Outcome::Untrusted => Rule::Untrusted,
        Outcome::Unsupported => Rule::Unsupported,
        Outcome::Unknown | Outcome::Passed => Rule::Unknown,
    };
    let next = format!("use another version; `quorate inspect {}` shows why", Identity::Digest(*key));
    Refusal::new(rule, name, format!("it is {} ({reason})", verdict.word()), next)
}

/// Everything that was read about one artifact.
struct Case<'a> {
    policy: &'a GatePolicy,
    review: &'a Review,
    background: &'a Background,
    signed: &'a Signed,
}

impl Case<'_> {
    fn decide(&self, writers: &Writers, has_sbom: bool, decision: &mut Decision) {
        let Review { artifact, own, .. } = self.review;
        let name = &artifact.name;
        decision.is_unknown = own.verdict.outcome() == Outcome::Unknown && self.signed.signatures.is_empty();
        if decision.is_unknown {
            if self.policy.unknown == Action::Refuse {
                let or_sign = if self.policy.needs_signatures() { ", or sign it with cosign" } else { "" };
                let next = format!("record it with `quorate notarize`{or_sign}");
                decision.refusals.push(Refusal::new(Rule::Unknown, name, &own.reason, next));
            }
            return;
        }
        match &self.policy.approvals {
            Some(rule) => self.require_approvals(rule, writers, decision),
            None => {
                let records = &self.background.records;
                decision.is_manifest_approved = records.iter().any(|it| names_manifest(it, artifact));
            }
        }
        decision.refusals.extend(self.policy.attestations.iter().filter_map(|rule| self.missing(rule)));
        if self.policy.components == Components::Require && !has_sbom {
            let next = "attach one with `quorate notarize --sbom`, or store an attestation of one";
            decision.refusals.push(Refusal::new(Rule::Components, name, "it has no SBOM", next));
        }
    }

    fn require_approvals(&self, rule: &ApprovalRule, writers: &Writers, decision: &mut Decision) {
        let artifact = &self.review.artifact;
        let approvals = rule.approvals(artifact, self.background, writers, &self.signed.signatures);
        decision.is_manifest_approved =
            count_parties(approvals.iter().filter(|it| it.covers_manifest)) >= rule.count;
        let found = count_parties(&approvals);
        if found < rule.count {
            let since = if self.background.reset_at.is_some() { " since it was last withdrawn" } else { "" };
            let reason = format!("it has {found} of {} required approvals{since}", rule.count);
            let next = format!("have it notarized or signed by: {}", rule.parties());
            decision.refusals.push(Refusal::new(Rule::Approvals, &artifact.name, reason, next));
        }
    }

    fn missing(&self, AttestationRule { predicate_type, signers }: &AttestationRule) -> Option<Refusal> {
        let counts = |Attestation { document, signers: found, .. }: &Attestation| {
            let is_signed = |names: &Vec<String>| {
                found.iter().any(|signer| names.iter().any(|name| signer.is_registered_as(name)))
            };
            is_of_type(&document.statement().predicate_type, predicate_type)
                && signers.as_ref().is_none_or(is_signed)
                && !found.iter().any(|signer| matches!(signer.standing, Standing::Untrusted(_)))
        };
        (!self.signed.attestations.iter().any(counts)).then(|| {
            let by = signers.as_ref().map(|it| format!(" signed by {}", it.join(" or "))).unwrap_or_default();
            let reason = format!("it has no attestation of type {predicate_type}{by}");
            Refusal::new(
                Rule::Attestations,
                &self.review.artifact.name,
                reason,
                "store one with `quorate attest`",
            )
        })
    }
}
