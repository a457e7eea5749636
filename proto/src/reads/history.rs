//! History: one page of the writes of a key, each naming the previous one.
//!
//! Every page carries the state proof of the key's newest write at the page's own checkpoint. Pages are
//! linked by the chain of writes, which never changes, so they need no common size. As of a log index, the
//! chain ends at the last write before that index, and the write after it shows that none was left out in
//! between.

use prost::Message as _;
use quorate_core::{
    answer::Direction,
    position::{LogIndex, Revision},
    state_tree::Query,
};

use super::{
    reader::Prover,
    scan::PAGE_BYTES,
    storage::{AsOf, Held, ReadProblem, Storage},
};
use crate::v1;

/// Which page of a key's writes is requested.
#[derive(Debug, Clone)]
pub struct HistoryQuery {
    key: Vec<u8>,
    direction: Direction,
    limit: usize,
    /// The length of the longest response that the caller accepts.
    max_bytes: usize,
    at: Option<LogIndex>,
    /// The revision at which the page begins; `None` for the first page.
    start: Option<Revision>,
}

impl HistoryQuery {
    /// The query of a request whose `limit` and page token have been read.
    pub fn new(request: &v1::HistoryRequest, limit: usize, start: Option<Revision>) -> Self {
        let options = request.options.as_ref();
        let max_bytes = options.map(|options| options.max_bytes as usize).filter(|bytes| *bytes > 0);
        Self {
            key: request.key.to_vec(),
            direction: if request.oldest_first { Direction::Ascending } else { Direction::Descending },
            limit,
            max_bytes: max_bytes.unwrap_or(usize::MAX),
            at: options.and_then(|options| options.at).map(LogIndex::new),
            start,
        }
    }
}

/// A page of a history.
#[derive(Debug, Default)]
pub struct HistoryPage {
    /// The response without its checkpoint, size and page token.
    pub response: v1::HistoryResponse,
    /// The revision at which the next page begins.
    pub next: Option<Revision>,
}

impl<S: Storage> Prover<S> {
    /// One page of a key's writes.
    pub fn history(mut self, query: &HistoryQuery) -> Result<HistoryPage, S::Error> {
        let key = query.key.as_slice();
        let then = match query.at {
            Some(at) => self.storage.as_of(key, at)?,
            None => AsOf { write: self.storage.newest(key)?.map(|newest| newest.write), next: None },
        };
        let mut page = HistoryPage::default();
        page.response.state_proof = self.state_proof(|| Query::Key(key.to_vec()))?.into();
        if let Some(next) = then.next.filter(|_| self.proves()) {
            page.response.superseded_by = Some(self.showing(next, key)?.into());
        }
        if let Some(newest) = then.write {
            let newest = self.operation(&newest)?.revision;
            page.next = self.fill(&mut page.response, query, newest)?;
        }
        Ok(page)
    }

    /// Adds writes up to the page's limit, and returns the revision that follows. `newest` is the key's last revision.
    fn fill(
        &mut self,
        page: &mut v1::HistoryResponse,
        query: &HistoryQuery,
        newest: Revision,
    ) -> Result<Option<Revision>, S::Error> {
        let mut next = match (query.direction, query.start) {
            (_, Some(start)) if start > newest => {
                return Err(self.storage.error(ReadProblem::BeyondNewest { start, newest }));
            }
            (_, Some(start)) => Some(start),
            (Direction::Ascending, None) => Some(Revision::FIRST),
            (Direction::Descending, None) => Some(newest),
        };
        // The last write and the proofs exceed it.
        let most = PAGE_BYTES.min(query.max_bytes.div_ceil(2));
        let mut bytes = 0_usize;
        while let Some(revision) = next.filter(|_| page.writes.len() < query.limit && bytes < most) {
            let write = self.write(&query.key, revision, &mut page.erasures)?;
            bytes = bytes.saturating_add(write.encoded_len());
            page.writes.push(write);
            next = match query.direction {
                Direction::Ascending => revision.next().filter(|next| *next <= newest),
                Direction::Descending => revision.previous().filter(|next| *next >= Revision::FIRST),
            };
        }
        Ok(next)
    }

    /// The transaction that wrote a revision, with its meta and the contents. If those were erased, the transaction that did so is
    /// added to `erasures`.
    fn write(
        &mut self,
        key: &[u8],
        revision: Revision,
        erasures: &mut Vec<v1::Transaction>,
    ) -> Result<v1::Transaction, S::Error> {
        let index = self.storage.revision_index(key, revision)?;
        let index = index.ok_or_else(|| {
            self.missing(LogIndex::default(), "every revision of a key that has later ones")
        })?;
        let mut transaction = self.showing(index, key)?;
        transaction.meta = self.storage.meta(index)?;
        match (self.storage.held(index, key, None)?, transaction.operations.first_mut()) {
            (Held::Value(contents), Some(shown)) => shown.contents = Some(contents),
            (Held::Erased(by), _) => erasures.push(self.showing(by, key)?.into()),
            _ => {}
        }
        Ok(transaction.into())
    }
}
