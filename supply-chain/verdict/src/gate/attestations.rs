//! Applies a policy's requirement of an attestation.
//!
//! A success counts only from an accepted signer or author. A failure counts from anybody until it is retracted, because it only
//! refuses, and because any writer could otherwise hide one by damaging the reference that names its keys.

use std::collections::BTreeSet;

use super::decision::{Refusal, Rule};
use super::policy::{AttestationRule, Components, GatePolicy};
use super::support::{Attested, Signer, Support};
use crate::artifact::Kind;
use crate::authorship::unsigned_among;
use crate::predicate::is_of_type;
use crate::rule::{Contents, Document, Origin, Profile};

impl AttestationRule {
    /// The refusal for an attestation of this type that reports a failure, or that may have reported one.
    pub(super) fn failure(&self, policy: &GatePolicy, profile: &Profile) -> Option<Refusal> {
        profile.documents.iter().filter(|it| matches!(it.origin, Origin::Attested(_))).find_map(|document| {
            let reason = match &document.contents {
                Contents::Other(predicate) if is_of_type(&predicate.kind, &self.predicate_type) => {
                    format!(
                        "{} of type {} reports: {}",
                        document.name(),
                        predicate.kind,
                        predicate.failure.as_ref()?
                    )
                }
                // Otherwise the rule on components has refused it.
                _ if policy.components == Components::Ignore => document.problem()?,
                _ => return None,
            };
            let next =
                format!("use another build; if the report is wrong, {}", retraction(profile, document));
            let refusal = Refusal::new(Rule::Attestations, &profile.review.artifact.name, reason, next);
            Some(Refusal { is_next_explained: true, ..refusal })
        })
    }

    /// Whether an attestation meets the rule, provided that it is not retracted.
    pub fn is_met_by(&self, attested: &Attested) -> bool {
        is_of_type(&attested.predicate.kind, &self.predicate_type)
            && self.accepts(attested)
            && self.mismatch(&attested.predicate).is_none()
    }

    /// The refusal if no attestation meets the rule. `documents` are the artifact's own, which excludes retracted ones.
    pub(super) fn missing(&self, name: &str, documents: &[Document], support: &Support) -> Option<Refusal> {
        let stated: BTreeSet<_> = documents.iter().map(|document| &document.origin).collect();
        let is_candidate = |attested: &&Attested| {
            let origin = Origin::Attested(attested.sha256.to_string());
            is_of_type(&attested.predicate.kind, &self.predicate_type) && stated.contains(&origin)
        };
        let candidates: Vec<_> = support.attestations.iter().filter(is_candidate).collect();
        let accepted = candidates.iter().filter(|attested| self.accepts(attested));
        let mismatches: Option<Vec<_>> =
            accepted.map(|attested| self.mismatch(&attested.predicate)).collect();
        let kind = &self.predicate_type;
        let (reason, next) = match mismatches?.pop() {
            Some(mismatch) => {
                (format!("its attestation of type {kind} {mismatch}"), "use a build that the policy accepts")
            }
            None => {
                let next = match candidates.is_empty() {
                    true => "store one with `quorate attest`",
                    false => {
                        "store one with `quorate attest`; `quorate inspect` shows why the signers of the stored ones do not count"
                    }
                };
                let writers = candidates.iter().filter_map(|attested| attested.author.as_ref());
                let unsigned = unsigned_among(self.authors.as_deref().unwrap_or_default(), writers);
                (format!("it has no attestation of type {kind} {}{unsigned}", self.sources()), next)
            }
        };
        Some(Refusal::new(Rule::Attestations, name, reason, next))
    }

    fn accepts(&self, Attested { signers, author, .. }: &Attested) -> bool {
        let is_accepted = |signer: &Signer| match &self.signers {
            Some(names) => names.iter().any(|name| signer.is_registered_as(name)),
            None => self.authors.is_none() && !signer.names.is_empty(),
        };
        let is_by_author = author.as_ref().is_some_and(|it| it.counts_among(self.authors.iter().flatten()));
        (is_by_author || signers.iter().any(is_accepted)) && !signers.iter().any(|signer| signer.is_untrusted)
    }

    /// Who an attestation may come from, for a message.
    fn sources(&self) -> String {
        let signed = self.signers.iter().map(|names| format!("signed by {}", names.join(" or ")));
        let stored = self.authors.iter().map(|names| format!("stored by {}", names.join(" or ")));
        let sources: Vec<_> = signed.chain(stored).collect();
        if sources.is_empty() { "signed by a registered signer".to_owned() } else { sources.join(", or ") }
    }
}

/// How to retract one of the documents of a profile.
pub(super) fn retraction(profile: &Profile, document: &Document) -> String {
    let artifact = &profile.review.artifact;
    // A digest alone does not always lead to the attestations of a file's other digests.
    if artifact.kind == Kind::File && matches!(document.origin, Origin::Attested(_)) {
        "retract it with the command that `quorate explain FILE` prints".to_owned()
    } else {
        format!("retract it with `{}`", document.retract_command(artifact.sha256))
    }
}
