//! Finds the ledger that a withdrawal may have been meant for.
//!
//! Contract: only a finding stops a command, and only if no ledger was chosen. The state of another ledger can delay a withdrawal by a
//! few seconds, but never prevent it: after a search that fails or takes too long, the command writes first, and then fails.

use std::path::PathBuf;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_client::{Error, Ledger, LedgerInfo, Query, ReadOptions};
use quorate_mirror::Subject;
use quorate_notary::rule::RECORD_RANGES;
use quorate_notary::{Artifact, Notary, Record};

use super::search::{snapshot, within};
use crate::copy::LocalCopy;
use crate::error::{CliError, Exit};
use crate::session::Session;

/// The limit for each search.
pub(super) const SEARCH_TIME: Duration = Duration::from_secs(3);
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

/// Whether `default` may be used although no ledger was chosen.
#[derive(Clone, Copy, PartialEq, Eq)]
#[must_use]
pub(crate) enum Choice {
    Sound,
    Unchecked,
}

impl Choice {
    /// The exit code of a command that has otherwise succeeded.
    pub(crate) fn conclude(self) -> Result<Exit, CliError> {
        match self {
            Self::Sound => Ok(Exit::Done),
            Self::Unchecked => Err(CliError::failed(
                "the command was carried out in the ledger default, but no ledger was chosen, and the search for a likelier one \
                 did not finish",
                "if your gates use another ledger, repeat the command with --ledger NAME; --ledger default skips the search",
            )),
        }
    }
}

/// The error for a command that would write to `default`, whereas `ledger` has what it is about.
pub(super) fn wrong_ledger(finding: &str, ledger: &str) -> CliError {
    CliError::usage(
        format!("nothing was written, because no ledger was chosen and {finding}"),
        format!(
            "repeat the command with --ledger {ledger}, or with --ledger default if your gates use that one; a context remembers \
             its ledger (`quorate context add --ledger`)"
        ),
    )
}

/// Fails if no ledger was chosen, `default` has no records of artifacts, and another ledger has some.
pub(crate) async fn require_ledger_of_records(session: &Session) -> Result<Choice, CliError> {
    if session.is_ledger_chosen {
        return Ok(Choice::Sound);
    }
    let search = async {
        let others = other_ledgers(session).await?;
        if others.is_empty() || has_records(&session.ledger).await? {
            return Ok(Search::Nothing);
        }
        Ok::<_, Error>(
            first_of(&others, async |name| {
                Ok(Some(has_records(&session.client.ledger(name).single_ledger()).await?))
            })
            .await,
        )
    };
    match tokio::time::timeout(SEARCH_TIME, search).await {
        Ok(Ok(Search::Found(ledger))) => {
            let finding =
                format!("the ledger default has no records of artifacts, whereas the ledger {ledger} has");
            Err(wrong_ledger(&finding, &ledger))
        }
        Ok(Ok(Search::Nothing)) => Ok(Choice::Sound),
        _ => Ok(Choice::Unchecked),
    }
}

/// Looks for another ledger in which some of these artifacts are known.
pub(super) async fn ledger_that_knows(session: &Session, unmatched: Vec<(Artifact, Subject)>) -> Search {
    if unmatched.is_empty() {
        return Search::Nothing;
    }
    let (artifacts, subjects): (Vec<_>, Vec<_>) = unmatched.into_iter().take(MAX_LOOKUPS).unzip();
    let own = session.for_ledger(&session.ledger_name);
    let search = async move |scratch: PathBuf| {
        let others = other_ledgers(&own).await?;
        let has_record = async |name: &str| {
            let reviews = Notary::new(own.client.ledger(name).single_ledger()).review(&artifacts).await?;
            Ok(Some(reviews.iter().any(|review| !review.background.records.is_empty())))
        };
        let has_component = async |name: &str| {
            // A large ledger of events must not leave every search undecided.
            if !has_records(&own.client.ledger(name).single_ledger()).await? {
                return Ok(Some(false));
            }
            let file = scratch.with_added_extension(hex::encode(name));
            let copy = snapshot(&own.for_ledger(name), &LocalCopy::default(), file).await?;
            let Some(mut copy) = copy else { return Ok(None) };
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

pub(super) async fn other_ledgers(session: &Session) -> Result<Vec<String>, Error> {
    let is_other =
        |it: &LedgerInfo| it.name != session.ledger_name && !it.name.starts_with('_') && it.archive.is_none();
    Ok(session.client.list_ledgers().await?.into_iter().filter(is_other).map(|it| it.name).collect())
}

/// `matches` returns `None` if it cannot tell. Ledgers that the caller may not read, or has no policy for, are skipped.
async fn first_of(
    ledgers: &[String],
    matches: impl AsyncFn(&str) -> Result<Option<bool>, CliError>,
) -> Search {
    let checks = stream::iter(ledgers).map(async |name| (name, matches(name).await));
    let (mut checks, mut search) =
        (std::pin::pin!(checks.buffer_unordered(CONCURRENT_LEDGERS)), Search::Nothing);
    while let Some((name, result)) = checks.next().await {
        match result {
            Ok(Some(true)) => return Search::Found(name.clone()),
            Ok(Some(false)) => {}
            Err(error) if matches!(error.client(), Some(Error::Denied { .. } | Error::Config(_))) => {}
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
