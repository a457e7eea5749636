//! Finds out what a withdrawal stops.
//!
//! After a write, this is only a courtesy: it has a time limit, its failures are warnings, and it leaves no copy of a ledger behind
//! that the user has not asked for.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use quorate_mirror::{Snapshot, Subject};
use quorate_notary::{Artifact, Artifacts, Claim, Identity, Kind, Notary, Status};

use super::elsewhere::{self, Choice, SEARCH_TIME, Search};
use super::search::{snapshot, within};
use crate::commands::impact::near;
use crate::copy::LocalCopy;
use crate::error::CliError;
use crate::output::impact::Document;
use crate::session::Session;

const IMPACT_TIME: Duration = Duration::from_secs(5);

/// What one command withdraws.
#[derive(Clone)]
pub(super) struct Request {
    subjects: Vec<Subject>,
    /// Each artifact, and the positions of its subjects. The first is its own identity or range.
    artifacts: Vec<(Artifact, std::ops::Range<usize>)>,
    advisories: BTreeSet<String>,
}

/// A result, and the artifacts that matched nothing, with their subjects.
type Searched = (Document, Vec<(Artifact, Subject)>);

impl Request {
    pub(super) fn new(artifacts: &Artifacts, status: Status, claim: &Claim) -> Result<Self, CliError> {
        let mut request = Self { subjects: Vec::new(), artifacts: Vec::new(), advisories: BTreeSet::new() };
        for artifact in artifacts.separate() {
            let first = request.subjects.len();
            if let Some(stated) = claim.range_of(artifact, status)? {
                request.subjects.push(Subject::Range(stated.range));
                request.advisories.insert(stated.advisory);
            } else {
                // Each identity of a component gets a record, and a commit is also found by its id.
                let is_withdrawn = |alias: &&Identity| match artifact.kind {
                    Kind::Component => !artifact.is_built_from(alias),
                    _ => matches!(alias, Identity::Commit(_)),
                };
                let aliases = artifact.aliases.iter().filter(is_withdrawn).cloned();
                request
                    .subjects
                    .extend([artifact.identity()].into_iter().chain(aliases).map(Subject::Identity));
            }
            request.artifacts.push((artifact.clone(), first..request.subjects.len()));
        }
        Ok(request)
    }

    /// Whether anything is withdrawn by a record, and not by a range.
    pub(super) fn has_records(&self) -> bool {
        self.subjects.iter().any(|subject| matches!(subject, Subject::Identity(_)))
    }

    /// Fails if no ledger was chosen, and the write seems to belong in another one than `default`.
    pub(super) async fn require_right_ledger(
        &self,
        session: &Session,
        copy: &LocalCopy,
    ) -> Result<Choice, CliError> {
        if session.is_ledger_chosen {
            return Ok(Choice::Sound);
        }
        let (request, own, copy) = (self.clone(), session.for_ledger(&session.ledger_name), copy.clone());
        let search = async move |scratch| match elsewhere::other_ledgers(&own).await?.is_empty() {
            true => Ok(Some(Vec::new())),
            false => request.unmatched(&own, &copy, scratch).await.map(Some),
        };
        let known = within(SEARCH_TIME, search).await.ok().flatten();
        // If it is not known what `default` lacks, a finding elsewhere proves nothing, but the absence of one still does.
        let is_proven = known.is_some();
        let all = || {
            self.artifacts.iter().map(|(it, own)| (it.clone(), self.subjects[own.start].clone())).collect()
        };
        let unmatched: Vec<_> = known.unwrap_or_else(all);
        let stops_nothing = unmatched.len() == self.artifacts.len();
        let by_records = async {
            if stops_nothing {
                elsewhere::require_ledger_of_records(session).await
            } else {
                Ok(Choice::Sound)
            }
        };
        match tokio::join!(elsewhere::ledger_that_knows(session, unmatched), by_records) {
            (Search::Found(ledger), _) if is_proven => {
                let finding = format!("the ledger {ledger} has a match that the ledger default lacks");
                Err(elsewhere::wrong_ledger(&finding, &ledger))
            }
            (Search::Nothing, by_records) => by_records,
            (_, by_records) => by_records.map(|_| Choice::Unchecked),
        }
    }

    /// The artifacts that the ledger does not know. If it is too large to be searched, those without a record of their own.
    async fn unmatched(
        &self,
        session: &Session,
        copy: &LocalCopy,
        scratch: PathBuf,
    ) -> Result<Vec<(Artifact, Subject)>, CliError> {
        let artifacts: Vec<_> = self.artifacts.iter().map(|(artifact, _)| artifact.clone()).collect();
        let reviews = Notary::new(session.ledger.clone()).review(&artifacts).await?;
        let unrecorded =
            self.artifacts.iter().zip(reviews).filter(|(_, review)| review.background.records.is_empty());
        let unrecorded: Vec<_> = unrecorded
            .map(|((artifact, own), _)| (artifact.clone(), self.subjects[own.start].clone()))
            .collect();
        if !unrecorded.is_empty()
            && let Some(snapshot) = snapshot(session, copy, scratch).await?
        {
            return Ok(self.search(&session.ledger_name, snapshot).await?.1);
        }
        Ok(unrecorded)
    }

    /// Marks as stopped what the write would stop.
    pub(super) async fn before_write(
        self,
        session: &Session,
        snapshot: Snapshot,
    ) -> Result<Document, CliError> {
        let (mut document, unmatched) = self.search(&session.ledger_name, snapshot).await?;
        for artifact in &mut document.impact.artifacts {
            for finding in &mut artifact.findings {
                let mut exempt =
                    finding.causes.iter().filter(|it| it.exception.is_some()).flat_map(|it| &it.advisory);
                finding.stopped |= !exempt.any(|id| self.advisories.contains(id));
                artifact.stopped |= finding.stopped;
            }
        }
        document.warnings.extend(other_ledger(session, unmatched).await);
        Ok(document)
    }

    /// Warns and returns `None` if the result is not known in time.
    pub(super) async fn after_write(self, session: &Session, copy: &LocalCopy) -> Option<Document> {
        let (own, copy) = (session.for_ledger(&session.ledger_name), copy.clone());
        let search = async move |scratch| match snapshot(&own, &copy, scratch).await? {
            Some(snapshot) => self.search(&own.ledger_name, snapshot).await.map(Some),
            None => Ok(None),
        };
        let problem = match within(IMPACT_TIME, search).await {
            Ok(Some((mut document, unmatched))) => {
                document.warnings.extend(other_ledger(session, unmatched).await);
                return Some(document);
            }
            Ok(None) => "that takes longer without a current local copy".to_owned(),
            Err(error) => error.full_message(),
        };
        let ledger = &session.ledger_name;
        session.output.warn(&format!(
            "the status is recorded in the ledger {ledger}, but what it stops is not listed: {}; run `quorate impact --ledger {ledger}`",
            crate::output::text::line(&problem)
        ));
        None
    }

    async fn search(&self, ledger: &str, mut snapshot: Snapshot) -> Result<Searched, CliError> {
        let impact = snapshot.impact(&self.subjects).await?;
        let unmatched =
            self.artifacts.iter().filter(|(_, own)| own.clone().all(|it| impact.unmatched.contains(&it)));
        let unmatched: Vec<_> =
            unmatched.map(|(artifact, own)| (artifact.clone(), self.subjects[own.start].clone())).collect();
        let mut document = Document::new(ledger, impact, &snapshot.updated.checkpoint);
        let subjects: Vec<_> = unmatched.iter().map(|(_, subject)| subject).collect();
        document.warnings = near::warnings(ledger, &mut snapshot, &subjects).await?;
        Ok((document, unmatched))
    }
}

/// The warning if another ledger knows some of these artifacts.
async fn other_ledger(session: &Session, unmatched: Vec<(Artifact, Subject)>) -> Option<String> {
    let Search::Found(ledger) = elsewhere::ledger_that_knows(session, unmatched).await else { return None };
    Some(format!(
        "the ledger {ledger} has a match; if your gates use that one, repeat the command with --ledger {ledger}"
    ))
}
