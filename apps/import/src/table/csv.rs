//! The rows of a CSV file as JSON objects.
//!
//! Contract: a cell stays the text that it is; no number or date is interpreted. The fields are sorted by name, so a row has
//! the same value whatever the order of the columns, the delimiter, the quoting and the encoding.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::display;

use super::input::{Input, Row, RowSink};
use super::records::{Cell, Quotes, Record, Records};
use crate::error::Error;

/// The header is looked for in so many records: reports have a title above it.
const SEARCHED: usize = 30;

/// How a CSV file is written. The default reads RFC 4180, and detects the header and the delimiter.
#[derive(Debug, Clone, Default)]
pub struct Dialect {
    /// The byte that separates cells. By default, whichever of `,`, `;`, tab and `|` the header uses.
    pub delimiter: Option<u8>,
    /// The column names, for a file without a header.
    pub columns: Vec<String>,
    /// The number of lines to skip at the beginning.
    pub skip_lines: usize,
    /// How a quote is escaped.
    pub quotes: Quotes,
    /// An unquoted cell with this text is null.
    pub null: Option<String>,
    /// Whether spaces around unquoted cells are removed.
    pub trim: bool,
}

/// How a file is laid out.
pub(super) struct Layout {
    dialect: Dialect,
    delimiter: u8,
    /// The line of the header, or the last one before the rows.
    pub(super) header: usize,
    /// The names of the columns. Some may be empty.
    names: Vec<String>,
    /// Which columns make the key.
    key: Vec<usize>,
}

impl Layout {
    /// The header is the first record that names the columns of the key, with the delimiter that gives it most cells.
    pub(super) fn find(input: &Input, dialect: &Dialect, key: &[String]) -> Result<Self, Error> {
        let mut candidates = candidates(input, dialect)?;
        if key.is_empty() || !dialect.columns.is_empty() {
            // There is no name to look for, so a title cannot be told from a header.
            candidates.truncate(1);
        }
        let names = |record: &Record| match dialect.columns.as_slice() {
            [] => (record.line, record.cells.iter().map(|cell| cell.text.trim().to_owned()).collect()),
            given => (dialect.skip_lines, given.to_vec()),
        };
        for (delimiter, record) in &candidates {
            let (header, names) = names(record);
            if let Some(key) = key.iter().map(|wanted| column(&names, wanted)).collect() {
                return Self { dialect: dialect.clone(), delimiter: *delimiter, header, names, key }
                    .checked(input);
            }
        }
        let Some((_, likely)) = candidates.iter().min_by_key(|(_, record)| filled(record) < 2) else {
            return Err(Error::rejected(format!("{} is empty", input.name), "export the table again"));
        };
        let found = display::shorten(&names(likely).1.join(", "), 300);
        Err(Error::rejected(
            format!(
                "{} has no header with {}; its columns seem to be: {found}",
                input.name,
                key.join(" and ")
            ),
            "name the column that identifies a row with --key, or give --row-numbers; --skip-lines leaves out a title, \
             and a file without a header needs --columns",
        ))
    }

    fn checked(self, input: &Input) -> Result<Self, Error> {
        let mut seen = BTreeSet::new();
        match self.fields().into_iter().find(|name| !seen.insert(name.clone())) {
            Some(name) => Err(Error::rejected(
                format!("{} has two columns named {name}", input.name),
                "rename one of them",
            )),
            None => Ok(self),
        }
    }

    /// The names of the columns in the objects.
    fn fields(&self) -> Vec<String> {
        let field = |(name, number): (&String, usize)| {
            if name.is_empty() { format!("column {number}") } else { name.clone() }
        };
        self.names.iter().zip(1..).map(field).collect()
    }

    pub(super) fn read(&self, input: &Input, sink: RowSink<'_>) -> Result<(), Error> {
        let fields = self.fields();
        // Spreadsheets add empty columns at the end, to some rows or to all.
        let named = self.names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        let mut records = Records::new(input, self.delimiter, self.dialect.quotes, self.dialect.skip_lines)?;
        while let Some(record) = records.next()? {
            if record.line <= self.header || self.is_decoration(&record) {
                continue;
            }
            let Record { line, cells } = record;
            if cells.len() < named || cells.iter().skip(fields.len()).any(|cell| !cell.text.trim().is_empty())
            {
                let problem = format!(
                    "the row has {}, and the table {}",
                    display::count(cells.len(), "cell"),
                    display::count(named, "column")
                );
                let next = "put quotes around cells with a delimiter or a line break in them, and remove lines that are not rows; \
                            --skip-lines leaves out a title";
                return Err(input.refuse(line, &problem, next));
            }
            let columns = fields.iter().zip(&self.names).zip(&cells);
            let kept = columns.filter(|((_, name), cell)| !name.is_empty() || !cell.text.is_empty());
            let object: BTreeMap<_, _> = kept.map(|((field, _), cell)| (field, self.content(cell))).collect();
            let part =
                |column: &usize| cells.get(*column).and_then(|cell| self.content(cell)).unwrap_or_default();
            let key = self.key.iter().map(|column| part(column).trim().to_owned()).collect();
            sink(Row { line, key, value: serde_json::to_vec(&object).map_err(Error::other)? })?;
        }
        Ok(())
    }

    fn content<'a>(&self, cell: &'a Cell) -> Option<&'a str> {
        let text = if self.dialect.trim && !cell.is_quoted { cell.text.trim() } else { &cell.text };
        (cell.is_quoted || self.dialect.null.as_deref() != Some(text)).then_some(text)
    }

    /// Whether a record is empty, the header again, or what SQL shells print: a rule under the header, or `(12 rows)`.
    fn is_decoration(&self, record: &Record) -> bool {
        // Each of several files that were joined may have had a byte order mark.
        let texts = || record.cells.iter().map(|cell| cell.text.trim_start_matches('\u{feff}').trim());
        let is_rule = |text: &str| text.starts_with('-') && text.bytes().all(|byte| b"-+".contains(&byte));
        let is_count = |text: &str| {
            let words =
                text.strip_prefix('(').map(|text| text.trim_start_matches(|c: char| c.is_ascii_digit()));
            matches!(words, Some(" row)" | " rows)" | " row affected)" | " rows affected)"))
        };
        texts().all(str::is_empty)
            || (self.names.len() > 1 && texts().eq(&self.names))
            || (self.header > 0 && record.line == self.header + 1 && texts().all(is_rule))
            || (record.cells.len() == 1 && texts().all(is_count))
    }
}

/// The records that may be the header, each with its delimiter, the most likely first. Only narrower ones may stand above a
/// header: in an audit table, a row may well hold the name of a column.
fn candidates(input: &Input, dialect: &Dialect) -> Result<Vec<(u8, Record)>, Error> {
    let (mut candidates, mut fault) = (Vec::new(), None);
    for delimiter in dialect.delimiter.map_or_else(|| b",;\t|".to_vec(), |given| vec![given]) {
        let (mut records, mut widest) =
            (Records::new(input, delimiter, dialect.quotes, dialect.skip_lines)?, 0);
        for _ in 0..SEARCHED {
            match records.next() {
                Ok(Some(record)) if filled(&record) <= widest => {}
                Ok(Some(record)) => {
                    widest = filled(&record);
                    candidates.push((delimiter, record));
                }
                Ok(None) => break,
                // With a wrong delimiter, quotes seem not to match.
                Err(error) => {
                    fault.get_or_insert(error);
                    break;
                }
            }
        }
    }
    // A wrong delimiter that cuts a quoted cell in two leaves quotes in both halves.
    let stray = |record: &Record| record.cells.iter().any(|cell| !cell.is_quoted && cell.text.contains('"'));
    candidates.sort_by_key(|(_, record)| (record.line, stray(record), usize::MAX - record.cells.len()));
    fault.filter(|_| candidates.is_empty()).map_or(Ok(candidates), Err)
}

fn filled(record: &Record) -> usize {
    record.cells.iter().filter(|cell| !cell.text.trim().is_empty()).count()
}

/// Some databases export their names in capitals.
fn column(names: &[String], wanted: &str) -> Option<usize> {
    let exact = names.iter().position(|name| name == wanted);
    exact.or_else(|| names.iter().position(|name| name.eq_ignore_ascii_case(wanted)))
}
