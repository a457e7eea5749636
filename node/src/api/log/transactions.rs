//! Transactions as they are in the log: one by index or request, or all of them as a stream.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use prost::Message;
use quorate_core::{
    answer::TransactionProof,
    position::{LogIndex, TreeSize},
    system::access::ANONYMOUS,
};
use quorate_proto::{
    convert::{self, EntryParts},
    v1,
};
use tonic::Status;

use super::proofs;
use crate::{
    api::{
        auth::caller::Caller,
        callers::CallOrigin,
        errors::{Problem, Reason},
        interface::{Api, Deadline, blocking, check_index, check_size},
        limits::shares::Share,
        validation::{self, ContentsFilter, Options, Which},
    },
    store::state::{LedgerView, LogRecord, StoredContent},
    sync::lock,
};

/// A message of the stream ends after this many bytes.
const CHUNK_BYTES: usize = 1 << 20;

/// Maximum leaves per message of the stream.
const CHUNK_LEAVES: usize = 4_096;

pub(crate) type Entries = BoxStream<'static, Result<v1::ListTransactionsResponse, Status>>;

impl Api {
    pub(in crate::api) async fn answer_get_transaction(
        &self,
        request: v1::GetTransactionRequest,
        deadline: Deadline,
        origin: &CallOrigin,
    ) -> Result<v1::GetTransactionResponse, Problem> {
        let name = validation::ledger(&request.ledger)?;
        validation::which(&request, ANONYMOUS)?;
        // `at` has no meaning here.
        let options = Options { at: None, ..Options::new(request.options.as_ref())? };
        let respond = |ledger| self.transaction_from(ledger, &request, origin, &options, &deadline);
        self.read(&name, &options, &deadline, respond).await
    }

    async fn transaction_from(
        &self,
        ledger: Arc<LedgerView>,
        request: &v1::GetTransactionRequest,
        origin: &CallOrigin,
        options: &Options,
        deadline: &Deadline,
    ) -> Result<v1::GetTransactionResponse, Problem> {
        let name = &ledger.head().name;
        // Only now: a node that has just joined did not know the caller's key before it caught up.
        let caller = self.permit("GetTransaction", origin, request)?;
        let index = match validation::which(request, &caller.name)? {
            Which::Index(index) => {
                check_index(&ledger, Some(index), "index")?;
                index
            }
            Which::Request(id) => match ledger.request(&id)? {
                Some(known) => known.index,
                None => {
                    let problem = format_args!("ledger {name} has no transaction of this request");
                    return Err(Reason::UnknownRequest.of("request", problem).into());
                }
            },
        };
        let view = Arc::clone(&ledger);
        let size = options.prove.then(|| ledger.size());
        let contents = request.contents;
        let transaction = blocking(move || whole(&view, index, size, contents)).await?;
        let meta = transaction.meta.as_ref().map(|meta| v1::TransactionMeta::decode(&*meta.bytes));
        let author = meta.and_then(Result::ok).unwrap_or_default().author;
        if !caller.reads(&self.view().cluster().access, name, (&author, contents)) {
            let problem = format!("{} may read only its own transactions in ledger {name}", caller.name);
            return Err(Reason::NotPermitted.refuse(problem).into());
        }
        Ok(v1::GetTransactionResponse {
            checkpoint: self.checkpoint_of(&ledger, options, deadline).await?,
            transaction: Some(transaction.into()),
        })
    }

    /// Streams the log from an index on. Nothing is read before the caller has room for it.
    pub(in crate::api) async fn answer_list_transactions(
        &self,
        request: v1::ListTransactionsRequest,
        caller: &Caller,
    ) -> Result<Entries, Problem> {
        let (name, from, end) = validation::list_range(&request)?;
        let ledger = self.find(&name, |ledger| check_range(ledger, from, end)).await?;
        let end = match end {
            Some(end) => end,
            None => self.latest_certified(&ledger).await,
        };
        let share = self.stream_share(caller)?;
        let (api, contents) = (self.clone(), ContentsFilter::new(request.contents, Bytes::new()));
        let decoded = request.decoded;
        // Later views contain these entries too, while holding on to this one would keep replaced data alive.
        drop(ledger);
        let chunks = stream::try_unfold(from, move |next| {
            let (api, name, contents) = (api.clone(), name.clone(), contents.clone());
            async move {
                if next.get() >= end.get() {
                    return Ok(None);
                }
                let with_contents = contents != ContentsFilter::None;
                let chunk = match api.find(&name, |_| Ok(())).await {
                    Ok(view) => blocking(move || chunk(&view, next, end, &contents)).await,
                    Err(problem) => Err(problem),
                };
                let Chunk { mut entries, next, bytes } = chunk.map_err(|problem| api.refusal(problem))?;
                if decoded {
                    entries.iter_mut().for_each(convert::decode_entry);
                }
                if with_contents {
                    tokio::time::sleep(api.charge_for_log(bytes)).await;
                }
                Ok(Some((v1::ListTransactionsResponse { entries }, next)))
            }
        });
        // The share is held as long as the stream lives.
        Ok(chunks
            .map(move |chunk| {
                let _held = &share;
                chunk
            })
            .boxed())
    }

    /// How long a reader must wait after reading this many bytes of the log.
    pub(in crate::api) fn charge_for_log(&self, bytes: usize) -> Duration {
        let mut pace = lock(&self.0.contents_throttle);
        pace.charge(u64::try_from(bytes).unwrap_or(u64::MAX))
    }

    /// The caller's share for one stream, which is served while it is held.
    pub(in crate::api) fn stream_share(&self, caller: &Caller) -> Result<Share, Status> {
        self.0.streams.take(&self.holder(caller), 1).ok_or_else(|| {
            Reason::TooManyCalls
                .refuse("too many streams are being served: try again later, or ask another replica")
        })
    }
}

/// The whole transaction at an index, with its meta and, if `contents` is set, with what its puts wrote.
fn whole(
    ledger: &LedgerView,
    index: LogIndex,
    size: Option<TreeSize>,
    contents: bool,
) -> Result<TransactionProof, Problem> {
    let found = proofs::transaction(ledger, index)?;
    let mut transaction = found.ok_or_else(|| {
        let problem =
            format_args!("the leaf at log index {index} is that of a checkpoint, not of a transaction");
        Problem::from(Reason::NotATransaction.of("index", problem))
    })?;
    if let Some(size) = size {
        transaction.path = proofs::path(ledger, index, size)?;
    }
    if contents && let Some(stored) = ledger.contents(index)? {
        for (shown, held) in transaction.operations.iter_mut().zip(stored.operations) {
            match held {
                StoredContent::Present(content) => shown.contents = Some(proofs::contents(content, index)?),
                StoredContent::Erased { by } => proofs::check_erasure(ledger, by)?,
                StoredContent::Nothing | StoredContent::ErasedInTrail => {}
            }
        }
    }
    Ok(transaction)
}

fn check_range(ledger: &LedgerView, from: LogIndex, end: Option<TreeSize>) -> Result<(), Status> {
    let size = ledger.size();
    if from > size.next_index() {
        let problem = format_args!("log index {from} is beyond the end: the ledger has size {size}");
        return Err(Reason::IndexBeyondEnd.of("from", problem));
    }
    check_size(ledger, end.unwrap_or(TreeSize::ZERO), "to")
}

/// A part of the log.
pub(in crate::api) struct Chunk {
    pub(in crate::api) entries: Vec<v1::LogEntry>,
    /// Where the stream continues.
    pub(in crate::api) next: LogIndex,
    /// Encoded bytes of the entries.
    pub(in crate::api) bytes: usize,
}

/// The next entries of a stream.
pub(in crate::api) fn chunk(
    ledger: &LedgerView,
    from: LogIndex,
    end: TreeSize,
    contents: &ContentsFilter,
) -> Result<Chunk, Problem> {
    let (mut entries, mut bytes, mut next) = (Vec::new(), 0_usize, from);
    for record in ledger.records(from)? {
        if !end.contains(next) || bytes >= CHUNK_BYTES || entries.len() >= CHUNK_LEAVES {
            break;
        }
        let record = record?;
        next = record.index.next().unwrap_or(record.index);
        let entry = v1::LogEntry::from(entry(ledger, record, contents)?);
        bytes = bytes.saturating_add(entry.encoded_len());
        entries.push(entry);
    }
    Ok(Chunk { entries, next, bytes })
}

fn entry(ledger: &LedgerView, record: LogRecord, contents: &ContentsFilter) -> Result<EntryParts, Problem> {
    let LogRecord { index, leaf, operations } = record;
    let mut entry = EntryParts { index, leaf, operations, ..EntryParts::default() };
    if *contents == ContentsFilter::Meta && !entry.operations.is_empty() {
        entry.meta = proofs::meta(ledger, index)?;
    }
    if !contents.are_of(&entry.operations) {
        return Ok(entry);
    }
    let Some(stored) = ledger.contents(index)? else {
        return Ok(entry);
    };
    entry.meta = proofs::shown_meta(stored.meta, index)?;
    let held = stored.operations.into_iter().map(|held| match held {
        StoredContent::Present(content) => proofs::contents(content, index).map(Some),
        StoredContent::Nothing | StoredContent::Erased { .. } | StoredContent::ErasedInTrail => Ok(None),
    });
    entry.contents = held.collect::<Result<_, _>>()?;
    Ok(entry)
}
