//! Reads of the log: transactions, ranges of leaves, proofs, and the messages of a subscription.

use std::ops::Range;

use prost::Message as _;
use quorate_core::entry::{Operation, request_id};
use quorate_core::hash::leaf_hash;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::tree::Frontier;
use quorate_model::Shown;
use quorate_proto::convert::{EntryParts, LeafAt, path_to_wire};
use quorate_proto::v1::{self, get_transaction_request::Which};
use tonic::{Code, Status};

use crate::clock::Clock;
use crate::errors::refusal;
use crate::ledger::Ledger;

/// A message of a stream ends after this many bytes.
const MESSAGE_BYTES: usize = 1 << 20;

pub(crate) fn transaction(
    ledger: &Ledger,
    clock: &Clock,
    caller: &str,
    request: v1::GetTransactionRequest,
) -> Result<v1::GetTransactionResponse, Status> {
    let index = match request.which {
        Some(Which::Index(index)) => index,
        Some(Which::Request(name)) => index_of_request(ledger, caller, &name)?,
        None => return Err(refusal(Code::InvalidArgument, "which_missing", "which", "missing")),
    };
    ledger.check_index(index, "index")?;
    if !ledger.model.transactions.contains_key(&index) {
        let problem = format!("the leaf at log index {index} is that of a checkpoint, not of a transaction");
        return Err(refusal(Code::NotFound, "not_a_transaction", "index", problem));
    }
    let transaction = match request.contents {
        true => ledger.model.transaction_proof(index, Shown::All),
        false => ledger.without_values(index, Shown::All),
    };
    let checkpoint = ledger.checkpoint_for(&request.options.unwrap_or_default(), clock)?;
    Ok(v1::GetTransactionResponse { checkpoint, transaction: Some(transaction.into()) })
}

fn index_of_request(ledger: &Ledger, caller: &str, name: &v1::RequestName) -> Result<u64, Status> {
    let author = if name.author.is_empty() { caller } else { &name.author };
    let id = request_id(author, &name.idempotency_key).ok();
    id.and_then(|id| ledger.requests.get(&id).copied()).ok_or_else(|| {
        refusal(Code::NotFound, "unknown_request", "request", "the ledger has no transaction of this request")
    })
}

pub(crate) fn inclusion(
    ledger: &Ledger,
    request: &v1::InclusionProofRequest,
) -> Result<v1::InclusionProofResponse, Status> {
    let index = request.index;
    let size = ledger.resolve_size(request.size, "size")?;
    if index >= size {
        let problem = format!("log index {index} is not in the tree of size {size}");
        return Err(refusal(Code::OutOfRange, "index_beyond_end", "index", problem));
    }
    let proof = ledger.model.leaf_proof_at(index, size);
    Ok(LeafAt { index: LogIndex::new(index), size: TreeSize::new(size), proof }.into())
}

pub(crate) fn consistency(
    ledger: &Ledger,
    request: &v1::ConsistencyProofRequest,
) -> Result<v1::ConsistencyProofResponse, Status> {
    let old_size = request.old_size;
    ledger.resolve_size(old_size, "old_size")?;
    let new_size = ledger.resolve_size(request.new_size, "new_size")?;
    if !(1..=new_size).contains(&old_size) {
        let problem = format!("it must be from 1 to the new size, {new_size}");
        return Err(refusal(Code::InvalidArgument, "sizes_out_of_order", "old_size", problem));
    }
    let path = path_to_wire(&ledger.model.consistency(old_size, new_size));
    Ok(v1::ConsistencyProofResponse { old_size, new_size, path })
}

/// All messages of a ListTransactions stream.
pub(crate) fn list(
    ledger: &Ledger,
    request: &v1::ListTransactionsRequest,
) -> Result<Vec<v1::ListTransactionsResponse>, Status> {
    check_start(ledger, request.from)?;
    let mut rest = request.from..ledger.resolve_size(request.to, "to")?;
    let values_under = request.contents.then_some(&[][..]);
    let mut messages = Vec::new();
    while !rest.is_empty() {
        messages.push(v1::ListTransactionsResponse {
            entries: take_entries(ledger, &mut rest, values_under, false),
        });
    }
    Ok(messages)
}

fn check_start(ledger: &Ledger, from: u64) -> Result<(), Status> {
    if from == ledger.size() { Ok(()) } else { ledger.check_index(from, "from") }
}

/// Takes the entries of one message from the start of a range. Transactions with a key that begins with `values_under` have their
/// values and metadata. With `meta`, all others have their metadata too.
fn take_entries(
    ledger: &Ledger,
    range: &mut Range<u64>,
    values_under: Option<&[u8]>,
    meta: bool,
) -> Vec<v1::LogEntry> {
    let mut entries = Vec::new();
    let mut bytes = 0;
    while bytes < MESSAGE_BYTES
        && let Some(index) = range.next()
    {
        let leaf = ledger.model.leaves[usize::try_from(index).unwrap()].clone();
        let mut parts = EntryParts { index: LogIndex::new(index), leaf, ..EntryParts::default() };
        if let Some(stored) = ledger.model.transactions.get(&index) {
            let writes_under =
                |prefix: &[u8]| stored.operations.iter().any(|operation| operation.key.starts_with(prefix));
            let has_values = values_under.is_some_and(writes_under);
            parts.operations = stored.operations.iter().map(Operation::encode).collect();
            parts.meta = (has_values || meta).then(|| stored.meta.clone());
            if has_values {
                parts.contents.clone_from(&stored.contents);
            }
        }
        let entry = v1::LogEntry::from(parts);
        bytes += entry.encoded_len();
        entries.push(entry);
    }
    entries
}

/// The position of one subscriber.
#[derive(Debug)]
pub(crate) struct Subscriber {
    pub(crate) request: v1::SubscribeRequest,
    /// The log index of the next leaf to send.
    next: u64,
    /// The size of the last checkpoint that was sent; `None` before the first message.
    checkpoint: Option<u64>,
}

impl Subscriber {
    pub(crate) fn new(ledger: &Ledger, request: v1::SubscribeRequest) -> Result<Self, Status> {
        check_start(ledger, request.from)?;
        Ok(Self { next: request.from, checkpoint: None, request })
    }

    pub(crate) fn is_up_to_date(&self, ledger: &Ledger) -> bool {
        self.checkpoint.is_some() && self.next == ledger.size()
    }

    /// The next message. It is a heartbeat if the subscriber is up to date.
    pub(crate) fn message(
        &mut self,
        ledger: &Ledger,
        clock: &Clock,
    ) -> Result<v1::SubscribeResponse, Status> {
        let size = ledger.size();
        let mut message = v1::SubscribeResponse::default();
        if self.checkpoint.is_none() {
            let before = &ledger.model.leaves[..usize::try_from(self.next).unwrap()];
            let edge: Frontier = before.iter().map(|leaf| leaf_hash(leaf)).collect();
            message.edge = path_to_wire(edge.peaks());
        } else {
            let mut rest = self.next..size;
            let values_under = self.request.contents.then_some(&self.request.prefix[..]);
            message.entries = take_entries(ledger, &mut rest, values_under, self.request.meta);
            self.next = rest.start;
        }
        let trusted = self.checkpoint.replace(size).unwrap_or(self.request.trusted_size);
        message.checkpoint = Some(ledger.checkpoint(size, trusted, clock)?);
        if (1..size).contains(&self.next) {
            message.path = path_to_wire(&ledger.model.consistency(self.next, size));
        }
        Ok(message)
    }
}
