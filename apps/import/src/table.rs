//! A table in CSV or JSON lines as a source: each row becomes a JSON object under a key that is made of its columns.
//!
//! Contract: the whole file is read once when it is opened, so a fault in its last line leaves the ledger untouched.

mod csv;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod input;
mod jsonl;
mod records;

use std::collections::HashMap;
use std::path::PathBuf;

pub use encoding_rs::Encoding;
use quorate_client::PutOptions;
use quorate_core::hash::{Hash, sha256};

pub use self::csv::Dialect;
use self::csv::Layout;
use self::input::{Input, Row};
pub use self::records::Quotes;
use crate::error::Error;
use crate::event::{Event, Observer};
use crate::source::{Entry, Mode, Reader, Sink, Survey, Unit, ledger_key};

/// A table to import.
#[derive(Debug, Clone)]
pub struct Options {
    /// The file, or `-` for standard input.
    pub file: PathBuf,
    /// The columns or fields that identify a row; their values are joined with `/`. If empty, the key is the row number.
    pub key: Vec<String>,
    /// What happens when a key already has a value.
    pub write: WriteMode,
    /// The encoding of the file. By default, UTF-8 and UTF-16 are detected.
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
    Jsonl { key: Vec<String> },
}

pub(crate) struct Table {
    input: Input,
    format: Format,
    survey: Survey,
    mode: Mode,
}

impl Table {
    pub(crate) fn csv(
        options: &Options,
        dialect: &Dialect,
        prefix: &str,
        observer: Observer<'_>,
    ) -> Result<Self, Error> {
        let input = Input::open(&options.file, options.encoding)?;
        let layout = Layout::find(&input, dialect, &options.key)?;
        if layout.header > dialect.skip_lines + 1 {
            observer(Event::Warning(&format!(
                "the header is on line {}; what is above it is not imported",
                layout.header
            )));
        }
        Self::check(input, Format::Csv(layout), options, prefix, observer)
    }

    pub(crate) fn jsonl(options: &Options, prefix: &str, observer: Observer<'_>) -> Result<Self, Error> {
        let format = Format::Jsonl { key: options.key.clone() };
        Self::check(Input::open(&options.file, options.encoding)?, format, options, prefix, observer)
    }

    fn check(
        input: Input,
        format: Format,
        options: &Options,
        prefix: &str,
        observer: Observer<'_>,
    ) -> Result<Self, Error> {
        observer(Event::Started { stage: "checking", total: input.lines as u64 });
        let (mut last, mut first_digest, mut digest) = (0, None, Hash::ZERO);
        // By hash, so that long keys take no more memory.
        let mut lines = HashMap::new();
        let mut last_key = String::new();
        let read = format.read(&input, &mut |number, key, row| {
            let whole = ledger_key(prefix, key.as_bytes()).map_err(|problem| {
                input.refuse(row.line, &problem.to_string(), "give another --key or --prefix")
            })?;
            if options.write != WriteMode::History
                && let Some(earlier) = lines.insert(sha256(&[&whole]), row.line)
            {
                let next =
                    "name more columns with --key, or give --history if such rows are revisions of one thing";
                return Err(input.refuse(
                    row.line,
                    &format!("the key {key} is also that of line {earlier}"),
                    next,
                ));
            }
            (last, digest) = (number, chain(&digest, &key, &row.value));
            first_digest.get_or_insert(digest);
            last_key = key;
            observer(Event::Reached(row.line as u64));
            Ok(())
        });
        observer(Event::Finished);
        read?;
        if last == 0 {
            observer(Event::Warning(&format!("{} has no rows: check that the export succeeded", input.name)));
        } else if ["total", "totals", "grand total", "sum"].contains(&last_key.to_lowercase().as_str()) {
            observer(Event::Warning(&format!(
                "the last row has the key {last_key}; it is imported like any other"
            )));
        }
        let kind = if matches!(format, Format::Csv(_)) { "csv" } else { "jsonl" };
        let (mode, checked) = if options.write == WriteMode::History {
            // Named after its first row, which stays when the file is renamed or grows.
            let name = format!("{kind}/{}", hex::encode(&first_digest.unwrap_or(digest).as_bytes()[..8]));
            (Mode::History { name }, vec!["syntax"])
        } else {
            (Mode::Rows { update: options.write == WriteMode::Update }, vec!["syntax", "unique_keys"])
        };
        let digests = vec![("file_sha256", input.sha256.clone()), ("rows_digest", digest.to_string())];
        Ok(Self {
            input,
            format,
            survey: Survey { kind, units: "rows", first: 1, last, digests, checked },
            mode,
        })
    }
}

impl Format {
    /// Gives each row with its number and its key.
    fn read(
        &self,
        input: &Input,
        sink: &mut dyn FnMut(u64, String, Row) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut number = 0;
        let mut keyed = |row: Row| {
            number += 1;
            let key = match row.key.as_slice() {
                [] => format!("{number:012}"),
                parts if parts.iter().all(String::is_empty) => {
                    return Err(input.refuse(
                        row.line,
                        "the key is empty",
                        "remove the line, or give another --key",
                    ));
                }
                [only] => only.clone(),
                // Escaped, so that (a/b, c) and (a, b/c) stay two keys.
                parts => parts
                    .iter()
                    .map(|part| part.replace('%', "%25").replace('/', "%2F"))
                    .collect::<Vec<_>>()
                    .join("/"),
            };
            sink(number, key, row)
        };
        match self {
            Self::Csv(layout) => layout.read(input, &mut keyed),
            Self::Jsonl { key } => jsonl::read(input, key, &mut keyed),
        }
    }
}

/// The digest of the rows up to this one. Cursors in ledgers hold it, so it must not change.
fn chain(previous: &Hash, key: &str, value: &[u8]) -> Hash {
    sha256(&[previous.as_bytes(), sha256(&[key.as_bytes()]).as_bytes(), value])
}

impl Reader for Table {
    fn survey(&self) -> &Survey {
        &self.survey
    }

    fn mode(&self) -> &Mode {
        &self.mode
    }

    fn read(&self, _from: u64, sink: Sink<'_>) -> Result<(), Error> {
        let mut digest = Hash::ZERO;
        self.format.read(&self.input, &mut |number, key, row| {
            let previous = digest;
            digest = chain(&previous, &key, &row.value);
            let options = PutOptions::new().content_type("application/json");
            let entries = vec![Entry::Put { key: key.into(), value: row.value.into(), options }];
            sink(Unit { number, digest, previous, entries })
        })
    }
}

#[cfg(test)]
mod tests;
