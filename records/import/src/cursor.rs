//! The key `_import/NAME`, which records how much of a history is imported.
//!
//! Contract: neither the name nor the value of a table's cursor depends on the values of its rows. Keys are permanent and
//! the cursor outlives an erased row, so a hash in either would let a reader confirm a guess of that row.

use futures::TryStreamExt as _;
use quorate_client::{KeyState, Query, ReadOptions, Revision};
use quorate_core::display;
use quorate_keys::Key;
use quorate_keys::registry::IMPORT;
use serde::{Deserialize, Serialize};

use crate::batch::{Job, OTHER_SOURCE, Position};
use crate::error::Error;
use crate::event::Event;
use crate::imported;
use crate::report::Counts;
use crate::source::Identity;

/// The value of the cursor's key, as JSON.
#[derive(Serialize, Deserialize)]
pub(crate) struct Cursor {
    pub(crate) prefix: String,
    pub(crate) position: Position,
    pub(crate) counts: Counts,
}

pub(crate) fn key(name: &str) -> Key {
    IMPORT.key(name)
}

/// The name of the source's cursor. Tables whose first rows have the same key are numbered, and are told apart by the
/// value that the ledger holds for that row.
pub(crate) async fn name(job: &Job<'_>, identity: &Identity) -> Result<String, Error> {
    let (stem, first_value, hashed_name) = match identity {
        Identity::Chained { name } => return Ok(name.clone()),
        Identity::Table { stem, first_value, hashed_name } => (stem, first_value, hashed_name),
    };
    // Listing the cursors keeps the hash of the first row out of the request.
    let cursors = Query::Prefix(key(&format!("{}/", job.source.survey.kind)).into());
    let cursors = job.ledger.scan(cursors, ReadOptions::new()).keys_only().with_absent().all().await?;
    if cursors.iter().any(|cursor| cursor.key == key(hashed_name).as_ref()) {
        (job.observer)(Event::Hint(&format!(
            "an earlier release began this import, and left hashes of its rows in the name and the values of {}: read \
             \"Erasing imported data\" in the manual before you erase a row",
            key(hashed_name)
        )));
        return Ok(hashed_name.clone());
    }
    let (mut erased, mut number) = (None, 0_u64);
    loop {
        number += 1;
        let name = format!("{stem}-{number}");
        let first = imported::writes(job.ledger, &key(&name), Revision::FIRST).try_next().await?;
        match first.map(|write| write.value) {
            None => return Ok(erased.unwrap_or(name)),
            Some(Some(value)) if value.value == first_value => return Ok(name),
            Some(Some(_)) => {}
            // The remaining rows will show whether it is this table.
            Some(None) => erased = erased.or(Some(name)),
        }
    }
}

/// Reads the cursor, and checks that this job can continue from it. `None` if nothing is imported yet.
pub(crate) async fn read(job: &Job<'_>, key: &Key) -> Result<Option<(Cursor, Revision)>, Error> {
    let read = job.ledger.get(key, ReadOptions::new()).await?;
    let Some(revision) = read.written.map(|written| written.revision) else { return Ok(None) };
    let is_table = !job.source.mode.is_chained();
    if is_table && matches!(read.state, KeyState::Erased { .. }) {
        // Erasure by age also reaches cursors. The log still shows which rows were written with this one.
        let rows = imported::compare(job, key, revision).await?;
        let counts = Counts { values: rows, ..Counts::default() };
        let position = Position::after(rows as u64);
        return Ok(Some((Cursor { prefix: job.prefix.to_owned(), position, counts }, revision)));
    }
    let Some(cursor) = read.value.and_then(|value| serde_json::from_slice::<Cursor>(&value.value).ok())
    else {
        return Err(Error::rejected(
            format!(
                "the key {} was deleted or overwritten, so it is not known how much is imported",
                display::line(&key.to_string())
            ),
            "put back its last value, which `quorate history` shows",
        ));
    };
    if cursor.prefix != job.prefix {
        return Err(Error::rejected(
            format!("this source was imported with --prefix {:?}, not {:?}", cursor.prefix, job.prefix),
            "give the same prefix to continue, or a --name to import it a second time",
        ));
    }
    let survey = &job.source.survey;
    if survey.last < cursor.position.unit {
        let (last, imported) = (survey.unit(survey.last), survey.unit(cursor.position.unit));
        let message = format!("the source ends with {last}, and is already imported up to {imported}");
        return Err(Error::rejected(message, format!("an older copy has nothing to add; {OTHER_SOURCE}")));
    }
    if is_table {
        imported::compare(job, key, revision).await?;
    }
    Ok(Some((cursor, revision)))
}
