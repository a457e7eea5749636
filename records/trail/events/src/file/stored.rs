//! Loads a position from the current ledger of a trail, or else the one that the last rotation carried over.

use std::cmp::Reverse;
use std::time::Duration;

use futures::future::join_all;
use quorate_client::{
    Error as ClientError, Ledger, LedgerInfo, LogIndex, OpKind, OperationRecord, ReadOptions,
};
use quorate_core::display;
use quorate_keys::Key;
use quorate_trail::{Carried, CarriedPosition, Route, names};
use tokio::time::timeout;

use super::resume::{Committed, Saved};
use crate::error::Error;
use crate::options::Options;
use crate::position::{Cursor, Position, probe};

/// A quiet log adds a position without events at each rotation. Behind this many, the last events are no longer looked for.
const EMPTY_BATCHES: usize = 16;
/// The limits of the search for a position in ledgers that were rotated by hand.
const OTHER_LEDGERS: usize = 8;
const OTHER_LEDGERS_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Stored {
    /// The ledger that takes writes.
    pub(super) ledger: Ledger,
    pub(super) cursor: Cursor,
    pub(super) saved: Option<Saved>,
}

/// That the position is the newest is not proven here, but the next batch requires its revision.
pub(super) async fn load(route: &Route, key: &Key, may_be_unusable: bool) -> Result<Stored, Error> {
    let mut ledger = route.current().await?;
    let index = loop {
        ledger = match probe(&ledger, key).await {
            Err(Error::Client(refusal)) => route.after_refusal(&ledger, &refusal).await?.ok_or(refusal)?,
            result => break result?,
        };
    };
    let (revision, saved) = if let Some(index) = index {
        let (written, events) = batch(&ledger, key, index).await?;
        (written.revision.get(), with_events(&ledger, key, written, events).await)
    } else {
        let trail = route.trail().await?;
        let saved = match trail.carried_position(key).await? {
            Carried::Pending => return Err(Error::RotationIncomplete(trail.name().to_owned())),
            Carried::Absent => Ok(None),
            Carried::Found(carried) => with_carried_events(key, carried).await.map(Some),
        };
        (0, saved)
    };
    let saved = match saved {
        Err(Error::Position { .. }) if may_be_unusable => None,
        saved => saved?,
    };
    Ok(Stored { ledger, cursor: Cursor { key: key.clone(), revision }, saved })
}

/// The write of a position, and the events of its transaction.
async fn batch(
    ledger: &Ledger,
    key: &Key,
    index: LogIndex,
) -> Result<(OperationRecord, Vec<Committed>), Error> {
    let mut operations = ledger.transaction(index).await?.operations;
    let place = operations.iter().position(|it| it.key == key.as_ref() && it.kind != OpKind::Erase);
    let place = place.ok_or(Error::Contradiction("the transaction that it named has no position"))?;
    let written = operations.remove(place);
    let committed =
        |it: OperationRecord| Committed { length: it.value_len, value: it.value.map(|it| it.value) };
    Ok((written, operations.into_iter().map(committed).collect()))
}

/// Returns `None` for a deletion. After a file was finished, or after late lines, the events are in an earlier transaction.
async fn with_events(
    ledger: &Ledger,
    key: &Key,
    mut written: OperationRecord,
    mut events: Vec<Committed>,
) -> Result<Option<Saved>, Error> {
    if written.kind == OpKind::Delete {
        return Ok(None);
    }
    let value = |written: &OperationRecord| parse(key, written.value.as_ref().map(|it| &it.value[..]));
    let mut position = value(&written)?;
    if position.is_late {
        events.clear();
    }
    for _ in 0..EMPTY_BATCHES {
        let Some(index) = written.prev_index.filter(|_| events.is_empty() && position.end > 0) else { break };
        let Some((earlier, its_events)) = if_readable(batch(ledger, key, index).await)? else { break };
        let is_same = |it: &Position| (it.end, it.lengths) == (position.end, position.lengths);
        let Some(same) = value(&earlier).ok().filter(is_same) else { break };
        position.start = same.start;
        (written, events) = (earlier, if same.is_late { Vec::new() } else { its_events });
    }
    Ok(Some(Saved { position, events }))
}

async fn with_carried_events(key: &Key, carried: CarriedPosition) -> Result<Saved, Error> {
    let position = parse(key, carried.value.as_deref().map(str::as_bytes))?;
    let alone = Saved { position, events: Vec::new() };
    let Some((written, events)) = if_readable(batch(&carried.ledger, key, carried.index).await)? else {
        return Ok(alone);
    };
    let Some(original) = &written.value else { return Ok(alone) };
    if parse(key, Some(&original.value))? != position {
        return Err(unusable(key, "differs from the one in the ledger that it was carried from"));
    }
    Ok(with_events(&carried.ledger, key, written, events).await?.unwrap_or(alone))
}

/// The ledger may have been dropped, and the role `writer` reads only the caller's own transactions.
fn if_readable<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::Client(
            ClientError::Denied { .. } | ClientError::Rejected(_) | ClientError::NotFound { .. },
        )) => Ok(None),
        result => result.map(Some),
    }
}

fn parse(key: &Key, value: Option<&[u8]>) -> Result<Position, Error> {
    let value = value.ok_or_else(|| unusable(key, "was erased"))?;
    serde_json::from_slice(value).map_err(|_| unusable(key, "is malformed"))
}

fn unusable(key: &Key, problem: &'static str) -> Error {
    Error::Position { key: display::key(key.as_ref()), problem }
}

/// A source that is new to this trail may have been appended to a ledger that was then frozen by hand. This is only advice, so a
/// failure to find out is ignored.
pub(super) async fn warn_of_other_ledgers(ledger: &Ledger, key: &Key, options: &Options) {
    let search = async {
        let mut frozen = ledger.client().list_ledgers().await.ok()?;
        frozen.retain(|other| is_frozen_by_hand(other) && other.name != ledger.name());
        // Last month's ledger has the most similar name, and the highest among those.
        let shared = |name: &str| name.bytes().zip(ledger.name().bytes()).take_while(|(a, b)| a == b).count();
        frozen.sort_by_key(|other| Reverse((shared(&other.name), other.name.clone())));
        let others =
            frozen.iter().take(OTHER_LEDGERS).map(|other| holding(ledger.client().ledger(&other.name), key));
        join_all(others).await.into_iter().flatten().next()
    };
    if let Ok(Some(holding)) = timeout(OTHER_LEDGERS_TIMEOUT, Box::pin(search)).await {
        (options.warn)(&format!(
            "the frozen ledger {holding} a position for this file, but {} has none, so the present file is appended from its \
             start and its rotated files are not; rotate ledgers with `quorate trail`, which carries positions over",
            ledger.name()
        ));
    }
}

fn is_frozen_by_hand(ledger: &LedgerInfo) -> bool {
    let freeze = ledger.freeze.as_ref().filter(|freeze| freeze.frozen && ledger.archive.is_none());
    freeze.is_some_and(|freeze| names::successor(&ledger.name, &freeze.reason).is_none())
}

async fn holding(frozen: Ledger, key: &Key) -> Option<String> {
    let verb = match frozen.get(key, ReadOptions::new()).await {
        Ok(read) => read.value.map(|_| "has")?,
        // Nodes check the caller's roles before the freeze.
        Err(ClientError::Denied { .. }) => match probe(&frozen, key).await {
            Err(Error::Client(ClientError::Frozen { .. })) => "may have",
            _ => return None,
        },
        Err(_) => return None,
    };
    Some(format!("{} {verb}", frozen.name()))
}
