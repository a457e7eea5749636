//! Finds the SBOMs of artifacts, and applies the policy to their components.

use std::collections::BTreeMap;

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Ledger, ReadOptions};
use quorate_notary::{Artifact, Assessment, Notary, Outcome, Review, StoredFile, parse_sbom};
use quorate_sigstore::Attestation;

use crate::decision::{Refusal, Rule};
use crate::error::Error;
use crate::policy::{Action, GatePolicy, is_of_type};

const SBOM_TYPES: [&str; 4] = [
    "https://cyclonedx.org/bom",
    "https://cyclonedx.org/schema",
    "https://spdx.dev/Document",
    "https://syft.dev/bom",
];
const SBOMS_IN_FLIGHT: usize = 8;

/// An SBOM that the ledger holds for an artifact.
#[derive(Clone, Copy)]
pub(crate) enum Sbom<'a> {
    Attached(&'a StoredFile),
    Attested(&'a Attestation),
}

/// The components of each SBOM, or why it cannot be read.
type Parsed = Result<Vec<Artifact>, String>;

impl<'a> Sbom<'a> {
    /// Every SBOM counts, whoever stored it, because a component can only add a refusal.
    pub(crate) fn all(attached: Option<&'a StoredFile>, attestations: &'a [Attestation]) -> Vec<Self> {
        let is_sbom = |it: &&Attestation| {
            SBOM_TYPES.iter().any(|kind| is_of_type(&it.document.statement().predicate_type, kind))
        };
        let attested = attestations.iter().filter(is_sbom).map(Self::Attested);
        attached.map(Self::Attached).into_iter().chain(attested).collect()
    }

    fn name(self) -> String {
        match self {
            Self::Attached(file) => format!("the attached SBOM {} of {} bytes", file.sha256, file.size),
            Self::Attested(attestation) => format!("the attestation {}", attestation.sha256),
        }
    }

    async fn parse(self, ledger: &Ledger) -> Result<(String, Parsed), Error> {
        let name = self.name();
        let bytes = match self {
            Self::Attached(file) => file.fetch(ledger, ReadOptions::new()).await?,
            Self::Attested(attestation) => Some(attestation.document.bytes().to_vec()),
        };
        let parse = move || {
            let parsed = match bytes {
                Some(bytes) => parse_sbom(&name, &bytes).map_err(|error| error.to_string()),
                None => Err(format!("{name} was changed or deleted")),
            };
            (name, parsed.map(|sbom| sbom.components.into_iter().chain(sbom.subject).collect()))
        };
        let parsed = tokio::task::spawn_blocking(parse).await;
        Ok(parsed.map_err(|error| quorate_notary::Error::Internal(error.to_string()))?)
    }
}

/// Returns the refusals for each artifact, given its name and SBOMs. Artifacts often share SBOMs and components, which are read once.
pub(crate) async fn check(
    ledger: &Ledger,
    policy: &GatePolicy,
    artifacts: &[(&str, Vec<Sbom<'_>>)],
) -> Result<Vec<Vec<Refusal>>, Error> {
    let sboms: BTreeMap<_, _> =
        artifacts.iter().flat_map(|(_, all)| all).map(|it| (it.name(), *it)).collect();
    let reads: Vec<_> = sboms.into_values().map(|sbom| sbom.parse(ledger)).collect();
    let parsed: BTreeMap<String, Parsed> =
        futures::stream::iter(reads).buffer_unordered(SBOMS_IN_FLIGHT).try_collect().await?;

    let distinct: BTreeMap<_, _> =
        parsed.values().flatten().flatten().map(|it| ((it.sha256, &it.aliases), it)).collect();
    let components: Vec<Artifact> = distinct.values().copied().cloned().collect();
    let reviews = Notary::new(ledger.clone()).review(&components).await?;
    let reviews: BTreeMap<_, _> = distinct.into_keys().zip(reviews).collect();

    let mut all = Vec::new();
    for (name, sboms) in artifacts {
        // By component, so that one that two SBOMs list is reported once.
        let mut refusals = BTreeMap::new();
        for sbom in sboms.iter().map(|sbom| sbom.name()) {
            match &parsed[&sbom] {
                Ok(components) => refusals.extend(components.iter().filter_map(|it| {
                    Some((it.name.clone(), refusal(policy, name, &reviews[&(it.sha256, &it.aliases)])?))
                })),
                Err(problem) => {
                    let next =
                        "attach a valid SBOM with `quorate notarize --sbom`, or delete the attestation";
                    refusals.insert(sbom, Refusal::new(Rule::Components, name, problem, next));
                }
            }
        }
        all.push(refusals.into_values().collect());
    }
    Ok(all)
}

/// The most severe assessment that the policy refuses, other than the mere absence of a record.
pub(crate) fn withdrawal<'a>(policy: &GatePolicy, review: &'a Review) -> Option<&'a Assessment> {
    let own = Some(&review.own).filter(|own| own.verdict.is_withdrawn());
    let is_refused = |it: &&Assessment| {
        it.verdict.outcome() != Outcome::Unsupported || policy.unsupported == Action::Refuse
    };
    review.withdrawal.iter().chain(own).filter(is_refused).max_by_key(|it| it.verdict.outcome())
}

/// Why one component makes the policy refuse the artifact `name`.
pub(crate) fn refusal(policy: &GatePolicy, name: &str, review: &Review) -> Option<Refusal> {
    let Review { artifact: component, own, .. } = review;
    if let Some(Assessment { verdict, reason, key, .. }) = withdrawal(policy, review) {
        let what = if component.is_sbom_subject() { "the subject of its SBOM" } else { "its component" };
        let own_name =
            if component.is_sbom_subject() { String::new() } else { format!(" {}", component.name) };
        let reason = format!("{what}{own_name} is {} ({reason})", verdict.word());
        let next = format!("use a build without it; `quorate inspect hash:{key}` shows why");
        return Some(Refusal {
            outcome: verdict.outcome(),
            ..Refusal::new(Rule::Components, name, reason, next)
        });
    }
    let is_unknown = own.verdict.outcome() == Outcome::Unknown && !component.is_sbom_subject();
    (is_unknown && policy.unknown_components == Action::Refuse).then(|| {
        let reason = format!("its component {} is unknown ({})", component.name, own.reason);
        Refusal::new(Rule::UnknownComponents, name, reason, "record it with `quorate notarize sbom://FILE`")
    })
}
