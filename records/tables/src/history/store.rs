//! Opens and updates a history.

use quorate_base::time::rfc3339;
use quorate_client::Micros;
use quorate_mirror::{Mirror, Source, Updated};
use rusqlite::{Connection, OptionalExtension as _};

use super::records::derive;
use super::state::{State, Table};
use crate::definition::Definition;
use crate::error::Error;
use crate::name::TableName;

/// The captured tables of a trail, as of one checkpoint. They are derived from a verified SQLite copy, and kept in its file.
pub struct History {
    pub(crate) mirror: Mirror,
    pub(crate) source: Source,
    pub(crate) state: State,
    /// The update that led to this state.
    pub updated: Updated,
}

impl History {
    /// Updates the copy. `progress` is as for [`Mirror::update`].
    pub async fn open(
        mut mirror: Mirror,
        mut source: Source,
        progress: &dyn Fn(u64, u64),
    ) -> Result<Self, Error> {
        let (updated, state) = Box::pin(mirror.hold(&mut source, progress, derive)).await?;
        Ok(Self { mirror, source, state, updated })
    }

    /// Moves on to the latest checkpoint.
    pub async fn refresh(&mut self) -> Result<(), Error> {
        (self.updated, self.state) = Box::pin(self.mirror.hold(&mut self.source, &|_, _| {}, derive)).await?;
        Ok(())
    }

    pub(crate) fn connection(&self) -> Result<&Connection, Error> {
        Ok(self.mirror.sqlite()?)
    }

    pub(crate) fn table(&self, name: &TableName) -> Result<&Table, Error> {
        self.state.tables.get(name).ok_or_else(|| Error::UnknownTable(name.clone()))
    }

    /// The last step that was certified at a time. The ledger's clock decides, because the database's administrator can set the other.
    pub(crate) fn step_at(&self, time: Option<Micros>) -> Result<i64, Error> {
        let Some(time) = time.filter(|_| self.state.step > 0) else { return Ok(self.state.step) };
        let query = "SELECT step FROM derived_steps WHERE time <= ? ORDER BY time DESC, step DESC LIMIT 1";
        Ok(self
            .connection()?
            .query_row(query, [rfc3339(time)], |row| row.get(0))
            .optional()?
            .unwrap_or_default())
    }

    /// `None` if the table had no baseline then, or did not exist.
    pub(crate) fn definition_at(&self, name: &TableName, step: i64) -> Result<Option<Definition>, Error> {
        if self.table(name)?.since.is_none_or(|since| since > step) {
            return Ok(None);
        }
        let query = "SELECT definition FROM derived_definitions WHERE name = ? AND step <= ? ORDER BY step DESC LIMIT 1";
        let text: Option<Option<String>> =
            self.connection()?.query_row(query, (name.to_string(), step), |row| row.get(0)).optional()?;
        Ok(text.flatten().map(|text| serde_json::from_str(&text)).transpose()?)
    }

    /// The `FROM` and `WHERE` clauses that select the entries of a table at a step, including placeholders.
    pub(crate) fn entries_at(&self, name: &TableName, step: i64) -> String {
        let is_shown = match step == self.state.step {
            true => "settled IS NULL AND hidden IS NULL".to_owned(),
            false => format!("born <= {step} AND (hidden IS NULL OR hidden > {step})"),
        };
        format!("FROM main.derived_rows WHERE name = {} AND {is_shown}", literal(&name.to_string()))
    }
}

/// A text in SQLite's syntax, for views, which cannot have parameters.
pub(super) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
