//! Shows captured tables in `quorate sql`, and writes them out for `psql`.

use std::collections::BTreeMap;

use quorate_client::Micros;
use quorate_mirror::Snapshot;

use super::store::{History, literal};
use crate::definition::Column;
use crate::error::Error;
use crate::name::{TableName, quote};
use crate::postgres::FORMATS;
use crate::row::{Row, to_json};

impl History {
    /// Adds a view of each table as it was at a time, and makes all other views show that time too.
    ///
    /// A view is named `"SCHEMA.TABLE"`, and also `TABLE` unless that is ambiguous. It never replaces one of the copy's own views, because
    /// any writer could then choose what `events` shows. Also returns the tables that lack their short name.
    pub async fn into_snapshot(self, time: Option<Micros>) -> Result<(Snapshot, Vec<String>), Error> {
        let (connection, step) = (self.connection()?, self.step_at(time)?);
        let mut by_short_name = BTreeMap::<String, Vec<(&TableName, String)>>::new();
        for name in self.state.tables.keys() {
            let Some(definition) = self.definition_at(name, step)?.filter(|it| !it.columns.is_empty()) else {
                continue;
            };
            let columns: Vec<_> = definition.columns.iter().map(select).collect();
            let query =
                format!("SELECT {} {} AND row IS NOT NULL", columns.join(", "), self.entries_at(name, step));
            by_short_name.entry(name.name.to_ascii_lowercase()).or_default().push((name, query));
        }
        let create = |view: &str, query: &str| {
            let is_free = connection.prepare(&format!("SELECT * FROM {}", quote(view))).is_err();
            // A definition that SQLite refuses must not take the other tables and the events with it.
            is_free
                && connection
                    .execute(&format!("CREATE TEMPORARY VIEW {} AS {query}", quote(view)), [])
                    .is_ok()
        };
        let mut qualified = Vec::new();
        for tables in by_short_name.values() {
            for (TableName { schema, name }, query) in tables {
                let long = format!("{schema}.{name}");
                if create(&long, query) && !((tables.len() == 1 || schema == "public") && create(name, query))
                {
                    qualified.push(long);
                }
            }
        }
        Ok((self.mirror.into_snapshot(&self.source, self.updated, time).await?, qualified))
    }

    /// Writes a script for `psql` that loads the rows of a table at a time `into` a table. Returns the number of rows, and of those
    /// that are left out because they were erased.
    pub fn export<E: From<Error>>(
        &self,
        name: &TableName,
        time: Option<Micros>,
        into: &TableName,
        mut write: impl FnMut(&str) -> Result<(), E>,
    ) -> Result<(u64, u64), E> {
        let step = self.step_at(time)?;
        let columns =
            self.definition_at(name, step)?.ok_or_else(|| Error::UnknownTable(name.clone()))?.columns;
        // No table has a zero byte. After one, psql drops the rest of the line, and would then read the rows as commands.
        let mut write = |line: &str| match line.contains('\0') {
            true => Err(Error::Refused(format!(
                "the history of {name} has a zero byte, so it is not what a capture recorded"
            ))
            .into()),
            false => write(line),
        };
        let list: Vec<_> = columns.iter().map(|it| quote(&it.name)).collect();
        write(&format!(
            "\\set ON_ERROR_STOP on\n{FORMATS}\nCOPY {} ({}) FROM stdin;\n",
            into.quoted(),
            list.join(", ")
        ))?;
        let mut statement = self
            .connection()?
            .prepare(&format!("SELECT row {}", self.entries_at(name, step)))
            .map_err(Error::from)?;
        let (mut written, mut erased) = (0, 0);
        for json in statement.query_map([], |row| row.get::<_, Option<String>>(0)).map_err(Error::from)? {
            let Some(json) = json.map_err(Error::from)? else {
                erased += 1;
                continue;
            };
            let row: Row = serde_json::from_str(&json).map_err(Error::from)?;
            let cells: Vec<_> = columns
                .iter()
                .map(|it| row.get(&it.name).map_or_else(|| r"\N".to_owned(), |it| escape(it)))
                .collect();
            write(&(cells.join("\t") + "\n"))?;
            written += 1;
        }
        write("\\.\n")?;
        Ok((written, erased))
    }
}

/// A value in the text format of `COPY`.
fn escape(text: &str) -> String {
    text.replace('\\', r"\\").replace('\t', r"\t").replace('\n', r"\n").replace('\r', r"\r")
}

/// The expression that gives a column the nearest type of SQLite.
fn select(Column { name, type_name }: &Column) -> String {
    let text = format!("(row ->> {})", literal(&format!("$.{}", to_json(name))));
    let base = if type_name.ends_with("[]") { "" } else { type_name.split('(').next().unwrap_or_default() };
    let value = match base {
        "smallint" | "integer" | "bigint" => format!("CAST({text} AS INTEGER)"),
        // A cast would turn NaN and Infinity into 0.
        "numeric" => format!("iif({text} GLOB '*[0-9]*', CAST({text} AS NUMERIC), {text})"),
        "real" | "double precision" => format!("iif({text} GLOB '*[0-9]*', CAST({text} AS REAL), {text})"),
        "boolean" => format!("{text} = 't'"),
        "bytea" => format!("unhex(substr({text}, 3))"),
        _ => format!("CAST({text} AS TEXT)"),
    };
    format!("{value} AS {}", quote(name))
}
