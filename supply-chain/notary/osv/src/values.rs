//! Splits text into JSON values: one value, the elements of an array, or JSON Lines.
//!
//! Contract: memory is bounded whatever the size of the input. After a syntax error, reading resumes at the next line that opens
//! an object at the same indentation, which is the next record in JSON Lines and in an indented array.

use std::io::{self, BufRead as _, Read};

use quorate_base::text::{Decoded, decode};
use serde_json::value::RawValue;

const MAX_RECORD_MIB: usize = 16;
const MAX_RECORD_BYTES: usize = MAX_RECORD_MIB << 20;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The text of a value, or why it cannot be read, with the line on which it starts.
pub(crate) type Value<'a> = (usize, Result<&'a str, String>);

/// A window over the input that holds at least one whole record.
pub(crate) struct Values<R> {
    /// `None` once the window reaches the end of the input.
    rest: Option<Decoded<R>>,
    window: Vec<u8>,
    start: usize,
    line: usize,
    column: usize,
    is_in_array: bool,
}

impl<R: Read> Values<R> {
    pub(crate) fn new(input: R) -> io::Result<Self> {
        let mut values = Self {
            rest: Some(decode(input)),
            window: Vec::new(),
            start: 0,
            line: 1,
            column: 0,
            is_in_array: false,
        };
        let problem = match values.unread()? {
            [b'P', b'K', 3, 4, ..] => {
                "a zip archive cannot be read from a pipe or another archive; save it as a file"
            }
            [0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd, ..] | [0xfd, b'7', b'z', ..] => {
                "it is compressed; unpack it"
            }
            [0, ..] | [_, 0, ..] => {
                "it is binary data, or UTF-16 without a byte order mark; save it as UTF-8"
            }
            text if text.trim_ascii().is_empty() => "it is empty",
            _ => return Ok(values),
        };
        Err(io::Error::other(problem))
    }

    /// The next value, or `None` at the end.
    pub(crate) fn next(&mut self) -> io::Result<Option<Value<'_>>> {
        if !self.skip_separators()? {
            let is_cut_off = std::mem::take(&mut self.is_in_array);
            return Ok(is_cut_off
                .then(|| (self.line, Err("the file ends inside an array; fetch it again".to_owned()))));
        }
        let (line, column) = (self.line, self.column);
        let unread = self.unread()?;
        let text = &unread[..unread.len().min(MAX_RECORD_BYTES)];
        let mut parser = serde_json::Deserializer::from_slice(text).into_iter::<&RawValue>();
        let problem = match parser.next() {
            Some(Err(error)) if error.is_eof() && text.len() == MAX_RECORD_BYTES => {
                format!("the record is larger than {MAX_RECORD_MIB} MiB")
            }
            Some(Err(error)) => {
                let message = error.to_string();
                let cause = message.split(" at line ").next().unwrap_or_default();
                format!("this is not valid JSON: {cause} on line {}", line + error.line().saturating_sub(1))
            }
            _ => {
                let length = parser.byte_offset();
                self.advance(length);
                let text = str::from_utf8(&self.window[self.start - length..self.start]);
                return Ok(Some((line, text.map_err(|error| error.to_string()))));
            }
        };
        let problem = if self.resume(column)? {
            problem
        } else {
            self.is_in_array = false;
            format!("{problem}; nothing after it in this file was read")
        };
        Ok(Some((line, Err(problem))))
    }

    /// Returns whether a value follows.
    fn skip_separators(&mut self) -> io::Result<bool> {
        loop {
            let length = match self.unread()? {
                [] => return Ok(false),
                [bracket @ (b'[' | b']'), ..] => {
                    self.is_in_array = *bracket == b'[';
                    1
                }
                [b' ' | b'\t' | b'\r' | b'\n' | b',', ..] => 1,
                text if text.starts_with(BYTE_ORDER_MARK) => {
                    self.start += BYTE_ORDER_MARK.len();
                    0
                }
                _ => return Ok(true),
            };
            self.advance(length);
        }
    }

    /// Moves to the next line whose first character is a brace in `column`, or in the first column. Returns whether there is one.
    fn resume(&mut self, column: usize) -> io::Result<bool> {
        loop {
            let mut unread = self.unread()?;
            let length = unread.skip_until(b'\n')?;
            if length == 0 {
                return Ok(false);
            }
            self.start += length;
            if self.window[self.start - 1] == b'\n' {
                (self.line, self.column) = (self.line + 1, 0);
                let unread = self.unread()?;
                let indentation = unread.iter().take_while(|byte| matches!(byte, b' ' | b'\t')).count();
                if unread.get(indentation) == Some(&b'{') && [0, column].contains(&indentation) {
                    return Ok(true);
                }
            }
        }
    }

    fn advance(&mut self, length: usize) {
        for byte in &self.window[self.start..self.start + length] {
            (self.line, self.column) =
                if *byte == b'\n' { (self.line + 1, 0) } else { (self.line, self.column + 1) };
        }
        self.start += length;
    }

    fn unread(&mut self) -> io::Result<&[u8]> {
        if let Some(rest) = self.rest.as_mut().filter(|_| self.window.len() - self.start < MAX_RECORD_BYTES) {
            self.window.drain(..self.start);
            self.start = 0;
            let wanted = 2 * MAX_RECORD_BYTES - self.window.len();
            if rest.take(wanted as u64).read_to_end(&mut self.window)? < wanted {
                self.rest = None;
            }
        }
        Ok(&self.window[self.start..])
    }
}
