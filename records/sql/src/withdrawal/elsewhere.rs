//! Finds the ledger that a withdrawal may have been meant for.

use std::path::PathBuf;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_client::{Error as ClientError, Ledger, LedgerInfo, Query, ReadOptions};
use quorate_notary::rule::RECORD_RANGES;
use quorate_notary::{Artifact, Notary, Record};

use super::destination::{Destination, within};
use crate::error::Error;
use crate::impact::Subject;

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
