//! Get, GetMany, Scan and History. The responses are built by the code that a node uses, [`quorate_proto::reads`].

use bytes::Bytes;
use prost::Message;
use quorate_core::answer::{Direction, KeyRange};
use quorate_core::position::{LogIndex, Micros, Revision, TreeSize};
use quorate_proto::reads::{HistoryQuery, MAX_PAGE, Prover, Reader, page_limit, rest_of};
use quorate_proto::v1::{self, scan_request::Keys};
use tonic::{Code, Status};

use crate::clock::Clock;
use crate::errors::refusal;
use crate::ledger::Ledger;
use crate::storage::ModelStorage;

/// The default limit of a node.
const MESSAGE_BYTES: usize = 40 << 20;

/// Where the next page of a scan or a history begins.
#[derive(Message)]
struct PageToken {
    /// The log index as of which a scan reads, or the next revision of a history.
    #[prost(uint64, tag = "1")]
    position: u64,
    #[prost(bytes = "vec", tag = "2")]
    next_key: Vec<u8>,
}

impl PageToken {
    fn read(bytes: &[u8]) -> Result<Option<Self>, Status> {
        let token = (!bytes.is_empty()).then(|| Self::decode(bytes)).transpose();
        token.map_err(|error| refusal(Code::InvalidArgument, "page_token_invalid", "page_token", error))
    }
}

fn reader<'a>(
    ledger: &'a Ledger,
    clock: &Clock,
    options: &v1::ReadOptions,
) -> Result<Reader<ModelStorage<'a>>, Status> {
    let at = options.at.unwrap_or(ledger.model.last_index());
    ledger.check_index(at, "options.at")?;
    let mut expired_by = Micros::new(ledger.model.times[usize::try_from(at).unwrap()]);
    if !options.prove && options.at.is_none() {
        expired_by = clock.present();
    }
    let prover =
        Prover::new(ModelStorage(&ledger.model), options.prove.then(|| TreeSize::new(ledger.size())));
    Ok(Reader { prover, at: options.at.map(LogIndex::new), expired_by, contents: true })
}

pub(crate) fn get(
    ledger: &Ledger,
    clock: &Clock,
    request: v1::GetRequest,
) -> Result<v1::GetResponse, Status> {
    let options = request.options.unwrap_or_default();
    let v1::KeyAnswer { item, state_proof } = reader(ledger, clock, &options)?.get(&request.key)?;
    Ok(v1::GetResponse {
        checkpoint: ledger.checkpoint_for(&options, clock)?,
        state_proof,
        item,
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
    let mut reader = reader(ledger, clock, &options)?;
    let answers = request.keys.iter().map(|key| reader.get_one_of_many(key, options.omit_values));
    Ok(v1::GetManyResponse {
        checkpoint: ledger.checkpoint_for(&options, clock)?,
        answers: answers.collect::<Result<_, _>>()?,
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
    let mut range = match request.keys {
        Some(Keys::Prefix(prefix)) => KeyRange::prefix(&prefix),
        Some(Keys::Range(range)) => KeyRange::try_from(range)
            .map_err(|error| refusal(Code::InvalidArgument, "range_empty", "range.end", error))?,
        None => return Err(refusal(Code::InvalidArgument, "keys_missing", "keys", "missing")),
    };
    let direction = if request.reverse { Direction::Descending } else { Direction::Ascending };
    if let Some(token) = PageToken::read(&request.page_token)? {
        options.at = Some(token.position);
        let outside =
            || refusal(Code::InvalidArgument, "page_token_invalid", "page_token", "outside the range");
        range = rest_of(&range, direction, &token.next_key).ok_or_else(outside)?;
    }
    let reader = Reader { contents: !request.keys_only, ..reader(ledger, clock, &options)? };
    let page = reader.scan(&range, direction, page_size(request.limit)?)?;
    let at = options.at.unwrap_or(ledger.model.last_index());
    let next = page.next.map(|next_key| PageToken { position: at, next_key });
    Ok(v1::ScanResponse {
        checkpoint: ledger.checkpoint_for(&options, clock)?,
        state_proof: page.state_proof.into(),
        covered: Some(page.covered.into()),
        items: page.items,
        next_page_token: next.map_or_else(Bytes::new, |token| token.encode_to_vec().into()),
        size: ledger.size(),
        at,
    })
}

pub(crate) fn history(
    ledger: &Ledger,
    clock: &Clock,
    request: v1::HistoryRequest,
) -> Result<v1::HistoryResponse, Status> {
    let start = PageToken::read(&request.page_token)?.map(|token| Revision::new(token.position));
    let query = HistoryQuery::new(&request, page_size(request.limit)?, start);
    let options = request.options.unwrap_or_default();
    let page = reader(ledger, clock, &options)?.prover.history(&query)?;
    let next = page.next.map(|next| PageToken { position: next.get(), next_key: Vec::new() });
    Ok(v1::HistoryResponse {
        checkpoint: ledger.checkpoint_for(&options, clock)?,
        next_page_token: next.map_or_else(Bytes::new, |token| token.encode_to_vec().into()),
        size: ledger.size(),
        ..page.response
    })
}

fn page_size(limit: u32) -> Result<usize, Status> {
    page_limit(limit).ok_or_else(|| {
        refusal(Code::InvalidArgument, "limit_too_large", "limit", format!("at most {MAX_PAGE}"))
    })
}

/// The length of the longest response to a read with these options.
pub(crate) fn max_bytes(options: Option<&v1::ReadOptions>) -> usize {
    options.map(|options| options.max_bytes as usize).filter(|bytes| *bytes > 0).unwrap_or(MESSAGE_BYTES)
}
