//! A ledger, with the calls on it.

use std::sync::Arc;

use pyo3::prelude::*;
use quorate_client::quorate_core::state_tree::Query;
use quorate_client::{
    Bytes, Client, EventStream, Ledger as Inner, LogIndex, Micros, PutOptions, ReadOptions,
    Transaction as Sent, Wait,
};
use quorate_trail::{AppendOptions, Route};

use crate::answers;
use crate::calls::Call;
use crate::connection::Connection;
use crate::errors::seconds;
use crate::resume;
use crate::streams::Stream;
use crate::transaction::Transaction;

#[pyclass(frozen)]
pub(crate) struct Ledger {
    connection: Arc<Connection>,
    name: String,
    is_single: bool,
    is_for_verdicts: bool,
}

/// As of which log index, how old the answer may be, how long the call may take.
type Reading = (Option<u64>, Option<f64>, Option<f64>);

fn options((at, max_staleness, timeout): Reading) -> PyResult<ReadOptions> {
    let mut options = ReadOptions::new();
    if let Some(index) = at {
        options = options.at(LogIndex::new(index));
    }
    if let Some(bound) = max_staleness {
        options = options.max_staleness(seconds(bound)?);
    }
    if let Some(limit) = timeout {
        options = options.timeout(seconds(limit)?);
    }
    Ok(options)
}

/// The idempotency key, how long the call may take, whether to wait for certification, whether to return a receipt.
type Committing = (Option<Vec<u8>>, Option<f64>, bool, bool);

fn with_options(mut sent: Sent, (idempotency_key, timeout, certified, _): Committing) -> PyResult<Sent> {
    if let Some(key) = idempotency_key {
        sent = sent.idempotency_key(key);
    }
    if let Some(limit) = timeout {
        sent = sent.timeout(seconds(limit)?);
    }
    if !certified {
        sent = sent.wait(Wait::Committed);
    }
    Ok(sent)
}

impl Ledger {
    pub(crate) const fn new(connection: Arc<Connection>, name: String, is_single: bool) -> Self {
        Self { connection, name, is_single, is_for_verdicts: false }
    }

    pub(crate) fn client(&self, py: Python<'_>) -> PyResult<Client> {
        self.connection.client(py)
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn open(&self, py: Python<'_>) -> PyResult<Inner> {
        let ledger = self.connection.ledger(py, &self.name)?;
        let ledger = if self.is_single { ledger.single_ledger() } else { ledger };
        Ok(if self.is_for_verdicts { ledger.for_verdicts() } else { ledger })
    }
}

#[pymethods]
impl Ledger {
    /// The same ledger, with the client's age limit on reads of the present.
    fn for_verdicts(&self) -> Self {
        Self {
            connection: Arc::clone(&self.connection),
            name: self.name.clone(),
            is_for_verdicts: true,
            ..*self
        }
    }

    fn get(&self, py: Python<'_>, key: &[u8], reading: Reading) -> PyResult<Call> {
        let (ledger, key, options) = (self.open(py)?, Bytes::copy_from_slice(key), options(reading)?);
        Ok(Call::new(async move {
            let read = ledger.get(&key, options).await?;
            Ok(answers::read(key, read))
        }))
    }

    fn get_many(&self, py: Python<'_>, keys: Vec<Vec<u8>>, reading: Reading) -> PyResult<Call> {
        let (ledger, options) = (self.open(py)?, options(reading)?);
        Ok(Call::new(async move {
            let reads = ledger.get_many(&keys, options).await?;
            let answers = keys.into_iter().zip(reads).map(|(key, read)| answers::read(key.into(), read));
            Ok(answers.collect::<Vec<_>>())
        }))
    }

    fn commit(
        &self,
        py: Python<'_>,
        transaction: &Transaction,
        idempotency_key: Option<Vec<u8>>,
        timeout: Option<f64>,
        certified: bool,
        receipt: bool,
    ) -> PyResult<Call> {
        let ledger = self.open(py)?;
        let sent = with_options(transaction.sent(), (idempotency_key, timeout, certified, receipt))?;
        Ok(Call::new(async move { Ok(answers::committed(&ledger.commit(sent).await?, receipt)) }))
    }

    fn append(
        &self,
        py: Python<'_>,
        stream: String,
        events: Vec<Vec<u8>>,
        content_type: Option<String>,
        committing: Committing,
    ) -> PyResult<Call> {
        let route = if self.is_single {
            Route::new(&self.open(py)?)
        } else {
            self.connection.route(py, &self.name)?
        };
        let (idempotency_key, timeout, certified, wants_receipt) = committing;
        let options = AppendOptions {
            put: PutOptions { content_type, ..PutOptions::new() },
            idempotency_key,
            is_key_new: false,
            timeout: timeout.map(seconds).transpose()?,
            wait: if certified { Wait::Certified } else { Wait::Committed },
        };
        let events: Vec<Bytes> = events.into_iter().map(Bytes::from).collect();
        Ok(Call::new(async move {
            let appended = route.append(&EventStream::new(&stream)?, &events, &options).await?;
            let receipt = if wants_receipt { appended.receipt().await? } else { None };
            Ok(answers::appended(appended, receipt))
        }))
    }

    /// Lists the keys with a prefix; with `range`, those from the first of two keys up to the second.
    fn scan(
        &self,
        convert: Bound<'_, PyAny>,
        prefix: Vec<u8>,
        range: Option<(Vec<u8>, Option<Vec<u8>>)>,
        reverse: bool,
        keys_only: bool,
        reading: Reading,
    ) -> PyResult<Stream> {
        let query = range.map_or(Query::Prefix(prefix), |(first, end)| Query::Range { first, end });
        let mut scan = self.open(convert.py())?.scan(query, options(reading)?).page_size(PAGE);
        if reverse {
            scan = scan.reverse();
        }
        if keys_only {
            scan = scan.keys_only();
        }
        Stream::new(&self.connection, resume::scan(scan), answers::entry, convert.unbind())
    }

    fn history(
        &self,
        convert: Bound<'_, PyAny>,
        key: &[u8],
        oldest_first: bool,
        reading: Reading,
    ) -> PyResult<Stream> {
        let mut history = self.open(convert.py())?.history(key).options(options(reading)?).page_size(PAGE);
        if oldest_first {
            history = history.oldest_first();
        }
        Stream::new(&self.connection, resume::history(history), answers::history, convert.unbind())
    }

    fn subscribe(
        &self,
        convert: Bound<'_, PyAny>,
        start: u64,
        prefix: Vec<u8>,
        values: bool,
    ) -> PyResult<Stream> {
        let ledger = self.open(convert.py())?;
        let transactions = resume::subscription(LogIndex::new(start), move |from| {
            let subscription = ledger.subscribe(from).prefix(prefix.clone());
            if values { subscription } else { subscription.without_contents() }
        });
        Stream::new(&self.connection, transactions, answers::transaction, convert.unbind())
    }

    fn transaction(&self, py: Python<'_>, index: u64) -> PyResult<Call> {
        let ledger = self.open(py)?;
        Ok(Call::new(
            async move { Ok(answers::transaction(ledger.transaction(LogIndex::new(index)).await?)) },
        ))
    }

    fn index_at(&self, py: Python<'_>, micros: u64) -> PyResult<Call> {
        let ledger = self.open(py)?;
        Ok(Call::new(async move { Ok(ledger.index_at(Micros::new(micros)).await?.get()) }))
    }

    fn first_index_since(&self, py: Python<'_>, micros: u64) -> PyResult<Call> {
        let ledger = self.open(py)?;
        Ok(Call::new(async move { Ok(ledger.first_index_since(Micros::new(micros)).await?.get()) }))
    }

    /// The proof of a transaction, as text.
    fn receipt(&self, py: Python<'_>, index: u64) -> PyResult<Call> {
        let ledger = self.open(py)?;
        Ok(Call::new(async move { Ok(ledger.receipt_for(LogIndex::new(index)).await?.to_string()) }))
    }

    /// The proof of what a key holds, as text.
    fn state_receipt(&self, py: Python<'_>, key: Vec<u8>) -> PyResult<Call> {
        let ledger = self.open(py)?;
        Ok(Call::new(async move { Ok(ledger.state_receipt(key).await?.to_string()) }))
    }
}

/// Keys or writes in a page.
const PAGE: u32 = 1_000;
