//! Splits CSV into records and cells.
//!
//! Contract: a quote that is not closed, or not doubled, is an error. The parser alone would accept it, and put the rows after
//! it into one cell; so each cell is compared with the bytes that it was read from.

use std::fs::File;
use std::io::{BufRead as _, BufReader};

use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

use super::input::{Input, copy_failed};
use crate::error::Error;
use crate::source::MAX_VALUE;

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

pub(super) struct Cell {
    pub(super) text: String,
    pub(super) is_quoted: bool,
}

pub(super) struct Record {
    /// Where it begins, from 1.
    pub(super) line: usize,
    pub(super) cells: Vec<Cell>,
}

pub(super) struct Records<'a> {
    input: &'a Input,
    text: BufReader<&'a File>,
    parser: Reader,
    quotes: Quotes,
    /// The line that is being read, and the last byte that was.
    line: usize,
    last: u8,
    /// The bytes that the cell was read from.
    raw: Vec<u8>,
}

impl<'a> Records<'a> {
    pub(super) fn new(
        input: &'a Input,
        delimiter: u8,
        quotes: Quotes,
        skip_lines: usize,
    ) -> Result<Self, Error> {
        let escape = (quotes == Quotes::Backslash).then_some(b'\\');
        let parser =
            ReaderBuilder::new().delimiter(delimiter).quoting(quotes != Quotes::None).escape(escape).build();
        let (mut text, mut line) = (input.reader()?, 1);
        while line <= skip_lines && text.skip_until(b'\n').map_err(copy_failed)? > 0 {
            line += 1;
        }
        Ok(Self { input, text, parser, quotes, line, last: 0, raw: Vec::new() })
    }

    pub(super) fn next(&mut self) -> Result<Option<Record>, Error> {
        let mut record = Record { line: self.line, cells: Vec::new() };
        let (mut cell, mut piece, mut length) = (Vec::new(), [0; 512], 0);
        loop {
            let bytes = self.text.fill_buf().map_err(copy_failed)?;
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
            if length > MAX_VALUE || record.cells.len() > MAX_CELLS {
                let problem = format!("the row has more than {MAX_VALUE} bytes or {MAX_CELLS} cells");
                return Err(self.input.refuse(record.line, &problem, "look for a quote that is not closed"));
            }
            match result {
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
                ReadFieldResult::End => return Ok(None),
                ReadFieldResult::Field { record_end } => {
                    // Without the delimiter or the end of the line, which the end of the file does not have.
                    self.raw.truncate(self.raw.len().saturating_sub(read.min(1)));
                    let problem = || format!("the quotes of cell {} do not match", record.cells.len() + 1);
                    let cell = self.cell(std::mem::take(&mut cell));
                    let cell = cell.ok_or_else(|| self.input.refuse(record.line, &problem(), QUOTING))?;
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
        let is_quoted = self.quotes != Quotes::None && self.raw.starts_with(b"\"");
        if is_quoted {
            let raw = self.raw.trim_ascii_end();
            let mut inside = raw[1..].strip_suffix(b"\"")?.iter();
            while let Some(byte) = inside.next() {
                match byte {
                    b'"' => inside.next().filter(|next| **next == b'"')?,
                    b'\\' if self.quotes == Quotes::Backslash => inside.next()?,
                    _ => continue,
                };
            }
            // Spaces after the closing quote are not part of the cell.
            text.truncate(text.len().checked_sub(self.raw.len() - raw.len())?);
        }
        Some(Cell { text: String::from_utf8(text).ok()?, is_quoted })
    }
}
