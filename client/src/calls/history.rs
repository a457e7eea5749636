//! Reading the history of a key, page by page.

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _, iter, try_unfold};
use quorate_core::answer::Direction;
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::TreeSize;
use quorate_core::state_tree::Query;
use quorate_proto::v1;
use quorate_verifier::{self as verify, HistoryPosition, MissingValue};

use crate::error::Error;
use crate::ledger::Ledger;
use crate::options::ReadOptions;
use crate::transaction::check_key;
use crate::values::HistoryEntry;

/// The history of a key. Made by [`Ledger::history`].
///
/// Read it page by page with [`History::next_page`], as a stream, or all at once.
#[derive(Debug, Clone)]
#[must_use]
pub struct History {
    ledger: Ledger,
    key: Bytes,
    options: ReadOptions,
    direction: Direction,
    limit: u32,
    position: Option<HistoryPosition>,
    token: Bytes,
}

/// A page of a key's history.
#[derive(Debug, Clone)]
pub struct HistoryPage {
    /// The writes, proven complete: none is missing between this page and the one before.
    pub entries: Vec<HistoryEntry>,
    /// The size of the ledger when the page was read.
    pub size: TreeSize,
    /// The checkpoint that the page was proven under.
    pub checkpoint: Arc<CertifiedCheckpoint>,
}

impl Ledger {
    /// Returns the history of a key: every write, the newest first.
    pub fn history(&self, key: impl AsRef<[u8]>) -> History {
        self.record_read(|| Query::Key(key.as_ref().to_vec()));
        History {
            ledger: self.clone(),
            key: Bytes::copy_from_slice(key.as_ref()),
            options: ReadOptions::new(),
            direction: Direction::Descending,
            limit: 0,
            position: None,
            token: Bytes::new(),
        }
    }
}

impl History {
    /// Starts with the first write.
    pub const fn oldest_first(mut self) -> Self {
        self.direction = Direction::Ascending;
        self
    }

    /// Sets how many writes a page has: 1 to 1,000. The server's default is 100.
    pub const fn page_size(mut self, writes: u32) -> Self {
        self.limit = writes;
        self
    }

    /// Sets the read options. A history is always verified: [`ReadOptions::unverified`] has no effect.
    pub const fn options(mut self, options: ReadOptions) -> Self {
        self.options = options;
        self
    }

    /// Reads the next page. Returns `None` after the last one.
    ///
    /// # Errors
    /// [`Error`]. The next call then tries the same page again.
    pub async fn next_page(&mut self) -> Result<Option<HistoryPage>, Error> {
        check_key(|| "key", &self.key)?;
        let mut position =
            self.position.clone().unwrap_or_else(|| HistoryPosition::new(&self.key, self.direction));
        if position.is_done() {
            return Ok(None);
        }
        let options = ReadOptions { unverified: false, ..self.options };
        let mut request = v1::HistoryRequest {
            key: self.key.clone(),
            oldest_first: self.direction == Direction::Ascending,
            limit: self.limit,
            page_token: self.token.clone(),
            ..v1::HistoryRequest::default()
        };
        if let Some(pinned) = self.ledger.pinned()? {
            let (entries, token) = Box::pin(pinned.history(request, &mut position, options)).await?;
            (self.position, self.token) = (Some(position), token);
            let checkpoint = Arc::clone(pinned.checkpoint());
            return Ok(Some(HistoryPage { entries, size: checkpoint.checkpoint().size, checkpoint }));
        }
        let mut session = self.ledger.begin_read(options).await?;
        (request.ledger, request.options) = (session.state.name(), Some(session.read_options(options)));
        let answered = session.call(&request).await?;
        let (replica, mut response) = (answered.replica, answered.response);
        let token = response.next_page_token.clone();
        let checkpoint = response.checkpoint.take();
        let (mut accepted, as_of) =
            self.ledger.accept_read(&mut session, &replica, checkpoint, options).await?;
        accepted.checkpoint.erased_in_trail =
            session.trail_erasures(&replica, MissingValue::in_history(&response)).await?;
        let entries = verify::history(&accepted.checkpoint, as_of.as_ref(), &mut position, response);
        let entries = session.or_reject(&replica, entries)?;
        session.finish(&accepted).await?;
        (self.position, self.token) = (Some(position), token);
        let checkpoint = accepted.checkpoint.certified;
        Ok(Some(HistoryPage { entries, size: checkpoint.checkpoint().size, checkpoint }))
    }

    /// Returns the writes as a stream. It ends after the first error.
    pub fn stream(self) -> BoxStream<'static, Result<HistoryEntry, Error>> {
        let pages = try_unfold(self, |mut history| async move {
            let page = history.next_page().await?;
            Ok::<_, Error>(page.map(|page| (iter(page.entries).map(Ok::<_, Error>), history)))
        });
        pages.try_flatten().boxed()
    }

    /// Reads all writes.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn all(self) -> Result<Vec<HistoryEntry>, Error> {
        self.stream().try_collect().await
    }
}
