//! Turns the profiles that the rule has produced into a report.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::Hash;
use quorate_keys::registry::{ATTESTATION, ATTESTATION_DOCUMENT, SBOM};
use quorate_notary::rule::{Contents, Document, Exception, Origin, Profile, RangeMatch};
use quorate_notary::{Assessment, Identity, Kind, Review, Status};
use quorate_time::rfc3339;

use super::report::{Affected, Cause, Exemption, Finding, Impact, ListedIn, Unreadable};
use super::subject::{Match, Selection};
use super::survey::{Summary, Survey};
use crate::index::Outline;

/// A distinct component that matches.
pub(super) struct Hit {
    pub(super) matched: Match,
    /// Its state in any artifact that has no exception.
    pub(super) review: Review,
}

pub(super) struct Examined<'a> {
    pub(super) digest: String,
    /// `None` if it has only attestations.
    pub(super) summary: Option<&'a Summary>,
    pub(super) profile: Profile,
}

/// A report that is being collected.
pub(super) struct Tally<'a> {
    selection: &'a Selection<'a>,
    hits: &'a BTreeMap<Hash, Hit>,
    outlines: &'a BTreeMap<String, Outline>,
    impact: Impact,
    searched: BTreeSet<String>,
    with_sbom: BTreeSet<Hash>,
    /// The digests whose documents belong to an artifact that was added.
    subjects: BTreeSet<String>,
}

impl<'a> Tally<'a> {
    pub(super) fn new(
        selection: &'a Selection<'a>,
        hits: &'a BTreeMap<Hash, Hit>,
        outlines: &'a BTreeMap<String, Outline>,
    ) -> Self {
        let impact = Impact { unmatched: (0..selection.subjects.len()).collect(), ..Impact::default() };
        let (searched, with_sbom, subjects) = Default::default();
        Self { selection, hits, outlines, impact, searched, with_sbom, subjects }
    }

    pub(super) fn has_subject(&self, subject: &str) -> bool {
        self.subjects.contains(subject)
    }

    pub(super) fn add(&mut self, examined: &Examined<'_>) {
        let Examined { digest, summary, profile } = examined;
        let is_notarized = summary.is_some_and(|summary| summary.was_notarized);
        // The untrust of an image's manifest has a record too, and must not stand for the image a second time.
        if !is_notarized && (summary.is_some() || profile.documents.is_empty()) {
            return;
        }
        let own = self.selection.find(profile).map(|matched| self.finding(&profile.review, &matched));
        let mut findings = Vec::from_iter(own);
        for document in &profile.documents {
            self.add_document(examined, document, &mut findings);
        }
        if findings.is_empty() {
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
            name: summary.and_then(|it| it.name.clone()),
            digest: digest.clone(),
            kind: summary.and_then(|it| it.kind.clone()),
            status: summary.and_then(|it| it.status).map(Status::word),
            stopped: findings.iter().any(|finding| finding.stopped),
            other_digests,
            findings,
        });
    }

    fn add_document(&mut self, examined: &Examined<'_>, document: &Document, findings: &mut Vec<Finding>) {
        let name = match &document.origin {
            Origin::Attached(sha256) => Some(document_name(SBOM.directory(), sha256)),
            Origin::Attested(sha256) => Some(document_name(ATTESTATION_DOCUMENT.directory(), sha256)),
            Origin::Erased => None,
        };
        let attested =
            document.key.strip_prefix(ATTESTATION.prefix()).and_then(|rest| rest.split('/').next());
        self.subjects.extend(attested.map(str::to_owned));
        match (&document.contents, name) {
            (Contents::Other(_), _) | (Contents::Sbom(_), None) => return,
            (Contents::Unparsable(problem) | Contents::Lost(problem), name) => {
                self.impact.unreadable.push(Unreadable {
                    name: examined.summary.and_then(|it| it.name.clone()),
                    digest: examined.digest.clone(),
                    document: name,
                    problem: format!("{} {problem}", document.name()),
                });
            }
            (Contents::Sbom(sbom), Some(name)) => {
                let subject = attested.unwrap_or(&document.key);
                let (outlines, hits) = (self.outlines, self.hits);
                for (position, (id, path)) in outlines[&name].listed.iter().enumerate() {
                    let hit = &hits[id];
                    let listed_in = ListedIn {
                        document: name.clone(),
                        subject: subject.to_owned(),
                        index: document.index.get(),
                    };
                    let finding =
                        self.finding(sbom.reviews.get(position).unwrap_or(&hit.review), &hit.matched);
                    findings.push(Finding { path: path.clone(), listed_in: Some(listed_in), ..finding });
                }
                self.searched.insert(name);
            }
        }
        self.with_sbom.insert(examined.profile.review.artifact.sha256);
    }

    fn finding(&mut self, review: &Review, matched: &Match) -> Finding {
        for position in &matched.subjects {
            self.impact.unmatched.remove(position);
        }
        finding(review, matched)
    }

    pub(super) fn finish(self, survey: &Survey) -> Impact {
        let Self { mut impact, searched, with_sbom, .. } = self;
        let is_package = |kind: &str| matches!(Kind::from_word(kind), Some(Kind::Package | Kind::Component));
        let can_have_sbom = |it: &Summary| {
            it.was_notarized && it.status.is_some() && !it.kind.as_deref().is_some_and(is_package)
        };
        impact.without_sbom =
            survey.records.iter().filter(|(key, it)| can_have_sbom(it) && !with_sbom.contains(key)).count();
        impact.searched = searched.len();
        impact.artifacts.sort_by(|one, other| (&one.name, &one.digest).cmp(&(&other.name, &other.digest)));
        impact.unreadable.sort();
        impact
    }
}

pub(super) fn document_name(prefix: &str, sha256: &str) -> String {
    format!("{prefix}/{sha256}")
}

fn finding(review: &Review, matched: &Match) -> Finding {
    let artifact = &review.artifact;
    // What an SBOM describes is another identity of the artifact.
    let component = (artifact.kind == Kind::Component && !artifact.is_sbom_subject()).then(|| {
        let url = artifact.aliases.iter().find(|alias| matches!(alias, Identity::Package(_)));
        url.map_or_else(|| artifact.name.clone(), Identity::to_string)
    });
    let is_own =
        |identity: &&Identity| component.is_none() && **identity == Identity::Digest(artifact.sha256);
    let matched_as = matched.identity.as_ref().filter(|it| !is_own(it)).map(Identity::to_string);
    let verdict = review.decisive().verdict;
    let is_exempt = !verdict.is_withdrawn() && review.advisories.iter().any(|it| it.exception.is_some());
    Finding {
        matched_as: matched_as.filter(|it| Some(it) != component.as_ref()),
        component,
        path: Vec::new(),
        listed_in: None,
        status: if is_exempt { "exempt" } else { verdict.word() },
        stopped: verdict.is_withdrawn(),
        incomparable: matched.is_incomparable,
        causes: review
            .withdrawn_records()
            .map(|it| of_record(review, it))
            .chain(review.advisories.iter().map(of_range))
            .collect(),
    }
}

fn of_record(review: &Review, assessment: &Assessment) -> Cause {
    Cause {
        advisory: None,
        withdrawn: assessment.withdrawn_as.clone().unwrap_or_else(|| review.artifact.identity()).to_string(),
        status: assessment.verdict.word(),
        reason: assessment.stated_reason.clone(),
        index: assessment.decided_at.map(|index| index.to_string()),
        exception: None,
    }
}

fn of_range(RangeMatch { stated, index, exception, .. }: &RangeMatch) -> Cause {
    let exemption = |it: &Exception| Exemption {
        expires: rfc3339(it.expires),
        reason: it.reason.clone(),
        index: it.index.get(),
    };
    Cause {
        advisory: Some(stated.advisory.clone()),
        withdrawn: stated.range.to_string(),
        status: stated.status.word(),
        reason: Some(stated.reason.clone()).filter(|reason| !reason.is_empty()),
        index: Some(index.to_string()),
        exception: exception.as_ref().map(exemption),
    }
}
