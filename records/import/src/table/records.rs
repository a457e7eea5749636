//! Splits CSV into records and cells.
//!
//! Contract: a quote that is not closed, or not doubled, is an error. The parser alone would accept it, and put the rows after
//! it into one cell; so each cell is compared with the bytes that it was read from.

use std::io::{BufRead as _, BufReader, Read as _};

use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

use super::escapes::{self, Escapes, Evidence};
use super::input::{Input, Text, read_failed};
use crate::error::Error;
use crate::limit::{self, LARGER_CLUSTER};

/// Twice what a spreadsheet can have.
const MAX_CELLS: usize = 32_768;
const QUOTING: &str = "a quote within a quoted cell is written twice; if this file writes \\\" instead, give --quotes \
                       backslash, and if quotes mean nothing in it, --quotes none";

/// How a quote is escaped in a quoted cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Quotes {
    /// `""`, as in RFC 4180.
    #[default]
    Doubled,
    /// `\"`.
    Backslash,
    /// Quotes are ordinary characters.
    None,
}

/// How a CSV file is written. The default reads RFC 4180, and detects the header and the delimiter.
#[derive(Debug, Clone, Default)]
pub struct Dialect {
    /// The byte that separates cells. By default, whichever of `,`, `;`, tab and `|` fits the header or `columns`.
    pub delimiter: Option<u8>,
    /// The column names, for a file without a header.
    pub columns: Vec<String>,
    /// Whether the file is known to have a header, even if that looks like a row.
    pub has_header: bool,
    /// Whether the first row of a file with `columns` is known to be data, even if it looks like a header.
    pub has_no_header: bool,
    /// The number of lines to skip at the beginning.
    pub skip_lines: usize,
    /// How a quote is escaped.
    pub quotes: Quotes,
    /// What a backslash means. By default it is an ordinary character, and a file is refused if it looks like an escape.
    pub escapes: Option<Escapes>,
    /// An unquoted cell with this text is null.
    pub null: Option<String>,
    /// Whether spaces around unquoted cells are removed.
    pub trim: bool,
}

pub(super) struct Cell {
    pub(super) text: String,
    pub(super) is_quoted: bool,
    pub(super) is_null: bool,
}

pub(super) struct Record {
    /// Where it begins, from 1.
    pub(super) line: usize,
    pub(super) cells: Vec<Cell>,
}

pub(super) struct Records<'a> {
    input: &'a Input,
    dialect: &'a Dialect,
    delimiter: u8,
    text: BufReader<Text<'a>>,
    parser: Reader,
    pub(super) evidence: Evidence,
    /// Whether the first line of a file with escapes ends in CR LF.
    is_crlf: Option<bool>,
    /// The line that is being read, and the last byte that was.
    line: usize,
    last: u8,
    /// The bytes that the cell was read from.
    raw: Vec<u8>,
}

impl<'a> Records<'a> {
    pub(super) fn new(input: &'a Input, delimiter: u8, dialect: &'a Dialect) -> Result<Self, Error> {
        let escape = (dialect.quotes == Quotes::Backslash).then_some(b'\\');
        let quoting = dialect.quotes != Quotes::None;
        let parser = ReaderBuilder::new().delimiter(delimiter).quoting(quoting).escape(escape).build();
        let (text, evidence) = (input.reader(), Evidence::default());
        let mut records = Self {
            input,
            dialect,
            delimiter,
            text,
            parser,
            evidence,
            is_crlf: None,
            line: 1,
            last: 0,
            raw: Vec::new(),
        };
        while records.line <= dialect.skip_lines {
            let most = records.max_bytes() as u64 + 1;
            match records.text.by_ref().take(most).skip_until(b'\n').map_err(read_failed)? {
                0 => break,
                length => records.check_size(records.line, length, 0)?,
            }
            records.line += 1;
        }
        Ok(records)
    }

    /// Quotes and padding can make a row longer than its value, and so can a title.
    fn max_bytes(&self) -> usize {
        (2 * self.input.max_value).max(1 << 20)
    }

    fn check_size(&self, line: usize, bytes: usize, cells: usize) -> Result<(), Error> {
        let problem = if bytes > self.max_bytes() {
            limit::exceeded("the row", self.input.max_value)
        } else if cells > MAX_CELLS {
            format!("the row has more than {MAX_CELLS} cells")
        } else {
            return Ok(());
        };
        let next = format!("look for a quote that is not closed; if the row is correct, {LARGER_CLUSTER}");
        Err(self.input.refuse(line, &problem, &next))
    }

    pub(super) fn next(&mut self) -> Result<Option<Record>, Error> {
        match self.dialect.escapes {
            None | Some(Escapes::None) => self.next_plain(),
            Some(escapes) => self.next_escaped(escapes),
        }
    }

    /// The CSV parser knows escapes only within quotes, whereas these formats also escape delimiters and line breaks.
    fn next_escaped(&mut self, escapes: Escapes) -> Result<Option<Record>, Error> {
        // MySQL encloses cells only on request, and does not by default, when the delimiter is a tab.
        let is_enclosed = escapes == Escapes::Mysql
            && match self.dialect.quotes {
                Quotes::Doubled => self.delimiter != b'\t',
                quotes => quotes == Quotes::Backslash,
            };
        let line = self.line;
        let (mut raws, mut raw, mut length) = (Vec::new(), Vec::new(), 0);
        let (mut escaped, mut in_quotes) = (false, false);
        while let Some(&byte) = self.text.fill_buf().map_err(read_failed)?.first() {
            self.text.consume(1);
            self.line += usize::from(byte == b'\n');
            length += 1;
            self.check_size(line, length, raws.len())?;
            match byte {
                _ if escaped => escaped = false,
                b'\\' => escaped = true,
                b'"' if is_enclosed && (in_quotes || raw.is_empty()) => in_quotes = !in_quotes,
                _ if in_quotes => {}
                b'\n' => break,
                _ if byte == self.delimiter => {
                    raws.push(std::mem::take(&mut raw));
                    continue;
                }
                _ => {}
            }
            raw.push(byte);
        }
        if length == 0 {
            return Ok(None);
        }
        // MySQL does not escape a carriage return in a cell, so only the first line can show how lines end.
        if *self.is_crlf.get_or_insert(raw.ends_with(b"\r")) {
            raw.pop_if(|last| *last == b'\r');
        }
        // The end of the data in a dump of PostgreSQL.
        if !(escapes == Escapes::Postgres && raws.is_empty() && raw == b"\\.") {
            raws.push(raw);
        }
        let cells = raws.iter().zip(1..).map(|(raw, number)| {
            let is_quoted = is_enclosed && raw.starts_with(b"\"");
            let inside = if is_quoted { raw[1..].strip_suffix(b"\"") } else { Some(&raw[..]) };
            let text = inside.and_then(|inside| String::from_utf8(escapes.decode(inside)?).ok());
            let problem = || format!("cell {number} has a quote that is not closed, or an invalid escape");
            let text =
                text.ok_or_else(|| self.input.refuse(line, &problem(), "check --escapes and --quotes"))?;
            Ok(Cell { text, is_quoted, is_null: !is_quoted && (raw == escapes::NULL || self.is_null(raw)) })
        });
        Ok(Some(Record { line, cells: cells.collect::<Result<_, Error>>()? }))
    }

    fn is_null(&self, unquoted: &[u8]) -> bool {
        let text = || str::from_utf8(unquoted).map(|text| if self.dialect.trim { text.trim() } else { text });
        self.dialect.null.as_deref().is_some_and(|null| text() == Ok(null))
    }

    fn next_plain(&mut self) -> Result<Option<Record>, Error> {
        let mut record = Record { line: self.line, cells: Vec::new() };
        let (mut cell, mut piece, mut length) = (Vec::new(), [0; 512], 0);
        loop {
            let bytes = self.text.fill_buf().map_err(read_failed)?;
            let (result, read, written) = self.parser.read_field(bytes, &mut piece);
            for &byte in &bytes[..read] {
                self.line += usize::from(byte == b'\r' || (byte == b'\n' && self.last != b'\r'));
                self.last = byte;
                if length == 0 && b"\r\n".contains(&byte) {
                    record.line = self.line;
                } else {
                    self.raw.push(byte);
                    length += 1;
                }
            }
            self.text.consume(read);
            cell.extend_from_slice(&piece[..written]);
            self.check_size(record.line, length, record.cells.len())?;
            match result {
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
                ReadFieldResult::End => return Ok(None),
                ReadFieldResult::Field { record_end } => {
                    // Without the delimiter or the end of the line, which the end of the file does not have.
                    self.raw.truncate(self.raw.len().saturating_sub(read.min(1)));
                    let problem = || format!("the quotes of cell {} do not match", record.cells.len() + 1);
                    let cell = self.cell(std::mem::take(&mut cell));
                    let cell = cell.ok_or_else(|| self.input.refuse(record.line, &problem(), QUOTING))?;
                    if !cell.is_null {
                        let is_resolved = cell.is_quoted && self.dialect.quotes == Quotes::Backslash;
                        self.evidence.observe(
                            record.line,
                            &self.raw,
                            if is_resolved { b"\"\\" } else { b"" },
                        );
                    }
                    record.cells.push(cell);
                    self.raw.clear();
                    if record_end {
                        return Ok(Some(record));
                    }
                }
            }
        }
    }

    /// `None` if its quotes do not match.
    fn cell(&self, mut text: Vec<u8>) -> Option<Cell> {
        let is_quoted = self.dialect.quotes != Quotes::None && self.raw.starts_with(b"\"");
        if is_quoted {
            let raw = self.raw.trim_ascii_end();
            let mut inside = raw[1..].strip_suffix(b"\"")?.iter();
            while let Some(byte) = inside.next() {
                match byte {
                    b'"' => inside.next().filter(|next| **next == b'"')?,
                    b'\\' if self.dialect.quotes == Quotes::Backslash => inside.next()?,
                    _ => continue,
                };
            }
            // Spaces after the closing quote are not part of the cell.
            text.truncate(text.len().checked_sub(self.raw.len() - raw.len())?);
        }
        let is_null = !is_quoted && self.is_null(&text);
        Some(Cell { text: String::from_utf8(text).ok()?, is_quoted, is_null })
    }
}
