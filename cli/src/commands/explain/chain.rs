//! The document `explanation`: the chain from an artifact to each reason to refuse it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_context::variables::DEFAULT_LEDGER;
use quorate_gate::{Decision, Enforcement, Refusal};
use quorate_notary::rule::{self, Exception, Origin, Profile, RangeMatch};
use quorate_notary::{Assessment, Outcome, Review, Verdict};
use serde::Serialize;

use super::authors::{Authors, Authorship, withdrawals};
use crate::output::json::Checkpoint;
use crate::output::{profile, text, time};

#[derive(Debug, Serialize)]
pub(super) struct Document {
    pub(super) ledger: String,
    /// The policy file; `None` for the default policy.
    pub(super) gate: Option<String>,
    pub(super) allowed: bool,
    pub(super) artifacts: Vec<Explanation>,
    pub(super) checkpoint: Option<Checkpoint>,
}

#[derive(Debug, Serialize)]
pub(super) struct Explanation {
    pub(super) name: String,
    pub(super) sha256: String,
    pub(super) status: &'static str,
    pub(super) allowed: bool,
    pub(super) identities: Vec<String>,
    /// The trusted records since the last untrust, newest first.
    pub(super) approvals: Vec<Authorship>,
    pub(super) documents: Vec<StoredDocument>,
    pub(super) withdrawals: Vec<Withdrawal>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) advisories: Vec<Advisory>,
    pub(super) refusals: Vec<Refusal>,
}

#[derive(Debug, Serialize)]
pub(super) struct StoredDocument {
    #[serde(flatten)]
    pub(super) document: profile::Document,
    /// The components that lead to it; empty if it is the artifact's own.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) path: Vec<String>,
    pub(super) stored: Option<Authorship>,
    pub(super) retract: String,
}

#[derive(Debug, Serialize)]
pub(super) struct Withdrawal {
    /// `None` if the artifact itself is withdrawn.
    pub(super) component: Option<String>,
    /// The SHA-256 of each SBOM that lists the component.
    pub(super) listed_in: Vec<String>,
    pub(super) withdrawn_as: Option<String>,
    /// Set if the range of an advisory withdraws it, and not a record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) advisory: Option<String>,
    /// The key of the record.
    pub(super) sha256: String,
    pub(super) status: &'static str,
    pub(super) description: String,
    pub(super) recorded: Option<Authorship>,
    pub(super) reason: Option<String>,
    pub(super) lift: Option<String>,
    #[serde(skip)]
    pub(super) outcome: Outcome,
    /// Whether a record states this status. Otherwise, the description says what happened.
    #[serde(skip)]
    pub(super) is_stated: bool,
}

/// An advisory that covers the artifact or a component. Unlike a withdrawal, it is listed even if something else is decisive.
#[derive(Debug, Serialize)]
pub(super) struct Advisory {
    pub(super) id: String,
    /// `None` if it covers the artifact itself.
    pub(super) component: Option<String>,
    pub(super) listed_in: Vec<String>,
    /// The identity that is covered, which may be a source package.
    pub(super) package: String,
    pub(super) range: String,
    pub(super) incomparable: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) doubt: Option<String>,
    pub(super) status: &'static str,
    pub(super) recorded: Option<Authorship>,
    pub(super) reason: Option<String>,
    pub(super) exception: Option<Exemption>,
    pub(super) lift: String,
    #[serde(skip)]
    pub(super) outcome: Outcome,
}

#[derive(Debug, Serialize)]
pub(super) struct Exemption {
    pub(super) expires: String,
    pub(super) reason: String,
    pub(super) recorded: Option<Authorship>,
}

/// What the explanations of all artifacts share.
pub(super) struct Context<'a> {
    pub(super) authors: Authors,
    /// What `hash:HEX` finds for each artifact.
    pub(super) by_hash: Vec<Profile>,
    /// How the user named the artifacts.
    pub(super) argument: &'a str,
    pub(super) ledger: &'a str,
    pub(super) enforcement: Enforcement,
}

impl Context<'_> {
    pub(super) fn explain(&self, profile: &Profile, decision: &Decision) -> Explanation {
        let review = &profile.review;
        let by_hash = self.by_hash.iter().filter(|it| it.review.artifact.sha256 == review.artifact.sha256);
        let found_by_hash = by_hash.flat_map(Profile::all_documents).map(rule::Document::fact).collect();
        let stored = |document: &rule::Document| StoredDocument {
            document: profile::Document::of(document),
            path: document.path.iter().map(|step| step.component.clone()).collect(),
            stored: self.authors.of(document.index),
            retract: self.retract_command(profile, document, &found_by_hash),
        };
        Explanation {
            name: review.artifact.name.clone(),
            sha256: review.artifact.key(),
            status: decision.verdict().word(),
            allowed: decision.passes(self.enforcement),
            identities: profile.identities.iter().map(ToString::to_string).collect(),
            approvals: review.background.records.iter().filter_map(|it| self.authors.of(it.index)).collect(),
            documents: profile.all_documents().map(stored).collect(),
            withdrawals: self.withdrawals(profile),
            advisories: self.advisories(profile),
            refusals: decision.refusals.clone(),
        }
    }

    /// Those of the artifact, and then those of its components, each once.
    fn withdrawals(&self, profile: &Profile) -> Vec<Withdrawal> {
        let own = withdrawals(&profile.review).map(|it| self.withdrawal(it, None));
        let of_components =
            by_component(profile, |review| withdrawals(review).map(|it| (it.key, it)).collect());
        let listed = |(name, it, listed_in)| Withdrawal { listed_in, ..self.withdrawal(it, Some(name)) };
        own.chain(of_components.into_iter().map(listed)).collect()
    }

    /// Those that cover the artifact, and then those that cover its components, each once.
    fn advisories(&self, profile: &Profile) -> Vec<Advisory> {
        let own = profile.review.advisories.iter().map(|it| self.advisory(it, None));
        let of_components = by_component(profile, |review| {
            review.advisories.iter().map(|it| (&it.stated.advisory, it)).collect()
        });
        let listed = |(name, it, listed_in)| Advisory { listed_in, ..self.advisory(it, Some(name)) };
        own.chain(of_components.into_iter().map(listed)).collect()
    }

    fn advisory(&self, covered: &RangeMatch, component: Option<&str>) -> Advisory {
        let stated = &covered.stated;
        let exemption = |it: &Exception| Exemption {
            expires: time::rfc3339(it.expires),
            reason: it.reason.clone(),
            recorded: self.authors.of(it.index),
        };
        Advisory {
            id: stated.advisory.clone(),
            component: component.map(str::to_owned),
            listed_in: Vec::new(),
            package: covered.package.to_string(),
            range: stated.range.to_string(),
            incomparable: covered.doubt.is_some(),
            doubt: covered.doubt.map(|doubt| doubt.to_string()),
            status: stated.status.word(),
            recorded: self.authors.of(covered.index),
            reason: Some(stated.reason.clone()).filter(|reason| !reason.is_empty()),
            exception: covered.exception.as_ref().map(exemption),
            lift: self.in_ledger(format!("quorate advisory withdraw {}", text::shell_word(&stated.advisory))),
            outcome: Verdict::from(stated.status).outcome(),
        }
    }

    fn withdrawal(&self, assessment: &Assessment, component: Option<&str>) -> Withdrawal {
        Withdrawal {
            component: component.map(str::to_owned),
            listed_in: Vec::new(),
            withdrawn_as: assessment.withdrawn_as.as_ref().map(ToString::to_string),
            advisory: assessment.advisory.clone(),
            sha256: assessment.key.to_string(),
            status: assessment.verdict.word(),
            description: assessment.reason.clone(),
            recorded: assessment.decided_at.and_then(|index| self.authors.of(index)),
            reason: self.authors.reason(assessment),
            lift: assessment.lift_command().map(|command| self.in_ledger(command)),
            outcome: assessment.verdict.outcome(),
            is_stated: assessment.recorded_as.is_some() && assessment.verdict != Verdict::Invalid,
        }
    }

    /// Only the artifact's bytes lead to some documents, such as an attestation of its SHA-512. The command then names the
    /// artifact as the user did.
    fn retract_command(
        &self,
        profile: &Profile,
        document: &rule::Document,
        found_by_hash: &BTreeSet<rule::StatedFact>,
    ) -> String {
        let sha256 = profile.review.artifact.sha256;
        let mut command = document.retract_command(sha256);
        if !found_by_hash.contains(&document.fact()) && document.path.is_empty() {
            command = command.replacen(&format!("hash:{sha256}"), &text::shell_word(self.argument), 1);
        }
        self.in_ledger(command)
    }

    fn in_ledger(&self, command: String) -> String {
        if self.ledger == DEFAULT_LEDGER { command } else { format!("{command} --ledger {}", self.ledger) }
    }
}

/// What `facts` finds for the components, each once with the name of its component and the SBOMs that list it. It returns each with an id.
fn by_component<'a, Id: Ord, T>(
    profile: &'a Profile,
    facts: impl Fn(&'a Review) -> Vec<(Id, T)>,
) -> Vec<(&'a str, T, Vec<String>)> {
    let mut all = Vec::new();
    let mut positions = BTreeMap::new();
    let mut listed = BTreeSet::new();
    for document in profile.all_documents() {
        let (Origin::Attached(sbom) | Origin::Attested(sbom)) = &document.origin else { continue };
        for review in document.components() {
            let name = review.artifact.name.as_str();
            for (id, fact) in facts(review) {
                let position = *positions.entry((name, id)).or_insert_with(|| {
                    all.push((name, fact, Vec::new()));
                    all.len() - 1
                });
                all[position].2.extend(listed.insert((position, sbom)).then(|| sbom.clone()));
            }
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{compact, some};

    #[test]
    fn the_document_keeps_its_form() {
        let authorship =
            Authorship { index: "5".into(), time: "t".into(), author: some("ci"), signed_by: None };
        let document = profile::Document {
            origin: "attached",
            sha256: some("01"),
            key: "00".into(),
            index: "5".into(),
            components: some("1"),
            predicate_type: None,
            problem: None,
        };
        let withdrawal = Withdrawal {
            component: some("lib"),
            listed_in: vec!["01".into()],
            withdrawn_as: None,
            advisory: None,
            sha256: "02".into(),
            status: "untrusted",
            description: "d".into(),
            recorded: None,
            reason: some("why"),
            lift: some("l"),
            outcome: Outcome::Untrusted,
            is_stated: true,
        };
        let explanation = Explanation {
            name: "a".into(),
            sha256: "00".into(),
            status: "trusted",
            allowed: false,
            identities: vec!["hash:00".into()],
            approvals: vec![authorship],
            documents: vec![StoredDocument { document, path: Vec::new(), stored: None, retract: "r".into() }],
            withdrawals: vec![withdrawal],
            advisories: Vec::new(),
            refusals: Vec::new(),
        };
        let artifacts = vec![explanation];
        let document =
            Document { ledger: "default".into(), gate: None, allowed: false, artifacts, checkpoint: None };
        let expected = concat!(
            r#"{"schema": 1,"kind": "explanation","ledger": "default","gate": null,"allowed": false,"artifacts": [{"name": "a","#,
            r#""sha256": "00","status": "trusted","allowed": false,"identities": ["hash:00"],"#,
            r#""approvals": [{"index": "5","time": "t","author": "ci","signed_by": null}],"#,
            r#""documents": [{"origin": "attached","sha256": "01","key": "00","index": "5","components": "1","#,
            r#""predicate_type": null,"problem": null,"stored": null,"retract": "r"}],"#,
            r#""withdrawals": [{"component": "lib","listed_in": ["01"],"withdrawn_as": null,"sha256": "02","#,
            r#""status": "untrusted","description": "d","recorded": null,"reason": "why","lift": "l"}],"#,
            r#""refusals": []}],"checkpoint": null}"#
        );
        assert_eq!(compact("explanation", &document), expected);
    }
}
