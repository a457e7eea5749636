//! The position in a file, which is committed with each batch of its events.
//!
//! A position holds no hash or piece of the file, since either would let a reader confirm a guess of an erased event. Instead, a restart
//! recognises the file by comparing it with the events in the position's own transaction.

use quorate_client::{
    Error as ClientError, EventStream, Ledger, LogIndex, OpKind, OperationRecord, Outcome, Precondition,
    PutOptions, Revision, Transaction,
};
use quorate_core::display;
use quorate_keys::Key;
use quorate_keys::registry::EVENT_POSITION;
use serde::{Deserialize, Serialize};

use crate::error::Error;

/// The range of a file that a batch was read from. It is empty before the first batch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) inode: u64,
    pub(crate) start: u64,
    pub(crate) end: u64,
    /// Rotated files that were modified after this time come after this position.
    pub(crate) modified_ns: u64,
}

/// The key of a position, and the revision that the next batch replaces.
#[derive(Debug, Clone)]
pub(crate) struct Cursor {
    pub(crate) key: Key,
    pub(crate) revision: u64,
}

/// A position in the ledger, with the events that were committed with it.
pub(crate) struct Saved {
    pub(crate) position: Position,
    pub(crate) events: Vec<OperationRecord>,
}

/// Outside `events/`, so that erasing old events by their prefix does not erase positions.
pub(crate) fn key(stream: &EventStream, source: &[u8]) -> Key {
    EVENT_POSITION.key(format!("{}/", stream.name())).join(source)
}

/// Checks that the caller can write this key now, and returns the log index of its newest write.
///
/// The transaction contradicts itself, so it is always rejected. Unlike a read, it needs only the role `writer`.
pub(crate) async fn probe(ledger: &Ledger, key: &Key) -> Result<Option<LogIndex>, Error> {
    let impossible = Transaction::new()
        .precondition(Precondition::Absent(key.clone().into()))
        .precondition(Precondition::Exists(key.clone().into()))
        .put_reserved(key.clone(), "", PutOptions::new());
    match ledger.commit(impossible).await {
        Err(ClientError::Rejected(why)) if let Some(failed) = why.precondition => Ok(failed.index),
        Err(ClientError::Unavailable { attempts, last, .. }) => {
            Err(ClientError::Unavailable { outcome: Outcome::NotDone, attempts, last }.into())
        }
        Err(error) => Err(error.into()),
        Ok(_) => Err(Error::Contradiction("it committed a transaction whose preconditions cannot hold")),
    }
}

/// Reads a position. That it is the newest is not proven here, but the next batch requires its revision.
pub(crate) async fn load(ledger: &Ledger, key: Key) -> Result<(Cursor, Option<Saved>), Error> {
    let Some(index) = probe(ledger, &key).await? else { return Ok((Cursor { key, revision: 0 }, None)) };
    let mut events = ledger.transaction(index).await?.operations;
    let place =
        events.iter().position(|operation| operation.key == key.as_ref() && operation.kind != OpKind::Erase);
    let place = place.ok_or(Error::Contradiction("the transaction that it named has no position"))?;
    let written = events.remove(place);
    let unusable = |problem| Error::Position { key: display::key(key.as_ref()), problem };
    let saved = match (written.kind, written.value) {
        (OpKind::Delete, _) => None,
        (_, None) => return Err(unusable("was erased")),
        (_, Some(value)) => {
            let position = serde_json::from_slice(&value.value).map_err(|_| unusable("is malformed"))?;
            Some(Saved { position, events })
        }
    };
    Ok((Cursor { key, revision: Revision::get(written.revision) }, saved))
}
