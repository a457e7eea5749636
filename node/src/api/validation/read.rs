//! Validates requests that read.

use std::{collections::BTreeSet, time::Duration};

use bytes::Bytes;
use quorate_core::{
    answer::{Direction, KeyRange},
    entry::{MAX_AUTHOR, Operation, request_id},
    hash::Hash,
    name::LedgerName,
    position::{LogIndex, TreeSize},
};
use quorate_proto::v1;
use tonic::Status;

use super::field;
use crate::{api::errors::Reason, signer::Requirement};

/// Maximum keys per call.
const MAX_KEYS: usize = 1_000;

/// How fresh an answer must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Consistency {
    /// At least as new as every write acknowledged before the call.
    Linearizable,
    /// Cosigned at most this long ago.
    Stale(Duration),
}

/// How a read is to be answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Options {
    pub(crate) consistency: Consistency,
    /// The log index to read as of; `None` for the current state.
    pub(crate) at: Option<LogIndex>,
    /// Whether the answer carries proofs.
    pub(crate) prove: bool,
    /// Size of the checkpoint that the client trusts; zero if it trusts none.
    pub(crate) trusted: TreeSize,
    /// Whose cosignatures the checkpoint must carry.
    pub(crate) need: Requirement,
    /// The length of the longest response that the caller accepts.
    pub(crate) max_bytes: usize,
    pub(crate) omit_values: bool,
}

impl Options {
    /// Refuses a response that is longer than the caller accepts.
    pub(crate) fn within_limit<T: prost::Message>(&self, response: T) -> Result<T, Status> {
        if self.max_bytes < usize::MAX && response.encoded_len() > self.max_bytes {
            let problem = format_args!("the response is larger than {} bytes", self.max_bytes);
            return Err(Reason::AnswerTooLarge.of("options.max_bytes", problem));
        }
        Ok(response)
    }

    /// Checks the options of a request; without any, the defaults apply.
    pub(crate) fn new(options: Option<&v1::ReadOptions>) -> Result<Self, Status> {
        use v1::read_options::Consistency as Asked;
        let absent = v1::ReadOptions::default();
        let options = options.unwrap_or(&absent);
        let consistency = match options.consistency {
            None | Some(Asked::Linearizable(true)) => Consistency::Linearizable,
            Some(Asked::MaxStalenessMs(bound)) => Consistency::Stale(Duration::from_millis(bound)),
            Some(Asked::Linearizable(false)) => {
                let problem = "false: state how stale the answer may be instead (max_staleness_ms)";
                return Err(Reason::ConsistencyFalse.of("options.linearizable", problem));
            }
        };
        Ok(Self {
            consistency,
            at: options.at.map(LogIndex::new),
            prove: options.prove,
            trusted: TreeSize::new(options.trusted_size),
            max_bytes: if options.max_bytes == 0 { usize::MAX } else { options.max_bytes as usize },
            omit_values: options.omit_values,
            need: field::need(
                (options.min_cosigners, &options.witnesses, options.min_witnesses),
                "options.",
            )?,
        })
    }
}

pub(crate) fn get(request: &v1::GetRequest) -> Result<(LedgerName, Options), Status> {
    let ledger = field::ledger(&request.ledger)?;
    field::key(&request.key, || "key".to_owned())?;
    Ok((ledger, Options::new(request.options.as_ref())?))
}

pub(crate) fn get_many(request: &v1::GetManyRequest) -> Result<(LedgerName, Options), Status> {
    let ledger = field::ledger(&request.ledger)?;
    if request.keys.is_empty() {
        return Err(Reason::KeysEmpty.of("keys", format_args!("empty: 1 to {MAX_KEYS} keys")));
    }
    if request.keys.len() > MAX_KEYS {
        let problem = format_args!("{} keys: at most {MAX_KEYS} in one call", request.keys.len());
        return Err(Reason::TooManyKeys.of("keys", problem));
    }
    let mut seen = BTreeSet::new();
    for (position, key) in request.keys.iter().enumerate() {
        field::key(key, || format!("keys[{position}]"))?;
        if !seen.insert(key) {
            return Err(
                Reason::KeyDuplicate.of(format!("keys[{position}]"), "the same key is asked for twice")
            );
        }
    }
    Ok((ledger, Options::new(request.options.as_ref())?))
}

/// A valid scan, without its page token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ScanQuestion {
    pub(crate) ledger: LedgerName,
    pub(crate) range: KeyRange,
    pub(crate) direction: Direction,
    pub(crate) limit: usize,
    pub(crate) keys_only: bool,
    pub(crate) options: Options,
}

pub(crate) fn scan(request: &v1::ScanRequest) -> Result<ScanQuestion, Status> {
    Ok(ScanQuestion {
        ledger: field::ledger(&request.ledger)?,
        range: range(request.keys.as_ref())?,
        direction: if request.reverse { Direction::Descending } else { Direction::Ascending },
        limit: field::limit(request.limit)?,
        keys_only: request.keys_only,
        options: Options::new(request.options.as_ref())?,
    })
}

fn range(keys: Option<&v1::scan_request::Keys>) -> Result<KeyRange, Status> {
    match keys {
        None => {
            let problem = "missing: name a prefix (an empty one for all keys) or a range";
            Err(Reason::KeysMissing.of("keys", problem))
        }
        Some(v1::scan_request::Keys::Prefix(prefix)) => {
            field::bound(prefix, "prefix")?;
            Ok(KeyRange::prefix(prefix))
        }
        Some(v1::scan_request::Keys::Range(range)) => {
            field::bound(&range.first, "range.first")?;
            field::bound(range.end.as_deref().unwrap_or_default(), "range.end")?;
            KeyRange::new(range.first.to_vec(), range.end.as_deref().map(<[u8]>::to_vec)).map_err(|_| {
                let problem = "not greater than range.first: the range is empty";
                Reason::RangeEmpty.of("range.end", problem)
            })
        }
    }
}

/// Checks a request for a history, without its page token: the ledger, the writes per page and the options.
pub(crate) fn history(request: &v1::HistoryRequest) -> Result<(LedgerName, usize, Options), Status> {
    let ledger = field::ledger(&request.ledger)?;
    field::key(&request.key, || "key".to_owned())?;
    Ok((ledger, field::limit(request.limit)?, Options::new(request.options.as_ref())?))
}

/// Which transaction is requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Which {
    /// The one at this log index.
    Index(LogIndex),
    /// The newest one of this request.
    Request(Hash),
}

/// Checks which transaction is requested; `caller` is the author if the request names none.
pub(crate) fn which(request: &v1::GetTransactionRequest, caller: &str) -> Result<Which, Status> {
    use v1::get_transaction_request::Which as Asked;
    match &request.which {
        None => Err(Reason::WhichMissing.of("which", "missing: name a log index or a request")),
        Some(Asked::Index(index)) => Ok(Which::Index(LogIndex::new(*index))),
        Some(Asked::Request(name)) => {
            field::idempotency_key(&name.idempotency_key, "request.idempotency_key")?;
            let author = if name.author.is_empty() { caller } else { &name.author };
            request_id(author, &name.idempotency_key).map(Which::Request).map_err(|_| {
                let problem = format_args!("{} bytes: an author has at most {MAX_AUTHOR}", author.len());
                Reason::AuthorTooLong.of("request.author", problem)
            })
        }
    }
}

/// Checks the bounds of a part of the log; an absent end is `None`.
pub(crate) fn list_range(
    request: &v1::ListTransactionsRequest,
) -> Result<(LedgerName, LogIndex, Option<TreeSize>), Status> {
    let ledger = field::ledger(&request.ledger)?;
    let end = (request.to != 0).then_some(TreeSize::new(request.to));
    if end.is_some_and(|end| end.get() < request.from) {
        let problem = format_args!("{} is before from, {}", request.to, request.from);
        return Err(Reason::SizesOutOfOrder.of("to", problem));
    }
    Ok((ledger, LogIndex::new(request.from), end))
}

/// What a client requires of a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CheckpointOptions {
    /// Size of the checkpoint that the client trusts; zero if it trusts none. Within the view.
    pub(crate) trusted: TreeSize,
    /// Whose cosignatures it must carry.
    pub(crate) need: Requirement,
}

/// Which transactions of a stream include their contents.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ContentsFilter {
    None,
    /// No values, and the meta of all.
    Meta,
    /// Those with an operation on a key with this prefix; all of them if it is empty.
    Under(Bytes),
}

impl ContentsFilter {
    pub(crate) fn new(wanted: bool, prefix: Bytes) -> Self {
        if wanted { Self::Under(prefix) } else { Self::None }
    }

    pub(crate) fn are_of(&self, operations: &[Vec<u8>]) -> bool {
        match self {
            Self::None | Self::Meta => false,
            Self::Under(prefix) => operations.iter().any(|operation| {
                operation.get(Operation::FIXED_LEN..).is_some_and(|key| key.starts_with(prefix))
            }),
        }
    }
}

/// A valid subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Subscription {
    pub(crate) ledger: LedgerName,
    pub(crate) from: LogIndex,
    pub(crate) contents: ContentsFilter,
    /// Whether entries say in fields what their bytes say.
    pub(crate) decoded: bool,
    /// What the first checkpoint must be consistent with, and the cosignatures that all of them must carry.
    pub(crate) wanted: CheckpointOptions,
}

pub(crate) fn subscription(request: &v1::SubscribeRequest) -> Result<Subscription, Status> {
    let ledger = field::ledger(&request.ledger)?;
    field::bound(&request.prefix, "prefix")?;
    let trusted = TreeSize::new(request.trusted_size);
    let need = field::need((request.min_cosigners, &request.witnesses, request.min_witnesses), "")?;
    Ok(Subscription {
        ledger,
        from: LogIndex::new(request.from),
        contents: match request.meta && !request.contents {
            true => ContentsFilter::Meta,
            false => ContentsFilter::new(request.contents, request.prefix.clone()),
        },
        decoded: request.decoded,
        wanted: CheckpointOptions { trusted, need },
    })
}
