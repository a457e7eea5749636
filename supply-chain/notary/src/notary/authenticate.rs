//! Authenticates artifacts: turns [`Requirements`] into a policy, gathers the facts, and reports the evaluation's decisions.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use quorate_client::files::create_public_directory;
use quorate_client::{CertifiedCheckpoint, Client, Hash, LogIndex};
use quorate_verdict::gate::{Action, ApprovalRule, Components, Endorsement, decide};
use quorate_verdict::rule::{Concern, Contents, Profile};
use quorate_verdict::{Artifact, Assessment, Decision, GatePolicy, Kind, Outcome, Refusal, Review, Support};

use super::allowance::Parts;
use super::current::newest;
use super::handle::Notary;
use super::receipts::save_receipts;
use crate::error::Error;
use crate::observer::Notice;
use crate::source::{Artifacts, Unchecked, blocking};

/// A short way to write a [`GatePolicy`]. The default is the default policy.
#[derive(Debug, Clone, Default)]
pub struct Requirements {
    /// A principal that must have approved the artifact, like `author`. What a record claims as its signer proves nothing.
    pub signer: Option<String>,
    /// A principal that must have approved the artifact.
    pub author: Option<String>,
    /// The IDs of keys, one of which must have signed an approval. If empty, no signature is required.
    pub signed_by: Vec<Hash>,
    /// Requires an SBOM and a record of each component, and lists the components as findings.
    pub components: bool,
    /// Lets components pass that have no record, or lack a required approval.
    pub allow_unknown_components: bool,
    /// Lets components pass that are unsupported.
    pub allow_unsupported_components: bool,
}

type Endorse<'a> = &'a (dyn Fn(&Artifact) -> Endorsement + Sync);

/// The result of [`Notary::authenticate`].
#[derive(Debug, Clone)]
#[must_use = "an untrusted artifact is not an error: check `passed`"]
#[non_exhaustive]
pub struct Authentication {
    /// The requested artifacts in order, followed by withdrawn subjects of SBOMs and by the components of their SBOMs.
    pub findings: Vec<Finding>,
    /// The directory entries whose contents were not hashed. Each counts as [`Outcome::Unknown`].
    pub unchecked: Vec<Unchecked>,
    /// The newest checkpoint on which a finding is based; `None` if reads were not verified.
    pub checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

/// The result for one artifact.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Finding {
    /// The artifact. If a commit has only a record of `immudb_wrapper`, the digest is that record's key.
    pub artifact: Artifact,
    /// The name of the artifact whose SBOM lists this one.
    pub component_of: Option<String>,
    /// The verdict and its reason, with the record that says most about the artifact.
    pub assessment: Assessment,
    /// Whether it passes, and otherwise the severity of its worst refusal.
    pub outcome: Outcome,
    /// The rules that it breaks, the most severe first.
    pub refusals: Vec<Refusal>,
    /// Its untrusted components and unreadable documents, each of which is also a refusal.
    pub concerns: Vec<Concern>,
}

/// An artifact to decide on. A component that an SBOM lists has no profile, because that of its artifact includes it.
struct Candidate<'a> {
    review: &'a Review,
    profile: Option<&'a Profile>,
    component_of: Option<&'a str>,
}

/// A [`Finding`] to whose decision a refusal may still be added.
struct Decided {
    artifact: Artifact,
    component_of: Option<String>,
    assessment: Assessment,
    concerns: Vec<Concern>,
    decision: Decision,
    endorsement: Option<Endorsement>,
}

/// The results so far.
#[derive(Default)]
struct Checked {
    artifacts: Vec<Decided>,
    components: Vec<Decided>,
    checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

impl Authentication {
    /// The worst outcome of all findings; [`Outcome::Unknown`] if there are none.
    pub fn outcome(&self) -> Outcome {
        let unchecked = self.unchecked.first().map(|_| Outcome::Unknown);
        self.findings.iter().map(|finding| finding.outcome).chain(unchecked).max().unwrap_or(Outcome::Unknown)
    }

    /// Whether all artifacts may be used.
    pub fn passed(&self) -> bool {
        self.outcome() == Outcome::Passed
    }
}

impl Requirements {
    /// The policy that these requirements stand for.
    pub fn policy(&self) -> GatePolicy {
        let action = |is_allowed| if is_allowed { Action::Allow } else { Action::Refuse };
        let authors = self.author.iter().chain(&self.signer);
        let by_authors =
            authors.map(|name| ApprovalRule { authors: [name.clone()].into(), ..ApprovalRule::default() });
        let by_keys =
            ApprovalRule { keys: self.signed_by.iter().copied().collect(), ..ApprovalRule::default() };
        GatePolicy {
            components: if self.components { Components::Require } else { Components::Check },
            unknown_components: action(!self.components || self.allow_unknown_components),
            unsupported_components: action(self.allow_unsupported_components),
            approvals: by_authors.chain(Some(by_keys).filter(|rule| !rule.keys.is_empty())).collect(),
            components_need_approvals: true,
            ..GatePolicy::default()
        }
    }

    /// A component that is checked by itself, as those of `sbom://FILE` are, needs a record even if an artifact's components do not.
    fn policy_for_components(&self) -> GatePolicy {
        Self { components: true, ..self.clone() }.policy()
    }
}

/// Whether the cluster was restored, and no administrator has accepted that yet. Until then, nothing passes.
pub async fn awaits_acceptance(client: &Client) -> Result<bool, Error> {
    Ok(client.restore().await?.is_some_and(|restore| !restore.accepted))
}

impl Notary {
    /// Checks whether artifacts may be used, as a gate does. `Ok` means only that the check ran: see [`Authentication::passed`].
    pub async fn authenticate(
        &self,
        artifacts: &Artifacts,
        requirements: &Requirements,
    ) -> Result<Authentication, Error> {
        Box::pin(self.check(artifacts, requirements, None)).await
    }

    /// Like [`Notary::authenticate`], but each artifact needs an endorsement. That takes the place of a record, unless the
    /// requirements refer to one. It never overrides an untrust.
    pub async fn authenticate_endorsed(
        &self,
        artifacts: &Artifacts,
        requirements: &Requirements,
        endorse: Endorse<'_>,
    ) -> Result<Authentication, Error> {
        Box::pin(self.check(artifacts, requirements, Some(endorse))).await
    }

    async fn check(
        &self,
        artifacts: &Artifacts,
        requirements: &Requirements,
        endorse: Option<Endorse<'_>>,
    ) -> Result<Authentication, Error> {
        let all = [artifacts.all(), artifacts.subjects()].concat();
        let check = async {
            // The client refuses any later response that is older, so one node cannot hide an untrust that another proves.
            self.for_verdicts().ledger.newest_of_all(None).await?;
            let mut checked = Checked::default();
            let mut parts = Parts::new(all.len());
            while let Some(part) = parts.next_part() {
                // The subjects of SBOMs come last, and need no endorsement.
                let endorsed = artifacts.all().iter().take(part.end).skip(part.start);
                let endorsements: Vec<_> = endorse.iter().flat_map(|it| endorsed.clone().map(it)).collect();
                match self.check_part(&all[part.clone()], requirements, endorsements, &mut checked).await {
                    Err(Error::TooLarge { .. }) if parts.split() => {}
                    Err(error @ Error::TooLarge { .. }) => {
                        checked.artifacts.push(too_large(&all[part.start], &error))
                    }
                    result => result?,
                }
            }
            Ok::<_, Error>(checked)
        };
        let (checked, is_pending) = futures::join!(check, awaits_acceptance(self.ledger.client()));
        let (checked, is_pending) = (checked?, is_pending?);
        let finding = |mut decided: Decided| {
            if is_pending {
                decided.decision.await_acceptance();
            }
            decided.finding()
        };
        Ok(Authentication {
            findings: checked.artifacts.into_iter().chain(checked.components).map(finding).collect(),
            unchecked: artifacts.unchecked().to_vec(),
            checkpoint: checked.checkpoint,
        })
    }

    /// Decides on some of the artifacts with one lookup. It adds nothing to `checked` if it fails.
    async fn check_part(
        &self,
        artifacts: &[Artifact],
        requirements: &Requirements,
        endorsements: Vec<Endorsement>,
        checked: &mut Checked,
    ) -> Result<(), Error> {
        let (policy, for_components) = (requirements.policy(), requirements.policy_for_components());
        let mut lookup = self.lookup(artifacts).for_policy(&policy);
        let reviews = lookup.review(artifacts).await?;
        let profiles = lookup.examine(&reviews).await?;

        let mut candidates: Vec<_> = profiles.iter().map(Candidate::of).collect();
        if requirements.components {
            candidates.extend(self.components(&profiles));
        }
        let reviews: Vec<_> = candidates.iter().map(|it| it.review.clone()).collect();
        let mut support = vec![Support::default(); reviews.len()];
        lookup.add_writers(&policy, &reviews, &mut support).await?;
        lookup.add_sboms(&policy, &profiles, &mut support).await?;
        for (support, endorsement) in support.iter_mut().zip(endorsements) {
            support.endorsement = Some(endorsement);
        }

        for (candidate, support) in candidates.into_iter().zip(support) {
            let artifact = &candidate.review.artifact;
            let policy = if artifact.kind == Kind::Component { &for_components } else { &policy };
            let decision = decide(policy, candidate.review, candidate.profile, &support);
            // The subject of an SBOM needs no record, and is listed only if it is refused.
            if artifact.is_sbom_subject() && decision.refusals.is_empty() {
                continue;
            }
            let list =
                if candidate.profile.is_some() { &mut checked.artifacts } else { &mut checked.components };
            list.push(Decided {
                artifact: artifact.clone(),
                component_of: candidate.component_of.map(str::to_owned),
                assessment: candidate.review.decisive().clone(),
                concerns: candidate.profile.map(Profile::concerns).unwrap_or_default(),
                decision,
                endorsement: support.endorsement,
            });
        }
        checked.checkpoint = newest(checked.checkpoint.take(), lookup.checkpoint);
        Ok(())
    }

    /// The components of the artifacts' own SBOMs. An SBOM that several artifacts share is listed once, under the first.
    fn components<'a>(&self, profiles: &'a [Profile]) -> Vec<Candidate<'a>> {
        let mut candidates = Vec::new();
        let mut listed_sboms = BTreeSet::new();
        for profile in profiles {
            let name = &profile.review.artifact.name;
            let (mut listed, mut lists) = (BTreeSet::new(), BTreeSet::new());
            for document in profile.documents.iter().filter(|it| listed_sboms.insert(&it.origin)) {
                let Contents::Sbom(sbom) = &document.contents else { continue };
                if !lists.insert(Arc::as_ptr(sbom).addr()) {
                    continue;
                }
                for component in sbom.unnamed.iter().cloned() {
                    let sbom = format!("what is attached to {name}");
                    self.observer.notice(&Notice::UnnamedComponent { sbom, component });
                }
                for review in &sbom.reviews {
                    let Artifact { sha256, name: own_name, aliases, .. } = &review.artifact;
                    if listed.insert((sha256, own_name, aliases)) {
                        let component_of = (!review.artifact.is_sbom_subject()).then_some(name.as_str());
                        candidates.push(Candidate { review, profile: None, component_of });
                    }
                }
            }
        }
        candidates
    }

    /// Saves a receipt of each write on which a finding is based; see [`receipt_file`](crate::receipt_file).
    pub async fn save_receipts(
        &self,
        authentication: &Authentication,
        directory: &Path,
    ) -> Result<(), Error> {
        create_public_directory(directory)?;
        let mut by_index: BTreeMap<LogIndex, BTreeSet<String>> = BTreeMap::new();
        for finding in &authentication.findings {
            if let Some((index, _)) = finding.assessment.written {
                by_index.entry(index).or_default().insert(finding.assessment.key.to_string());
            }
        }
        for (index, keys) in by_index {
            let receipt = self.ledger.receipt_for(index).await?;
            let (directory, keys) = (directory.to_owned(), Vec::from_iter(keys));
            blocking("saving receipts", move || save_receipts(&directory, &receipt, &keys)).await?;
        }
        Ok(())
    }
}

impl<'a> Candidate<'a> {
    const fn of(profile: &'a Profile) -> Self {
        Self { review: &profile.review, profile: Some(profile), component_of: None }
    }
}

fn too_large(artifact: &Artifact, error: &Error) -> Decided {
    let mut decision = Decision::new(artifact);
    decision.refuse_as_too_large(error);
    let mut assessment = Assessment::unread(artifact.sha256);
    assessment.reason = error.to_string();
    let (component_of, concerns, endorsement) = Default::default();
    Decided { artifact: artifact.clone(), component_of, assessment, concerns, decision, endorsement }
}

impl Decided {
    fn finding(self) -> Finding {
        let Self { mut artifact, component_of, mut assessment, concerns, decision, endorsement } = self;
        if artifact.is_sbom_subject() {
            artifact.sha256 = assessment.key;
        }
        match decision.refusals.first() {
            // This one only repeats the assessment in a sentence.
            Some(first)
                if first.status == assessment.verdict && first.reason.contains(&assessment.reason) => {}
            Some(first) => {
                (assessment.reason, assessment.advisory) = (first.reason.clone(), first.advisory.clone())
            }
            None => endorsement.into_iter().for_each(|it| assessment.reason.clone_from(&it.reason)),
        }
        assessment.verdict = decision.verdict();
        Finding {
            artifact,
            component_of,
            assessment,
            outcome: decision.outcome(),
            refusals: decision.refusals,
            concerns,
        }
    }
}
