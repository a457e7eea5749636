//! Writes and reads the rows file, as CSV or JSON Lines.
//!
//! The reader accepts any change that leaves every cell as it was, such as other quoting, delimiters or line ends. It refuses
//! additional columns, which the proof would not cover.

use std::fmt;
use std::io::{self, BufRead, Read, Write};

use quorate_core::display::{line, shorten};
use serde::de::{Deserializer as _, Error as _, MapAccess, Visitor};

use crate::error::VerifyError;
use crate::row::{COLUMNS, LEDGER, Row, VALUE, VALUE_ENCODING, columns};
use crate::spreadsheet::{escape, unescape, write_row};
use crate::text::{Csv, Lines, MAX_ROW, TextError, decode};

/// The format of a rows file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// RFC 4180 with a header, and [escaped](crate::spreadsheet) cells.
    Csv,
    /// One JSON object on each line.
    JsonLines,
}

impl Format {
    pub(crate) fn begin(self, file: &mut impl Write, is_trail: bool) -> io::Result<()> {
        match self {
            // Without the byte order mark, Excel reads the file in a legacy encoding.
            Self::Csv => write!(file, "\u{feff}{}\r\n", columns(is_trail).join(",")),
            Self::JsonLines => Ok(()),
        }
    }

    pub(crate) fn write(self, file: &mut impl Write, row: &Row) -> io::Result<()> {
        let row = &row[..columns(!row[LEDGER].is_empty()).len()];
        match self {
            Self::Csv => write_row(file, row.iter().map(String::as_str)),
            Self::JsonLines => write_json(file, row),
        }
    }
}

fn write_json(file: &mut impl Write, row: &[String]) -> io::Result<()> {
    for (column, (name, text)) in COLUMNS.iter().zip(row).enumerate() {
        write!(file, "{}\"{name}\":", if column == 0 { '{' } else { ',' })?;
        let is_shown = !text.is_empty() || (column == VALUE && !row[VALUE_ENCODING].is_empty());
        serde_json::to_writer(&mut *file, &is_shown.then_some(text))?;
    }
    file.write_all(b"}\n")
}

/// Reads a rows file of either format.
pub(crate) struct Rows<'a> {
    source: Source<'a>,
    columns: &'static [&'static str],
}

enum Source<'a> {
    Csv(Csv<Box<dyn BufRead + 'a>>),
    JsonLines(Lines<Box<dyn BufRead + 'a>>),
}

impl<'a> Rows<'a> {
    pub(crate) fn open(file: impl Read + 'a, is_trail: bool) -> Result<Self, VerifyError> {
        let columns = columns(is_trail);
        let mut input = decode(file).map_err(VerifyError::ReadRows)?;
        let first = input.fill_buf().map_err(VerifyError::ReadRows)?.trim_ascii_start().first().copied();
        if matches!(first, None | Some(b'{')) {
            return Ok(Self { source: Source::JsonLines(Lines::new(input, MAX_ROW)), columns });
        }
        let mut csv = Csv::new(input).map_err(VerifyError::ReadRows)?;
        let header = csv.read();
        let rows = Self { source: Source::Csv(csv), columns };
        if header.map_err(|error| rows.unreadable(error))?.is_none_or(|header| header != columns) {
            return Err(rows.problem(format_args!("the header is not {}", columns.join(","))));
        }
        Ok(rows)
    }

    pub(crate) fn read(&mut self) -> Result<Option<Row>, VerifyError> {
        let row = match &mut self.source {
            Source::Csv(csv) => csv.read().map(|cells| cells.map(|cells| from_cells(cells, self.columns))),
            Source::JsonLines(lines) => {
                lines.read().map(|line| line.map(|line| from_json(&line, self.columns)))
            }
        };
        row.map_err(|error| self.unreadable(error))?.transpose().map_err(|problem| self.problem(problem))
    }

    /// An error in the row that was read last.
    pub(crate) fn problem(&self, problem: impl fmt::Display) -> VerifyError {
        let row = match &self.source {
            Source::Csv(csv) => csv.number(),
            Source::JsonLines(lines) => lines.number,
        };
        VerifyError::Row { row, problem: line(&shorten(&problem.to_string(), 400)) }
    }

    fn unreadable(&self, error: TextError) -> VerifyError {
        match error {
            TextError::Io(error) => VerifyError::ReadRows(error),
            error => self.problem(error),
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum Malformed {
    #[error("it has {0} cells instead of {1}")]
    Cells(usize, usize),
    #[error("the apostrophe that keeps the column {0} from being evaluated was added or removed")]
    Escape(&'static str),
    #[error("{0}")]
    Json(#[from] serde_json::Error),
}

fn from_cells(cells: Vec<String>, columns: &[&str]) -> Result<Row, Malformed> {
    if cells.len() != columns.len() {
        return Err(Malformed::Cells(cells.len(), columns.len()));
    }
    let mut cells = cells.into_iter();
    let mut row: Row = std::array::from_fn(|_| cells.next().unwrap_or_default());
    for (name, cell) in COLUMNS.into_iter().zip(&mut row) {
        // Without its apostrophe, a formula would verify while the spreadsheet shows its result.
        if escape(unescape(cell)) != *cell {
            return Err(Malformed::Escape(name));
        }
        let prefix = cell.len() - unescape(cell).len();
        cell.replace_range(..prefix, "");
    }
    Ok(row)
}

fn from_json(line: &str, columns: &'static [&'static str]) -> Result<Row, Malformed> {
    let mut parser = serde_json::Deserializer::from_str(line);
    let row = parser.deserialize_map(Fields(columns))?;
    parser.end()?;
    Ok(row)
}

/// Refuses repeated fields, of which JSON tools disagree on the one that counts.
struct Fields(&'static [&'static str]);

impl<'de> Visitor<'de> for Fields {
    type Value = Row;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Row, A::Error> {
        let mut row: [Option<String>; COLUMNS.len()] = Default::default();
        while let Some((name, text)) = map.next_entry::<String, Option<String>>()? {
            match self.0.iter().zip(&mut row).find(|(column, _)| **column == name) {
                Some((_, cell @ None)) => *cell = Some(text.unwrap_or_default()),
                _ => {
                    return Err(A::Error::custom(format!(
                        "the field {} is unknown or repeated",
                        shorten(&name, 40)
                    )));
                }
            }
        }
        Ok(row.map(Option::unwrap_or_default))
    }
}
