//! A table in CSV or JSON lines as a source: each row becomes a JSON object under a key that is made of its columns.
//!
//! Contract: the whole file is read once when it is opened, so a fault in its last line leaves the ledger untouched.

mod csv;
mod escapes;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod input;
mod jsonl;
mod keys;
mod records;

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;

pub use encoding_rs::Encoding;
use quorate_client::PutOptions;
use quorate_core::display;
use quorate_core::hash::{Hash, sha256};

use self::csv::Layout;
pub use self::escapes::Escapes;
use self::input::{Input, Row};
pub use self::jsonl::Wrapper;
pub use self::keys::MAX_PAD;
use self::keys::{KeyError, Order};
pub use self::records::{Dialect, Quotes};
use crate::error::Error;
use crate::event::{Event, Observer};
use crate::limit::{self, LARGER_CLUSTER};
use crate::source::{Entry, Identity, Mode, Opened, Reader, Sink, Survey, Target, Unit, ledger_key};

/// A table to import.
#[derive(Debug, Clone)]
pub struct Options {
    /// The file, or `-` for standard input.
    pub file: PathBuf,
    /// The columns or fields that identify a row; their values are joined with `/`. If empty, the key is the row number.
    pub key: Vec<String>,
    /// The number of digits to which numbers in a key are padded with zeros, so that they sort in order.
    pub pad: Option<usize>,
    /// What happens when a key already has a value.
    pub write: WriteMode,
    /// The encoding of the file. The default is UTF-8, and a byte order mark overrides both.
    pub encoding: Option<&'static Encoding>,
}

/// How rows become revisions of their keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteMode {
    /// Keys are unique. A row that differs from the value in the ledger is an error.
    Insert,
    /// Keys are unique. A row that differs from the value in the ledger becomes the next revision.
    Update,
    /// Rows with the same key are its revisions, oldest first.
    History,
}

enum Format {
    Csv(Layout),
    Jsonl(Wrapper),
}

/// The rows of a file, with their keys.
struct Rows {
    input: Input,
    format: Format,
    options: Options,
}

pub(crate) struct Table {
    rows: Rows,
    /// The numbers of the rows that repeat an earlier row exactly.
    repeated: BTreeSet<u64>,
}

/// What the first reading of a file has found so far.
#[derive(Default)]
struct Findings {
    last: u64,
    last_key: String,
    /// The key and the value of the first row.
    first: Option<(String, Vec<u8>)>,
    digest: Option<Hash>,
    /// For the hash of each key, its line and the hash of its value. So long keys take no more memory.
    seen: HashMap<Hash, (usize, Hash)>,
    repeated: BTreeSet<u64>,
    order: Order,
}

impl Table {
    pub(crate) fn csv(
        options: &Options,
        dialect: &Dialect,
        target: Target<'_>,
        observer: Observer<'_>,
    ) -> Result<Opened, Error> {
        let input = Input::open(&options.file, options.encoding, target.max_value)?;
        let layout = Layout::find(&input, dialect, &options.key)?;
        layout.check_header(&input, observer)?;
        Self::check(Rows { input, format: Format::Csv(layout), options: options.clone() }, target, observer)
    }

    pub(crate) fn jsonl(
        options: &Options,
        wrapper: &Wrapper,
        target: Target<'_>,
        observer: Observer<'_>,
    ) -> Result<Opened, Error> {
        let input = Input::open(&options.file, options.encoding, target.max_value)?;
        let format = Format::Jsonl(wrapper.or_detected(&input, &options.key, observer));
        Self::check(Rows { input, format, options: options.clone() }, target, observer)
    }

    fn check(rows: Rows, target: Target<'_>, observer: Observer<'_>) -> Result<Opened, Error> {
        observer(Event::Started { stage: "checking", total: rows.input.bytes });
        let mut findings = Findings::default();
        let read = rows.read(&mut |number, key, row| {
            observer(Event::Reached(rows.input.bytes_read()));
            findings.add(&rows, target, number, key, row)
        });
        observer(Event::Finished);
        read?;
        findings.warnings(&rows).iter().for_each(|warning| observer(Event::Warning(warning)));
        let Findings { last, first, digest, repeated, .. } = findings;
        let kind = if matches!(rows.format, Format::Csv(_)) { "csv" } else { "jsonl" };
        let (mode, checked) = match rows.options.write {
            WriteMode::History => (Mode::History(identity(kind, first)), vec!["syntax"]),
            write => (Mode::Rows { update: write == WriteMode::Update }, vec!["syntax", "unique_keys"]),
        };
        let digest = digest.unwrap_or(Hash::ZERO);
        let digests = vec![("file_sha256", rows.input.sha256()), ("rows_digest", digest.to_string())];
        let survey = Survey { kind, units: "rows", first: 1, last, digests, checked, unverified: 0 };
        Ok(Opened { survey, mode, amendments: None, doubt: None, reader: Box::new(Self { rows, repeated }) })
    }
}

impl Findings {
    fn add(
        &mut self,
        rows: &Rows,
        target: Target<'_>,
        number: u64,
        key: String,
        row: Row,
    ) -> Result<(), Error> {
        let refuse = |problem: &str, next| Err(rows.input.refuse(row.line, problem, next));
        if let Err(problem) = ledger_key(target.prefix, key.as_bytes()) {
            return refuse(&problem.to_string(), "give another --key or --prefix");
        }
        if row.value.len() > target.max_value {
            return refuse(&limit::exceeded("the row", target.max_value), LARGER_CLUSTER);
        }
        self.last = number;
        if rows.options.write != WriteMode::History && !rows.options.key.is_empty() {
            let value = sha256(&[&row.value]);
            match self.seen.insert(sha256(&[key.as_bytes()]), (row.line, value)) {
                None => {}
                Some((_, earlier)) if earlier == value => {
                    self.repeated.insert(number);
                    return Ok(());
                }
                Some((line, _)) => {
                    let next = "name more columns with --key, or give --history if such rows are revisions of one thing";
                    return refuse(&format!("the key {key} is also that of line {line}"), next);
                }
            }
        }
        self.order.observe(&row.key);
        self.digest = Some(chain(&self.digest.unwrap_or(Hash::ZERO), &key, &row.value));
        self.first.get_or_insert_with(|| (key.clone(), row.value));
        self.last_key = key;
        Ok(())
    }

    fn warnings(&self, rows: &Rows) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.last == 0 {
            warnings.push(format!("{} has no rows: check that the export succeeded", rows.input.name));
        } else if ["total", "totals", "grand total", "sum"].contains(&self.last_key.to_lowercase().as_str()) {
            warnings
                .push(format!("the last row has the key {}; it is imported like any other", self.last_key));
        }
        if let Some(first) = self.repeated.first() {
            warnings.push(format!(
                "skipping {} identical to an earlier row, starting with row {first}",
                display::count(self.repeated.len(), "row")
            ));
        }
        warnings.extend(self.order.warning(&rows.options.key).filter(|_| rows.options.pad.is_none()));
        warnings
    }
}

impl Rows {
    /// Gives each row with its number and its key.
    fn read(&self, sink: &mut dyn FnMut(u64, String, Row) -> Result<(), Error>) -> Result<(), Error> {
        let mut number = 0;
        let mut keyed = |row: Row| {
            number += 1;
            let key = keys::key(number, &row.key, self.options.pad).map_err(|problem| {
                let next = match problem {
                    KeyError::Empty => "remove the line, or give another --key",
                    KeyError::TooLong(_) => {
                        "give a larger --pad, with a new --prefix if earlier rows are already written"
                    }
                };
                self.input.refuse(row.line, &problem.to_string(), next)
            })?;
            sink(number, key, row)
        };
        match &self.format {
            Format::Csv(layout) => layout.read(&self.input, &mut keyed),
            Format::Jsonl(wrapper) => jsonl::read(&self.input, wrapper, &self.options.key, &mut keyed),
        }
    }
}

/// The digest of the rows up to this one. The manual defines it, so it must not change.
fn chain(previous: &Hash, key: &str, value: &[u8]) -> Hash {
    sha256(&[previous.as_bytes(), sha256(&[key.as_bytes()]).as_bytes(), value])
}

fn identity(kind: &str, first: Option<(String, Vec<u8>)>) -> Identity {
    let (key, value) = first.unwrap_or_default();
    let name = |hash: Hash| format!("{kind}/{}", hex::encode(&hash.as_bytes()[..8]));
    Identity::Table {
        stem: name(sha256(&[key.as_bytes()])),
        hashed_name: name(chain(&Hash::ZERO, &key, &value)),
        first_value: value.into(),
    }
}

impl Reader for Table {
    fn read(&self, _from: u64, sink: Sink<'_>) -> Result<(), Error> {
        let read = self.rows.read(&mut |number, key, row| {
            let options = PutOptions::new().content_type("application/json");
            let entry = match self.repeated.contains(&number) {
                true => Entry::LeftOut("repeated"),
                false => Entry::Put { key: key.into(), value: row.value.into(), options },
            };
            sink(Unit { number, digest: Hash::ZERO, previous: Hash::ZERO, entries: vec![entry] })
        });
        read.map(drop)
    }
}

#[cfg(test)]
mod tests;
