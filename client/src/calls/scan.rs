//! Listing keys, page by page.
//!
//! The next page is requested in the background, so that the replica reads it while this client verifies the current one.
//!
//! A response that was read ahead is verified like any other, when its page is asked for. A failure is never reported: the page is then
//! requested again.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _, iter, try_unfold};
use quorate_base::time::clock::Deadline;
use quorate_core::answer::{Direction, KeyRange, TrailErasures};
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::TreeSize;
use quorate_core::state_tree::Query;
use quorate_proto::v1;
use quorate_verifier as verify;
use quorate_verifier::{MissingValue, ScanPosition};
use tokio::task::JoinHandle;

use crate::error::Error;
use crate::ledger::Ledger;
use crate::options::ReadOptions;
use crate::routing::Answered;
use crate::session::Session;
use crate::transcript::{PinnedLedger, no_shortcut};
use crate::values::{Entry, KeyState};

/// The most keys in a page, or in one read of several keys.
pub(super) const MAX_PAGE: u32 = 1_000;

/// A list of keys with their values. Made by [`Ledger::scan`].
///
/// Read it page by page with [`Scan::next_page`], as a stream, or all at once. All pages show the ledger as of the same
/// log index, and are proven complete. From the second page on, the next one is requested in the background.
#[derive(Debug, Clone)]
#[must_use]
pub struct Scan {
    ledger: Ledger,
    query: Query,
    options: ReadOptions,
    direction: Direction,
    limit: u32,
    keys_only: bool,
    with_absent: bool,
    position: Option<ScanPosition>,
    token: Bytes,
    is_done: bool,
    next: ReadAhead<v1::ScanResponse>,
}

/// A page of a scan.
#[derive(Debug, Clone)]
pub struct ScanPage {
    /// The keys in the order of the scan. A page can be short or empty without being the last one.
    pub entries: Vec<Entry>,
    /// The size of the ledger when the page was read.
    pub size: TreeSize,
    /// The checkpoint that the page was proven under; `None` for an unverified scan.
    pub checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

impl Ledger {
    /// Lists the keys that match a query, with their values.
    pub fn scan(&self, query: Query, options: ReadOptions) -> Scan {
        self.record_read(|| query.clone());
        Scan {
            ledger: self.clone(),
            query,
            options,
            direction: Direction::Ascending,
            limit: 0,
            keys_only: false,
            with_absent: false,
            position: None,
            token: Bytes::new(),
            is_done: false,
            next: ReadAhead::default(),
        }
    }
}

impl Scan {
    /// Lists the keys in descending order.
    pub const fn reverse(mut self) -> Self {
        self.direction = Direction::Descending;
        self
    }

    /// Sets how many keys a page has: 1 to 1,000. The server's default is 100.
    pub const fn page_size(mut self, keys: u32) -> Self {
        self.limit = keys;
        self
    }

    /// Leaves out the values.
    pub const fn keys_only(mut self) -> Self {
        self.keys_only = true;
        self
    }

    /// Includes keys that read as absent because they were deleted or have expired.
    pub const fn with_absent(mut self) -> Self {
        self.with_absent = true;
        self
    }

    /// Whether the last page has been read.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        self.is_done
    }

    /// A new scan of other keys with the same settings. After a verified page, it shows the ledger as of the same log index, so
    /// the parts of a large range can be read concurrently.
    pub fn with_query(&self, query: Query) -> Self {
        let at = self.position.as_ref().and_then(ScanPosition::at).or(self.options.at);
        let Self { direction, limit, keys_only, with_absent, .. } = *self;
        let options = ReadOptions { at, ..self.options };
        Self { direction, limit, keys_only, with_absent, ..self.ledger.scan(query, options) }
    }

    /// Reads the next page. Returns `None` after the last one.
    ///
    /// # Errors
    /// [`Error`]. The next call then tries the same page again.
    pub async fn next_page(&mut self) -> Result<Option<ScanPage>, Error> {
        if self.is_done {
            return Ok(None);
        }
        if let Some(ledgers) = self.ledger.client().pinned.clone() {
            let pinned = ledgers.get(self.ledger.name())?;
            return Box::pin(self.next_pinned_page(pinned)).await.map(Some);
        }
        let ahead = std::mem::take(&mut self.next);
        let range = range_of(&self.query)?;
        let start = || ScanPosition::new(range.clone(), self.direction, self.options.at);
        let mut position = self.position.clone().unwrap_or_else(start);
        let fetch =
            |token: &Bytes, timeout| self.fetch(range.clone(), position.direction(), token.clone(), timeout);
        let timeout = self.options.timeout.unwrap_or(self.ledger.client().shared.settings.timeout);
        let deadline = Deadline::after(timeout);
        let (mut session, answered) = match ahead.finish(deadline).await {
            Some(fetched) => fetched,
            None => fetch(&self.token, deadline.remaining().unwrap_or_default()).await?,
        };
        let token = answered.response.next_page_token.clone();
        // Many callers want only the first page.
        let next = match self.token.is_empty() || token.is_empty() {
            true => ReadAhead::default(),
            false => ReadAhead::start(fetch(&token, timeout)),
        };
        let erased = session
            .trail_erasures(&answered.replica, MissingValue::in_items(&answered.response.items))
            .await?;
        let page = match self.options.unverified {
            true => {
                session.confirm_unrotated().await?;
                self.claimed(&session, answered, &token, &erased)?
            }
            false => self.verified(&mut session, &mut position, answered, erased).await?,
        };
        (self.token, self.position, self.next) = (token, Some(position), next);
        Ok(Some(page))
    }

    async fn next_pinned_page(&mut self, pinned: &PinnedLedger) -> Result<ScanPage, Error> {
        if self.ledger.is_shortcut {
            return Err(no_shortcut());
        }
        let (range, at) = (range_of(&self.query)?, pinned.index(self.options)?);
        let start = || ScanPosition::new(range.clone(), self.direction, Some(at));
        let mut position = self.position.clone().unwrap_or_else(start);
        let request = v1::ScanRequest {
            keys: Some(v1::scan_request::Keys::Range(range.into())),
            reverse: self.direction == Direction::Descending,
            limit: self.limit,
            page_token: self.token.clone(),
            ..v1::ScanRequest::default()
        };
        let (readings, token) = pinned.scan(request, &mut position, self.options).await?;
        (self.is_done, self.token, self.position) = (position.is_done(), token, Some(position));
        let (entries, checkpoint) = (self.shown(readings.into_iter().map(Entry::from)), pinned.checkpoint());
        Ok(ScanPage { entries, size: checkpoint.checkpoint().size, checkpoint: Some(Arc::clone(checkpoint)) })
    }

    /// Requests the page that `token` names.
    fn fetch(
        &self,
        range: KeyRange,
        direction: Direction,
        token: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Fetched<v1::ScanResponse>, Error>> {
        let (ledger, options, limit) = (self.ledger.clone(), self.options, self.limit);
        // Verification needs the values: they show whether a key is present, erased or expired.
        let keys_only = self.keys_only && options.unverified;
        Box::pin(async move {
            let session = ledger.begin_read(options.timeout(timeout)).await?;
            let request = v1::ScanRequest {
                ledger: session.state.name(),
                keys: Some(v1::scan_request::Keys::Range(range.into())),
                reverse: direction == Direction::Descending,
                limit,
                page_token: token,
                options: Some(session.read_options(options)),
                keys_only,
            };
            let answered = session.call(&request).await?;
            Ok((session, answered))
        })
    }

    /// Returns the keys as a stream. It ends after the first error.
    pub fn stream(self) -> BoxStream<'static, Result<Entry, Error>> {
        let pages = try_unfold(self, |mut scan| async move {
            let page = scan.next_page().await?;
            Ok::<_, Error>(page.map(|page| (iter(page.entries).map(Ok::<_, Error>), scan)))
        });
        pages.try_flatten().boxed()
    }

    /// Reads all keys.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn all(self) -> Result<Vec<Entry>, Error> {
        self.stream().try_collect().await
    }

    async fn verified(
        &mut self,
        session: &mut Session,
        position: &mut ScanPosition,
        answered: Answered<v1::ScanResponse>,
        erased: TrailErasures,
    ) -> Result<ScanPage, Error> {
        let Answered { response, replica } = answered;
        let options = self.options;
        let mut accepted =
            self.ledger.accept(session, &replica, response.checkpoint.clone(), options.min_cosigners).await?;
        let asked_at = position.at();
        if asked_at.is_none() {
            accepted = session.require_fresh(&replica, accepted, options).await?;
        }
        accepted.checkpoint.erased_in_trail = erased;
        let certified = Arc::clone(&accepted.checkpoint.certified);
        // The first page of a scan of the present shows the present. The others are as of its last log index.
        let is_present = asked_at.is_none()
            || (options.at.is_none() && asked_at == certified.checkpoint().size.last_index());
        let as_of = session.as_of(&accepted.checkpoint, asked_at.filter(|_| !is_present)).await?;
        let readings = verify::scan(&accepted.checkpoint, as_of.as_ref(), position, response);
        let readings = session.or_reject(&replica, readings)?;
        session.finish(&accepted).await?;
        // Only now: after an error, the next call must read this page again.
        self.is_done = position.is_done();
        let entries = readings.into_iter().map(Entry::from);
        Ok(ScanPage {
            entries: self.shown(entries),
            size: certified.checkpoint().size,
            checkpoint: Some(certified),
        })
    }

    fn claimed(
        &mut self,
        session: &Session,
        answered: Answered<v1::ScanResponse>,
        token: &Bytes,
        erased: &TrailErasures,
    ) -> Result<ScanPage, Error> {
        let Answered { response, replica } = answered;
        let entries = response
            .items
            .into_iter()
            .map(|item| verify::unverified_entry(item, erased))
            .collect::<Result<Vec<_>, _>>();
        let entries = session.or_reject(&replica, entries)?;
        self.is_done = token.is_empty();
        Ok(ScanPage {
            entries: self.shown(entries.into_iter()),
            size: TreeSize::new(response.size),
            checkpoint: None,
        })
    }

    /// The entries that the caller asked for.
    fn shown(&self, entries: impl Iterator<Item = Entry>) -> Vec<Entry> {
        let is_shown = |entry: &Entry| match entry.state {
            KeyState::Present | KeyState::Erased { .. } => true,
            KeyState::NeverWritten | KeyState::Deleted | KeyState::Expired => self.with_absent,
        };
        let strip = |mut entry: Entry| {
            entry.value = entry.value.filter(|_| !self.keys_only);
            entry
        };
        entries.filter(is_shown).map(strip).collect()
    }
}

/// The range of keys that a query matches. Requests always use a range, because answers say which range a page covers.
fn range_of(query: &Query) -> Result<KeyRange, Error> {
    let range = match query {
        Query::Key(key) => KeyRange::new(key.clone(), Some([key.as_slice(), &[0]].concat())),
        Query::Prefix(prefix) => Ok(KeyRange::prefix(prefix)),
        Query::Range { first, end } => KeyRange::new(first.clone(), end.clone()),
    };
    range.map_err(|error| Error::invalid("range.end", error.to_string()))
}

/// A response, and the session in which it was requested.
pub(super) type Fetched<R> = (Session, Answered<R>);

/// At most one request in flight, which is cancelled when this is dropped. A clone has none.
#[derive(Debug)]
pub(super) struct ReadAhead<R>(Option<JoinHandle<Result<Fetched<R>, Error>>>);

impl<R: Send + 'static> ReadAhead<R> {
    pub(super) fn start(fetch: impl Future<Output = Result<Fetched<R>, Error>> + Send + 'static) -> Self {
        Self(Some(tokio::spawn(fetch)))
    }

    /// The response, unless it failed or is older than the timeout of a call. Its session gets the new `deadline`.
    pub(super) async fn finish(mut self, deadline: Deadline) -> Option<Fetched<R>> {
        let (mut session, answered) = self.0.as_mut()?.await.ok()?.ok()?;
        session.deadline.remaining()?;
        session.deadline = deadline;
        Some((session, answered))
    }
}

impl<R> Default for ReadAhead<R> {
    fn default() -> Self {
        Self(None)
    }
}

impl<R> Clone for ReadAhead<R> {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl<R> Drop for ReadAhead<R> {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}
