//! The arguments of `quorate import csv` and `quorate import jsonl`.

use std::path::PathBuf;

use clap::builder::RangedU64ValueParser;
use quorate_import::table::{self, Encoding, Escapes, MAX_PAD, Quotes, Wrapper, WriteMode};

use crate::args::one_of;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// File to import, or - for stdin; it may be compressed with gzip
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Column or field that identifies a row; the values of several are joined with /
    #[arg(long, value_name = "NAMES", value_delimiter = ',', default_value = "id")]
    key: Vec<String>,

    /// Use the row number as the key
    #[arg(long, conflicts_with_all = ["key", "history"])]
    row_numbers: bool,

    /// Pad numbers in the key with zeros to this many digits, so that the keys sort in numeric order
    #[arg(long, value_name = "DIGITS", conflicts_with = "row_numbers")]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(1..=MAX_PAD as u64))]
    pad: Option<usize>,

    /// Treat rows with the same key as revisions of that key, oldest first
    #[arg(long)]
    history: bool,

    /// If the ledger holds a different value for a row, write the row as a new revision
    #[arg(long, conflicts_with = "history")]
    update: bool,

    /// Character encoding of the file, such as windows-1252 [default: UTF-8 or UTF-16]
    #[arg(long, value_name = "NAME", value_parser = parse_encoding)]
    encoding: Option<&'static Encoding>,
}

impl Args {
    pub(super) fn options(&self) -> table::Options {
        let key = if self.row_numbers { Vec::new() } else { self.key.clone() };
        let write = match (self.history, self.update) {
            (true, _) => WriteMode::History,
            (false, true) => WriteMode::Update,
            (false, false) => WriteMode::Insert,
        };
        table::Options { file: self.file.clone(), key, pad: self.pad, write, encoding: self.encoding }
    }
}

/// Import JSON objects, given one per line or in an array
#[derive(Debug, clap::Args)]
pub(super) struct JsonlArgs {
    #[command(flatten)]
    pub(super) table: Args,

    /// Field that holds the array of rows, if the file wraps them in an object [default: Records in CloudTrail's files]
    #[arg(long, value_name = "FIELD")]
    rows: Option<String>,
}

impl JsonlArgs {
    pub(super) fn wrapper(&self) -> Wrapper {
        Wrapper(self.rows.clone())
    }
}

/// Import each row of a CSV file as a JSON object
#[derive(Debug, clap::Args)]
pub(super) struct CsvArgs {
    #[command(flatten)]
    pub(super) table: Args,

    #[command(flatten)]
    dialect: Dialect,
}

fn parse_encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or("give a name such as windows-1252, latin2 or shift_jis")
}

#[derive(Debug, Clone, clap::Args)]
struct Dialect {
    /// Field delimiter [default: comma, semicolon, tab or vertical bar, detected from the file]
    #[arg(long, value_name = "CHARACTER", value_parser = parse_delimiter)]
    delimiter: Option<u8>,

    /// Column names, for a file without a header
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    columns: Vec<String>,

    /// Confirm that the file has a header, even if it looks like a row of data
    #[arg(long, conflicts_with = "columns")]
    header: bool,

    /// Confirm that the first row is data, even if it looks like a header
    #[arg(long, requires = "columns")]
    no_header: bool,

    /// Number of lines to skip at the start of the file
    #[arg(long, value_name = "N", default_value = "0")]
    skip_lines: usize,

    /// How quotes are escaped inside a quoted field
    #[arg(long, value_name = "STYLE", default_value = "doubled")]
    #[arg(value_parser = one_of(&[("doubled", Quotes::Doubled), ("backslash", Quotes::Backslash), ("none", Quotes::None)]))]
    quotes: Quotes,

    /// Decode the backslash escapes of PostgreSQL's COPY (text format) or MySQL's INTO OUTFILE
    #[arg(long, value_name = "STYLE")]
    #[arg(value_parser = one_of(&[("postgres", Escapes::Postgres), ("mysql", Escapes::Mysql), ("none", Escapes::None)]))]
    escapes: Option<Escapes>,

    /// Treat this unquoted text as null: '' for PostgreSQL's CSV, or NULL
    #[arg(long, value_name = "TEXT")]
    null: Option<String>,

    /// Trim whitespace around unquoted fields
    #[arg(long)]
    trim: bool,
}

fn parse_delimiter(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("give one ASCII character, or the word tab"),
    }
}

impl CsvArgs {
    pub(super) fn dialect(&self) -> table::Dialect {
        let Dialect { delimiter, columns, header, no_header, skip_lines, quotes, escapes, null, trim } =
            self.dialect.clone();
        table::Dialect {
            delimiter,
            columns,
            has_header: header,
            has_no_header: no_header,
            skip_lines,
            quotes,
            escapes,
            null,
            trim,
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command, FromArgMatches as _};

    use super::*;

    fn parse(flags: &str) -> (table::Options, table::Dialect) {
        let words = ["csv", "file"].into_iter().chain(flags.split_whitespace());
        let matches = CsvArgs::augment_args(Command::new("csv")).try_get_matches_from(words).unwrap();
        let args = CsvArgs::from_arg_matches(&matches).unwrap();
        (args.table.options(), args.dialect())
    }

    #[test]
    fn flags_select_the_key_the_write_mode_and_the_encoding() {
        for (flags, key, write) in [
            ("", &["id"][..], WriteMode::Insert),
            ("--key a,b --history", &["a", "b"], WriteMode::History),
            ("--row-numbers --update", &[], WriteMode::Update),
        ] {
            let (options, _) = parse(flags);
            assert_eq!(options.key, key);
            assert_eq!(options.write, write);
        }
        assert_eq!(parse("--encoding windows-1252").0.encoding.map(Encoding::name), Some("windows-1252"));
    }

    #[test]
    fn flags_select_the_dialect() {
        let (_, dialect) = parse("--columns id,who --quotes backslash --null= --trim --skip-lines 1");
        assert_eq!(dialect.columns, ["id", "who"]);
        assert_eq!((dialect.null.as_deref(), dialect.trim, dialect.skip_lines), (Some(""), true, 1));
        assert_eq!(dialect.quotes, table::Quotes::Backslash);
        assert_eq!(parse("--quotes none").1.quotes, table::Quotes::None);
        assert_eq!(parse("--escapes mysql").1.escapes, Some(table::Escapes::Mysql));
        assert!(parse("--header").1.has_header);
        assert_eq!(parse("").1.quotes, table::Quotes::Doubled);
    }
}
