//! Applies the erasures that a trail's control ledger records for its rotated ledgers.

use std::collections::BTreeSet;

use quorate_client::{LogIndex, OpKind};
use quorate_core::entry::Operation;
use quorate_trail::{Erasures, EventRef};

use crate::cell::Cell;
use crate::database::Database;
use crate::documents::{self, document_of};
use crate::error::Error;
use crate::index::Writer;
use crate::rows::{self, Row};
use crate::status::Inventory;

const EVENTS_PER_QUERY: usize = 400;

/// The log index, in the control ledger, at which this operation was erased.
pub(crate) fn find(
    erasures: &Erasures,
    ledger: &str,
    (index, position): (LogIndex, u32),
    operation: &Operation,
) -> Option<LogIndex> {
    if operation.kind != OpKind::Put || erasures.in_ledger(ledger).next().is_none() {
        return None;
    }
    erasures.erased_at(&EventRef::new(ledger, index, position, &operation.key, &operation.value_digest))
}

/// Clears the erased values that the copy still has, in one transaction.
pub(crate) async fn apply(
    database: &mut Database,
    inventory: &mut Inventory,
    erasures: &Erasures,
) -> Result<(), Error> {
    let (mut changes, mut documents) = (Vec::new(), BTreeSet::new());
    for ledger in inventory.ledgers.keys() {
        for row in candidates(database, ledger, erasures).await? {
            let Some((place, operation)) = parse(&row) else { continue };
            let Some(erased_at) = find(erasures, ledger, place, &operation) else { continue };
            // A restore can lose an erasure, which is then repeated at another log index.
            if row[3] != Cell::index(erased_at) {
                let change = [Cell::index(erased_at), rows::control_of(ledger), Cell::text(ledger)];
                changes.push([&change[..], &row[..2]].concat());
                documents
                    .extend(str::from_utf8(&operation.key).ok().and_then(document_of).map(str::to_owned));
            }
        }
    }
    if changes.is_empty() {
        return Ok(());
    }
    let statement = format!(
        "UPDATE operations SET erased_at = $1, erased_in = $2, {} WHERE ledger = $3 AND log_index = $4 AND position = $5",
        database.dialect().clear_contents()
    );
    database.begin_write().await?;
    database.run_each(&statement, &changes).await?;
    let mut index = Writer::default();
    documents::refresh(database, &mut index, &documents).await?;
    index.finish(database, inventory.size()).await?;
    inventory.needs_purge = true;
    inventory.write(database, None).await?;
    database.run("COMMIT").await
}

/// The operations at the places that the erasures name, unless they were erased in their own ledger.
async fn candidates(database: &mut Database, ledger: &str, erasures: &Erasures) -> Result<Vec<Row>, Error> {
    let place =
        |event: &EventRef| Some(format!("({}, {})", i64::try_from(event.index.get()).ok()?, event.position));
    let places: Vec<_> = erasures.in_ledger(ledger).filter_map(|(event, _)| place(event)).collect();
    let mut rows = Vec::new();
    for places in places.chunks(EVENTS_PER_QUERY) {
        let query = format!(
            "SELECT o.log_index, o.position, o.encoded, o.erased_at FROM (VALUES {}) AS places CROSS JOIN operations AS o \
             WHERE o.ledger = '{ledger}' AND o.log_index = places.column1 AND o.position = places.column2 \
             AND (o.erased_at IS NULL OR o.erased_in IS NOT NULL)",
            places.join(", ")
        );
        rows.extend(database.rows(&query, &[]).await?);
    }
    Ok(rows)
}

fn parse(row: &[Cell]) -> Option<((LogIndex, u32), Operation)> {
    let [index, position, encoded, _] = row else { return None };
    let place = (LogIndex::new(index.as_u64()?), position.as_u64()?.try_into().ok()?);
    Some((place, Operation::decode(encoded.as_bytes()?).ok()?))
}
