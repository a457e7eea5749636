//! The one evaluation: a pure function from a policy and proven facts to a decision.
//!
//! [`decide`] lists the reasons to refuse an artifact, in the order in which they are checked.

use std::collections::BTreeMap;

use quorate_core::hash::Hash;

use super::approvals::{Tally, names_manifest};
use super::attestations::retraction;
use super::decision::{Decision, Refusal, Rule};
use super::policy::{Action, ApprovalRule, Components, GatePolicy};
use super::support::{Endorsement, Support};
use crate::authorship::unsigned_among;
use crate::rule::{Contents, Document, MAX_DEPTH, Origin, Profile};
use crate::{Assessment, Kind, Outcome, Review, Verdict, shell_word};

/// Decides on one artifact. `support` can only help it to pass, so the default is safe if the policy asks for no approvals
/// or attestations, and refuses otherwise.
pub fn evaluate(policy: &GatePolicy, profile: &Profile, support: &Support) -> Decision {
    decide(policy, &profile.review, Some(profile), support)
}

/// Like [`evaluate`], for a caller that reads no more than necessary. Without a profile, the policy must not
/// [need documents](GatePolicy::needs_documents), or the artifact must not [need one](needs_profile).
pub fn decide(
    policy: &GatePolicy,
    review: &Review,
    profile: Option<&Profile>,
    support: &Support,
) -> Decision {
    let mut decision = Decision::new(&review.artifact);
    decision.allowed_as = review.decisive().verdict;

    // 1. What speaks against it: an untrust, a withdrawn component, an unreadable document, or a report of a failure.
    decision.refusals = adverse_facts(policy, review, profile);

    if needs_profile(review) {
        let required = Requirements { policy, review, profile, support };
        // 2. A Sigstore bundle, if the caller asks for one.
        let is_signed = required.signature(&mut decision);
        if review.artifact.kind == Kind::Component {
            required.approvals_of_component(&mut decision);
        } else {
            // 3. A record, or a signature in its place.
            let is_held_to_policy = required.record(is_signed, &mut decision);
            if is_held_to_policy {
                // 4. What the policy demands in its favour.
                required.approvals(&mut decision);
                required.attestations(&mut decision);
                required.sbom(&mut decision);
            }
        }
    }

    // 5. Even an artifact that has passed may have an untrust that this reader cannot find.
    if decision.refusals.is_empty() && profile.is_some_and(|profile| !profile.is_indexed) {
        let reason = "the ledger may hold an untrust that an earlier release stored under another name of it";
        let next = "a notary runs `quorate notary migrate` in this ledger (docs/operations/upgrade.md)";
        decision.refusals.push(Refusal::new(Rule::Migration, &decision.name, reason, next));
    }
    decision.sort();
    decision
}

/// Nothing more can change the decision on an untrusted artifact. Break-glass overrides other refusals, so for those the
/// components must still be checked.
pub fn needs_profile(review: &Review) -> bool {
    !review.is_untrusted()
}

/// The refusals that no approval can outweigh. They stand even if the rest of the facts cannot be read.
pub fn adverse_facts(policy: &GatePolicy, review: &Review, profile: Option<&Profile>) -> Vec<Refusal> {
    let name = &review.artifact.name;
    // A digest without a record does not lead to the package URL that a range covers.
    let cause = Cause { advisory: review.decisive().advisory.as_deref(), key: review.artifact.sha256 };
    let withdrawn = |Assessment { verdict, reason, advisory, .. }: &Assessment| {
        let rule = match verdict.outcome() {
            Outcome::Untrusted => Rule::Untrusted,
            Outcome::Unsupported => Rule::Unsupported,
            Outcome::Unknown | Outcome::Passed => Rule::Unknown,
        };
        let reason = format!("it is {} ({reason})", verdict.word());
        let refusal = cause.refusal(rule, name, reason, "use another version");
        Refusal { advisory: advisory.clone(), ..refusal.with_status(*verdict) }
    };
    let mut refusals = Vec::from_iter(match review.artifact.kind {
        Kind::Component => withdrawn_component(policy, name, review, None)
            .or_else(|| unknown_component(policy, name, review)),
        _ => withdrawal(policy.unsupported, review).map(withdrawn),
    });
    if let Some(profile) = profile.filter(|_| needs_profile(review)) {
        if policy.components != Components::Ignore {
            refusals.extend(document_refusals(policy, profile, cause));
        }
        refusals.extend(policy.attestations.iter().filter_map(|rule| rule.failure(policy, profile)));
    }
    refusals
}

/// Where a person looks up why something is withdrawn: under its advisory, or else under its key.
#[derive(Clone, Copy)]
struct Cause<'a> {
    advisory: Option<&'a str>,
    key: Hash,
}

impl Cause<'_> {
    fn refusal(self, rule: Rule, name: &str, reason: String, remedy: &str) -> Refusal {
        let next = match self.advisory {
            Some(id) => format!("{remedy}; `quorate advisory show {}` shows why", shell_word(id)),
            None => format!("{remedy}; `quorate explain hash:{}` shows why", self.key),
        };
        Refusal { is_next_explained: self.advisory.is_none(), ..Refusal::new(rule, name, reason, next) }
    }
}

/// The most severe assessment that the policy refuses, other than the mere absence of a record.
fn withdrawal(unsupported: Action, review: &Review) -> Option<&Assessment> {
    let own = Some(&review.own).filter(|own| own.verdict.is_withdrawn());
    let is_refused =
        |it: &&Assessment| it.verdict.outcome() != Outcome::Unsupported || unsupported == Action::Refuse;
    review.withdrawal.iter().chain(own).filter(is_refused).max_by_key(|it| it.verdict.outcome())
}

/// Every SBOM counts, whoever stored it, because a component can only add a refusal.
fn document_refusals(policy: &GatePolicy, profile: &Profile, cause: Cause<'_>) -> Vec<Refusal> {
    let artifact = &profile.review.artifact;
    let name = &artifact.name;
    // By reason, so that a component that two SBOMs list is reported once.
    let mut refusals = BTreeMap::new();
    let mut add = |refusal: Refusal| refusals.insert(refusal.reason.clone(), refusal);
    for (document, review) in profile.withdrawn_components() {
        withdrawn_component(policy, name, review, Some((document, cause))).map(&mut add);
    }
    if policy.unknown_components == Action::Refuse {
        for (_, review) in profile.components() {
            unknown_component(policy, name, review).map(&mut add);
        }
    }
    for document in profile.all_documents() {
        let Some(reason) = document.problem() else { continue };
        // Otherwise, destroying an SBOM would let break-glass pass its untrusted component.
        let is_lost = matches!(document.contents, Contents::Lost(_));
        let outcome = if is_lost { Outcome::Untrusted } else { Outcome::Unknown };
        let can_be_restored = is_lost && document.origin != Origin::Erased && document.path.len() < MAX_DEPTH;
        let restore = if can_be_restored { "store it again, or " } else { "" };
        let next = format!("{restore}{}", retraction(profile, document));
        add(Refusal {
            outcome,
            status: Verdict::Invalid,
            is_next_explained: true,
            ..Refusal::new(Rule::Components, name, reason, next)
        });
    }
    if let Some(problem) = &profile.unhashed {
        add(Refusal::new(Rule::Unreadable, name, problem, "check it again"));
    }
    refusals.into_values().collect()
}

/// Why a withdrawn component makes the policy refuse the artifact `name`. `listing` is the SBOM that lists the component, with
/// the place where the artifact is explained.
fn withdrawn_component(
    policy: &GatePolicy,
    name: &str,
    review: &Review,
    listing: Option<(&Document, Cause<'_>)>,
) -> Option<Refusal> {
    let assessment = withdrawal(policy.unsupported_components, review)?;
    let (document, cause) = listing.unzip();
    let cause = cause.unwrap_or(Cause { advisory: assessment.advisory.as_deref(), key: assessment.key });
    let reason = review.describe(assessment, document);
    let refusal = cause.refusal(Rule::Components, name, reason, "use a build without it");
    Some(Refusal { advisory: assessment.advisory.clone(), ..refusal.with_status(assessment.verdict) })
}

fn unknown_component(policy: &GatePolicy, name: &str, review: &Review) -> Option<Refusal> {
    let Review { artifact: component, own, .. } = review;
    let is_unknown = own.verdict.outcome() == Outcome::Unknown
        && !component.is_sbom_subject()
        && withdrawal(policy.unsupported_components, review).is_none();
    (is_unknown && policy.unknown_components == Action::Refuse).then(|| {
        let reason = format!("its component {} is unknown ({})", component.name, own.reason);
        Refusal::new(Rule::UnknownComponents, name, reason, "record it with `quorate notarize sbom://FILE`")
    })
}

/// What the policy demands in favour of one artifact.
struct Requirements<'a> {
    policy: &'a GatePolicy,
    review: &'a Review,
    profile: Option<&'a Profile>,
    support: &'a Support,
}

impl Requirements<'_> {
    /// Returns whether a signature speaks for the artifact.
    fn signature(&self, decision: &mut Decision) -> bool {
        let is_endorsed = self.require_endorsement(decision);
        let is_signed = is_endorsed || !self.support.signatures.is_empty();
        if is_signed && decision.allowed_as == Verdict::Unknown {
            decision.allowed_as = Verdict::Trusted;
        }
        is_signed
    }

    fn approvals_of_component(&self, decision: &mut Decision) {
        let Self { policy, review, .. } = *self;
        let must_be_recorded =
            policy.unknown_components == Action::Refuse && review.own.verdict == Verdict::Trusted;
        if policy.components_need_approvals && must_be_recorded {
            policy.approvals.iter().for_each(|rule| self.require_approvals(rule, decision));
        }
    }

    /// Returns whether the remaining requirements apply. For an unknown artifact, the policy's `unknown` decides instead.
    fn record(&self, is_signed: bool, decision: &mut Decision) -> bool {
        let Self { policy, review, support, .. } = *self;
        let own = &review.own;
        decision.is_unknown = own.verdict.outcome() == Outcome::Unknown && !is_signed;
        if decision.is_unknown && policy.unknown == Action::Refuse {
            let or_sign = if policy.needs_signatures() { ", or sign it with cosign" } else { "" };
            // A file that was tampered with is unknown too, and recording it would make it trusted.
            let next = format!(
                "get it again from its publisher; only if you built it, record it with `quorate notarize`{or_sign}"
            );
            let refusal = Refusal::new(Rule::Unknown, &decision.name, &own.reason, next);
            decision.refusals.extend(support.endorsement.is_none().then_some(refusal));
            return false;
        }
        // Removing its record does not exempt an artifact from the requirements.
        !decision.is_unknown || own.written.is_some()
    }

    fn approvals(&self, decision: &mut Decision) {
        let Review { artifact, background, .. } = self.review;
        let rules = &self.policy.approvals;
        decision.is_manifest_approved =
            !rules.is_empty() || background.records.iter().any(|it| names_manifest(it, artifact));
        rules.iter().for_each(|rule| self.require_approvals(rule, decision));
    }

    fn attestations(&self, decision: &mut Decision) {
        let documents = self.profile.map_or(&[][..], |profile| &profile.documents);
        for rule in &self.policy.attestations {
            decision.refusals.extend(rule.missing(&decision.name, documents, self.support));
        }
    }

    fn sbom(&self, decision: &mut Decision) {
        if self.policy.components == Components::Require && !self.support.has_sbom {
            let next = "attach one with `quorate notarize --sbom`, or store an attestation of one";
            let refusal = Refusal::new(Rule::Components, &decision.name, "it has no SBOM", next);
            decision.refusals.push(refusal.with_status(Verdict::NoSbom));
        }
    }

    /// Returns whether the artifact has an endorsement that counts.
    fn require_endorsement(&self, decision: &mut Decision) -> bool {
        let Some(Endorsement { verdict, reason }) = &self.support.endorsement else { return false };
        if *verdict != Verdict::Trusted {
            let rule =
                if verdict.outcome() == Outcome::Untrusted { Rule::Untrusted } else { Rule::Approvals };
            let refusal = Refusal::new(rule, &decision.name, reason, "have it signed by an accepted signer");
            decision.refusals.push(refusal.with_status(*verdict));
        }
        *verdict == Verdict::Trusted
    }

    fn require_approvals(&self, rule: &ApprovalRule, decision: &mut Decision) {
        let approvals = rule.approvals(self.review, self.support);
        let [Tally { found, doubt }, of_manifest] = rule.tallies(&approvals);
        decision.is_manifest_approved &= of_manifest.found >= rule.count;
        if found < rule.count {
            let was_reset = self.review.background.reset_at.is_some();
            let since = if was_reset { " since it was last withdrawn" } else { "" };
            let doubt = doubt.map_or_else(String::new, |why| format!("; some count as one, because {why}"));
            let writers = self.support.writers.values().filter_map(|writer| writer.author.as_ref());
            let unsigned = unsigned_among(&rule.authors, writers);
            let reason =
                format!("it has {found} of {} required approvals{since}{doubt}{unsigned}", rule.count);
            let next = format!("have it notarized or signed by: {}", rule.missing(&approvals));
            decision.refusals.push(Refusal::new(Rule::Approvals, &decision.name, reason, next));
        }
    }
}
