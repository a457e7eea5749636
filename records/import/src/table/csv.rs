//! The rows of a CSV file as JSON objects.
//!
//! Contract: a cell stays the text that it is; no number or date is interpreted. The fields are sorted by name, so a row has
//! the same value whatever the order of the columns, the delimiter, the quoting and the encoding.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::display;

use super::input::{Input, Row, RowSink};
use super::records::{Cell, Dialect, Record, Records};
use crate::error::Error;
use crate::event::{Event, Observer};

/// The header is looked for in so many records: reports have a title above it.
const SEARCHED: usize = 30;
/// Without a header, the delimiter must give this many records the right number of cells.
const SAMPLED: usize = 1_000;
const DELIMITERS: [(u8, &str); 4] = [(b',', "commas"), (b';', "semicolons"), (b'\t', "tabs"), (b'|', "bars")];

/// How a file is laid out.
pub(super) struct Layout {
    dialect: Dialect,
    delimiter: u8,
    /// The line of the header, or the last one before the rows.
    header: usize,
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
                let layout = Self { dialect: dialect.clone(), delimiter: *delimiter, header, names, key };
                return layout.with_fitting_delimiter(input)?.checked(input);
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

    /// Without a header, only the number of cells shows the delimiter. Decimal commas can make two delimiters fit.
    fn with_fitting_delimiter(mut self, input: &Input) -> Result<Self, Error> {
        if self.dialect.columns.len() < 2 || self.dialect.delimiter.is_some() {
            return Ok(self);
        }
        let mut fitting = Vec::new();
        for (delimiter, name) in DELIMITERS {
            fitting.extend(self.fit(input, delimiter).map(|has_stray| (has_stray, delimiter, name)));
        }
        if fitting.iter().any(|(has_stray, ..)| !has_stray) {
            fitting.retain(|(has_stray, ..)| !has_stray);
        }
        match fitting.as_slice() {
            // Reading the file will name the line that does not fit.
            [] => {}
            [(_, delimiter, _)] => self.delimiter = *delimiter,
            [(_, _, one), (_, _, other), ..] => {
                let columns = display::count(self.names.len(), "column");
                return Err(Error::rejected(
                    format!("{} can be split into {columns} at its {one} or at its {other}", input.name),
                    "name the delimiter, such as with --delimiter ';' or --delimiter tab",
                ));
            }
        }
        Ok(self)
    }

    /// `None` unless the delimiter gives the first rows the right number of cells; otherwise whether it leaves stray quotes.
    fn fit(&self, input: &Input, delimiter: u8) -> Option<bool> {
        let (mut records, mut has_stray) = (Records::new(input, delimiter, &self.dialect).ok()?, None);
        for _ in 0..SAMPLED {
            let Some(record) = self.next_row(&mut records).ok()? else { break };
            if !self.has_all_cells(&record) {
                return None;
            }
            has_stray = Some(has_stray.unwrap_or(false) || has_stray_quote(&record));
        }
        has_stray
    }

    /// Refuses a file if it is doubtful which line is the header. A wrong guess loses a row, or shifts every row number.
    pub(super) fn check_header(&self, input: &Input, observer: Observer<'_>) -> Result<(), Error> {
        let mut records = Records::new(input, self.delimiter, &self.dialect)?;
        let mut next = || {
            let cells =
                self.next_row(&mut records).ok().flatten().into_iter().flat_map(|record| record.cells);
            cells.map(|cell| cell.text).collect::<Vec<_>>()
        };
        let (line, first) = (self.header, next());
        if !self.dialect.columns.is_empty() {
            if !self.dialect.has_no_header && looks_like_names(&first, &next()) {
                let cells = display::shorten(&first.join(", "), 200);
                return Err(Error::rejected(
                    format!("the first row of {} looks like a header ({cells})", input.name),
                    "give --skip-lines to leave it out, or --no-header if it is data",
                ));
            }
            return Ok(());
        }
        if line > self.dialect.skip_lines + 1 {
            observer(Event::Warning(&format!(
                "the header is on line {line}; what is above it is not imported"
            )));
        }
        let names = display::shorten(&self.names.join(", "), 200);
        let doubt = format!("the header looks like a row of data ({names})");
        let next = "give --columns if the file has no header, or --header if this is one";
        match looks_like_data(&self.names, &first) {
            _ if self.dialect.has_header => Ok(()),
            true => Err(input.refuse(line, &doubt, next)),
            // With row numbers, no name confirms the header.
            false if self.key.is_empty() && !looks_like_names(&self.names, &first) => {
                Err(input.refuse(line, &format!("nothing shows that this is the header ({names})"), next))
            }
            false => Ok(()),
        }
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

    /// Spreadsheets add empty columns at the end, to some rows or to all. These do not count.
    fn named_columns(&self) -> usize {
        self.names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1)
    }

    fn has_all_cells(&self, Record { cells, .. }: &Record) -> bool {
        cells.len() >= self.named_columns()
            && cells.iter().skip(self.names.len()).all(|cell| cell.text.trim().is_empty())
    }

    fn next_row(&self, records: &mut Records<'_>) -> Result<Option<Record>, Error> {
        while let Some(record) = records.next()? {
            if record.line > self.header && !self.is_decoration(&record) {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    /// Gives each row, and then fails if the file seems to have escapes that the dialect does not name.
    pub(super) fn read(&self, input: &Input, sink: RowSink<'_>) -> Result<(), Error> {
        let fields = self.fields();
        let mut records = Records::new(input, self.delimiter, &self.dialect)?;
        while let Some(record) = self.next_row(&mut records)? {
            let Record { line, ref cells } = record;
            if !self.has_all_cells(&record) {
                let problem = format!(
                    "the row has {}, and the table {}",
                    display::count(cells.len(), "cell"),
                    display::count(self.named_columns(), "column")
                );
                let next = "put quotes around cells with a delimiter or a line break in them, and remove lines that are not rows; \
                            --skip-lines leaves out a title, and --escapes reads what PostgreSQL and MySQL escape with backslashes";
                return Err(input.refuse(line, &problem, next));
            }
            let columns = fields.iter().zip(&self.names).zip(cells);
            let kept = columns.filter(|((_, name), cell)| !name.is_empty() || !cell.text.is_empty());
            let object: BTreeMap<_, _> = kept.map(|((field, _), cell)| (field, self.content(cell))).collect();
            let part =
                |column: &usize| cells.get(*column).and_then(|cell| self.content(cell)).unwrap_or_default();
            let key = self.key.iter().map(|column| part(column).trim().to_owned()).collect();
            sink(Row { line, key, value: serde_json::to_vec(&object).map_err(Error::other)? })?;
        }
        let Some((line, escape)) = records.evidence.escape().filter(|_| self.dialect.escapes.is_none())
        else {
            return Ok(());
        };
        let next = "give --escapes postgres for the text format of COPY, --escapes mysql for INTO OUTFILE, or --escapes none if \
                    backslashes are ordinary characters";
        Err(input.refuse(*line, &format!("{escape} may be an escape"), next))
    }

    fn content<'a>(&self, cell: &'a Cell) -> Option<&'a str> {
        let text = if self.dialect.trim && !cell.is_quoted { cell.text.trim() } else { &cell.text };
        (!cell.is_null).then_some(text)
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
    for delimiter in
        dialect.delimiter.map_or_else(|| DELIMITERS.map(|(byte, _)| byte).to_vec(), |given| vec![given])
    {
        let (mut records, mut widest) = (Records::new(input, delimiter, dialect)?, 0);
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
    candidates
        .sort_by_key(|(_, record)| (record.line, has_stray_quote(record), usize::MAX - record.cells.len()));
    fault.filter(|_| candidates.is_empty()).map_or(Ok(candidates), Err)
}

/// A wrong delimiter that cuts a quoted cell in two leaves quotes in both halves.
fn has_stray_quote(record: &Record) -> bool {
    record.cells.iter().any(|cell| !cell.is_quoted && cell.text.contains('"'))
}

fn filled(record: &Record) -> usize {
    record.cells.iter().filter(|cell| !cell.text.trim().is_empty()).count()
}

/// Some databases export their names in capitals.
fn column(names: &[String], wanted: &str) -> Option<usize> {
    let exact = names.iter().position(|name| name == wanted);
    exact.or_else(|| names.iter().position(|name| name.eq_ignore_ascii_case(wanted)))
}

/// What a cell looks like. A header is told from a row of data by the shapes of their cells.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Empty,
    Number,
    /// A date, a time, an IP address or a UUID.
    Code,
    Email,
    Text,
}

fn shape(cell: &str) -> Shape {
    let cell = cell.trim();
    let consists_of = |others: &str| {
        cell.contains(|c: char| c.is_ascii_digit())
            && cell.chars().all(|c| c.is_ascii_digit() || others.contains(c))
    };
    match cell {
        "" | "\\N" | "NULL" => Shape::Empty,
        _ if consists_of(".,-+") && !cell[1..].contains('-') => Shape::Number,
        _ if consists_of(".,-+:/ TZ") || (cell.len() >= 32 && consists_of("abcdefABCDEF-")) => Shape::Code,
        _ if cell.split_once('@').is_some_and(|(user, host)| !user.is_empty() && host.contains('.')) => {
            Shape::Email
        }
        _ => Shape::Text,
    }
}

fn is_value(cell: &str) -> bool {
    !matches!(shape(cell), Shape::Empty | Shape::Text)
}

/// Whether a supposed header has a number or a date, or repeats a cell of the row below it.
fn looks_like_data(names: &[String], row: &[String]) -> bool {
    names.iter().any(|name| is_value(name))
        || names.iter().zip(row).any(|(name, cell)| !name.is_empty() && name == cell.trim())
}

/// Whether a supposed row has only text, although the row below it has numbers or dates.
fn looks_like_names(first: &[String], second: &[String]) -> bool {
    !first.iter().any(|cell| is_value(cell))
        && first.iter().zip(second).any(|(name, cell)| shape(name) == Shape::Text && is_value(cell))
}
