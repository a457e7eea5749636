//! Applies the changes of rows to the multiset of one table.

use rusqlite::{Connection, params};

use crate::error::Error;
use crate::format::{Change, Kind, Placeholder};
use crate::row::{Encoded, Row};

/// A table at the step that is being applied.
pub(super) struct Entries<'a> {
    pub(super) connection: &'a Connection,
    pub(super) name: &'a str,
    pub(super) key: &'a [String],
    pub(super) step: i64,
    /// The key of the operation.
    pub(super) by: &'a str,
}

impl Entries<'_> {
    pub(super) fn apply(&self, kind: Kind, change: &Change) -> Result<(), Error> {
        let add = |row: &Encoded| self.insert((row.id, &row.digest), 1, change.partition, Some(&row.json));
        match kind {
            Kind::Baseline | Kind::Insert => add(&Encoded::new(&change.row, self.key)),
            Kind::Update => {
                let new = Encoded::new(&change.row, self.key);
                let old_id = change.old_row().map(|old| self.remove(&old)).transpose()?;
                if let Some(old_id) = old_id.filter(|it| *it != new.id) {
                    let link = "INSERT OR IGNORE INTO derived_links VALUES (?1, ?2, ?3), (?1, ?3, ?2)";
                    self.connection.prepare_cached(link)?.execute(params![self.name, old_id, new.id])?;
                }
                add(&new)
            }
            Kind::Delete => self.remove(&change.row).map(drop),
            Kind::Truncate => {
                // The remainders of edits outside the stream are hidden, and so stay.
                let empty = "UPDATE derived_rows SET hidden = ?1, settled = ?1, hidden_by = ?2 \
                    WHERE settled IS NULL AND name = ?3 AND hidden IS NULL AND part IS ?4";
                self.connection.execute(empty, params![self.step, self.by, self.name, change.partition])?;
                Ok(())
            }
            Kind::Erased | Kind::List | Kind::More => Ok(()),
        }
    }

    pub(super) fn add_placeholder(&self, placeholder: &Placeholder) -> Result<(), Error> {
        let Placeholder { id, is_negative, partition, .. } = *placeholder;
        let digest = hex::decode(&placeholder.digest).unwrap_or_default();
        // The row may have been changed again while it was being erased.
        let cancel = "UPDATE derived_rows SET settled = ?1 WHERE rowid = (SELECT rowid FROM derived_rows INDEXED BY derived_rows_by_id \
            WHERE id = ?2 AND digest = ?3 AND name = ?4 AND sign = -1 AND settled IS NULL AND row IS NOT NULL)";
        if !is_negative
            && self.connection.prepare_cached(cancel)?.execute(params![self.step, id, digest, self.name])? > 0
        {
            return Ok(());
        }
        self.insert((id, &digest), if is_negative { -1 } else { 1 }, partition, None)
    }

    fn insert(
        &self,
        (id, digest): (i64, &[u8]),
        sign: i64,
        partition: Option<u32>,
        json: Option<&str>,
    ) -> Result<(), Error> {
        let insert = "INSERT INTO derived_rows (name, id, digest, sign, part, born, hidden, born_by, row) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)";
        let hidden = (sign < 0).then_some(self.step);
        let values = params![self.name, id, digest, sign, partition, self.step, hidden, self.by, json];
        Ok(self.connection.prepare_cached(insert)?.execute(values).map(drop)?)
    }

    /// Subtracts a row, and returns its ID.
    fn remove(&self, row: &Row) -> Result<i64, Error> {
        let Encoded { json, digest, id } = Encoded::new(row, self.key);
        let settle = "UPDATE derived_rows SET hidden = ?1, settled = ?1, hidden_by = ?2 WHERE rowid = (SELECT rowid FROM derived_rows \
            INDEXED BY derived_rows_by_id WHERE id = ?3 AND hidden IS NULL AND digest = ?4 AND name = ?5)";
        if self
            .connection
            .prepare_cached(settle)?
            .execute(params![self.step, self.by, id, digest, self.name])?
            == 0
        {
            // The database held another row than the history. Both stay in the multiset as evidence, and queries show neither.
            let hide = "UPDATE derived_rows INDEXED BY derived_rows_by_id SET hidden = ?1 WHERE id = ?2 AND hidden IS NULL AND name = ?3";
            self.connection.prepare_cached(hide)?.execute(params![self.step, id, self.name])?;
            self.insert((id, &digest), -1, None, Some(&json))?;
        }
        Ok(id)
    }
}

/// Ends every entry of a table, before a new baseline.
pub(super) fn settle_all(connection: &Connection, name: &str, step: i64) -> Result<(), Error> {
    let settle = "UPDATE derived_rows SET hidden = coalesce(hidden, ?1), settled = ?1 WHERE settled IS NULL AND name = ?2";
    Ok(connection.execute(settle, params![step, name]).map(drop)?)
}
