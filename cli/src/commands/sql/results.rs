//! Prints the rows of a query as a table, as CSV, as JSON lines or as one document.

use std::borrow::Cow;

use quorate_mirror::{Cell, Coverage, Error, Updated};
use quorate_range::spreadsheet;
use serde::ser::{Serialize, Serializer};

use crate::args::OutputFormat;
use crate::error::CliError;
use crate::output::{json, text};
use crate::session::Session;

/// Rows are printed in blocks of this many, so memory does not grow with the result. The columns of a table never get narrower.
const BLOCK: usize = 1_000;
/// A longer cell is printed in full, but does not widen its column.
const MAX_WIDTH: usize = 80;

/// The document `query`.
#[derive(serde::Serialize)]
struct Document<'a> {
    ledger: &'a str,
    columns: &'a [String],
    rows: Vec<Object<'a>>,
    checkpoint: json::Checkpoint,
    #[serde(flatten)]
    coverage: &'a Coverage,
    events_not_json: String,
}

/// A row as a JSON object, in the order of the columns.
struct Object<'a> {
    columns: &'a [String],
    cells: Vec<Cell>,
}

impl Serialize for Object<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let value = |cell: &Cell| match cell {
            Cell::Null => serde_json::Value::Null,
            Cell::Integer(number) => (*number).into(),
            Cell::Real(number) => (*number).into(),
            Cell::Text(text) => text.as_str().into(),
            Cell::Blob(bytes) => serde_json::json!({ "base64": text::base64(bytes) }),
        };
        serializer.collect_map(self.columns.iter().zip(self.cells.iter().map(value)))
    }
}

/// Returns the number of rows.
pub(super) fn print(
    session: &Session,
    format: OutputFormat,
    updated: &Updated,
    events_not_json: u64,
    columns: &[String],
    rows: &mut dyn Iterator<Item = Result<Vec<Cell>, Error>>,
) -> Result<usize, CliError> {
    let columns = &distinct(columns);
    if session.output.is_document() {
        let rows: Vec<_> =
            rows.map(|cells| cells.map(|cells| Object { columns, cells })).collect::<Result<_, _>>()?;
        let document = Document {
            ledger: &session.ledger_name,
            columns,
            rows,
            checkpoint: json::Checkpoint::of(&updated.checkpoint),
            coverage: &updated.coverage,
            events_not_json: events_not_json.to_string(),
        };
        session.output.document("query", &document)?;
        return Ok(document.rows.len());
    }
    let mut header =
        (format != OutputFormat::Jsonl).then(|| columns.iter().cloned().map(Cell::Text).collect());
    let (mut count, mut widths) = (0, vec![0; columns.len()]);
    loop {
        let block = (&mut *rows).take(BLOCK).collect::<Result<Vec<_>, _>>()?;
        let is_last = block.len() < BLOCK;
        count += block.len();
        let block = header.take().into_iter().chain(block);
        let lines: String = match format {
            OutputFormat::Csv => block.map(|cells| csv_line(&cells)).collect(),
            OutputFormat::Jsonl => {
                block.map(|cells| json_line(&Object { columns, cells })).collect::<Result<_, _>>()?
            }
            _ => table(block, &mut widths),
        };
        session.output.text(&lines)?;
        if is_last {
            return Ok(count);
        }
    }
}

/// Numbers repeated names, as in `key`, `key:2`, so that a join loses no column in a JSON object.
fn distinct(columns: &[String]) -> Vec<String> {
    let mut names = Vec::<String>::new();
    for column in columns {
        let mut candidates =
            std::iter::once(column.clone()).chain((2..).map(|number| format!("{column}:{number}")));
        names.extend(candidates.find(|name| !names.contains(name)));
    }
    names
}

fn plain(cell: &Cell) -> Cow<'_, str> {
    match cell {
        Cell::Null => "".into(),
        Cell::Integer(number) => number.to_string().into(),
        Cell::Real(number) => format!("{number:?}").into(),
        Cell::Text(text) => text.into(),
        Cell::Blob(bytes) => format!("base64:{}", text::base64(bytes)).into(),
    }
}

/// Text is always quoted, which distinguishes it from NULL and keeps it in one cell where the list separator is a semicolon.
pub(crate) fn csv_line(cells: &[Cell]) -> String {
    let field = |cell: &Cell| match cell {
        Cell::Text(text) => format!("\"{}\"", spreadsheet::escape(text).replace('"', "\"\"")),
        cell => plain(cell).into_owned(),
    };
    cells.iter().map(field).collect::<Vec<_>>().join(",") + "\r\n"
}

fn json_line(row: &Object<'_>) -> Result<String, CliError> {
    Ok(serde_json::to_string(row).map_err(CliError::other)? + "\n")
}

fn table(rows: impl Iterator<Item = Vec<Cell>>, widths: &mut [usize]) -> String {
    let rows: Vec<Vec<_>> =
        rows.map(|cells| cells.iter().map(|cell| text::line(&plain(cell))).collect()).collect();
    for row in &rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = cell.chars().count().min(MAX_WIDTH).max(*width);
        }
    }
    let line = |row: &Vec<String>| {
        let cells: String =
            row.iter().zip(&*widths).map(|(cell, width)| format!("{cell:<width$}  ")).collect();
        format!("{}\n", cells.trim_end())
    };
    rows.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text_in_a_spreadsheet_and_in_a_terminal() {
        let text = |text: &str| Cell::Text(text.to_owned());
        let row = vec![
            text("=1+1"),
            Cell::Integer(-1),
            Cell::Null,
            text(""),
            text("a\";\x1b"),
            Cell::Blob(vec![255]),
        ];
        assert_eq!(csv_line(&row), "\"'=1+1\",-1,,\"\",\"a\"\";\x1b\",base64:/w==\r\n");
        assert_eq!(table([row].into_iter(), &mut [0; 6]), "=1+1  -1      a\";\\u{1b}  base64:/w==\n");
    }

    #[test]
    fn repeated_column_names_are_numbered() {
        assert_eq!(distinct(&["key", "key:2", "key"].map(String::from)), ["key", "key:2", "key:3"]);
    }
}
