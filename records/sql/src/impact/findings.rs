//! Turns the profiles that the rule has produced into a report.

use std::collections::BTreeSet;

use quorate_base::time::rfc3339;
use quorate_client::Hash;
use quorate_keys::registry::ATTESTATION;
use quorate_notary::rule::{Contents, Document, Exception, Profile, RangeMatch};
use quorate_notary::{Assessment, Identity, Kind, Release, Review, Verdict};
use quorate_verdict::{Enforcement, Rule};

use super::nesting::{Components, name_of, sboms};
use super::releases::{Releases, affected_releases};
use super::report::{Affected, Cause, Exemption, Finding, Impact, ListedIn, Unreadable};
use super::status::DefaultGate;
use super::subject::{Match, Selection};
use super::survey::{Summary, Survey};
use crate::index::Outlines;

pub(super) struct Examined<'a> {
    pub(super) digest: String,
    /// `None` if it has only attestations.
    pub(super) summary: Option<&'a Summary>,
    pub(super) profile: Profile,
}

/// A report that is being collected.
pub(super) struct Tally<'a> {
    selection: &'a Selection<'a>,
    gate: &'a DefaultGate,
    impact: Impact,
    pub(super) releases: Releases,
    searched: BTreeSet<String>,
    with_sbom: BTreeSet<Hash>,
    /// The digests whose attestations belong to an artifact that was counted.
    subjects: BTreeSet<String>,
}

impl<'a> Tally<'a> {
    pub(super) fn new(selection: &'a Selection<'a>, gate: &'a DefaultGate, releases: Releases) -> Self {
        let impact = Impact {
            unmatched: (0..selection.subjects.len()).collect(),
            awaits_acceptance: gate.is_restore_pending,
            ..Impact::default()
        };
        let (searched, with_sbom, subjects) = Default::default();
        Self { selection, gate, impact, releases, searched, with_sbom, subjects }
    }

    pub(super) fn has_subject(&self, subject: &str) -> bool {
        self.subjects.contains(subject)
    }

    /// Notes that the search covers an artifact's own documents.
    pub(super) fn count_documents(&mut self, profile: &Profile) {
        self.subjects.extend(profile.documents.iter().filter_map(attested_subject).map(str::to_owned));
        self.searched.extend(sboms(profile));
        if profile.documents.iter().any(|it| !matches!(it.contents, Contents::Other(_))) {
            self.with_sbom.insert(profile.review.artifact.sha256);
        }
    }

    pub(super) fn add(&mut self, examined: &Examined<'_>, outlines: &Outlines, components: &Components) {
        let Examined { digest, summary, profile } = examined;
        let name = summary.and_then(|it| it.name.clone());
        let mut findings = Vec::new();
        for document in profile.all_documents() {
            self.add_listed(document, outlines, components, &mut findings);
            self.impact.unreadable.extend(document.problem().map(|problem| Unreadable {
                name: name.clone(),
                digest: digest.clone(),
                document: name_of(document),
                problem,
            }));
        }
        let decision = self.gate.decide(profile);
        // A lifted withdrawal leaves a record of the release itself.
        if summary.is_some_and(|it| !it.kind.as_deref().is_some_and(is_package)) {
            let key = profile.review.artifact.sha256;
            let labels = profile.identities.iter().filter_map(Release::of).collect();
            self.releases.add(key, name.as_deref(), labels, &decision, sboms(profile).next().is_some());
        }
        if let Some(matched) = self.selection.find(profile) {
            findings.insert(0, self.finding(&profile.review, &matched, decision.verdict()));
        }
        let is_refused_for_contents = decision.refusals.iter().any(|it| it.rule == Rule::Components);
        if findings.is_empty() && !(is_refused_for_contents && self.selection.subjects.is_empty()) {
            return;
        }
        let digests = profile
            .identities
            .iter()
            .filter(|it| matches!(it, Identity::Digest(_)))
            .filter_map(Identity::key);
        let other_digests =
            digests.filter(|it| *it != profile.review.artifact.sha256).map(|it| it.to_string()).collect();
        self.impact.artifacts.push(Affected {
            name,
            digest: digest.clone(),
            kind: summary.and_then(|it| it.kind.clone()),
            status: decision.verdict().word(),
            stopped: !decision.passes(Enforcement::Enforce),
            reason: decision.refusals.into_iter().next().map(|refusal| refusal.reason),
            other_digests,
            findings,
            concerns: profile.concerns(),
        });
    }

    /// Adds the components of an SBOM that match. The rule has reviewed them in the order of the outline.
    fn add_listed(
        &mut self,
        document: &Document,
        outlines: &Outlines,
        components: &Components,
        findings: &mut Vec<Finding>,
    ) {
        let Some(name) = name_of(document).filter(|_| !document.components().is_empty()) else { return };
        for (entry, review) in outlines[&name].listed.iter().zip(document.components()) {
            let component = &components[&entry.id];
            let Some(matched) = &component.matched else { continue };
            let mut finding = self.finding(review, matched, component.status);
            finding.path = document.path.iter().map(|step| step.component.clone()).collect();
            if finding.component.is_some() {
                finding.path.extend(entry.path.iter().cloned());
            } else {
                // What a nested SBOM describes is the component to which it belongs.
                finding.component = finding.path.pop();
            }
            finding.listed_in = Some(ListedIn {
                document: name.clone(),
                subject: attested_subject(document).unwrap_or(&document.key).to_owned(),
                index: document.index.get(),
            });
            findings.push(finding);
        }
        self.searched.insert(name);
    }

    /// `status` applies unless it is withdrawn, or would be without an exception.
    fn finding(&mut self, review: &Review, matched: &Match, status: Verdict) -> Finding {
        for position in &matched.subjects {
            self.impact.unmatched.remove(position);
        }
        let artifact = &review.artifact;
        // What an SBOM describes is another identity of the artifact.
        let component = (artifact.kind == Kind::Component && !artifact.is_sbom_subject()).then(|| {
            let url = artifact.aliases.iter().find(|alias| matches!(alias, Identity::Package(_)));
            url.map_or_else(|| artifact.name.clone(), Identity::to_string)
        });
        let is_own =
            |identity: &&Identity| component.is_none() && **identity == Identity::Digest(artifact.sha256);
        let matched_as = matched.identity.as_ref().filter(|it| !is_own(it)).map(Identity::to_string);
        let withdrawal = self.gate.withdrawal(review);
        let is_exempt = withdrawal.is_none() && review.advisories.iter().any(|it| it.exception.is_some());
        let records = review.withdrawn_records().map(|it| of_record(review, it));
        Finding {
            matched_as: matched_as.filter(|it| Some(it) != component.as_ref()),
            component,
            path: Vec::new(),
            listed_in: None,
            status: if is_exempt { "exempt" } else { withdrawal.unwrap_or(status).word() },
            stopped: withdrawal.is_some(),
            incomparable: matched.doubt.is_some(),
            doubt: matched.doubt.map(|doubt| doubt.to_string()),
            causes: records.chain(review.advisories.iter().map(of_range)).collect(),
            subjects: matched.subjects.clone(),
        }
    }

    pub(super) fn finish(self, survey: &Survey) -> Impact {
        let Self { mut impact, releases, searched, with_sbom, .. } = self;
        let can_have_sbom =
            |it: &Summary| it.was_notarized && it.is_present && !it.kind.as_deref().is_some_and(is_package);
        impact.without_sbom =
            survey.records.iter().filter(|(key, it)| can_have_sbom(it) && !with_sbom.contains(key)).count();
        impact.searched = searched.len();
        impact.artifacts.sort_by(|one, other| (&one.name, &one.digest).cmp(&(&other.name, &other.digest)));
        impact.unreadable.sort();
        impact.all_releases = releases.finish();
        impact.releases = affected_releases(&impact.all_releases, &impact.artifacts);
        impact
    }
}

/// Whether a record of this kind stands for the name of a package, and not for something that was built.
pub(crate) fn is_package(kind: &str) -> bool {
    matches!(Kind::from_word(kind), Some(Kind::Package | Kind::Component))
}

fn attested_subject(document: &Document) -> Option<&str> {
    document.key.strip_prefix(ATTESTATION.prefix())?.split('/').next()
}

fn of_record(review: &Review, assessment: &Assessment) -> Cause {
    Cause {
        advisory: None,
        withdrawn: assessment.withdrawn_as.clone().unwrap_or_else(|| review.artifact.identity()).to_string(),
        status: assessment.verdict.word(),
        reason: assessment.stated_reason.clone(),
        index: assessment.decided_at.map(|index| index.to_string()),
        exception: None,
        aliases: Vec::new(),
        package: None,
        is_doubtful: false,
    }
}

fn of_range(RangeMatch { stated, index, package, doubt, names, exception, .. }: &RangeMatch) -> Cause {
    let exemption = |it: &Exception| Exemption {
        expires: rfc3339(it.expires),
        reason: it.reason.clone(),
        justification: it.justification,
        product: it.product.clone(),
        digests: [it.artifact.to_string()].into_iter().chain(it.manifests.iter().cloned()).collect(),
        index: it.index.get(),
    };
    Cause {
        advisory: Some(stated.advisory.clone()),
        withdrawn: stated.range.to_string(),
        status: stated.status.word(),
        reason: Some(stated.reason.clone()).filter(|reason| !reason.is_empty()),
        index: Some(index.to_string()),
        exception: exception.as_ref().map(exemption),
        aliases: names.aliases.clone(),
        package: Some(package.to_string()),
        is_doubtful: doubt.is_some(),
    }
}
