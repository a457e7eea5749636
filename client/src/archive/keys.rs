//! Answers about keys from an archive, with the proofs that a node would send. The caller adds the checkpoint.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::rc::Rc;

use bytes::Bytes;
use prost::Message as _;
use quorate_core::answer::{KeyRange, RevealedOperation, TransactionProof};
use quorate_core::entry::{Leaf, OpKind, Operation, op_path};
use quorate_core::position::{LogIndex, Micros};
use quorate_core::state_tree::Query;
use quorate_proto::convert::{EntryParts, ItemParts};
use quorate_proto::v1::{self, KeyState};
use quorate_time::clock;

use super::index::{Index, key_of};
use crate::error::Error;

/// The default and the largest number of items on a page, as on a node.
const PAGE_ITEMS: [usize; 2] = [100, 1_000];
/// A page ends after this many bytes.
const PAGE_BYTES: usize = 2 << 20;
/// How many entries stay loaded, because a page often shows many operations of few transactions.
const LOADED: usize = 64;
/// The beginning of every page token, which tells it from that of a node.
const TOKEN: &[u8] = b"archive/";

/// Answers one request.
pub(super) struct KeyReader<'a> {
    index: &'a Index,
    loaded: BTreeMap<LogIndex, Rc<EntryParts>>,
    at: Option<LogIndex>,
    proves: bool,
    /// Values that have expired by this time are left out.
    expired_by: Micros,
}

impl<'a> KeyReader<'a> {
    pub(super) fn new(index: &'a Index, options: Option<&v1::ReadOptions>) -> Result<Self, Error> {
        let at = options.and_then(|options| options.at).map(LogIndex::new);
        let (proves, end) = (options.is_some_and(|options| options.prove), index.ledger.commit().time);
        let expired_by =
            match at.map(|at| index.entry(at)).transpose()?.map(|entry| Leaf::decode(&entry.leaf)) {
                None if proves => end,
                None => end.max(clock::now()),
                Some(Ok(Leaf::Transaction(leaf))) => leaf.time,
                Some(Ok(Leaf::Commit(leaf))) => leaf.time,
                Some(_) => return Err(index.lacks("a leaf of a known kind")),
            };
        Ok(Self { index, loaded: BTreeMap::new(), at, proves, expired_by })
    }

    /// The item of a key, and whether the item alone proves it.
    pub(super) fn get(&mut self, key: &[u8]) -> Result<(Option<v1::Item>, bool), Error> {
        let (writes, next) = self.writes(key);
        if writes.is_empty() && next.is_none() {
            return Ok((None, false));
        }
        let mut item = self.item(key)?;
        if let (Some(_), Some(write), None) = (self.at, writes.last(), next) {
            item.written = Some(self.showing(*write, key)?);
        }
        Ok((Some(item.into()), next.is_some()))
    }

    pub(super) fn state_proof(&self, key: &[u8]) -> Bytes {
        self.index.state.prove(&Query::Key(key.to_vec())).into()
    }

    pub(super) fn scan(&mut self, request: &v1::ScanRequest) -> Result<v1::ScanResponse, Error> {
        let (index, range) = (self.index, self.rest_of(request)?);
        let bounds = (Bound::Included(range.first()), range.end().map_or(Bound::Unbounded, Bound::Excluded));
        let mut keys = index.writes.range::<[u8], _>(bounds).map(|(key, _)| key);
        let mut next = || if request.reverse { keys.next_back() } else { keys.next() };
        let (mut items, mut bytes, mut last, mut beyond) = (Vec::new(), 0, None, next());
        for _ in 0..page_items(request.limit)? {
            let Some(key) = beyond.filter(|_| bytes < PAGE_BYTES) else { break };
            let item = self.item(key)?;
            if self.proves || item.index.is_some() {
                items.push(v1::Item::from(item));
                bytes += items.last().map_or(0, v1::Item::encoded_len);
            }
            (last, beyond) = (Some(key), next());
        }
        let boundary = if request.reverse { beyond.and(last) } else { beyond };
        let covered = match boundary {
            None => range.clone(),
            Some(key) => split(&range, key, request.reverse)?,
        };
        Ok(v1::ScanResponse {
            checkpoint: None,
            state_proof: index.state.prove(&covered.query()).into(),
            covered: Some(covered.into()),
            items,
            next_page_token: boundary.map(|key| token(key)).unwrap_or_default(),
            size: index.size().get(),
            at: self.at.or(index.size().last_index()).unwrap_or_default().get(),
        })
    }

    /// The part of the requested range that earlier pages have not covered.
    fn rest_of(&self, request: &v1::ScanRequest) -> Result<KeyRange, Error> {
        let range = match request.keys.clone() {
            Some(v1::scan_request::Keys::Range(range)) => {
                KeyRange::try_from(range).map_err(|error| Error::invalid("range", error.to_string()))?
            }
            Some(v1::scan_request::Keys::Prefix(prefix)) => KeyRange::prefix(&prefix),
            None => KeyRange::all(),
        };
        match self.position(&request.page_token)? {
            None => Ok(range),
            Some(key) => split(&range, key, !request.reverse),
        }
    }

    /// What a page token holds; `None` on the first page. A listing that began on a node cannot continue here.
    fn position<'t>(&self, token: &'t [u8]) -> Result<Option<&'t [u8]>, Error> {
        match token {
            [] => Ok(None),
            token => token.strip_prefix(TOKEN).map(Some).ok_or_else(|| Error::dropped(&self.index.ledger)),
        }
    }

    pub(super) fn history(&mut self, request: &v1::HistoryRequest) -> Result<v1::HistoryResponse, Error> {
        let key = request.key.as_ref();
        let (writes, next) = self.writes(key);
        let position = self.position(&request.page_token)?.and_then(|bytes| bytes.try_into().ok());
        let done = position.map_or(0, usize::from_be_bytes);
        let mut page = v1::HistoryResponse {
            state_proof: self.state_proof(key),
            superseded_by: next.map(|next| self.showing(next, key)).transpose()?.map(Into::into),
            size: self.index.size().get(),
            ..v1::HistoryResponse::default()
        };
        let mut bytes = 0;
        for number in (done..writes.len()).take(page_items(request.limit)?) {
            if bytes >= PAGE_BYTES {
                break;
            }
            let at = writes[if request.oldest_first { number } else { writes.len() - 1 - number }];
            let (entry, mut write) = (self.entry(at)?, self.showing(at, key)?);
            write.meta.clone_from(&entry.meta);
            for shown in &mut write.operations {
                shown.contents = entry.contents.get(shown.position as usize).cloned().flatten();
            }
            let is_put = self.operation(&entry, key)?.1.kind == OpKind::Put;
            if let Some(by) = self.index.erased_by(at, key).filter(|_| is_put) {
                page.erasures.push(self.showing(by, key)?.into());
            }
            page.writes.push(write.into());
            bytes += page.writes.last().map_or(0, v1::Transaction::encoded_len);
        }
        let done = done + page.writes.len();
        if done < writes.len() {
            page.next_page_token = token(&done.to_be_bytes());
        }
        Ok(page)
    }

    /// The writes of a key up to the log index that is asked about, and the one after them.
    fn writes(&self, key: &[u8]) -> (&'a [LogIndex], Option<LogIndex>) {
        let all = self.index.writes.get(key).map_or(&[][..], Vec::as_slice);
        let (before, after) =
            all.split_at(self.at.map_or(all.len(), |at| all.partition_point(|write| *write <= at)));
        (before, after.first().copied())
    }

    /// What a key held. If it was written again later, the two writes prove that.
    fn item(&mut self, key: &[u8]) -> Result<ItemParts, Error> {
        let (writes, next) = self.writes(key);
        let mut item = ItemParts { key: key.to_vec(), state: KeyState::NeverWritten, ..ItemParts::default() };
        item.superseded_by = next.map(|next| self.showing(next, key)).transpose()?;
        let Some(&at) = writes.last() else { return Ok(item) };
        item.written = next.map(|_| self.showing(at, key)).transpose()?;
        let entry = self.entry(at)?;
        let (position, operation) = self.operation(&entry, key)?;
        (item.index, item.operation) = (Some(at), operation.encode());
        match self.index.erased_by(at, key) {
            _ if operation.kind == OpKind::Delete => item.state = KeyState::Deleted,
            _ if operation.is_expired_at(self.expired_by) => item.state = KeyState::Expired,
            Some(by) => (item.state, item.erased_by) = (KeyState::Erased, Some(self.showing(by, key)?)),
            None => {
                (item.state, item.contents) =
                    (KeyState::Present, entry.contents.get(position).cloned().flatten())
            }
        }
        Ok(item)
    }

    /// A transaction with its operation on a key.
    fn showing(&mut self, index: LogIndex, key: &[u8]) -> Result<TransactionProof, Error> {
        let entry = self.entry(index)?;
        let (position, operation) = self.operation(&entry, key)?;
        let shown = RevealedOperation {
            operation: operation.encode(),
            position: u32::try_from(position).unwrap_or(u32::MAX),
            path: op_path(&entry.operations, position).unwrap_or_default(),
            contents: None,
        };
        let path = self.index.path(index, self.index.size())?;
        Ok(TransactionProof { index, leaf: entry.leaf.clone(), path, operations: vec![shown], meta: None })
    }

    fn operation(&self, entry: &EntryParts, key: &[u8]) -> Result<(usize, Operation), Error> {
        let found = entry.operations.iter().enumerate().find(|(_, operation)| key_of(operation) == key);
        let found = found.and_then(|(position, bytes)| Some((position, Operation::decode(bytes).ok()?)));
        found.ok_or_else(|| self.index.lacks("an operation on the key"))
    }

    fn entry(&mut self, index: LogIndex) -> Result<Rc<EntryParts>, Error> {
        if let Some(entry) = self.loaded.get(&index) {
            return Ok(Rc::clone(entry));
        }
        if self.loaded.len() >= LOADED {
            self.loaded.clear();
        }
        let entry = Rc::new(self.index.entry(index)?);
        self.loaded.insert(index, Rc::clone(&entry));
        Ok(entry)
    }
}

fn page_items(limit: u32) -> Result<usize, Error> {
    let [default, most] = PAGE_ITEMS;
    match limit as usize {
        0 => Ok(default),
        limit if limit <= most => Ok(limit),
        limit => Err(Error::invalid("limit", format!("at most {most}, not {limit}"))),
    }
}

fn token(position: &[u8]) -> Bytes {
    [TOKEN, position].concat().into()
}

/// The part of a range from a key on, or the part before it.
fn split(range: &KeyRange, key: &[u8], is_upper: bool) -> Result<KeyRange, Error> {
    let part = match is_upper {
        true => KeyRange::new(key.to_vec(), range.end().map(<[u8]>::to_vec)),
        false => KeyRange::new(range.first().to_vec(), Some(key.to_vec())),
    };
    part.map_err(|error| Error::invalid("page_token", error.to_string()))
}
