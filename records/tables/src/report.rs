//! The result of a comparison, which is the document `table_verification`. Its texts quote the database and the ledger.

use std::collections::BTreeMap;

use quorate_core::display::count;
use quorate_core::report::text;
use serde::{Deserialize, Serialize};

use crate::name::TableName;
use crate::row::Row;

/// The values of [`Finding::kind`].
pub(crate) mod kinds {
    pub(crate) const GAP: &str = "gap";
    pub(crate) const DEFINITION: &str = "definition";
    pub(crate) const APPEND_ONLY: &str = "append_only";
    pub(crate) const ERASURE: &str = "erasure";
    pub(crate) const INCOMPLETE: &str = "incomplete";
}

/// A report has this many items in each list at most, and counts all.
pub(crate) const LISTED: i64 = 1_000;

/// What a comparison found.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// Whether the rows were compared, and nothing needs an acceptance.
    pub intact: bool,
    /// Why the rows were not compared. The findings are then those that were recorded earlier.
    pub not_compared: Option<&'static str>,
    /// The principal of the capture.
    pub captured_by: Option<String>,
    /// The tables that were compared.
    pub tables: Vec<TableSummary>,
    /// What is wrong apart from rows that differ, oldest first.
    pub findings: Vec<Finding>,
    /// The number of all such findings.
    #[serde(serialize_with = "text")]
    pub finding_count: i64,
    /// The differences by their kind and their columns, smallest group first, so that one edit stands out in a migration.
    pub groups: Vec<Group>,
    /// The rows that differ, in the order of those groups.
    pub differences: Vec<Difference>,
    /// The rows that the tables have, and whose recorded versions were erased.
    pub erased_rows: Vec<ErasedRow>,
    /// The findings that were accepted, newest first.
    pub accepted: Vec<Accepted>,
}

/// One table in the snapshot.
#[derive(Debug, Serialize)]
pub struct TableSummary {
    /// Its name.
    pub table: TableName,
    /// The rows that the database has.
    #[serde(serialize_with = "text")]
    pub rows: i64,
    /// The rows that differ from the history.
    #[serde(serialize_with = "text")]
    pub differing: i64,
    /// The rows whose versions were erased.
    #[serde(serialize_with = "text")]
    pub erased: i64,
}

/// Something that the history cannot account for.
#[derive(Debug, Serialize)]
pub struct Finding {
    /// `gap`, `definition`, `append_only`, `erasure`, or `incomplete`, which cannot be accepted.
    pub kind: String,
    /// `None` if it concerns all tables.
    pub table: Option<String>,
    /// For people.
    pub description: String,
    /// The primary key of the row that it concerns.
    pub key: Option<Row>,
    /// When it was recorded.
    pub time: Option<String>,
}

/// A finding with its acceptance.
#[derive(Debug, Serialize)]
pub struct Accepted {
    /// What was found.
    #[serde(flatten)]
    pub finding: Finding,
    /// Who accepted it.
    pub accepted_by: Option<String>,
    /// Why.
    pub reason: String,
}

/// Rows that differ in the same way.
#[derive(Debug, Serialize)]
pub struct Group {
    /// Their table.
    pub table: String,
    /// As in [`Difference`].
    pub kind: String,
    /// As in [`Difference`].
    pub columns: Vec<String>,
    /// How many.
    #[serde(serialize_with = "text")]
    pub rows: i64,
}

/// A row that the database had, and the history does not, or the reverse.
#[derive(Debug, Serialize, Deserialize)]
pub struct Difference {
    /// Its table.
    pub table: String,
    /// `changed`, `missing` from the database, or `added` to it.
    pub kind: String,
    /// Its primary key, or the whole row if there is none. It is empty if the row is known only by a placeholder.
    pub key: Row,
    /// For `changed`: each column that differs, with its value in the history and in the database.
    pub columns: BTreeMap<String, [Option<String>; 2]>,
}

/// A row whose recorded versions were erased. It is compared by its digest.
#[derive(Debug, Serialize)]
pub struct ErasedRow {
    /// Its table.
    pub table: TableName,
    /// Its primary key, as the database has it.
    pub key: Row,
}

impl Finding {
    pub(crate) fn new(kind: &str, table: Option<&TableName>, description: String) -> Self {
        Self {
            kind: kind.to_owned(),
            table: table.map(ToString::to_string),
            description,
            key: None,
            time: None,
        }
    }

    /// A line for people, which names no row.
    #[must_use]
    pub fn summary(&self) -> String {
        format!("{}: {}", self.table.as_deref().unwrap_or("all tables"), self.description)
    }
}

impl Group {
    /// A line for people, which names no row.
    #[must_use]
    pub fn summary(&self) -> String {
        let (table, rows) = (&self.table, count(self.rows, "row"));
        match self.kind.as_str() {
            "missing" => format!("{table}: {rows} missing from the database"),
            "added" => format!("{table}: {rows} not in the history"),
            _ if self.columns.is_empty() => format!("{table}: {rows} changed"),
            _ => format!("{table}: {rows} changed in {}", self.columns.join(", ")),
        }
    }
}
