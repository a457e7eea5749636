//! The one evaluation: a pure function from a policy and proven facts to a decision.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_notary::rule::{Contents, Document, Origin, Profile, is_of_type};
use quorate_notary::{Assessment, Kind, Outcome, Review, shell_word};

use crate::approvals::{Tally, names_manifest};
use crate::decision::{Decision, Refusal, Rule};
use crate::policy::{Action, ApprovalRule, AttestationRule, Components, GatePolicy};
use crate::support::{Attested, Support};

/// Decides on one artifact. `support` can only help it to pass, so the default is safe if the policy asks for no approvals
/// or attestations, and refuses otherwise.
pub fn evaluate(policy: &GatePolicy, profile: &Profile, support: &Support) -> Decision {
    decide(policy, &profile.review, Some(profile), support)
}

/// Without a profile, the policy must ignore components, or the artifact must not [need one](needs_profile).
pub(crate) fn decide(
    policy: &GatePolicy,
    review: &Review,
    profile: Option<&Profile>,
    support: &Support,
) -> Decision {
    let mut decision = Decision::new(&review.artifact);
    decision.refusals = adverse_facts(policy, review, profile);
    if needs_profile(review) {
        let is_sbom = |document: &Document| !matches!(document.contents, Contents::Other(_));
        let has_sbom = profile.is_some_and(|profile| profile.documents.iter().any(is_sbom));
        Requirements { policy, review, support }.apply(has_sbom, &mut decision);
    }
    decision.refusals.sort_by_key(|refusal| (Reverse(refusal.outcome), refusal.rule));
    decision
}

/// Nothing more can change the decision on a component or an untrusted artifact. Break-glass overrides other refusals, so for
/// those the components must still be checked.
pub(crate) fn needs_profile(review: &Review) -> bool {
    review.artifact.kind != Kind::Component && !review.is_untrusted()
}

/// The refusals that no approval can outweigh. They stand even if the rest of the facts cannot be read.
pub(crate) fn adverse_facts(policy: &GatePolicy, review: &Review, profile: Option<&Profile>) -> Vec<Refusal> {
    let name = &review.artifact.name;
    // A digest without a record does not lead to the package URL that a range covers.
    let explain = match &review.decisive().advisory {
        Some(id) => explain_advisory(id),
        None => format!("`quorate explain hash:{}` shows why", review.artifact.sha256),
    };
    if review.artifact.kind == Kind::Component {
        return Vec::from_iter(component_refusal(policy, name, review, None));
    }
    let withdrawn = |Assessment { verdict, reason, .. }: &Assessment| {
        let rule = match verdict.outcome() {
            Outcome::Untrusted => Rule::Untrusted,
            Outcome::Unsupported => Rule::Unsupported,
            Outcome::Unknown | Outcome::Passed => Rule::Unknown,
        };
        let reason = format!("it is {} ({reason})", verdict.word());
        Refusal::new(rule, name, reason, format!("use another version; {explain}"))
    };
    let mut refusals = Vec::from_iter(withdrawal(policy, review).map(withdrawn));
    if let Some(profile) =
        profile.filter(|_| needs_profile(review) && policy.components != Components::Ignore)
    {
        refusals.extend(document_refusals(policy, profile, &explain));
    }
    refusals
}

fn explain_advisory(id: &str) -> String {
    format!("`quorate advisory show {}` shows why", shell_word(id))
}

/// The most severe assessment that the policy refuses, other than the mere absence of a record.
fn withdrawal<'a>(policy: &GatePolicy, review: &'a Review) -> Option<&'a Assessment> {
    let own = Some(&review.own).filter(|own| own.verdict.is_withdrawn());
    let is_refused = |it: &&Assessment| {
        it.verdict.outcome() != Outcome::Unsupported || policy.unsupported == Action::Refuse
    };
    review.withdrawal.iter().chain(own).filter(is_refused).max_by_key(|it| it.verdict.outcome())
}

/// Every SBOM counts, whoever stored it, because a component can only add a refusal.
fn document_refusals(policy: &GatePolicy, profile: &Profile, explain: &str) -> Vec<Refusal> {
    let artifact = &profile.review.artifact;
    let name = &artifact.name;
    // By reason, so that a component that two SBOMs list is reported once.
    let mut refusals = BTreeMap::new();
    let mut add = |refusal: Refusal| refusals.insert(refusal.reason.clone(), refusal);
    for document in &profile.documents {
        let (problem, outcome) = match &document.contents {
            Contents::Sbom(sbom) => {
                for review in &sbom.reviews {
                    component_refusal(policy, name, review, Some(explain)).map(&mut add);
                }
                continue;
            }
            Contents::Other(_) => continue,
            Contents::Unparsable(problem) => (problem, Outcome::Unknown),
            // Otherwise, destroying an SBOM would let break-glass pass its untrusted component.
            Contents::Lost(problem) => (problem, Outcome::Untrusted),
        };
        let can_be_restored = outcome == Outcome::Untrusted && document.origin != Origin::Erased;
        let restore = if can_be_restored { "store it again, or " } else { "" };
        // A digest alone does not lead to the attestations of a file's other digests.
        let next = if artifact.kind == Kind::File && matches!(document.origin, Origin::Attested(_)) {
            format!("{restore}retract it with the command that `quorate explain FILE` prints")
        } else {
            format!("{restore}retract it with `{}`", document.retract_command(artifact.sha256))
        };
        let reason = format!("{} {problem}", document.name());
        add(Refusal { outcome, ..Refusal::new(Rule::Components, name, reason, next) });
    }
    if let Some(problem) = &profile.unhashed {
        add(Refusal::new(Rule::Unreadable, name, problem, "check it again"));
    }
    refusals.into_values().collect()
}

/// Why one component makes the policy refuse the artifact `name`.
fn component_refusal(
    policy: &GatePolicy,
    name: &str,
    review: &Review,
    explain: Option<&str>,
) -> Option<Refusal> {
    let Review { artifact: component, own, .. } = review;
    if let Some(Assessment { verdict, reason, key, advisory, .. }) = withdrawal(policy, review) {
        let reason = format!("{} is {} ({reason})", review.role(), verdict.word());
        let explain = match (explain, advisory) {
            (Some(explain), _) => explain.to_owned(),
            (None, Some(id)) => explain_advisory(id),
            (None, None) => format!("`quorate explain hash:{key}` shows why"),
        };
        let refusal =
            Refusal::new(Rule::Components, name, reason, format!("use a build without it; {explain}"));
        return Some(Refusal { outcome: verdict.outcome(), ..refusal });
    }
    let is_unknown = own.verdict.outcome() == Outcome::Unknown && !component.is_sbom_subject();
    (is_unknown && policy.unknown_components == Action::Refuse).then(|| {
        let reason = format!("its component {} is unknown ({})", component.name, own.reason);
        Refusal::new(Rule::UnknownComponents, name, reason, "record it with `quorate notarize sbom://FILE`")
    })
}

/// What the policy demands in favour of one artifact.
struct Requirements<'a> {
    policy: &'a GatePolicy,
    review: &'a Review,
    support: &'a Support,
}

impl Requirements<'_> {
    fn apply(&self, has_sbom: bool, decision: &mut Decision) {
        let Review { artifact, own, background, .. } = self.review;
        let name = &artifact.name;
        decision.is_unknown = own.verdict.outcome() == Outcome::Unknown && self.support.signatures.is_empty();
        if decision.is_unknown && self.policy.unknown == Action::Refuse {
            let or_sign = if self.policy.needs_signatures() { ", or sign it with cosign" } else { "" };
            let next = format!("record it with `quorate notarize`{or_sign}");
            decision.refusals.push(Refusal::new(Rule::Unknown, name, &own.reason, next));
            return;
        }
        // Removing its record does not exempt an artifact from the requirements.
        if decision.is_unknown && own.written.is_none() {
            return;
        }
        match &self.policy.approvals {
            Some(rule) => self.require_approvals(rule, decision),
            None => {
                decision.is_manifest_approved =
                    background.records.iter().any(|it| names_manifest(it, artifact))
            }
        }
        decision.refusals.extend(self.policy.attestations.iter().filter_map(|rule| self.missing(rule)));
        if self.policy.components == Components::Require && !has_sbom {
            let next = "attach one with `quorate notarize --sbom`, or store an attestation of one";
            decision.refusals.push(Refusal::new(Rule::Components, name, "it has no SBOM", next));
        }
    }

    fn require_approvals(&self, rule: &ApprovalRule, decision: &mut Decision) {
        let [Tally { found, doubt }, of_manifest] = rule.tallies(&rule.approvals(self.review, self.support));
        decision.is_manifest_approved = of_manifest.found >= rule.count;
        if found < rule.count {
            let was_reset = self.review.background.reset_at.is_some();
            let since = if was_reset { " since it was last withdrawn" } else { "" };
            let doubt = doubt.map_or_else(String::new, |why| format!("; some count as one, because {why}"));
            let reason = format!("it has {found} of {} required approvals{since}{doubt}", rule.count);
            let next = format!("have it notarized or signed by: {}", rule.parties());
            decision.refusals.push(Refusal::new(Rule::Approvals, &decision.name, reason, next));
        }
    }

    fn missing(&self, AttestationRule { predicate_type, signers }: &AttestationRule) -> Option<Refusal> {
        let counts = |attested: &Attested| {
            let is_signed = |names: &Vec<String>| {
                attested.signers.iter().any(|signer| names.iter().any(|name| signer.is_registered_as(name)))
            };
            is_of_type(&attested.predicate_type, predicate_type)
                && signers.as_ref().is_none_or(is_signed)
                && !attested.signers.iter().any(|signer| signer.is_untrusted)
        };
        (!self.support.attestations.iter().any(counts)).then(|| {
            let by = signers.as_ref().map(|it| format!(" signed by {}", it.join(" or "))).unwrap_or_default();
            let reason = format!("it has no attestation of type {predicate_type}{by}");
            let mut next = "store one with `quorate attest`".to_owned();
            if self.support.attestations.iter().any(|it| is_of_type(&it.predicate_type, predicate_type)) {
                next.push_str("; `quorate inspect` shows why the signers of the stored ones do not count");
            }
            Refusal::new(Rule::Attestations, &self.review.artifact.name, reason, next)
        })
    }
}
