//! Reads a source ahead, on a thread of its own, and cuts its entries into batches of one transaction each.
//!
//! Contract: the order of the source is kept, no key is twice in a batch, and at most [`AHEAD`] batches wait in memory.

use std::collections::HashSet;
use std::mem;
use std::sync::Arc;

use bytes::Bytes;
use quorate_client::{Error as ClientError, KeyState, Ledger, PutOptions, ReadOptions, Revision};
use quorate_core::display;
use quorate_core::entry::MAX_OPS;
use quorate_core::hash::{Hash, sha256};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::error::Error;
use crate::event::Observer;
use crate::limit::{self, LARGER_CLUSTER};
use crate::source::{Entry, Opened, Survey, Unit, ledger_key, spawn_reading};

const AHEAD: usize = 3;
/// Most writes in a batch: a history adds two of its own.
const WRITES: usize = MAX_OPS - 2;
/// An upper bound for what a write adds to a request, apart from its key, value and attributes.
const WRITE_OVERHEAD: usize = 64;
/// The longest key under which a deletion is recorded.
const RECORD_KEY: usize = 256;
/// Most bytes in a batch, unless a single entry has more.
const BYTES: usize = 3 << 20;
/// Most keys that a node reads in one call.
const KEYS_PER_READ: usize = 1_000;

/// What to do about a source that does not continue what was imported.
pub(crate) const OTHER_SOURCE: &str = "if this is another source, give it its own --name and --prefix; if it is the same, \
                                       find out who changed its history";

/// An import that is under way.
pub(crate) struct Job<'a> {
    pub(crate) ledger: &'a Ledger,
    pub(crate) source: &'a Arc<Opened>,
    pub(crate) prefix: &'a str,
    pub(crate) dry_run: bool,
    /// The largest value that may be written.
    pub(crate) max_value: usize,
    pub(crate) observer: Observer<'a>,
}

/// A place in a source. It is stored in ledgers: keep the names of its fields.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) unit: u64,
    /// [`Unit::digest`], in hex, if the source is chained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    digest: Option<String>,
    /// How many entries of the unit are still to come.
    remaining: usize,
}

impl Position {
    /// The end of a row of a table.
    pub(crate) const fn after(row: u64) -> Self {
        Self { unit: row, digest: None, remaining: 0 }
    }
}

#[derive(Default)]
pub(crate) struct Batch {
    /// Each with the number of its unit, and with its key as the ledger has it.
    pub(crate) entries: Vec<(u64, Entry)>,
    pub(crate) end: Position,
    /// An upper bound for the size of its writes in a request.
    pub(crate) bytes: usize,
}

impl Batch {
    /// The number of entries that are not left out.
    pub(crate) fn imported(&self) -> usize {
        self.entries.iter().filter(|(_, entry)| !matches!(entry, Entry::LeftOut(_))).count()
    }
}

/// What the ledger holds under a key.
pub(crate) struct Held {
    pub(crate) state: KeyState,
    /// With its SHA-256 in the place of the value, which may be large.
    pub(crate) value: Option<(Revision, Hash)>,
}

/// The batches of a source.
pub(crate) struct Batches {
    receiver: mpsc::Receiver<Batch>,
    reader: JoinHandle<Result<(), Error>>,
}

impl Job<'_> {
    /// Begins to read what comes after this position.
    pub(crate) fn batches(&self, after: Option<Position>) -> Batches {
        let (sender, receiver) = mpsc::channel(AHEAD);
        let (source, prefix) = (Arc::clone(self.source), self.prefix.to_owned());
        let (max_value, is_chained) = (self.max_value, source.mode.is_chained());
        let reader = spawn_reading(move || {
            let survey = &source.survey;
            let from = after.as_ref().map_or(survey.first, |after| after.unit);
            let mut cutter =
                Cutter { survey, prefix, max_value, is_chained, after, sender, open: Open::default() };
            source.reader.read(from, &mut |unit| cutter.take(unit))?;
            cutter.send()
        });
        Batches { receiver, reader }
    }

    /// What the ledger holds under these keys, proven.
    pub(crate) async fn look_up(&self, keys: &[&Bytes]) -> Result<Vec<Held>, Error> {
        let reads = keys.chunks(KEYS_PER_READ).map(|keys| self.look_up_some(keys));
        Ok(futures::future::try_join_all(reads).await?.into_iter().flatten().collect())
    }

    /// Asks for fewer keys at once if their values are too large for one answer.
    async fn look_up_some(&self, keys: &[&Bytes]) -> Result<Vec<Held>, ClientError> {
        let (mut held, mut at_once) = (Vec::new(), keys.len());
        while let Some(some) = keys.get(held.len()..).and_then(|rest| rest.chunks(at_once).next()) {
            match self.ledger.get_many(some, ReadOptions::new()).await {
                Ok(reads) => held.extend(reads.into_iter().map(|read| Held {
                    state: read.state,
                    value: read.value.map(|value| (value.revision, sha256(&[&value.value]))),
                })),
                Err(ClientError::Rejected(why)) if why.reason == "answer_too_large" && at_once > 1 => {
                    at_once /= 2
                }
                Err(error) => return Err(error),
            }
        }
        Ok(held)
    }

    /// Says which entry a node has refused for its size: the node knows only its place in the transaction.
    pub(crate) fn explain(&self, batch: &Batch, error: ClientError) -> Error {
        let values = batch.entries.iter().filter_map(|(unit, entry)| match entry {
            Entry::Put { key, value, .. } => Some((value.len(), key, *unit)),
            _ => None,
        });
        match (&error, values.max()) {
            (ClientError::InvalidArgument { field, message }, Some((_, key, unit)))
                if field.ends_with(".value") =>
            {
                Error::rejected(
                    format!("{}, key {}: {message}", self.source.survey.unit(unit), display::key(key)),
                    LARGER_CLUSTER,
                )
            }
            _ => error.into(),
        }
    }
}

impl Batches {
    /// `None` when the reading has ended, well or not.
    pub(crate) async fn next(&mut self) -> Option<Batch> {
        self.receiver.recv().await
    }

    /// Stops the reading before the end of the source.
    pub(crate) async fn abandon(self) {
        self.finish().await.ok();
    }

    /// Stops the reading, and says whether it had reached the end of the source.
    pub(crate) async fn finish(self) -> Result<(), Error> {
        drop(self.receiver);
        self.reader.await.map_err(|error| Error::other(format!("reading the source failed: {error}")))?
    }
}

/// Whether a transaction was rejected because the ledger does not hold what was expected.
pub(crate) fn is_conflict(error: &ClientError) -> bool {
    matches!(error, ClientError::Rejected(rejection) if rejection.precondition.is_some())
}

fn attribute_bytes(options: &PutOptions) -> usize {
    options.attributes.iter().map(|(name, value)| name.len() + value.len() + 8).sum()
}

struct Cutter<'a> {
    survey: &'a Survey,
    prefix: String,
    max_value: usize,
    is_chained: bool,
    /// Where the last run ended, until the source has come that far.
    after: Option<Position>,
    sender: mpsc::Sender<Batch>,
    open: Open,
}

/// The batch that is being filled.
#[derive(Default)]
struct Open {
    batch: Batch,
    keys: HashSet<Bytes>,
    writes: usize,
    /// Whether it moves the position. Units without entries do that too.
    is_news: bool,
}

impl Cutter<'_> {
    fn take(&mut self, unit: Unit) -> Result<(), Error> {
        let Some(done) = self.imported_of(&unit)? else { return Ok(()) };
        let mut here = Position {
            unit: unit.number,
            digest: self.is_chained.then(|| unit.digest.to_string()),
            remaining: unit.entries.len() - done,
        };
        for mut entry in unit.entries.into_iter().skip(done) {
            let (key, writes, bytes) = self.measure(unit.number, &mut entry)?;
            let is_full = self.open.writes + writes > WRITES || self.open.batch.bytes + bytes > BYTES;
            if is_full || key.as_ref().is_some_and(|key| self.open.keys.contains(key)) {
                self.open.batch.end = here.clone();
                self.send()?;
            }
            here.remaining -= 1;
            self.open.keys.extend(key);
            self.open.writes += writes;
            self.open.batch.bytes += bytes;
            self.open.is_news = true;
            self.open.batch.entries.push((unit.number, entry));
        }
        self.open.batch.end = here;
        self.open.is_news = true;
        Ok(())
    }

    /// Gives an entry its key in the ledger. Returns that, and how many writes and bytes the entry takes.
    fn measure(&self, unit: u64, entry: &mut Entry) -> Result<(Option<Bytes>, usize, usize), Error> {
        let (key, writes, bytes) = match entry {
            Entry::Put { key, value, .. } if value.len() > self.max_value => {
                let what = format!("{}: the value of {}", self.survey.unit(unit), display::key(key));
                return Err(Error::rejected(limit::exceeded(&what, self.max_value), LARGER_CLUSTER));
            }
            Entry::Put { key, value, options } => (key, 1, value.len() + attribute_bytes(options)),
            // With the record of its attributes.
            Entry::Delete { key, options } => (key, 2, RECORD_KEY + attribute_bytes(options)),
            // It takes memory all the same.
            Entry::LeftOut(_) => return Ok((None, 0, size_of::<Entry>())),
        };
        *key = ledger_key(&self.prefix, key).map_err(|problem| {
            Error::rejected(format!("{}: {problem}", self.survey.unit(unit)), "give another --prefix")
        })?;
        Ok((Some(key.clone()), writes, bytes + (key.len() + WRITE_OVERHEAD) * writes))
    }

    /// How many entries of a unit earlier runs have imported; `None` if they have imported the whole unit.
    fn imported_of(&mut self, unit: &Unit) -> Result<Option<usize>, Error> {
        let Some(after) = self.after.take_if(|after| unit.number >= after.unit) else {
            return Ok(self.after.is_none().then_some(0));
        };
        let place = self.survey.unit(after.unit);
        let (digest, done) = if unit.number == after.unit {
            (unit.digest, (after.remaining > 0).then(|| unit.entries.len().saturating_sub(after.remaining)))
        } else if unit.number - 1 == after.unit && after.remaining == 0 {
            (unit.previous, Some(0))
        } else {
            let begins = self.survey.unit(unit.number);
            let message = format!("the import has reached {place}, but this source begins with {begins}");
            return Err(Error::rejected(message, "import what lies between them first"));
        };
        if self.is_chained && after.digest != Some(digest.to_string()) {
            let message = format!(
                "the source is not the one that was imported up to {place}: its digest there was {}, and is {digest}",
                after.digest.as_deref().unwrap_or("not recorded")
            );
            return Err(Error::unverified(message, OTHER_SOURCE));
        }
        Ok(done)
    }

    fn send(&mut self) -> Result<(), Error> {
        let open = mem::take(&mut self.open);
        if open.is_news {
            self.sender.blocking_send(open.batch).map_err(|_| Error::other("the import has stopped"))?;
        }
        Ok(())
    }
}
