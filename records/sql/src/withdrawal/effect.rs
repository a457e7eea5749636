//! Finds out what a withdrawal stops, and the ledger that it may have been meant for.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_client::{Error as ClientError, Ledger, LedgerInfo, Query, ReadOptions};
use quorate_notary::rule::RECORD_RANGES;
use quorate_notary::{Artifact, Artifacts, Claim, Identity, Kind, Notary, Record, Status};

use super::destination::{Destination, within};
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

/// The limit for each search.
const SEARCH_TIME: Duration = Duration::from_secs(3);
/// So many ledgers are read at once, so that a slow one does not hide the others.
const CONCURRENT_LEDGERS: usize = 8;
/// The most artifacts that are looked up in other ledgers.
const MAX_LOOKUPS: usize = 100;
const PAGE_KEYS: u32 = 100;

/// What a search of other ledgers has shown.
pub(super) enum Search {
    Found(String),
    Nothing,
    Undecided,
}

/// Whether a ledger that the user has not chosen is the right one.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Choice {
    /// Nothing speaks for another.
    Sound,
    /// The search failed or took too long.
    Unchecked,
    /// It has no records of artifacts, whereas this ledger has.
    RecordsIn(String),
    /// This ledger knows an artifact that it does not.
    MatchIn(String),
}

impl Destination {
    /// Whether it has no records of artifacts, although another ledger has some.
    pub async fn check_records(&self) -> Choice {
        let search = async {
            let others = self.other_ledgers().await?;
            if others.is_empty() || has_records(&self.ledger).await? {
                return Ok(Search::Nothing);
            }
            Ok::<_, Error>(
                first_of(&others, async |name| has_records(&self.single(name)).await.map(Some)).await,
            )
        };
        match tokio::time::timeout(SEARCH_TIME, search).await {
            Ok(Ok(Search::Found(ledger))) => Choice::RecordsIn(ledger),
            Ok(Ok(Search::Nothing)) => Choice::Sound,
            _ => Choice::Unchecked,
        }
    }

    /// Looks for another ledger in which some of these artifacts are known.
    pub(super) async fn ledger_that_knows(&self, unmatched: Vec<(Artifact, Subject)>) -> Search {
        if unmatched.is_empty() {
            return Search::Nothing;
        }
        let (artifacts, subjects): (Vec<_>, Vec<_>) = unmatched.into_iter().take(MAX_LOOKUPS).unzip();
        let own = self.clone();
        let search = async move |scratch: PathBuf| {
            let others = own.other_ledgers().await?;
            let has_record = async |name: &str| {
                let reviews = Notary::new(own.single(name)).review(&artifacts).await?;
                Ok(Some(reviews.iter().any(|review| !review.background.records.is_empty())))
            };
            let has_component = async |name: &str| {
                // A large ledger of events must not leave every search undecided.
                if !has_records(&own.single(name)).await? {
                    return Ok(Some(false));
                }
                let file = scratch.with_added_extension(hex::encode(name));
                let Some(mut copy) = own.snapshot(name, file).await? else { return Ok(None) };
                Ok(Some(!copy.impact(&subjects).await?.artifacts.is_empty()))
            };
            // A record is found with one read, whereas a component takes a copy of the ledger, which shows the records too.
            Ok(Some(match first_of(&others, has_record).await {
                found @ Search::Found(_) => found,
                _ => first_of(&others, has_component).await,
            }))
        };
        within(SEARCH_TIME, search).await.ok().flatten().unwrap_or(Search::Undecided)
    }

    pub(super) async fn other_ledgers(&self) -> Result<Vec<String>, Error> {
        let is_other = |it: &LedgerInfo| {
            it.name != self.ledger.name() && !it.name.starts_with('_') && it.archive.is_none()
        };
        Ok(self
            .ledger
            .client()
            .list_ledgers()
            .await?
            .into_iter()
            .filter(is_other)
            .map(|it| it.name)
            .collect())
    }
}

/// `matches` returns `None` if it cannot tell. Ledgers that the caller may not read, or has no policy for, are skipped.
async fn first_of(ledgers: &[String], matches: impl AsyncFn(&str) -> Result<Option<bool>, Error>) -> Search {
    let checks = stream::iter(ledgers).map(async |name| (name, matches(name).await));
    let (mut checks, mut search) =
        (std::pin::pin!(checks.buffer_unordered(CONCURRENT_LEDGERS)), Search::Nothing);
    while let Some((name, result)) = checks.next().await {
        match result {
            Ok(Some(true)) => return Search::Found(name.clone()),
            Ok(Some(false)) => {}
            Err(Error::Client(ClientError::Denied { .. } | ClientError::Config(_))) => {}
            Ok(None) | Err(_) => search = Search::Undecided,
        }
    }
    search
}

async fn has_records(ledger: &Ledger) -> Result<bool, Error> {
    for (first, end) in RECORD_RANGES {
        let range = Query::Range { first: first.into(), end: Some(end.into()) };
        let mut entries = ledger.scan(range, ReadOptions::new()).page_size(PAGE_KEYS).stream();
        while let Some(entry) = entries.try_next().await? {
            if entry.value.is_some_and(|it| Record::read(&entry.key, &it.value).is_some()) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
