//! The objects of a file of JSON lines. They may also be spread over lines, stand in an array, or stand in an array within
//! a wrapping object.
//!
//! Contract: an object is kept byte for byte, so no number loses a digit. Only one is in memory at a time.

use std::io::{BufRead as _, BufReader};

use quorate_core::display;
use serde::de::IgnoredAny;
use serde_json::Deserializer;

use super::input::{Input, Row, RowSink, Text, line_feeds, read_failed};
use crate::error::Error;
use crate::event::{Event, Observer};
use crate::limit::{self, LARGER_CLUSTER, MAX_VALUE};

const REPAIR: &str = "each row must be a JSON object: repair the line, or export the table again";
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
/// The field in which CloudTrail wraps its events.
const RECORDS: &str = "Records";

/// The field that holds the rows, if each object of the file wraps an array of them. `a.b` selects `b` within `a`.
#[derive(Debug, Clone, Default)]
pub struct Wrapper(pub Option<String>);

impl Wrapper {
    /// Recognises CloudTrail's files, unless their outer objects can be read as rows.
    pub(super) fn or_detected(&self, input: &Input, key: &[String], observer: Observer<'_>) -> Self {
        if self.0.is_some() || !Scanner::new(input).begins_with_records().unwrap_or(false) {
            return self.clone();
        }
        if key.is_empty() {
            observer(Event::Warning(&format!(
                "each object is stored as one row with all its {RECORDS}; --rows {RECORDS} stores those as rows instead"
            )));
            return Self(None);
        }
        let mut scanner = Scanner::new(input);
        if scanner.peek().and_then(|_| scanner.row(key)).is_ok() {
            return Self(None);
        }
        observer(Event::Hint(&format!("the rows are the elements of {RECORDS}, as in CloudTrail's files")));
        Self(Some(RECORDS.to_owned()))
    }
}

pub(super) fn read(input: &Input, wrapper: &Wrapper, key: &[String], sink: RowSink<'_>) -> Result<(), Error> {
    let (mut scanner, mut in_array) = (Scanner::new(input), false);
    while let Some(byte) = scanner.peek()? {
        match (byte, &wrapper.0) {
            (b'{', None) => sink(scanner.row(key)?)?,
            (b'{', Some(path)) => {
                let line = scanner.line;
                if !scanner.wrapped_rows(path, key, sink)? {
                    let next = "name the field that holds the rows with --rows (a.b for b within a)";
                    return Err(input.refuse(line, &format!("the object has no array {path}"), next));
                }
            }
            (b'[' | b']', _) if in_array == (byte == b']') => {
                in_array = !in_array;
                scanner.text.consume(1);
            }
            _ => return Err(scanner.refuse("this is not a JSON object")),
        }
    }
    if in_array { Err(scanner.cut_off()) } else { Ok(()) }
}

struct Scanner<'a> {
    input: &'a Input,
    text: BufReader<Text<'a>>,
    line: usize,
}

impl<'a> Scanner<'a> {
    fn new(input: &'a Input) -> Self {
        Self { input, text: input.reader(), line: 1 }
    }

    /// Skips what may separate values, and returns the next byte.
    fn peek(&mut self) -> Result<Option<u8>, Error> {
        for _ in 0..=self.input.max_value.max(1 << 20) {
            match self.text.fill_buf().map_err(read_failed)?.first() {
                Some(b'\n') => self.line += 1,
                // The last is the record separator of RFC 7464.
                Some(b' ' | b'\t' | b'\r' | b',' | 0x1e) => {}
                // Each of several files that were joined may have had one.
                Some(byte) if BYTE_ORDER_MARK.contains(byte) => {}
                other => return Ok(other.copied()),
            }
            self.text.consume(1);
        }
        Err(self.refuse(&limit::exceeded("the space between two rows", self.input.max_value)))
    }

    /// Consumes the next byte if it is this one.
    fn accept(&mut self, byte: u8) -> Result<bool, Error> {
        let is_next = self.peek()?.ok_or_else(|| self.cut_off())? == byte;
        self.text.consume(usize::from(is_next));
        Ok(is_next)
    }

    fn begins_with_records(&mut self) -> Result<bool, Error> {
        Ok(self.accept(b'{')? && self.name()? == RECORDS && self.accept(b'[')?)
    }

    /// Reads the name of a field, and its colon.
    fn name(&mut self) -> Result<String, Error> {
        self.peek()?;
        match string(&self.value(self.input.max_value)?) {
            Some(name) if self.accept(b':')? => Ok(name),
            _ => Err(self.refuse("this is not the name of a field")),
        }
    }

    /// Reads the object that begins here, and gives the rows in its array at `path`. False if there is no such array.
    fn wrapped_rows(&mut self, path: &str, key: &[String], sink: RowSink<'_>) -> Result<bool, Error> {
        self.text.consume(1);
        let mut is_found = false;
        while !self.accept(b'}')? {
            let name = self.name()?;
            let within = path.strip_prefix(name.as_str()).and_then(|rest| rest.strip_prefix('.'));
            if name == path && self.accept(b'[')? {
                is_found = true;
                while !self.accept(b']')? {
                    if self.peek()? != Some(b'{') {
                        return Err(self.refuse("this is not a JSON object"));
                    }
                    sink(self.row(key)?)?;
                }
            } else if let (Some(b'{'), Some(within)) = (self.peek()?, within) {
                is_found |= self.wrapped_rows(within, key, sink)?;
            } else {
                self.value(MAX_VALUE)?;
            }
        }
        Ok(is_found)
    }

    /// Reads the object that begins here.
    fn row(&mut self, key: &[String]) -> Result<Row, Error> {
        let line = self.line;
        let value = self.value(self.input.max_value)?;
        let refuse = |problem: KeyFieldError<'_>| {
            let wrapped = array_of_objects(&value).map_or_else(String::new, |name| {
                format!(
                    "if the rows are the elements of that object's array, give --rows {}; otherwise ",
                    display::line(&name)
                )
            });
            let next =
                "name the field that identifies a row with --key (a.b for b within a), or give --row-numbers";
            self.input.refuse(line, &problem.to_string(), &(wrapped + next))
        };
        let key = key.iter().map(|name| key_part(&value, name).map_err(refuse));
        Ok(Row { line, key: key.collect::<Result<_, _>>()?, value })
    }

    /// Reads the value that begins here, and checks its syntax.
    fn value(&mut self, limit: usize) -> Result<Vec<u8>, Error> {
        let (line, value) = (self.line, self.extent(limit)?);
        self.line += line_feeds(&value);
        // The end of a value that is too large may be anywhere, even within a number.
        let fault = serde_json::from_slice::<IgnoredAny>(&value).err();
        if let Some(error) = fault.filter(|error| value.len() <= limit || error.line() > 1 && !error.is_eof())
        {
            // The parser counts lines from the beginning of the value.
            let (said, at) = (error.to_string(), line + error.line().saturating_sub(1));
            let said = said.split(" at line ").next().unwrap_or_default();
            let problem = format!("the object is not JSON: {said} (line {at}, column {})", error.column());
            return Err(self.input.refuse(line, &problem, REPAIR));
        }
        if value.len() > limit {
            let next = format!(
                "if the rows are in an array within it, name that with --rows; otherwise {LARGER_CLUSTER}"
            );
            return Err(self.input.refuse(line, &limit::exceeded("the object", limit), &next));
        }
        Ok(value)
    }

    /// The bytes up to the end of the value, or of the file, or to some point beyond the limit.
    fn extent(&mut self, limit: usize) -> Result<Vec<u8>, Error> {
        let (mut value, mut depth, mut in_string, mut escaped) = (Vec::new(), 0_usize, false, false);
        loop {
            let bytes = self.text.fill_buf().map_err(read_failed)?;
            let end = match value.first().or(bytes.first()) {
                Some(b'{' | b'[' | b'"') => {
                    let last = bytes.iter().position(|byte| {
                        match byte {
                            _ if escaped => escaped = false,
                            b'\\' => escaped = true,
                            b'"' => in_string = !in_string,
                            b'{' | b'[' if !in_string => depth += 1,
                            b'}' | b']' if !in_string => depth -= 1,
                            _ => {}
                        }
                        depth == 0 && !in_string
                    });
                    last.map(|last| last + 1)
                }
                _ => bytes.iter().position(|byte| b",}] \t\r\n".contains(byte)),
            };
            let read = end.unwrap_or(bytes.len());
            value.extend_from_slice(&bytes[..read]);
            self.text.consume(read);
            if end.is_some() || read == 0 || value.len() > limit {
                return Ok(value);
            }
        }
    }

    fn refuse(&self, problem: &str) -> Error {
        self.input.refuse(self.line, problem, REPAIR)
    }

    fn cut_off(&self) -> Error {
        let problem = "the file ends within an array or an object";
        self.input.refuse(self.line, problem, "it was cut off: export the table again")
    }
}

#[derive(Debug, thiserror::Error)]
enum KeyFieldError<'a> {
    #[error("{name} is {value}, and a key must be an integer or a string of whole characters")]
    WrongType { name: &'a str, value: String },
    #[error("the object has no field {name}; it has: {fields}")]
    Missing { name: &'a str, fields: String },
}

/// The text of the field `name` of a valid object. `a.b` is the field with that name, or else `b` within `a`.
fn key_part<'a>(object: &[u8], name: &'a str) -> Result<String, KeyFieldError<'a>> {
    let Some(value) = get(object, name).or_else(|| name.split('.').try_fold(object, get)) else {
        let names: Vec<String> = fields(object).filter_map(|(name, _)| string(name)).take(300).collect();
        return Err(KeyFieldError::Missing { name, fields: display::shorten(&names.join(", "), 300) });
    };
    let digits = value.strip_prefix(b"-").unwrap_or(value);
    if digits.iter().all(u8::is_ascii_digit) {
        return Ok(String::from_utf8_lossy(value).into_owned());
    }
    let shown = || display::shorten(&String::from_utf8_lossy(value), 80);
    string(value).ok_or_else(|| KeyFieldError::WrongType { name, value: shown() })
}

/// The name of the first field that is an array of objects.
fn array_of_objects(object: &[u8]) -> Option<String> {
    let has_objects = |value: &[u8]| {
        value.strip_prefix(b"[").is_some_and(|items| items.trim_ascii_start().starts_with(b"{"))
    };
    fields(object).find(|(_, value)| has_objects(value)).and_then(|(name, _)| string(name))
}

fn string(json: &[u8]) -> Option<String> {
    serde_json::from_slice(json).ok()
}

/// Of several fields with one name, the last counts, as in JavaScript.
fn get<'a>(object: &'a [u8], wanted: &str) -> Option<&'a [u8]> {
    let is_wanted = |name: &[u8]| match name.contains(&b'\\') {
        true => string(name).as_deref() == Some(wanted),
        false => name.get(1..name.len() - 1) == Some(wanted.as_bytes()),
    };
    fields(object).filter(|(name, _)| is_wanted(name)).last().map(|(_, value)| value)
}

/// The name and the value of each field, as JSON, without building the object in memory. Anything but an object has none.
///
/// A parsed object takes up to a hundred times the space of its text. Skipping values also accepts all that
/// `JSON.stringify` writes, such as half a surrogate pair or deep nesting, which `serde_json::Value` rejects.
fn fields(object: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut rest = if object.starts_with(b"{") { object } else { &[] };
    // Takes the value after the next `{`, `:` or `,`.
    let mut next = move || {
        let text = rest.trim_ascii_start().get(1..)?.trim_ascii_start();
        let mut values = Deserializer::from_slice(text).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let value;
        (value, rest) = text.split_at(values.byte_offset());
        Some(value)
    };
    std::iter::from_fn(move || Some((next()?, next()?)))
}
