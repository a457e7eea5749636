//! Finds all versions of a row.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use quorate_base::time::rfc3339_signed;
use rusqlite::params;
use serde::Serialize;

use super::operations::{self, StoredValue};
use super::steps::{CLOSER, closer};
use super::store::History;
use crate::error::Error;
use crate::format::{Change, Kind};
use crate::name::TableName;
use crate::row::{Row, id_by_key, to_json};

/// A column with the text of its value, written as `COLUMN=VALUE`.
#[derive(Debug, Clone)]
pub struct Condition(String, String);

impl FromStr for Condition {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (column, value) = text.split_once('=').ok_or("expected COLUMN=VALUE, such as id=4711")?;
        Ok(Self(column.to_owned(), value.to_owned()))
    }
}

impl Condition {
    pub(crate) fn all_hold(conditions: &[Self], row: &Row) -> bool {
        conditions.iter().all(|Self(column, value)| row.get(column) == Some(value))
    }
}

/// One change of a row.
#[derive(Debug, Serialize)]
pub struct Version {
    /// `baseline`, `insert`, `update`, `delete`, `truncate`, or `erased` for the erasure of all earlier versions.
    pub change: &'static str,
    /// When the ledger recorded it.
    pub time: String,
    /// When it was committed, by the database's clock.
    pub committed: Option<String>,
    /// The ID of its transaction in the database.
    pub xid: Option<String>,
    /// Who recorded it.
    pub author: Option<String>,
    /// The row after the change, or the one that was deleted.
    pub row: Row,
    /// The earlier values of the columns that an update changed.
    pub was: BTreeMap<String, Option<String>>,
    /// The values that prove it. A large row has several.
    #[serde(skip)]
    pub parts: Vec<StoredValue>,
}

impl History {
    /// Refuses a column that a table never had, which would otherwise look like a row that never existed.
    pub(crate) fn check_columns(&self, name: &TableName, conditions: &[Condition]) -> Result<(), Error> {
        self.table(name)?;
        let query = "SELECT 1 FROM derived_definitions, json_each(definition, '$.columns') WHERE name = ? AND value ->> 'name' = ?";
        for Condition(column, _) in conditions {
            if !self.connection()?.prepare(query)?.exists((name.to_string(), column))? {
                return Err(Error::Invalid(format!("the history of {name} has no column {column}")));
            }
        }
        Ok(())
    }

    /// The changes of every row that has met all conditions, oldest first. A row is followed through changes of its primary key.
    pub fn versions(&self, name: &TableName, conditions: &[Condition]) -> Result<Vec<Version>, Error> {
        self.check_columns(name, conditions)?;
        let (connection, table) = (self.connection()?, name.to_string());
        let mut changes = BTreeMap::<String, i64>::new();
        let mut entries = connection
            .prepare("SELECT born_by, born, hidden_by, hidden FROM derived_rows INDEXED BY derived_rows_by_id WHERE id = ? AND name = ?")?;
        for id in self.linked(&table, self.ids(name, conditions)?)? {
            let mut rows = entries.query((id, &table))?;
            while let Some(row) = rows.next()? {
                for at in [0, 2] {
                    if let Some(key) = row.get(at)? {
                        // A baseline applies some changes for a second time.
                        let step: i64 = row.get(at + 1)?;
                        changes.entry(key).and_modify(|it| *it = step.min(*it)).or_insert(step);
                    }
                }
            }
        }
        let in_order = BTreeSet::from_iter(changes.into_iter().map(|(key, step)| (step, key)));
        in_order.iter().filter_map(|(step, key)| self.version(key, *step).transpose()).collect()
    }

    /// Adds every identity that updates have given these rows, or taken from them.
    pub(super) fn linked(&self, table: &str, mut ids: BTreeSet<i64>) -> Result<BTreeSet<i64>, Error> {
        let mut links =
            self.connection()?.prepare("SELECT other FROM derived_links WHERE one = ? AND name = ?")?;
        let mut queue = Vec::from_iter(ids.iter().copied());
        while let Some(id) = queue.pop() {
            for other in links.query_map((id, table), |row| row.get(0))? {
                queue.extend(Some(other?).filter(|it| ids.insert(*it)));
            }
        }
        Ok(ids)
    }

    fn ids(&self, name: &TableName, conditions: &[Condition]) -> Result<BTreeSet<i64>, Error> {
        let wanted: Row =
            conditions.iter().map(|Condition(column, value)| (column.clone(), value.clone())).collect();
        if let [key] = &self.table(name)?.keys[..]
            && key.len() == conditions.len()
            && let Some(id) = id_by_key(&wanted, key)
        {
            return Ok([id].into());
        }
        let hint =
            wanted.iter().next().map(|(column, value)| format!("{}:{}", to_json(column), to_json(value)));
        let mut statement = self
            .connection()?
            .prepare("SELECT id, row FROM derived_rows WHERE name = ? AND instr(row, ?)")?;
        let (mut rows, mut ids) = (statement.query(params![name.to_string(), hint])?, BTreeSet::new());
        while let Some(row) = rows.next()? {
            if Condition::all_hold(conditions, &serde_json::from_str(&row.get::<_, String>(1)?)?) {
                ids.insert(row.get(0)?);
            }
        }
        Ok(ids)
    }

    fn version(&self, key: &str, step: i64) -> Result<Option<Version>, Error> {
        let connection = self.connection()?;
        let query = format!("SELECT {CLOSER}, xid, committed FROM derived_steps WHERE step = ?");
        let read = |row: &rusqlite::Row<'_>| {
            Ok((closer(row)?, row.get::<_, Option<i64>>(4)?, row.get::<_, Option<i64>>(5)?))
        };
        let (closer, xid, committed) = connection.prepare_cached(&query)?.query_row([step], read)?;
        let Some(value) = operations::at(connection, key, &closer)?.filter(|it| it.key() == key) else {
            return Ok(None);
        };
        let Change { row, was, .. } =
            value.parse().filter(|_| value.kind != Kind::Erased).unwrap_or_default();
        Ok(Some(Version {
            change: value.kind.word(),
            time: closer.time,
            committed: committed.and_then(rfc3339_signed),
            xid: xid.map(|it| it.to_string()),
            author: closer.author,
            row,
            was: was.unwrap_or_default(),
            parts: value.parts,
        }))
    }
}
