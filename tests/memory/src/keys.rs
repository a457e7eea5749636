//! Get, GetMany, Scan and History. The responses have the parts that a node sends (`node/src/api/keys`).

use bytes::Bytes;
use prost::Message;
use quorate_core::answer::{Direction, KeyRange, TransactionProof};
use quorate_core::entry::OpKind;
use quorate_core::position::{LogIndex, Micros};
use quorate_core::state_tree::Query;
use quorate_model::{Record, Shown};
use quorate_proto::convert::ItemParts;
use quorate_proto::v1::{self, KeyState, scan_request::Keys};
use tonic::{Code, Status};

use crate::clock::Clock;
use crate::errors::refusal;
use crate::ledger::Ledger;

const DEFAULT_PAGE: u32 = 100;
/// The most keys or writes in one response.
const MAX_PAGE: u32 = 1_000;
/// A page of a history ends after this many bytes.
const PAGE_BYTES: usize = 2 << 20;
/// The default limit of a node.
const MESSAGE_BYTES: usize = 40 << 20;

/// Where the next page of a scan or a history begins.
#[derive(Message)]
struct PageToken {
    /// The log index as of which a scan reads, or of the next write in a history.
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(message, optional, tag = "2")]
    rest: Option<v1::KeyRange>,
}

impl PageToken {
    fn read(bytes: &[u8]) -> Result<Option<Self>, Status> {
        let token = (!bytes.is_empty()).then(|| Self::decode(bytes)).transpose();
        token.map_err(|error| refusal(Code::InvalidArgument, "page_token_invalid", "page_token", error))
    }
}

/// Reads keys as of one log index.
struct Reader<'a> {
    ledger: &'a Ledger,
    at: u64,
    /// Values that have expired by this time are omitted.
    expired_by: Micros,
    proves: bool,
    with_values: bool,
}

impl<'a> Reader<'a> {
    fn new(ledger: &'a Ledger, clock: &Clock, options: &v1::ReadOptions) -> Result<Self, Status> {
        let at = options.at.unwrap_or(ledger.model.last_index());
        ledger.check_index(at, "options.at")?;
        let mut expired_by = Micros::new(ledger.model.times[usize::try_from(at).unwrap()]);
        if !options.prove && options.at.is_none() {
            expired_by = clock.present();
        }
        Ok(Self { ledger, at, expired_by, proves: options.prove, with_values: true })
    }

    fn show(&self, index: u64, key: &[u8]) -> TransactionProof {
        self.ledger.without_values(index, Shown::Key(key))
    }

    fn next_write(&self, key: &[u8]) -> Option<&'a Record> {
        self.ledger.model.records(key).iter().find(|record| record.index > self.at)
    }

    fn state_proof(&self, query: &Query) -> Bytes {
        if self.proves { self.ledger.model.state.prove(query).into() } else { Bytes::new() }
    }

    /// `None` if the key was never written. `shows_write` adds the transaction of a write that is still the newest.
    fn item(&self, key: &[u8], shows_write: bool) -> Option<v1::Item> {
        let held = self.ledger.model.as_of(key, self.at);
        let next = self.next_write(key).filter(|_| self.proves);
        let mut item = match held {
            Some(record) => self.holding(record),
            None if next.is_none() => return None,
            None => ItemParts { key: key.to_vec(), state: KeyState::NeverWritten, ..ItemParts::default() },
        };
        item.superseded_by = next.map(|next| self.show(next.index, key));
        if next.is_some() || (shows_write && self.proves) {
            item.written = held.map(|record| self.show(record.index, key));
        }
        Some(item.into())
    }

    fn holding(&self, record: &Record) -> ItemParts {
        let operation = &record.operation;
        let mut item = ItemParts {
            key: operation.key.clone(),
            index: Some(LogIndex::new(record.index)),
            operation: operation.encode(),
            state: KeyState::Present,
            ..ItemParts::default()
        };
        if operation.kind == OpKind::Delete {
            item.state = KeyState::Deleted;
        } else if operation.is_expired_at(self.expired_by) {
            item.state = KeyState::Expired;
        } else if self.with_values {
            item.contents.clone_from(&record.contents);
            if let Some(index) = record.erased_at {
                item.state = KeyState::Erased;
                item.erased_by = Some(self.show(index, &operation.key));
            }
        }
        item
    }
}

pub(crate) fn get(
    ledger: &Ledger,
    clock: &Clock,
    request: v1::GetRequest,
) -> Result<v1::GetResponse, Status> {
    let options = request.options.unwrap_or_default();
    let reader = Reader::new(ledger, clock, &options)?;
    let state_proof = match reader.next_write(&request.key) {
        Some(_) => Bytes::new(),
        None => reader.state_proof(&Query::Key(request.key.to_vec())),
    };
    Ok(v1::GetResponse {
        checkpoint: ledger.checkpoint_for(&options, clock)?,
        state_proof,
        item: reader.item(&request.key, options.at.is_some()),
        size: ledger.size(),
    })
}

pub(crate) fn get_many(
    ledger: &Ledger,
    clock: &Clock,
    request: v1::GetManyRequest,
) -> Result<v1::GetManyResponse, Status> {
    check_keys(&request.keys)?;
    let options = request.options.unwrap_or_default();
    let reader = Reader::new(ledger, clock, &options)?;
    let answers = request.keys.iter().map(|key| v1::KeyAnswer {
        state_proof: reader.state_proof(&Query::Key(key.to_vec())),
        item: reader
            .item(key, options.at.is_some())
            .map(|item| if options.omit_values { v1::Item { content: None, ..item } } else { item }),
    });
    Ok(v1::GetManyResponse {
        checkpoint: ledger.checkpoint_for(&options, clock)?,
        answers: answers.collect(),
        size: ledger.size(),
    })
}

fn check_keys(keys: &[Bytes]) -> Result<(), Status> {
    if keys.len() > MAX_PAGE as usize {
        let problem = format!("{} keys: at most {MAX_PAGE} in one call", keys.len());
        return Err(refusal(Code::InvalidArgument, "too_many_keys", "keys", problem));
    }
    if let Some(position) = (0..keys.len()).find(|&position| keys[..position].contains(&keys[position])) {
        let field = format!("keys[{position}]");
        return Err(refusal(
            Code::InvalidArgument,
            "key_duplicate",
            &field,
            "the same key is asked for twice",
        ));
    }
    Ok(())
}

pub(crate) fn scan(
    ledger: &Ledger,
    clock: &Clock,
    request: v1::ScanRequest,
) -> Result<v1::ScanResponse, Status> {
    let mut options = request.options.unwrap_or_default();
    let mut keys = request.keys;
    if let Some(token) = PageToken::read(&request.page_token)? {
        options.at = Some(token.index);
        keys = token.rest.map(Keys::Range);
    }
    let range = match keys {
        Some(Keys::Prefix(prefix)) => KeyRange::prefix(&prefix),
        Some(Keys::Range(range)) => KeyRange::try_from(range)
            .map_err(|error| refusal(Code::InvalidArgument, "range_empty", "range.end", error))?,
        None => return Err(refusal(Code::InvalidArgument, "keys_missing", "keys", "missing")),
    };
    let reader = Reader { with_values: !request.keys_only, ..Reader::new(ledger, clock, &options)? };
    let direction = if request.reverse { Direction::Descending } else { Direction::Ascending };
    let covered = ledger.model.cover(&range, direction, page_size(request.limit)?);
    let on_page = ledger.model.records.keys().filter(|key| covered.contains(key));
    let mut items: Vec<v1::Item> = on_page.filter_map(|key| reader.item(key, false)).collect();
    if request.reverse {
        items.reverse();
    }
    let rest = range.after(&covered, direction).unwrap();
    let next = rest.map(|rest| PageToken { index: reader.at, rest: Some(rest.into()) });
    Ok(v1::ScanResponse {
        checkpoint: ledger.checkpoint_for(&options, clock)?,
        state_proof: reader.state_proof(&covered.query()),
        covered: Some(covered.into()),
        items,
        next_page_token: next.map_or_else(Bytes::new, |token| token.encode_to_vec().into()),
        size: ledger.size(),
        at: reader.at,
    })
}

pub(crate) fn history(
    ledger: &Ledger,
    clock: &Clock,
    request: v1::HistoryRequest,
) -> Result<v1::HistoryResponse, Status> {
    let options = request.options.unwrap_or_default();
    let reader = Reader::new(ledger, clock, &options)?;
    let key = &request.key[..];
    let mut records: Vec<&Record> =
        ledger.model.records(key).iter().filter(|record| record.index <= reader.at).collect();
    if !request.oldest_first {
        records.reverse();
    }
    let token = PageToken::read(&request.page_token)?;
    let mut rest = records
        .into_iter()
        .skip_while(|record| token.as_ref().is_some_and(|token| record.index != token.index));
    let mut response = v1::HistoryResponse {
        checkpoint: ledger.checkpoint_for(&options, clock)?,
        state_proof: reader.state_proof(&Query::Key(key.to_vec())),
        superseded_by: reader.next_write(key).map(|next| reader.show(next.index, key).into()),
        size: ledger.size(),
        ..v1::HistoryResponse::default()
    };
    let (limit, mut bytes) = (page_size(request.limit)?, 0);
    let page_bytes = PAGE_BYTES.min(max_bytes(Some(&options)).div_ceil(2));
    while response.writes.len() < limit
        && bytes < page_bytes
        && let Some(record) = rest.next()
    {
        let mut write = ledger.model.transaction_proof(record.index, Shown::Key(key));
        write.meta = Some(ledger.model.transactions[&record.index].meta.clone());
        response.writes.push(write.into());
        bytes += response.writes.last().map_or(0, Message::encoded_len);
        response
            .erasures
            .extend(record.erased_at.map(|index| v1::Transaction::from(reader.show(index, key))));
    }
    if let Some(next) = rest.next() {
        response.next_page_token = PageToken { index: next.index, rest: None }.encode_to_vec().into();
    }
    Ok(response)
}

fn page_size(limit: u32) -> Result<usize, Status> {
    match limit {
        0 => Ok(DEFAULT_PAGE as usize),
        1..=MAX_PAGE => Ok(limit as usize),
        _ => Err(refusal(Code::InvalidArgument, "limit_too_large", "limit", format!("at most {MAX_PAGE}"))),
    }
}

/// The length of the longest response to a read with these options.
pub(crate) fn max_bytes(options: Option<&v1::ReadOptions>) -> usize {
    options.map(|options| options.max_bytes as usize).filter(|bytes| *bytes > 0).unwrap_or(MESSAGE_BYTES)
}
