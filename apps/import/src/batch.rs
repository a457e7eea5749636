//! Reads a source ahead, on a thread of its own, and cuts its entries into batches of one transaction each.
//!
//! Contract: the order of the source is kept, no key is twice in a batch, and at most [`AHEAD`] batches wait in memory.

use std::collections::HashSet;
use std::mem;
use std::sync::Arc;

use bytes::Bytes;
use quorate_client::{Error as ClientError, KeyState, Ledger, ReadOptions, Revision};
use quorate_core::display;
use quorate_core::entry::MAX_OPS;
use quorate_core::hash::{Hash, sha256};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::error::Error;
use crate::event::Observer;
use crate::source::{Entry, Reader, Survey, Unit, ledger_key};

const AHEAD: usize = 3;
/// Most writes in a batch: one more is the cursor's.
const WRITES: usize = MAX_OPS - 1;
/// Most bytes of keys and values in a batch, unless a single entry has more.
const BYTES: usize = 3 << 20;
/// Most keys that a node reads in one call.
const KEYS_PER_READ: usize = 1_000;

/// What to do about a source that does not continue what was imported.
pub(crate) const OTHER_SOURCE: &str = "if this is another source, give it its own --name and --prefix; if it is the same, \
                                       find out who changed its history";

/// An import that is under way.
pub(crate) struct Job<'a> {
    pub(crate) ledger: &'a Ledger,
    pub(crate) source: &'a Arc<dyn Reader>,
    pub(crate) prefix: &'a str,
    pub(crate) dry_run: bool,
    pub(crate) observer: Observer<'a>,
}

/// A place in a source. It is stored in ledgers: keep the names of its fields.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) unit: u64,
    /// [`Unit::digest`], in hex.
    digest: String,
    /// How many entries of the unit are still to come.
    remaining: usize,
}

#[derive(Default)]
pub(crate) struct Batch {
    /// Each with the number of its unit, and with its key as the ledger has it.
    pub(crate) entries: Vec<(u64, Entry)>,
    pub(crate) end: Position,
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
        let reader = tokio::task::spawn_blocking(move || {
            let survey = source.survey();
            let from = after.as_ref().map_or(survey.first, |after| after.unit);
            let mut cutter = Cutter { survey, prefix, after, sender, open: Open::default() };
            source.read(from, &mut |unit| cutter.take(unit))?;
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
                    format!("{}, key {}: {message}", self.source.survey().unit(unit), display::key(key)),
                    "import into a cluster that was created with a larger settings.max_value_bytes",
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

struct Cutter<'a> {
    survey: &'a Survey,
    prefix: String,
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
    bytes: usize,
    /// Whether it moves the position. Units without entries do that too.
    is_news: bool,
}

impl Cutter<'_> {
    fn take(&mut self, unit: Unit) -> Result<(), Error> {
        let Some(done) = self.imported_of(&unit)? else { return Ok(()) };
        let mut here = Position {
            unit: unit.number,
            digest: hex::encode(unit.digest.as_bytes()),
            remaining: unit.entries.len() - done,
        };
        for mut entry in unit.entries.into_iter().skip(done) {
            let (key, writes, bytes) = self.measure(unit.number, &mut entry)?;
            let is_full = self.open.writes + writes > WRITES || self.open.bytes + bytes > BYTES;
            if is_full || key.as_ref().is_some_and(|key| self.open.keys.contains(key)) {
                self.open.batch.end = here.clone();
                self.send()?;
            }
            here.remaining -= 1;
            self.open.keys.extend(key);
            self.open.writes += writes;
            self.open.bytes += bytes;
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
            Entry::Put { key, value, .. } => (key, 1, value.len()),
            // With the record of its attributes.
            Entry::Delete { key, .. } => (key, 2, 0),
            // It takes memory all the same.
            Entry::LeftOut(_) => return Ok((None, 0, size_of::<Entry>())),
        };
        *key = ledger_key(&self.prefix, key).map_err(|problem| {
            Error::rejected(format!("{}: {problem}", self.survey.unit(unit)), "give another --prefix")
        })?;
        Ok((Some(key.clone()), writes, bytes + key.len() * writes))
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
        if digest.to_string() != after.digest {
            let message = format!(
                "the source is not the one that was imported up to {place}: its digest there was {}, and is {digest}",
                after.digest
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
