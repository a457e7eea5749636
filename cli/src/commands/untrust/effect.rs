//! Finds out what a withdrawal stops, and where else it may belong if it stops nothing.
//!
//! After a write, this is only a courtesy: it has a time limit, its failures are warnings, and it leaves no copy of a ledger behind
//! that the user has not asked for.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use quorate_client::{CheckpointOptions, LedgerInfo};
use quorate_mirror::{Mirror, Snapshot, Subject, Target};
use quorate_notary::{Artifact, Artifacts, Claim, Identity, Kind, Notary, Status};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::commands::impact::near;
use crate::copy::{self, LocalCopy};
use crate::error::CliError;
use crate::output::impact::Document;
use crate::session::Session;

const IMPACT_TIME: Duration = Duration::from_secs(5);
const OTHER_LEDGERS_TIME: Duration = Duration::from_secs(3);
/// A ledger with more leaves cannot be copied in that time.
const MAX_TEMPORARY_COPY: u64 = 20_000;
/// The most artifacts that are looked up in other ledgers.
const MAX_LOOKUPS: usize = 100;

/// What one command withdraws.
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
        for artifact in artifacts.distinct() {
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

/// Names another ledger in which some of these artifacts are known. Ledgers that the caller cannot read are skipped.
async fn other_ledger(session: &Session, unmatched: Vec<(Artifact, Subject)>) -> Option<String> {
    if unmatched.is_empty() {
        return None;
    }
    let (artifacts, subjects): (Vec<_>, Vec<_>) = unmatched.into_iter().take(MAX_LOOKUPS).unzip();
    let own = session.for_ledger(&session.ledger_name);
    let search = async move |scratch: PathBuf| {
        let is_other =
            |it: &LedgerInfo| it.name != own.ledger_name && !it.name.starts_with('_') && it.archive.is_none();
        let others: Vec<_> = own.client.list_ledgers().await?.into_iter().filter(is_other).collect();
        // A record is found with one read, whereas a component takes a copy of the ledger.
        for LedgerInfo { name, .. } in &others {
            let reviews = Notary::new(own.client.ledger(name)).review(&artifacts).await.unwrap_or_default();
            if reviews.iter().any(|review| !review.background.records.is_empty()) {
                return Ok(Some(name.clone()));
            }
        }
        for (number, LedgerInfo { name, .. }) in others.iter().enumerate() {
            let file = scratch.with_added_extension(number.to_string());
            if let Ok(Some(mut snapshot)) = snapshot(&own.for_ledger(name), &LocalCopy::default(), file).await
                && !snapshot.impact(&subjects).await?.artifacts.is_empty()
            {
                return Ok(Some(name.clone()));
            }
        }
        Ok(None)
    };
    let ledger = within(OTHER_LEDGERS_TIME, search).await.ok()??;
    Some(format!(
        "the ledger {ledger} has a match; if your gates use that one, repeat the command with --ledger {ledger}"
    ))
}

/// Updates the user's copy if there is one, and otherwise copies the ledger to `scratch`. Returns `None` if it is too large for that.
async fn snapshot(
    session: &Session,
    copy: &LocalCopy,
    scratch: PathBuf,
) -> Result<Option<Snapshot>, CliError> {
    copy::require_proofs(session)?;
    let latest = session.ledger.checkpoint(CheckpointOptions::latest()).await?;
    let file = match copy.kept(&latest.checkpoint().origin) {
        Some(file) => file,
        None if latest.checkpoint().size.get() <= MAX_TEMPORARY_COPY => scratch,
        None => return Ok(None),
    };
    let mirror = Mirror::open(&Target::Sqlite(file)).await?;
    Ok(Some(mirror.snapshot(&session.ledger, &|_, _| {}).await?))
}

/// Runs `work` with the path of a temporary file, and returns `None` after `limit`. SQLite blocks its caller, so the work has a thread
/// of its own, which is abandoned if it does not stop. A copy survives that like any crash.
async fn within<T: Send + 'static>(
    limit: Duration,
    work: impl AsyncFnOnce(PathBuf) -> Result<Option<T>, CliError> + Send + 'static,
) -> Result<Option<T>, CliError> {
    let directory =
        tempfile::tempdir().map_err(CliError::io("create a directory in", std::env::temp_dir()))?;
    let (scratch, runtime) = (directory.path().join("copy.sqlite"), Handle::current());
    let (mut sender, receiver) = oneshot::channel();
    let run = move || {
        let result = runtime.block_on(async {
            tokio::select! {
                biased;
                () = sender.closed() => Ok(None),
                result = work(scratch) => result,
            }
        });
        sender.send(result).ok();
    };
    std::thread::Builder::new()
        .spawn(run)
        .map_err(|error| CliError::other(format!("cannot start a thread: {error}")))?;
    tokio::time::timeout(limit, receiver).await.ok().and_then(Result::ok).unwrap_or(Ok(None))
}
