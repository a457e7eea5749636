//! A table in CSV or JSON lines as a source: each row becomes a JSON object under a key that is made of its columns.
//!
//! Contract: the whole file is read once when it is opened, so a fault in its last line leaves the ledger untouched.

mod csv;
mod input;
mod jsonl;
mod records;

use std::collections::HashMap;
use std::path::PathBuf;

use encoding_rs::Encoding;
use quorate_client::PutOptions;
use quorate_core::hash::{Hash, sha256};

use self::csv::{Dialect, Layout};
use self::input::{Input, Row};
use super::source::{Entry, Mode, Sink, Source, Survey, Unit, ledger_key};
use crate::error::CliError;
use crate::output::Output;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The file, or - for stdin
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// The column or field that identifies a row; several are joined with /
    #[arg(long, value_name = "NAMES", value_delimiter = ',', default_value = "id")]
    key: Vec<String>,

    /// Use the number of each row as its key
    #[arg(long, conflicts_with_all = ["key", "history"])]
    row_numbers: bool,

    /// Rows with the same key are its revisions, oldest first
    #[arg(long)]
    history: bool,

    /// If the ledger has another value for a row, write the row as the next revision
    #[arg(long, conflicts_with = "history")]
    update: bool,

    /// Encoding of the file, such as windows-1252 [default: UTF-8 or UTF-16]
    #[arg(long, value_name = "NAME", value_parser = parse_encoding)]
    encoding: Option<&'static Encoding>,
}

impl Args {
    fn key(&self) -> &[String] {
        if self.row_numbers { &[] } else { &self.key }
    }
}

/// Import the rows of a CSV file, each as a JSON object
#[derive(Debug, clap::Args)]
pub(super) struct CsvArgs {
    #[command(flatten)]
    table: Args,

    #[command(flatten)]
    dialect: Dialect,
}

fn parse_encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or("give a name such as windows-1252, latin2 or shift_jis")
}

enum Format {
    Csv(Layout),
    Jsonl { key: Vec<String> },
}

pub(super) struct Table {
    input: Input,
    format: Format,
    survey: Survey,
}

impl Table {
    pub(super) fn csv(args: &CsvArgs, prefix: &str, output: Output) -> Result<Self, CliError> {
        let input = Input::open(&args.table.file, args.table.encoding)?;
        let layout = Layout::find(&input, &args.dialect, args.table.key())?;
        if layout.header > args.dialect.skip_lines + 1 {
            output
                .warn(&format!("the header is on line {}; what is above it is not imported", layout.header));
        }
        Self::check(input, Format::Csv(layout), &args.table, prefix, output)
    }

    pub(super) fn jsonl(args: &Args, prefix: &str, output: Output) -> Result<Self, CliError> {
        let format = Format::Jsonl { key: args.key().to_vec() };
        Self::check(Input::open(&args.file, args.encoding)?, format, args, prefix, output)
    }

    fn check(
        input: Input,
        format: Format,
        args: &Args,
        prefix: &str,
        output: Output,
    ) -> Result<Self, CliError> {
        let bar = output.progress_bar("checking", input.lines);
        let (mut last, mut first_digest, mut digest) = (0, None, Hash::ZERO);
        // By hash, so that long keys take no more memory.
        let mut lines = HashMap::new();
        let mut last_key = String::new();
        let read = format.read(&input, &mut |number, key, row| {
            let whole = ledger_key(prefix, key.as_bytes())
                .map_err(|problem| input.refuse(row.line, &problem, "give another --key or --prefix"))?;
            if !args.history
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
            bar.set_position(u64::try_from(row.line).unwrap_or(u64::MAX));
            Ok(())
        });
        bar.finish_and_clear();
        read?;
        if last == 0 {
            output.warn(&format!("{} has no rows: check that the export succeeded", input.name));
        } else if ["total", "totals", "grand total", "sum"].contains(&last_key.to_lowercase().as_str()) {
            output.warn(&format!("the last row has the key {last_key}; it is imported like any other"));
        }
        let kind = if matches!(format, Format::Csv(_)) { "csv" } else { "jsonl" };
        let (mode, checked) = if args.history {
            // Named after its first row, which stays when the file is renamed or grows.
            let name = format!("{kind}/{}", hex::encode(&first_digest.unwrap_or(digest).as_bytes()[..8]));
            (Mode::History { name }, vec!["syntax"])
        } else {
            (Mode::Rows { update: args.update }, vec!["syntax", "unique_keys"])
        };
        let digests = vec![("file_sha256", input.sha256.clone()), ("rows_digest", digest.to_string())];
        Ok(Self {
            input,
            format,
            survey: Survey { kind, units: "rows", first: 1, last, digests, checked, mode },
        })
    }
}

impl Format {
    /// Gives each row with its number and its key.
    fn read(
        &self,
        input: &Input,
        sink: &mut dyn FnMut(u64, String, Row) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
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

impl Source for Table {
    fn survey(&self) -> &Survey {
        &self.survey
    }

    fn read(&self, _from: u64, sink: Sink<'_>) -> Result<(), CliError> {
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
