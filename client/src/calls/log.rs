//! Reading the log itself, leaf by leaf, from which an auditor recomputes everything.

mod by_time;

use std::collections::VecDeque;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::{BoxStream, try_unfold};
use quorate_base::time::clock::Deadline;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::state_tree::Query;
use quorate_proto::convert::EntryParts;
use quorate_proto::v1;
use quorate_verifier::{LeafCheck, ProvenLeaf};

use crate::error::{Distrust, Error, OrUntrusted as _, Outcome};
use crate::ledger::Ledger;
use crate::options::CheckpointOptions;
use crate::session::Session;
use crate::transport::{EntryStream, Failure, Replica};
use crate::trust::Prover as _;
use crate::values::LogRecord;

/// Leaves are held back until this many can be proven together...
const BATCH_LEAVES: usize = 2_048;
/// ...or this many bytes of them.
const BATCH_BYTES: usize = 4 << 20;
/// How often in a row the stream may break without delivering a leaf.
const MAX_BREAKS: u32 = 5;

/// Converts a proven leaf for the caller.
type Convert<T> = fn(ProvenLeaf) -> Result<T, Distrust>;

/// Reads leaves, and proves them against a certified checkpoint.
struct LogReader<T> {
    convert: Convert<T>,
    session: Session,
    check: LeafCheck,
    /// The log index after the last leaf to read.
    to: LogIndex,
    contents: bool,
    /// The stream that is being read, and the replica that sends it.
    source: Option<(EntryStream, Arc<Replica>)>,
    breaks: u32,
    /// Proven leaves that the caller has not taken yet.
    ready: VecDeque<T>,
}

impl Ledger {
    /// Reads the leaves of the log from the index `from` up to, but not including, `to`, or to the present end. They
    /// come in order and without gaps, each proven before it is delivered. With `contents`, values are included. The
    /// stream ends after the first error.
    pub fn transactions(
        &self,
        from: LogIndex,
        to: Option<LogIndex>,
        contents: bool,
    ) -> BoxStream<'static, Result<LogRecord, Error>> {
        self.leaves(from, to, contents, ProvenLeaf::into_record)
    }

    /// Reads the same leaves in their wire format, with values. Use it for copies of the log that are verified again
    /// later.
    pub fn entries(
        &self,
        from: LogIndex,
        to: Option<LogIndex>,
    ) -> BoxStream<'static, Result<v1::LogEntry, Error>> {
        self.leaves(from, to, true, |leaf| leaf.clone().into_record().map(|_| leaf.into_parts().into()))
    }

    fn leaves<T: Send + 'static>(
        &self,
        from: LogIndex,
        to: Option<LogIndex>,
        contents: bool,
        convert: Convert<T>,
    ) -> BoxStream<'static, Result<T, Error>> {
        self.record_read(Query::everything);
        let ledger = self.clone();
        let leaves = try_unfold(None, move |reader: Option<LogReader<T>>| {
            let ledger = ledger.clone();
            async move {
                let mut reader = match reader {
                    Some(reader) => reader,
                    None => LogReader::open(&ledger, (from, to), contents, convert).await?,
                };
                Ok(reader.next().await?.map(|leaf| (leaf, Some(reader))))
            }
        });
        leaves.boxed()
    }
}

impl<T> LogReader<T> {
    async fn open(
        ledger: &Ledger,
        (from, to): (LogIndex, Option<LogIndex>),
        contents: bool,
        convert: Convert<T>,
    ) -> Result<Self, Error> {
        let (session, accepted) = ledger.newest_checkpoint(CheckpointOptions::latest()).await?;
        session.finish(&accepted).await?;
        let certified = accepted.checkpoint.certified;
        let size = certified.checkpoint().size;
        let to = to.unwrap_or_else(|| size.next_index());
        if from > to || to > size.next_index() {
            let message = format!(
                "the log has {size} leaves, from index 0; it cannot be read from {from} to below {to}"
            );
            return Err(Error::not_found("out_of_range", message));
        }
        let check = match from == LogIndex::default() || from == to {
            true => LeafCheck::from_start(certified),
            false => {
                let through = from.size_through().unwrap_or(size);
                let (replica, leaf) = session.leaf(from, through).await?;
                let (_, path) = session.state.prove(through, size).await?;
                LeafCheck::from_leaf(certified, &leaf, &path).or_untrusted(replica.endpoint())?
            }
        };
        let is_empty = from == to;
        let to = if is_empty { LogIndex::default() } else { to };
        Ok(Self { convert, session, check, to, contents, source: None, breaks: 0, ready: VecDeque::new() })
    }

    async fn next(&mut self) -> Result<Option<T>, Error> {
        while self.ready.is_empty() && self.position() < self.to {
            self.read_batch().await?;
        }
        Ok(self.ready.pop_front())
    }

    /// The log index of the next leaf to read.
    const fn position(&self) -> LogIndex {
        self.check.size().next_index()
    }

    /// Reads some leaves, and proves them together.
    async fn read_batch(&mut self) -> Result<(), Error> {
        let (mut leaves, mut bytes) = (0_usize, 0_usize);
        while self.position() < self.to && leaves < BATCH_LEAVES && bytes < BATCH_BYTES {
            for size in self.read_message().await? {
                bytes = bytes.saturating_add(size);
                leaves += 1;
            }
        }
        let batch = self.prove().await?;
        let endpoint =
            self.source.as_ref().map_or_else(|| "the stream".into(), |(_, at)| at.endpoint().clone());
        let records = batch.into_iter().map(self.convert).collect::<Result<Vec<_>, _>>();
        self.ready.extend(records.or_untrusted(&endpoint)?);
        Ok(())
    }

    /// Reads the leaves of one message, and returns the size of each in memory. If the stream breaks, the next call
    /// continues where it broke.
    async fn read_message(&mut self) -> Result<Vec<usize>, Error> {
        let (mut stream, replica) = match self.source.take() {
            Some(source) => source,
            None => self.connect().await?,
        };
        let message = tokio::time::timeout(self.session.state.shared.settings.timeout, stream.next()).await;
        match message {
            Ok(Some(Ok(message))) => {
                let sizes = self.push_all(message).or_untrusted(replica.endpoint())?;
                self.source = Some((stream, replica));
                Ok(sizes)
            }
            Ok(Some(Err(failure))) => self.broke(failure).map(|()| Vec::new()),
            Ok(None) | Err(_) => {
                let message = format!("{}: the stream ended early", replica.endpoint());
                self.broke(Failure::try_again(message, true)).map(|()| Vec::new())
            }
        }
    }

    async fn connect(&mut self) -> Result<(EntryStream, Arc<Replica>), Error> {
        self.session.deadline = Deadline::after(self.session.state.shared.settings.timeout);
        let request = v1::ListTransactionsRequest {
            ledger: self.session.state.name(),
            from: self.position().get(),
            to: self.to.get(),
            contents: self.contents,
            ..v1::ListTransactionsRequest::default()
        };
        let answered = self.session.call(&request).await?;
        Ok((answered.response, answered.replica))
    }

    fn push_all(&mut self, message: v1::ListTransactionsResponse) -> Result<Vec<usize>, Distrust> {
        let mut sizes = Vec::with_capacity(message.entries.len());
        for (number, entry) in message.entries.into_iter().enumerate() {
            let entry = EntryParts::try_from(entry)
                .map_err(|error| error.within(format_args!("entries[{number}]")))?;
            if entry.index >= self.to {
                return Err(Distrust::NotAsked { what: "more leaves than the request names" });
            }
            sizes.push(size_in_memory(&entry));
            self.check.push(entry)?;
        }
        if !sizes.is_empty() {
            self.breaks = 0;
        }
        Ok(sizes)
    }

    fn broke(&mut self, failure: Failure) -> Result<(), Error> {
        self.breaks = self.breaks.saturating_add(1);
        match failure {
            // The next request finds out whether a ledger was really dropped.
            Failure::Final(error) if !error.is_dropped() => Err(error),
            failure if self.breaks >= MAX_BREAKS => Err(failure.into_error(self.breaks, Outcome::NotDone)),
            _ => Ok(()),
        }
    }

    /// Proves that all leaves so far are in the log.
    async fn prove(&mut self) -> Result<Vec<ProvenLeaf>, Error> {
        if self.check.size() == TreeSize::ZERO {
            return Ok(Vec::new());
        }
        let (endpoint, path) = match self.check.is_at_goal() {
            true => ("the stream".into(), Vec::new()),
            false => self.session.state.prove(self.check.size(), self.check.goal()).await?,
        };
        self.check.prove(&path).or_untrusted(&endpoint)
    }
}

/// Roughly how much memory an entry takes.
fn size_in_memory(entry: &EntryParts) -> usize {
    let operations: usize = entry.operations.iter().map(Vec::len).sum();
    let contents: usize = entry.contents.iter().flatten().map(|contents| contents.value.len()).sum();
    entry.leaf.len().saturating_add(operations).saturating_add(contents)
}
