//! Groups artifacts by release, and finds the release that replaces an affected one.
//!
//! The artifacts of a release are those that its withdrawal would stop, and those that its approval lists.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::Hash;
use quorate_verdict::{ApprovedRelease, Decision, Enforcement, Release, Verdict};

use super::examiner::Examiner;
use super::report::{Affected, AffectedRelease, Member, ReleaseState};
use super::survey::Survey;
use crate::error::Error;

/// The releases of a ledger, while their artifacts are being examined.
pub(super) struct Releases {
    approved: BTreeMap<Release, ApprovedRelease>,
    withdrawn: BTreeSet<Release>,
    /// Every digest that may belong to a release.
    candidates: BTreeSet<Hash>,
    labelled: BTreeMap<Release, BTreeSet<Hash>>,
    examined: BTreeMap<Hash, (Verdict, Member)>,
}

impl Releases {
    pub(super) async fn read(examiner: &mut Examiner<'_>, survey: &Survey) -> Result<Self, Error> {
        let approved = examiner.complete(|facts| facts.approved_releases(&survey.release_keys)).await?;
        let (mut candidates, mut names): (BTreeSet<_>, BTreeSet<_>) = survey.labels().unzip();
        candidates.extend(approved.iter().flat_map(|it| &it.digests));
        names.extend(approved.iter().map(|it| it.release.clone()));
        let packages: Vec<_> = names.iter().map(Release::artifact).collect();
        let judgements = examiner.complete(|facts| facts.judge(&packages)).await?;
        let withdrawn = names.into_iter().zip(judgements).filter(|(_, it)| it.standing.is_some());
        Ok(Self {
            approved: approved.into_iter().map(|it| (it.release.clone(), it)).collect(),
            withdrawn: withdrawn.map(|(release, _)| release).collect(),
            candidates,
            labelled: BTreeMap::new(),
            examined: BTreeMap::new(),
        })
    }

    /// Whether the artifact's verdict is needed, whatever the query is about.
    pub(super) fn may_contain(&self, digest: &Hash) -> bool {
        self.candidates.contains(digest)
    }

    /// Adds an artifact, with the releases that are among its identities.
    pub(super) fn add(
        &mut self,
        digest: Hash,
        name: Option<&str>,
        labels: Vec<Release>,
        decision: &Decision,
        has_sbom: bool,
    ) {
        if labels.is_empty() && !self.may_contain(&digest) {
            return;
        }
        for release in labels {
            self.labelled.entry(release).or_default().insert(digest);
        }
        let member = Member {
            name: name.map(str::to_owned),
            digest: digest.to_string(),
            status: decision.verdict().word(),
            stopped: !decision.passes(Enforcement::Enforce),
            reason: decision.refusals.first().map(|refusal| refusal.reason.clone()),
            approved: false,
            has_sbom,
        };
        self.examined.insert(digest, (decision.verdict(), member));
    }

    /// All releases, by product and from the oldest version.
    pub(super) fn finish(mut self) -> Vec<ReleaseState> {
        for approval in self.approved.values() {
            self.labelled.entry(approval.release.clone()).or_default().extend(&approval.digests);
        }
        self.labelled.iter().map(|(release, digests)| self.state(release, digests)).collect()
    }

    fn state(&self, release: &Release, digests: &BTreeSet<Hash>) -> ReleaseState {
        let approval = self.approved.get(release);
        let (mut worst, mut artifacts) = (Verdict::Trusted, Vec::new());
        for digest in digests {
            let (verdict, member) = self.examined.get(digest).cloned().unwrap_or_else(|| unrecorded(digest));
            worst = std::cmp::max_by_key(verdict, worst, |it| it.outcome());
            let approved = approval.is_some_and(|it| it.digests.binary_search(digest).is_ok());
            artifacts.push(Member { approved, ..member });
        }
        artifacts.sort_by(|one, other| one.name.cmp(&other.name));
        let is_withdrawn = self.withdrawn.contains(release);
        ReleaseState {
            release: release.clone(),
            status: if is_withdrawn { ReleaseState::WITHDRAWN } else { worst.word() },
            stopped: is_withdrawn || artifacts.iter().any(|it| it.stopped),
            approved: approval.is_some(),
            public_reason: approval
                .and_then(|it| it.public_reason.clone())
                .filter(|it| is_withdrawn && !it.is_empty()),
            artifacts,
        }
    }
}

/// An approved digest whose records were all retracted.
fn unrecorded(digest: &Hash) -> (Verdict, Member) {
    let member = Member {
        name: None,
        digest: digest.to_string(),
        status: Verdict::Unknown.word(),
        stopped: true,
        reason: Some("it has no record".to_owned()),
        approved: true,
        has_sbom: false,
    };
    (Verdict::Unknown, member)
}

/// The releases that have one of these artifacts. `releases` must be in order.
pub(super) fn affected_releases(releases: &[ReleaseState], artifacts: &[Affected]) -> Vec<AffectedRelease> {
    let by_digest: BTreeMap<_, _> = artifacts.iter().map(|it| (it.digest.as_str(), it)).collect();
    let mut all = Vec::new();
    for product in releases.chunk_by(|one, next| one.release.product() == next.release.product()) {
        let mut later = Later::default();
        let first = all.len();
        for state in product.iter().rev() {
            let own: Vec<&Affected> =
                state.artifacts.iter().filter_map(|it| by_digest.get(it.digest.as_str()).copied()).collect();
            if own.is_empty() {
                later.add(state);
                continue;
            }
            let findings = || own.iter().flat_map(|it| &it.findings);
            let fix = later.first(findings().any(|it| it.component.is_some()));
            let causes = findings().flat_map(|it| &it.causes).filter(|it| it.exception.is_none());
            let causes: BTreeSet<_> =
                causes.map(|it| it.advisory.as_ref().unwrap_or(&it.withdrawn).clone()).collect();
            all.push(AffectedRelease {
                release: state.release.clone(),
                status: state.status,
                stopped: state.stopped,
                artifacts: own.iter().map(|it| it.digest.clone()).collect(),
                causes: Vec::from_iter(causes),
                fixed_in: fix.map(|it| it.release.clone()),
                fix_approved: fix.map(|it| it.approved),
            });
        }
        all[first..].reverse();
    }
    all
}

/// The oldest usable release of each sort, among those that are newer than the current one: by whether it is approved, and then by
/// whether an SBOM is required.
#[derive(Default)]
struct Later<'a>([[Option<&'a ReleaseState>; 2]; 2]);

impl<'a> Later<'a> {
    fn add(&mut self, state: &'a ReleaseState) {
        let [any, with_sbom] = &mut self.0[usize::from(state.approved)];
        if !state.stopped {
            *any = Some(state);
            if state.artifacts.iter().any(|it| it.has_sbom && it.approved == state.approved) {
                *with_sbom = Some(state);
            }
        }
    }

    /// Any builder can invent a version, so an approved release comes first. Without an SBOM, a release may still have the component.
    fn first(&self, needs_sbom: bool) -> Option<&'a ReleaseState> {
        self.0.iter().rev().find_map(|sort| sort[usize::from(needs_sbom)])
    }
}
