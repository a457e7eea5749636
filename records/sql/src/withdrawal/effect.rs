//! Finds out what a withdrawal stops.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use quorate_notary::{Artifact, Artifacts, Claim, Identity, Kind, Notary, Status};

use super::destination::{Destination, within};
use super::elsewhere::{Choice, SEARCH_TIME, Search};
use crate::error::Error;
use crate::impact::{ImpactReport, Subject};
use crate::snapshot::Snapshot;

const IMPACT_TIME: Duration = Duration::from_secs(5);

/// What one call withdraws.
#[derive(Debug, Clone)]
pub struct Withdrawal {
    subjects: Vec<Subject>,
    /// Each artifact, and the positions of its subjects. The first is its own identity or range.
    artifacts: Vec<(Artifact, std::ops::Range<usize>)>,
    advisories: BTreeSet<String>,
}

/// The artifacts that a ledger does not know, each with its own subject.
type Unmatched = Vec<(Artifact, Subject)>;

impl Withdrawal {
    /// Fails for a package URL that names neither a version nor a range.
    pub fn new(artifacts: &Artifacts, status: Status, claim: &Claim) -> Result<Self, quorate_notary::Error> {
        let mut withdrawal =
            Self { subjects: Vec::new(), artifacts: Vec::new(), advisories: BTreeSet::new() };
        for artifact in artifacts.separate() {
            let first = withdrawal.subjects.len();
            if let Some(stated) = claim.range_of(artifact, status)? {
                withdrawal.subjects.push(Subject::Range(stated.range));
                withdrawal.advisories.insert(stated.advisory);
            } else {
                // Each identity of a component gets a record, and a commit is also found by its id.
                let is_withdrawn = |alias: &&Identity| match artifact.kind {
                    Kind::Component => !artifact.is_built_from(alias),
                    _ => matches!(alias, Identity::Commit(_)),
                };
                let aliases = artifact.aliases.iter().filter(is_withdrawn).cloned();
                withdrawal
                    .subjects
                    .extend([artifact.identity()].into_iter().chain(aliases).map(Subject::Identity));
            }
            withdrawal.artifacts.push((artifact.clone(), first..withdrawal.subjects.len()));
        }
        Ok(withdrawal)
    }

    /// Whether anything is withdrawn by a record, and not by a range.
    pub fn has_records(&self) -> bool {
        self.subjects.iter().any(|subject| matches!(subject, Subject::Identity(_)))
    }

    /// Whether the write seems to belong in another ledger.
    pub async fn check_ledger(&self, to: &Destination) -> Choice {
        let withdrawal = self.clone();
        let own = to.clone();
        let search = async move |scratch| match own.other_ledgers().await?.is_empty() {
            true => Ok(Some(Vec::new())),
            false => withdrawal.unmatched(&own, scratch).await.map(Some),
        };
        let known = within(SEARCH_TIME, search).await.ok().flatten();
        // If it is not known what this ledger lacks, a finding elsewhere proves nothing, but the absence of one still does.
        let is_proven = known.is_some();
        let unmatched = known.unwrap_or_else(|| self.select(|_| true));
        let stops_nothing = unmatched.len() == self.artifacts.len();
        let by_records = async { if stops_nothing { to.check_records().await } else { Choice::Sound } };
        match tokio::join!(to.ledger_that_knows(unmatched), by_records) {
            (Search::Found(ledger), _) if is_proven => Choice::MatchIn(ledger),
            (Search::Found(_) | Search::Undecided, Choice::Sound) => Choice::Unchecked,
            (_, by_records) => by_records,
        }
    }

    /// Marks as stopped what the write would stop.
    pub async fn before_write(self, to: &Destination, snapshot: Snapshot) -> Result<ImpactReport, Error> {
        let (mut report, unmatched) = self.search(to, snapshot).await?;
        for artifact in &mut report.impact.artifacts {
            for finding in &mut artifact.findings {
                let mut exempt =
                    finding.causes.iter().filter(|it| it.exception.is_some()).flat_map(|it| &it.advisory);
                finding.stopped |= !exempt.any(|id| self.advisories.contains(id));
                artifact.stopped |= finding.stopped;
            }
        }
        report.warnings.extend(other_ledger(to, unmatched).await);
        Ok(report)
    }

    /// What the write has stopped; `None` if that is not known within a few seconds.
    pub async fn after_write(self, to: &Destination) -> Result<Option<ImpactReport>, Error> {
        let own = to.clone();
        let search = async move |scratch| match own.snapshot(own.ledger.name(), scratch).await? {
            Some(snapshot) => self.search(&own, snapshot).await.map(Some),
            None => Ok(None),
        };
        let Some((mut report, unmatched)) = within(IMPACT_TIME, search).await? else { return Ok(None) };
        report.warnings.extend(other_ledger(to, unmatched).await);
        Ok(Some(report))
    }

    /// The artifacts that the ledger does not know. If it is too large to be searched, those without a record of their own.
    async fn unmatched(&self, to: &Destination, scratch: PathBuf) -> Result<Unmatched, Error> {
        let artifacts: Vec<_> = self.artifacts.iter().map(|(artifact, _)| artifact.clone()).collect();
        let reviews = Notary::new(to.single(to.ledger.name())).review(&artifacts).await?;
        let unrecorded = self.select(|position| reviews[position].background.records.is_empty());
        if !unrecorded.is_empty()
            && let Some(snapshot) = to.snapshot(to.ledger.name(), scratch).await?
        {
            return Ok(self.search(to, snapshot).await?.1);
        }
        Ok(unrecorded)
    }

    async fn search(
        &self,
        to: &Destination,
        mut snapshot: Snapshot,
    ) -> Result<(ImpactReport, Unmatched), Error> {
        let impact = snapshot.impact(&self.subjects).await?;
        let unmatched = self
            .select(|position| self.artifacts[position].1.clone().all(|it| impact.unmatched.contains(&it)));
        let subjects: Vec<_> = unmatched.iter().map(|(_, subject)| subject).collect();
        Ok((snapshot.report(to.ledger.name(), impact, &subjects).await?, unmatched))
    }

    /// The artifacts at some positions.
    fn select(&self, is_selected: impl Fn(usize) -> bool) -> Unmatched {
        let selected = self.artifacts.iter().enumerate().filter(|(position, _)| is_selected(*position));
        selected.map(|(_, (artifact, own))| (artifact.clone(), self.subjects[own.start].clone())).collect()
    }
}

/// The warning if another ledger knows some of these artifacts.
async fn other_ledger(to: &Destination, unmatched: Unmatched) -> Option<String> {
    let Search::Found(ledger) = to.ledger_that_knows(unmatched).await else { return None };
    Some(format!(
        "the ledger {ledger} has a match; if your gates use that one, repeat the command with --ledger {ledger}"
    ))
}
