//! Commits rows and records together with the position that follows them.

use quorate_client::{Ledger, Precondition, ReadOptions};
use quorate_core::hash::sha256;
use quorate_keys::Key;
use quorate_keys::registry::TABLE_LOG;
use quorate_trail::{Carried, Trail};
use serde::de::DeserializeOwned;

use crate::error::Error;
use crate::format::{Batch, FORMAT, Position, Record, Unit, position_key};
use crate::pending::Pending;
use crate::row::to_json;

const RECORD_BYTES: usize = 1 << 20;

pub(super) struct Writer {
    trail: Trail,
    /// Of the position in the current ledger. Requiring it excludes a second process, and the delayed request of a killed one.
    revision: u64,
    pub(super) certified: Position,
    /// The position after everything that is pending.
    pub(super) position: Position,
    pub(super) pending: Pending,
    records: Vec<Record>,
    record_bytes: usize,
}

/// The name of the slot and the publication of a new capture. It is stored, because a restore renames the cluster.
pub(super) fn default_slot(ledger: &Ledger) -> String {
    let origin = format!("{}/{}", ledger.client().cluster(), ledger.name());
    format!("quorate_{}", hex::encode(&sha256(&[origin.as_bytes()]).as_bytes()[..6]))
}

/// Whether a capture has ever written to a trail.
pub async fn has_capture(trail: &Trail) -> Result<bool, Error> {
    Ok(read_state::<Position>(trail, &position_key()).await?.0.is_some())
}

/// A value of the capture's state, and its revision in the current ledger.
async fn read_state<T: DeserializeOwned>(trail: &Trail, key: &Key) -> Result<(Option<T>, u64), Error> {
    let read = trail.current().get(key, ReadOptions::new().linearizable()).await?;
    let value = match read.written {
        Some(_) => read.value.map(|it| it.value.to_vec()),
        None => match Box::pin(trail.carried_position(key)).await? {
            Carried::Absent => return Ok((None, 0)),
            Carried::Found(carried) => carried.value.map(String::into_bytes),
            Carried::Pending => {
                return Err(Error::Busy(
                    "a rotation of the trail is not complete; `quorate trail maintain` completes it",
                ));
            }
        },
    };
    let value =
        value.and_then(|it| serde_json::from_slice(&it).ok()).ok_or_else(|| Error::State(key.to_string()))?;
    Ok((Some(value), read.written.map_or(0, |it| it.revision.get())))
}

impl Writer {
    pub(super) async fn open(ledger: &Ledger) -> Result<Self, Error> {
        let trail = Box::pin(Trail::open(ledger)).await?;
        let (stored, revision) = read_state::<Position>(&trail, &position_key()).await?;
        let position =
            stored.clone().unwrap_or_else(|| Position { slot: default_slot(ledger), ..Position::default() });
        let certified = stored.unwrap_or_default();
        Ok(Self {
            trail,
            revision,
            certified,
            position,
            pending: Pending::default(),
            records: Vec::new(),
            record_bytes: 0,
        })
    }

    pub(super) async fn read<T: DeserializeOwned>(&self, key: &Key) -> Result<Option<T>, Error> {
        Ok(read_state(&self.trail, key).await?.0)
    }

    pub(super) const fn new_unit(&mut self) -> Unit {
        self.position.unit += 1;
        Unit::new(self.position.unit)
    }

    pub(super) fn record(&mut self, record: Record) {
        self.record_bytes += to_json(&record).len();
        self.records.push(record);
    }

    /// Whether there is more to commit than a new position.
    pub(super) fn has_news(&self) -> bool {
        !self.records.is_empty() || !self.pending.is_empty()
    }

    pub(super) async fn make_room(&mut self) -> Result<(), Error> {
        if self.pending.is_full() || self.record_bytes >= RECORD_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    /// After an error, the outcome is unknown, and the writer must not be used again.
    pub(super) async fn flush(&mut self) -> Result<(), Error> {
        if !self.has_news() && self.position == self.certified {
            return Ok(());
        }
        self.position.batch += 1;
        let records = std::mem::take(&mut self.records);
        let batch =
            Batch { format: FORMAT, from: self.certified.clone(), to: self.position.clone(), records };
        self.pending.put(TABLE_LOG.key(format!("{:012x}", batch.to.batch)), to_json(&batch));
        self.pending.put(position_key(), to_json(&batch.to));
        let transaction =
            self.pending.take().precondition(Precondition::at_revision(position_key(), self.revision));
        Box::pin(self.trail.current().commit(transaction)).await?;
        (self.certified, self.revision, self.record_bytes) = (batch.to, self.revision + 1, 0);
        Ok(())
    }
}
