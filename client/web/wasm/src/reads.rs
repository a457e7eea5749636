//! Verified reads. Each result has the checkpoint that it is proven under.

use bytes::Bytes;
use quorate_core::answer::{Direction, KeyRange, Proven, Reading};
use quorate_core::name::LedgerName;
use quorate_core::position::LogIndex;
use quorate_core::receipt::Receipt;
use quorate_proto::convert::LeafAt;
use quorate_proto::v1;
use quorate_verifier::{
    self as verify, AnswerCheckpoint, AsOfIndex, Distrust, Entry, HistoryEntry, HistoryPosition,
    MissingValue, ScanPosition,
};
use serde_json::Value;

use crate::checkpoint::Requirement;
use crate::exchange::{Exchange, Outcome};
use crate::shapes::{self, object};
use crate::trails;

/// Where a listing goes on. It moves only when a page was verified.
#[derive(Default)]
pub(crate) struct Cursor {
    scan: Option<ScanPosition>,
    history: Option<HistoryPosition>,
    token: Bytes,
}

/// The verified items of one response.
pub(crate) struct Page<T> {
    pub(crate) items: Vec<T>,
    pub(crate) last: bool,
    pub(crate) checkpoint: Value,
}

/// A verified response that has one transaction.
pub(crate) struct Transaction {
    pub(crate) proven: Proven,
    pub(crate) ledger: LedgerName,
    receipt: Receipt,
    pub(crate) checkpoint: Value,
}

/// Returns the entry, and the result for the script.
pub(crate) fn get(exchange: &Exchange) -> Outcome<(Entry, Value)> {
    let question = &exchange.question;
    let (required, key) = (Requirement::of(exchange)?, question.key()?);
    let request =
        v1::GetRequest { ledger: question.ledger.clone(), key: key.clone(), options: required.options() };
    let response: v1::GetResponse = exchange.call("Get", &request)?;
    let mut accepted = required.accept_present(response.checkpoint)?;
    accepted.erased_in_trail = trails::proven_erasures(exchange, &MissingValue::in_items(&response.item))?;
    let reading = verify::get(&accepted, None, &key, response.state_proof.to_vec(), response.item)?;
    let value = reading.value().map(|value| (value.write().operation().encode(), value.contents().clone()));
    let note = accepted.certified.note().clone();
    let receipt =
        Receipt::of_state(note, accepted.commit, response.state_proof.into(), Vec::from_iter(value))?;
    // A receipt of state cannot show an erasure.
    let receipt = (!matches!(reading, Reading::Erased(_))).then(|| receipt.to_string());
    let entry = Entry::from(reading.clone());
    let checkpoint = shapes::checkpoint(&accepted.certified);
    Ok((entry, object! {entry: shapes::entry(reading), receipt: receipt, checkpoint: checkpoint}))
}

pub(crate) fn get_many(exchange: &Exchange, keys: &[String]) -> Outcome<Page<Reading>> {
    let question = &exchange.question;
    let required = Requirement::of(exchange)?;
    let request = v1::GetManyRequest {
        ledger: question.ledger.clone(),
        keys: keys.iter().cloned().map(Bytes::from).collect(),
        options: required.options(),
    };
    let response: v1::GetManyResponse = exchange.call("GetMany", &request)?;
    let mut accepted = required.accept_present(response.checkpoint)?;
    let missing = MissingValue::in_items(response.answers.iter().flat_map(|answer| &answer.item));
    accepted.erased_in_trail = trails::proven_erasures(exchange, &missing)?;
    let readings = verify::get_many(&accepted, None, &request.keys, response.answers)?;
    Ok(Page::new(readings, true, &accepted))
}

pub(crate) fn scan(
    exchange: &Exchange,
    range: KeyRange,
    limit: u32,
    cursor: &mut Cursor,
) -> Outcome<Page<Reading>> {
    let question = &exchange.question;
    let required = Requirement::of(exchange)?;
    let request = v1::ScanRequest {
        ledger: question.ledger.clone(),
        keys: Some(v1::scan_request::Keys::Range(range.clone().into())),
        limit,
        page_token: cursor.token.clone(),
        options: required.options(),
        ..v1::ScanRequest::default()
    };
    let mut response: v1::ScanResponse = exchange.call("Scan", &request)?;
    let mut accepted = cursor.accept(&required, response.checkpoint.take())?;
    accepted.erased_in_trail = trails::proven_erasures(exchange, &MissingValue::in_items(&response.items))?;
    let position = cursor.scan.get_or_insert(ScanPosition::new(range, Direction::Ascending, None));
    let size = accepted.certified.checkpoint().size;
    // Later pages show the ledger as the first one did, also if it has grown since.
    let mut as_of = None;
    if let Some(index) = position.at().filter(|at| Some(*at) != size.last_index()) {
        let request =
            v1::InclusionProofRequest { ledger: request.ledger, index: index.get(), size: size.get() };
        let leaf: v1::InclusionProofResponse = exchange.call("InclusionProof", &request)?;
        as_of = Some(AsOfIndex { index, leaf: Some(LeafAt::try_from(leaf)?.proof) });
    }
    let token = response.next_page_token.clone();
    let readings = verify::scan(&accepted, as_of.as_ref(), position, response)?;
    cursor.token = token;
    Ok(Page::new(readings, position.is_done(), &accepted))
}

pub(crate) fn history(
    exchange: &Exchange,
    key: Bytes,
    limit: u32,
    cursor: &mut Cursor,
) -> Outcome<Page<HistoryEntry>> {
    let question = &exchange.question;
    let required = Requirement::of(exchange)?;
    let request = v1::HistoryRequest {
        ledger: question.ledger.clone(),
        key,
        oldest_first: false,
        limit,
        page_token: cursor.token.clone(),
        options: required.options(),
    };
    let mut response: v1::HistoryResponse = exchange.call("History", &request)?;
    let mut accepted = cursor.accept(&required, response.checkpoint.take())?;
    accepted.erased_in_trail = trails::proven_erasures(exchange, &MissingValue::in_history(&response))?;
    let position = cursor.history.get_or_insert(HistoryPosition::new(&request.key, Direction::Descending));
    let token = response.next_page_token.clone();
    let writes = verify::history(&accepted, None, position, response)?;
    cursor.token = token;
    Ok(Page::new(writes, position.is_done(), &accepted))
}

pub(crate) fn transaction(exchange: &Exchange) -> Outcome<Value> {
    let question = &exchange.question;
    let index = LogIndex::new(question.index);
    let read = proven_transaction(exchange, index, question.values)?;
    Ok(object! {
        transaction: shapes::transaction(read.proven.transaction(index)?, &read.ledger)?,
        receipt: read.receipt.to_string(),
        checkpoint: read.checkpoint
    })
}

/// Reads a transaction with all of its operations and its metadata. A response that lacks any of them fails verification.
pub(crate) fn proven_transaction(exchange: &Exchange, index: LogIndex, values: bool) -> Outcome<Transaction> {
    let required = Requirement::of(exchange)?;
    let request = v1::GetTransactionRequest {
        ledger: exchange.question.ledger.clone(),
        which: Some(v1::get_transaction_request::Which::Index(index.get())),
        options: required.options(),
        contents: values,
    };
    let response: v1::GetTransactionResponse = exchange.call("GetTransaction", &request)?;
    let (accepted, _) = required.accept(response.checkpoint)?;
    let shown = response.transaction.ok_or(Distrust::Missing { part: "the transaction" })?;
    let (proven, proof) = verify::get_transaction(&accepted, &index.into(), None, shown)?;
    Ok(Transaction {
        proven,
        ledger: required.origin.ledger().clone(),
        receipt: Receipt::of_transaction(accepted.certified.note().clone(), &proof),
        checkpoint: shapes::checkpoint(&accepted.certified),
    })
}

impl Cursor {
    /// Only the first page is about the present: it fixes what the others hold.
    fn accept(
        &self,
        required: &Requirement<'_>,
        wire: Option<v1::CheckpointProof>,
    ) -> Outcome<AnswerCheckpoint> {
        if self.token.is_empty() { required.accept_present(wire) } else { Ok(required.accept(wire)?.0) }
    }
}

impl<T> Page<T> {
    fn new(items: Vec<T>, last: bool, accepted: &AnswerCheckpoint) -> Self {
        Self { items, last, checkpoint: shapes::checkpoint(&accepted.certified) }
    }

    pub(crate) fn into_json(self, shape: fn(T) -> Value) -> Value {
        let items: Value = self.items.into_iter().map(shape).collect();
        object! {items: items, last: self.last, checkpoint: self.checkpoint}
    }
}
