//! The steps of a rotation that follow the freeze: the link, and the positions of file followers.
//!
//! A follower with the role `writer` can read neither a frozen ledger's state nor another author's transaction in the next one. Positions
//! are therefore carried to the control ledger, which it may read. **If we crash**, the mark is missing, followers wait, and the next
//! call repeats the steps.

use quorate_client::{
    Entry, Error as ClientError, KeyState, Ledger, LogIndex, Precondition, PutOptions, Query, ReadOptions,
    Transaction,
};
use quorate_keys::Key;
use quorate_keys::registry::{EVENT_POSITION, TRAIL_LINK, TRAIL_ROTATED};
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::link::Link;
use crate::trail::Trail;

/// A longer position is carried as unusable, so that no writer can make a rotation fail.
pub const MAX_POSITION_BYTES: usize = 16 << 10;
const POSITIONS_PER_TRANSACTION: u32 = 32;

/// What the earlier ledgers of a trail know about a position.
#[derive(Debug, Clone)]
pub enum Carried {
    /// The last rotation is incomplete.
    Pending,
    /// They have no such position, or it was deleted.
    Absent,
    Found(CarriedPosition),
}

/// The newest write of a position in an earlier ledger.
#[derive(Debug, Clone)]
pub struct CarriedPosition {
    pub ledger: Ledger,
    /// The transaction that wrote it.
    pub index: LogIndex,
    /// `None` if it was erased, or is too long.
    pub value: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    ledger: String,
    index: u64,
    deleted: bool,
    position: Option<String>,
}

impl Trail {
    /// Looks up a position that was never written in the current ledger.
    ///
    /// # Errors
    /// [`Error`]. The caller needs the role `reader` on the control ledger.
    pub async fn carried_position(&self, key: &Key) -> Result<Carried, Error> {
        let [.., previous, _] = self.members() else { return Ok(Carried::Absent) };
        let control = self.control();
        if !is_complete(&control, &previous.ledger).await? {
            return Ok(Carried::Pending);
        }
        let read = control.get(key, ReadOptions::new().linearizable()).await?;
        let unusable =
            |problem| Error::Record { ledger: control.name().to_owned(), key: key.to_string(), problem };
        let stored: Stored = match (read.value, read.state) {
            (Some(value), _) => serde_json::from_slice(&value.value).map_err(|_| unusable("is malformed"))?,
            (None, KeyState::Erased { .. }) => return Err(unusable("was erased")),
            (None, _) => return Ok(Carried::Absent),
        };
        if stored.deleted {
            return Ok(Carried::Absent);
        }
        let member = self.members().iter().find(|member| member.ledger.name() == stored.ledger);
        // The trail may have been rotated again since it was read.
        let ledger = member.map_or_else(
            || self.client().ledger(&stored.ledger).single_ledger(),
            |member| member.ledger.clone(),
        );
        Ok(Carried::Found(CarriedPosition {
            ledger,
            index: LogIndex::new(stored.index),
            value: stored.position,
        }))
    }
}

/// Completes each rotation that lacks its mark, oldest first, and returns the names of those rotated ledgers. Call this before the
/// next rotation, and before a ledger is dropped. The caller must be able to read and write the trail and its control ledger.
///
/// # Errors
/// [`Error`]. The call can be repeated.
pub async fn complete_rotations(trail: &Trail) -> Result<Vec<String>, Error> {
    let control = trail.control();
    let mut incomplete = Vec::new();
    for pair in trail.members().windows(2).rev() {
        if is_complete(&control, &pair[0].ledger).await? {
            break;
        }
        incomplete.push((&pair[0].ledger, &pair[1].ledger));
    }
    let mut completed = Vec::new();
    for (rotated, successor) in incomplete.into_iter().rev() {
        Box::pin(complete(&control, rotated, successor)).await?;
        completed.push(rotated.name().to_owned());
    }
    Ok(completed)
}

async fn complete(control: &Ledger, rotated: &Ledger, successor: &Ledger) -> Result<(), ClientError> {
    // One node must not be able to present an earlier state as the final one.
    rotated.newest_of_all(None).await?;
    let latest = ReadOptions::new().linearizable();
    let link = Link::to(rotated.name(), rotated.current_checkpoint(latest).await?.checkpoint());
    if !Link::read_all(successor).await?.iter().any(|(_, written)| *written == link) {
        successor.commit(Transaction::new().put_reserved(TRAIL_LINK.root(), link.encode(), json())).await?;
    }

    let mark = TRAIL_ROTATED.key(rotated.name());
    let positions = Query::Prefix(EVENT_POSITION.root().into());
    let mut scan = rotated.scan(positions, latest).with_absent().page_size(POSITIONS_PER_TRANSACTION);
    while let Some(page) = scan.next_page().await? {
        let carried = page.entries.iter().filter_map(|entry| carry(rotated, entry));
        let transaction =
            carried.fold(Transaction::new(), |all, (key, value)| all.put_reserved(key, value, json()));
        // After the mark, a delayed request could replace the position of a later ledger.
        if !transaction.is_empty() {
            commit_unless_written(control, transaction, mark.clone()).await?;
        }
    }
    let marking = Transaction::new().put_reserved(mark.clone(), link.encode(), json());
    commit_unless_written(control, marking, mark).await
}

fn carry(ledger: &Ledger, entry: &Entry) -> Option<(Key, String)> {
    let value = entry.value.as_ref().filter(|value| value.value.len() <= MAX_POSITION_BYTES);
    let stored = Stored {
        ledger: ledger.name().to_owned(),
        index: entry.written?.index.get(),
        deleted: entry.state == KeyState::Deleted,
        position: value.map(|value| String::from_utf8_lossy(&value.value).into_owned()),
    };
    Some((EVENT_POSITION.recognise(&entry.key)?, serde_json::json!(stored).to_string()))
}

/// Commits a transaction unless `key` was ever written. A node's claim that it was is not believed without a proof.
async fn commit_unless_written(
    ledger: &Ledger,
    transaction: Transaction,
    key: Key,
) -> Result<(), ClientError> {
    let Err(error) = ledger.commit(transaction.precondition(Precondition::at_revision(key.clone(), 0))).await
    else {
        return Ok(());
    };
    let is_conflict = matches!(&error, ClientError::Rejected(why) if why.precondition.is_some());
    if is_conflict && was_written(ledger, &key).await? { Ok(()) } else { Err(error) }
}

async fn is_complete(control: &Ledger, rotated: &Ledger) -> Result<bool, ClientError> {
    was_written(control, &TRAIL_ROTATED.key(rotated.name())).await
}

async fn was_written(ledger: &Ledger, key: &Key) -> Result<bool, ClientError> {
    Ok(ledger.get(key, ReadOptions::new().linearizable()).await?.written.is_some())
}

fn json() -> PutOptions {
    PutOptions::new().content_type("application/json")
}
