//! Finds the ledger that a withdrawal may have been meant for.
//!
//! Contract: only a finding stops a command, and only if no ledger was chosen. A search that fails or takes too long finds nothing,
//! so the state of another ledger can delay a withdrawal by a few seconds, but never prevent it.

use std::path::PathBuf;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use quorate_client::{Error, Ledger, LedgerInfo, Query, ReadOptions};
use quorate_mirror::Subject;
use quorate_notary::rule::RECORD_RANGES;
use quorate_notary::{Artifact, Notary, Record};

use super::search::{snapshot, within};
use crate::copy::LocalCopy;
use crate::error::CliError;
use crate::session::Session;

/// The limit for each search.
pub(super) const SEARCH_TIME: Duration = Duration::from_secs(3);
/// So many ledgers are read at once, so that a slow one does not hide the others.
const CONCURRENT_LEDGERS: usize = 8;
/// The most artifacts that are looked up in other ledgers.
const MAX_LOOKUPS: usize = 100;
const PAGE_KEYS: u32 = 100;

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
pub(crate) async fn require_ledger_of_records(session: &Session) -> Result<(), CliError> {
    if session.is_ledger_chosen {
        return Ok(());
    }
    let search = async {
        let others = other_ledgers(session).await.ok().filter(|others| !others.is_empty())?;
        if has_records(&session.ledger).await.ok()? {
            return None;
        }
        first_of(&others, async |name| has_records(&session.client.ledger(name)).await.unwrap_or(false)).await
    };
    let Ok(Some(ledger)) = tokio::time::timeout(SEARCH_TIME, search).await else { return Ok(()) };
    let finding = format!("the ledger default has no records of artifacts, whereas the ledger {ledger} has");
    Err(wrong_ledger(&finding, &ledger))
}

/// Names another ledger in which some of these artifacts are known. Ledgers that the caller cannot read are skipped.
pub(super) async fn ledger_that_knows(
    session: &Session,
    unmatched: Vec<(Artifact, Subject)>,
) -> Option<String> {
    if unmatched.is_empty() {
        return None;
    }
    let (artifacts, subjects): (Vec<_>, Vec<_>) = unmatched.into_iter().take(MAX_LOOKUPS).unzip();
    let own = session.for_ledger(&session.ledger_name);
    let search = async move |scratch: PathBuf| {
        let others = other_ledgers(&own).await?;
        let has_record = async |name: &str| {
            let reviews = Notary::new(own.client.ledger(name)).review(&artifacts).await.unwrap_or_default();
            reviews.iter().any(|review| !review.background.records.is_empty())
        };
        let has_component = async |name: &str| {
            let file = scratch.with_added_extension(hex::encode(name));
            let copy = snapshot(&own.for_ledger(name), &LocalCopy::default(), file).await;
            let Ok(Some(mut copy)) = copy else { return false };
            copy.impact(&subjects).await.is_ok_and(|impact| !impact.artifacts.is_empty())
        };
        // A record is found with one read, whereas a component takes a copy of the ledger.
        Ok(match first_of(&others, has_record).await {
            None => first_of(&others, has_component).await,
            found => found,
        })
    };
    within(SEARCH_TIME, search).await.ok()?
}

pub(super) async fn other_ledgers(session: &Session) -> Result<Vec<String>, Error> {
    let is_other =
        |it: &LedgerInfo| it.name != session.ledger_name && !it.name.starts_with('_') && it.archive.is_none();
    Ok(session.client.list_ledgers().await?.into_iter().filter(is_other).map(|it| it.name).collect())
}

async fn first_of(ledgers: &[String], matches: impl AsyncFn(&str) -> bool) -> Option<String> {
    let checks = stream::iter(ledgers).map(async |name| matches(name).await.then(|| name.clone()));
    checks.buffer_unordered(CONCURRENT_LEDGERS).filter_map(future::ready).next().await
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
