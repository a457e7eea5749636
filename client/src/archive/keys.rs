//! Answers about keys from an archive, with the proofs that a node would send. The caller adds the checkpoint.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use prost::Message as _;
use quorate_base::time::clock;
use quorate_core::answer::{Contents, KeyRange, RevealedOperation, TransactionProof};
use quorate_core::entry::{Leaf, OpKind, Operation, op_path};
use quorate_core::position::{LogIndex, Micros};
use quorate_core::state_tree::Query;
use quorate_proto::convert::{EntryParts, ItemParts};
use quorate_proto::v1::{self, KeyState};

use super::index::{Index, key_of};
use super::layout::Newest;
use crate::error::Error;

/// The default and the largest number of items on a page, as on a node.
const PAGE_ITEMS: [usize; 2] = [100, 1_000];
/// A page ends after this many bytes.
const PAGE_BYTES: usize = 2 << 20;
/// How many bytes of entries stay loaded, because a page often shows many operations of few transactions.
const LOADED_BYTES: usize = 16 << 20;
/// The beginning of every page token, which tells it from that of a node.
const TOKEN: &[u8] = b"archive/";

/// The writes of a key.
#[derive(Default)]
struct Writes {
    newest: Option<Newest>,
    revisions: u64,
    /// How many of them are at or before the log index that is asked about.
    visible: u64,
}

/// Answers one request.
pub(super) struct KeyReader<'a> {
    index: &'a Index,
    loaded: BTreeMap<LogIndex, Rc<EntryParts>>,
    loaded_bytes: usize,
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
        Ok(Self { index, loaded: BTreeMap::new(), loaded_bytes: 0, at, proves, expired_by })
    }

    /// The item of a key, and whether the item alone proves it.
    pub(super) fn get(&mut self, key: &[u8]) -> Result<(Option<v1::Item>, bool), Error> {
        let writes = self.writes(key)?;
        if writes.revisions == 0 {
            return Ok((None, false));
        }
        let mut item = self.item(key, &writes)?;
        let is_superseded = item.superseded_by.is_some();
        if let (Some(_), Some(write), false) = (self.at, item.index, is_superseded) {
            item.written = Some(self.showing(write, key)?);
        }
        Ok((Some(item.into()), is_superseded))
    }

    pub(super) fn state_proof(&self, key: &[u8]) -> Result<Bytes, Error> {
        Ok(self.index.state_proof(&Query::Key(key.to_vec()))?.into())
    }

    pub(super) fn scan(&mut self, request: &v1::ScanRequest) -> Result<v1::ScanResponse, Error> {
        let (index, range) = (self.index, self.rest_of(request)?);
        let limit = page_items(request.limit)?;
        let keys = index.read(|tables| tables.keys(&range.query(), request.reverse, limit + 1))?;
        let mut items = Vec::new();
        let mut bytes = 0;
        let mut read = 0;
        while let Some(key) = keys.get(read).filter(|_| read < limit && bytes < PAGE_BYTES) {
            let writes = self.writes(key)?;
            let item = self.item(key, &writes)?;
            if self.proves || item.index.is_some() {
                items.push(v1::Item::from(item));
                bytes += items.last().map_or(0, v1::Item::encoded_len);
            }
            read += 1;
        }
        let (last, beyond) = (keys[..read].last(), keys.get(read));
        let boundary = if request.reverse { beyond.and(last) } else { beyond };
        let covered = match boundary {
            None => range.clone(),
            Some(key) => split(&range, key, request.reverse)?,
        };
        let state_proof = index.state_proof(&covered.query())?;
        if !self.proves {
            index.check_complete(&covered.query(), &state_proof, read)?;
        }
        Ok(v1::ScanResponse {
            checkpoint: None,
            state_proof: state_proof.into(),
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
        let writes = self.writes(key)?;
        let next = self.write(key, &writes, writes.visible + 1)?;
        let position = self.position(&request.page_token)?.and_then(|bytes| bytes.try_into().ok());
        let done = position.map_or(0, u64::from_be_bytes);
        let mut page = v1::HistoryResponse {
            state_proof: self.state_proof(key)?,
            superseded_by: next.map(|next| self.showing(next, key)).transpose()?.map(Into::into),
            size: self.index.size().get(),
            ..v1::HistoryResponse::default()
        };
        let mut bytes = 0;
        for number in (done..writes.visible).take(page_items(request.limit)?) {
            let revision = if request.oldest_first { number + 1 } else { writes.visible - number };
            let Some(at) = self.write(key, &writes, revision)?.filter(|_| bytes < PAGE_BYTES) else { break };
            let entry = self.entry(at)?;
            let mut write = self.showing(at, key)?;
            write.meta.clone_from(&entry.meta);
            if self.operation(&entry, key)?.1.kind == OpKind::Put {
                match self.erased_by(at, key)? {
                    Some(by) => page.erasures.push(self.showing(by, key)?.into()),
                    None => write.operations[0].contents = self.value(&entry, key)?,
                }
            }
            page.writes.push(write.into());
            bytes += page.writes.last().map_or(0, v1::Transaction::encoded_len);
        }
        let done = done + page.writes.len() as u64;
        if done < writes.visible {
            page.next_page_token = token(&done.to_be_bytes());
        }
        Ok(page)
    }

    /// `visible` rests on the index until [`Self::write`] has read that revision and the next.
    fn writes(&self, key: &[u8]) -> Result<Writes, Error> {
        let Some(newest) = self.index.read(|tables| tables.newest(key))? else {
            return Ok(Writes::default());
        };
        let leaf = newest.tip.leaf();
        let operation =
            Operation::decode(leaf.op()).map_err(|_| self.index.lacks("a well-formed operation"))?;
        let revisions = operation.revision.get();
        let mut visible = revisions;
        if let Some(at) = self.at.filter(|at| leaf.index() > *at) {
            let mut hidden = revisions;
            visible = 0;
            while visible + 1 < hidden {
                let middle = u64::midpoint(visible, hidden);
                match self.index.read(|tables| tables.earlier(&newest, middle))? <= at {
                    true => visible = middle,
                    false => hidden = middle,
                }
            }
        }
        Ok(Writes { newest: Some(newest), revisions, visible })
    }

    /// The proven log index of a revision, if the key has it.
    fn write(&mut self, key: &[u8], writes: &Writes, revision: u64) -> Result<Option<LogIndex>, Error> {
        let index = match &writes.newest {
            Some(newest) if revision == writes.revisions => newest.tip.leaf().index(),
            Some(newest) if (1..writes.revisions).contains(&revision) => {
                self.index.read(|tables| tables.earlier(newest, revision))?
            }
            _ => return Ok(None),
        };
        let entry = self.entry(index)?;
        let (_, operation) = self.operation(&entry, key)?;
        let is_visible = self.at.is_none_or(|at| index <= at);
        match operation.kind.is_write()
            && operation.revision.get() == revision
            && is_visible == (revision <= writes.visible)
        {
            true => Ok(Some(index)),
            false => Err(self.index.lacks("the revision that its index names")),
        }
    }

    /// The first transaction that erased a write, proven.
    fn erased_by(&mut self, written: LogIndex, key: &[u8]) -> Result<Option<LogIndex>, Error> {
        let Some(by) = self.index.read(|tables| tables.erased_by(written, key))? else { return Ok(None) };
        let entry = self.entry(by)?;
        self.index.check_erasure(&entry, written, key).map(|()| Some(by))
    }

    /// The verified value of a put that the ledger does not erase. If it is missing, the caller looks for its erasure in the trail.
    fn value(&self, entry: &EntryParts, key: &[u8]) -> Result<Option<Contents>, Error> {
        let (position, operation) = self.operation(entry, key)?;
        match entry.contents.get(position).and_then(Option::as_ref) {
            Some(contents) if contents.opens(&operation) => Ok(Some(contents.clone())),
            Some(_) => Err(self.index.lacks("a value that matches its digest")),
            None => Ok(None),
        }
    }

    /// What a key held. If it was written again later, the two writes prove that.
    fn item(&mut self, key: &[u8], writes: &Writes) -> Result<ItemParts, Error> {
        let next = self.write(key, writes, writes.visible + 1)?;
        let mut item = ItemParts { key: key.to_vec(), state: KeyState::NeverWritten, ..ItemParts::default() };
        item.superseded_by = next.map(|next| self.showing(next, key)).transpose()?;
        let Some(at) = self.write(key, writes, writes.visible)? else { return Ok(item) };
        item.written = next.map(|_| self.showing(at, key)).transpose()?;
        let entry = self.entry(at)?;
        let (_, operation) = self.operation(&entry, key)?;
        (item.index, item.operation) = (Some(at), operation.encode());
        match self.erased_by(at, key)? {
            _ if operation.kind == OpKind::Delete => item.state = KeyState::Deleted,
            _ if operation.is_expired_at(self.expired_by) => item.state = KeyState::Expired,
            Some(by) => (item.state, item.erased_by) = (KeyState::Erased, Some(self.showing(by, key)?)),
            None => {
                item.contents = self.value(&entry, key)?;
                item.state = if item.contents.is_some() { KeyState::Present } else { KeyState::Erased };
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
        if self.loaded_bytes >= LOADED_BYTES {
            self.loaded.clear();
            self.loaded_bytes = 0;
        }
        let entry = Rc::new(self.index.entry(index)?);
        self.loaded_bytes += entry.operations.iter().map(Vec::len).sum::<usize>();
        self.loaded_bytes +=
            entry.contents.iter().flatten().map(|contents| contents.value.len()).sum::<usize>();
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
