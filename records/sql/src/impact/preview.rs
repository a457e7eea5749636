//! What advisories would stop if they were imported.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_core::report::Text;
use quorate_notary::rule::{Proposal, Severity};
use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};

use super::document::ImpactReport;
use super::report::{Affected, Finding};
use super::subject::Subject;
use crate::error::Error;
use crate::snapshot::Snapshot;

/// The result of [`Snapshot::preview`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Preview {
    /// Those that the import selects come first, and among equals the most severe.
    pub matches: Vec<Previewed>,
    /// What was searched, and what could not be. Its list of artifacts is empty.
    pub coverage: ImpactReport,
}

/// An artifact that an advisory would cover.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Previewed {
    /// The id of the advisory.
    pub advisory: String,
    /// Its other names.
    pub aliases: Vec<String>,
    /// What its feed says.
    pub severity: Severity,
    /// What the import would mean for the artifact.
    pub effect: Effect,
    /// The name in the artifact's record.
    pub name: Option<String>,
    /// The digest of the artifact.
    pub digest: String,
    /// What the advisory covers in it.
    pub findings: Vec<Finding>,
}

/// What importing an advisory would do to an artifact that it covers, in descending order of importance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// It would be refused for this advisory from then on.
    Stops,
    /// It is already refused for this advisory.
    AlreadyStopped,
    /// It has an exception.
    Exempt,
    /// Nothing, because the import does not select this vulnerability.
    NotImported,
}

impl Snapshot {
    /// Finds the artifacts that these advisories would cover, at any depth.
    pub async fn preview(&mut self, ledger: &str, proposals: &[Proposal]) -> Result<Preview, Error> {
        let ranges = proposals.iter().enumerate().flat_map(|(owner, proposal)| {
            proposal.ranges.iter().map(move |range| (owner, Subject::Range(range.clone())))
        });
        let (owners, subjects): (Vec<_>, Vec<_>) = ranges.unzip();
        let mut impact = self.impact(&subjects).await?;
        let mut matches = Vec::new();
        for Affected { name, digest, mut findings, .. } in std::mem::take(&mut impact.artifacts) {
            let mut by_owner = BTreeMap::<usize, BTreeSet<usize>>::new();
            for (number, finding) in findings.iter_mut().enumerate() {
                // It can match thousands of ranges, and is copied for each of their advisories.
                for subject in std::mem::take(&mut finding.subjects) {
                    by_owner.entry(owners[subject]).or_default().insert(number);
                }
            }
            for (owner, numbers) in by_owner {
                let findings: Vec<_> = numbers.into_iter().map(|number| findings[number].clone()).collect();
                let proposal = &proposals[owner];
                matches.push(Previewed {
                    advisory: proposal.names.id.clone(),
                    aliases: proposal.names.aliases.clone(),
                    severity: proposal.severity,
                    effect: findings
                        .iter()
                        .map(|it| effect(proposal, it))
                        .fold(Effect::NotImported, Ord::min),
                    name: name.clone(),
                    digest: digest.clone(),
                    findings,
                });
            }
        }
        matches.sort_by_cached_key(|it| (it.effect, Reverse(it.severity), it.advisory.clone()));
        Ok(Preview { matches, coverage: self.report(ledger, impact, &[]).await? })
    }
}

fn effect(proposal: &Proposal, finding: &Finding) -> Effect {
    match finding.causes.iter().find(|it| it.advisory.as_ref() == Some(&proposal.names.id)) {
        Some(cause) if cause.exception.is_some() => Effect::Exempt,
        Some(_) => Effect::AlreadyStopped,
        None if proposal.is_selected => Effect::Stops,
        None => Effect::NotImported,
    }
}

/// As the field `preview` of the document `advisory_import`.
impl Serialize for Preview {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let ImpactReport { impact, checkpoint, .. } = &self.coverage;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("matches", &self.matches)?;
        map.serialize_entry("searched", &Text(impact.searched))?;
        map.serialize_entry("without_sbom", &Text(impact.without_sbom))?;
        map.serialize_entry("unreadable", &impact.unreadable)?;
        map.serialize_entry("checkpoint", checkpoint)?;
        map.end()
    }
}
