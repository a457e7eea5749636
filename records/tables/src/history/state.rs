//! What a reader knows after the last record that it has applied.

use std::collections::BTreeMap;

use rusqlite::{Connection, OptionalExtension as _};
use serde::{Deserialize, Serialize};

use crate::definition::Definition;
use crate::error::Error;
use crate::format::{Baseline, Place, Position};
use crate::name::TableName;
use crate::row::to_json;

/// It must change with anything that changes a derived row. The tables are then derived again.
const VERSION: u32 = 1;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct State {
    version: u32,
    /// The first ledger that was read.
    pub(crate) first: String,
    /// The last transaction that was read.
    pub(crate) cursor: Place,
    /// `None` before the first batch.
    pub(crate) position: Option<Position>,
    /// The author of the last batch.
    pub(crate) author: Option<String>,
    /// The number of each author's last batch, so that no other writer can make the capture's own look outdated.
    pub(crate) batches: BTreeMap<String, i64>,
    /// The number of the last decision that counts, and of the last one that does not.
    pub(crate) decision: i64,
    pub(crate) ignored_decision: i64,
    pub(crate) step: i64,
    /// Grows with everything that outdates a snapshot of the database which was taken for the previous state.
    pub(crate) generation: u64,
    /// Set while the history begins later than the capture, and no list of tables was read yet.
    pub(crate) is_late: bool,
    /// How many values that were erased without a decision are accepted, in each ledger.
    pub(crate) accepted_erasures: BTreeMap<String, i64>,
    pub(crate) tables: BTreeMap<TableName, Table>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Table {
    /// The last one that was recorded while the table existed.
    pub(crate) definition: Option<Definition>,
    pub(crate) is_followed: bool,
    pub(crate) is_missing: bool,
    /// Set when another principal has written batches, until the present one records the definition. That one could have dropped
    /// an exclusion, and an acceptance would then record the column.
    pub(crate) is_in_doubt: bool,
    /// Whether the capture's own baseline counts. Any later one needs an acceptance.
    pub(crate) is_new: bool,
    pub(crate) baseline: Option<Baseline>,
    /// Whether rows may have moved to other partitions since the baseline, without a change in the stream.
    pub(crate) has_moved: bool,
    /// The step of the first baseline.
    pub(crate) since: Option<i64>,
    /// Every primary key by which its rows were ever identified.
    pub(crate) keys: Vec<Vec<String>>,
}

impl Table {
    /// The primary key by which its rows are identified now.
    pub(crate) fn key(&self) -> &[String] {
        self.baseline.as_ref().map_or(&[], |it| &it.key)
    }

    /// Its definition, if it is being captured.
    pub(crate) fn active(&self) -> Option<&Definition> {
        self.definition.as_ref().filter(|_| self.is_followed && !self.is_missing)
    }
}

impl State {
    /// The stored state, if it was derived from a prefix of the ledgers `first` to `last` by this version.
    pub(super) fn read(connection: &Connection, first: &str, last: &str) -> Result<Option<Self>, Error> {
        if !connection.table_exists(Some("main"), "derived_state")? {
            return Ok(None);
        }
        let text: Option<String> =
            connection.query_row("SELECT state FROM derived_state", [], |row| row.get(0)).optional()?;
        let state = text.and_then(|text| serde_json::from_str::<Self>(&text).ok());
        Ok(state.filter(|it| it.version == VERSION && it.first == first && it.cursor.ledger.as_str() <= last))
    }

    /// Replaces the derived tables with empty ones.
    pub(super) fn create(connection: &Connection, first: &str) -> Result<Self, Error> {
        quorate_mirror::drop_derived(connection)?;
        connection.execute_batch(include_str!("schema.sql"))?;
        let cursor = Place { ledger: first.to_owned(), index: -1 };
        Ok(Self { version: VERSION, first: first.to_owned(), cursor, ..Self::default() })
    }

    pub(super) fn write(&self, connection: &Connection) -> Result<(), Error> {
        connection.execute("REPLACE INTO derived_state (rowid, state) VALUES (1, ?)", [to_json(self)])?;
        Ok(())
    }
}
