//! Responses about keys from an archive. The caller adds the checkpoint.

use bytes::Bytes;
use quorate_base::time::clock;
use quorate_core::answer::{Direction, KeyRange};
use quorate_core::entry::Leaf;
use quorate_core::position::{LogIndex, Revision};
use quorate_proto::reads::{HistoryQuery, MAX_PAGE, Prover, Reader, page_limit, rest_of};
use quorate_proto::v1::{self, scan_request::Keys};

use super::index::Index;
use super::storage::ArchiveStorage;
use crate::error::Error;

/// The beginning of every page token, which tells it from that of a node.
const TOKEN: &[u8] = b"archive/";

pub(super) fn reader<'a>(
    index: &'a Index,
    options: Option<&v1::ReadOptions>,
) -> Result<Reader<ArchiveStorage<'a>>, Error> {
    let at = options.and_then(|options| options.at).map(LogIndex::new);
    let proves = options.is_some_and(|options| options.prove);
    let end = index.ledger.commit().time;
    let expired_by = match at.map(|at| index.entry(at)).transpose()?.map(|entry| Leaf::decode(&entry.leaf)) {
        None if proves => end,
        None => end.max(clock::now()),
        Some(Ok(Leaf::Transaction(leaf))) => leaf.time,
        Some(Ok(Leaf::Commit(leaf))) => leaf.time,
        Some(_) => return Err(index.lacks("a leaf of a known kind")),
    };
    let prover = Prover::new(ArchiveStorage::new(index), proves.then(|| index.size()));
    Ok(Reader { prover, at, expired_by, contents: true })
}

pub(super) fn scan(index: &Index, request: &v1::ScanRequest) -> Result<v1::ScanResponse, Error> {
    let reader = Reader { contents: !request.keys_only, ..reader(index, request.options.as_ref())? };
    let direction = if request.reverse { Direction::Descending } else { Direction::Ascending };
    let mut range = match request.keys.clone() {
        Some(Keys::Range(range)) => {
            KeyRange::try_from(range).map_err(|error| Error::invalid("range", error.to_string()))?
        }
        Some(Keys::Prefix(prefix)) => KeyRange::prefix(&prefix),
        None => KeyRange::all(),
    };
    if let Some(next) = position(index, &request.page_token)? {
        let outside = || Error::invalid("page_token", "it begins outside the requested range".to_owned());
        range = rest_of(&range, direction, next).ok_or_else(outside)?;
    }
    let at = reader.at.or(index.size().last_index()).unwrap_or_default();
    let page = reader.scan(&range, direction, limit(request.limit)?)?;
    if !request.options.as_ref().is_some_and(|options| options.prove) {
        index.check_complete(&page.covered.query(), page.keys)?;
    }
    Ok(v1::ScanResponse {
        checkpoint: None,
        state_proof: page.state_proof.into(),
        covered: Some(page.covered.into()),
        items: page.items,
        next_page_token: page.next.map(|key| token(&key)).unwrap_or_default(),
        size: index.size().get(),
        at: at.get(),
    })
}

pub(super) fn history(index: &Index, request: &v1::HistoryRequest) -> Result<v1::HistoryResponse, Error> {
    let prover = reader(index, request.options.as_ref())?.prover;
    let start = position(index, &request.page_token)?.and_then(|bytes| bytes.try_into().ok());
    let start = start.map(|bytes| Revision::new(u64::from_be_bytes(bytes)));
    let page = prover.history(&HistoryQuery::new(request, limit(request.limit)?, start))?;
    Ok(v1::HistoryResponse {
        next_page_token: page.next.map(|next| token(&next.get().to_be_bytes())).unwrap_or_default(),
        size: index.size().get(),
        ..page.response
    })
}

fn limit(limit: u32) -> Result<usize, Error> {
    page_limit(limit).ok_or_else(|| Error::invalid("limit", format!("at most {MAX_PAGE}, not {limit}")))
}

fn token(position: &[u8]) -> Bytes {
    [TOKEN, position].concat().into()
}

/// What a page token holds; `None` on the first page. A listing that began on a node cannot continue here.
fn position<'t>(index: &Index, token: &'t [u8]) -> Result<Option<&'t [u8]>, Error> {
    match token {
        [] => Ok(None),
        token => token.strip_prefix(TOKEN).map(Some).ok_or_else(|| Error::dropped(&index.ledger)),
    }
}
