//! Reads and writes lists of values: any table with the columns `key` and `revision`, such as the result of a query.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::{Hash, LogIndex, Revision};
use quorate_core::display::{line, shorten};
use quorate_core::entry::MAX_KEY_LEN;
use quorate_range::spreadsheet::{unescape, write_row};
use quorate_range::text::{Csv, MAX_ROW, TextError, decode};
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::error::{MAX_VALUES, RetentionError};
use super::select::{Place, Selected, Target};

/// One row of a list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    /// The value.
    pub target: Target,
    /// The ledger of a trail that it is in, if the list says.
    pub ledger: Option<String>,
    /// Where it is in that ledger. It is used only if the caller may not read the log.
    pub place: Option<Place>,
}

impl Row {
    pub(super) fn of(ledger: &str, value: &Selected) -> Self {
        Self { target: value.target.clone(), ledger: Some(ledger.to_owned()), place: value.place }
    }
}

/// A list as it was read.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct List {
    /// Its rows, each once.
    pub rows: BTreeSet<Row>,
    /// Whether it is known to be complete.
    pub form: ListForm,
}

/// What the form of a list says about the program that wrote it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListForm {
    /// There was no text at all, which is also what a failed query prints.
    Blank,
    /// CSV or JSON Lines, which look complete when they are cut off after a row.
    Lines,
    /// JSON that was read to its closing bracket.
    Document,
}

/// Reads a list as CSV, JSON Lines, a JSON array of objects, or a JSON object with such an array under `rows`.
///
/// The columns `ledger` and `place` are optional, and `key_encoding` may say `base64`. Other columns are ignored. `decode_key`
/// converts the text of a key without an encoding.
///
/// # Errors
/// [`RetentionError`] names the first row that is malformed.
pub fn read_rows(
    file: impl Read,
    decode_key: &dyn Fn(&str) -> Option<Vec<u8>>,
) -> Result<List, RetentionError> {
    let mut input = decode(file)?;
    let unread = Cell::new(MAX_ROW);
    let mut parser =
        Parser { rows: BTreeSet::new(), form: ListForm::Blank, row: 1, decode_key, unread: &unread };
    match input.fill_buf()?.trim_ascii_start().first() {
        Some(b'{' | b'[') => parser.read_json(input)?,
        _ => parser.read_csv(input)?,
    }
    Ok(List { rows: parser.rows, form: parser.form })
}

/// Writes values and their ledgers as CSV that [`read_rows`] reads.
///
/// # Errors
/// Those of `file`.
pub fn write_rows<'a>(
    file: &mut impl Write,
    values: impl IntoIterator<Item = (&'a str, &'a Selected)>,
) -> io::Result<()> {
    write_row(file, ["key", "revision", "key_encoding", "ledger", "place"])?;
    values.into_iter().try_for_each(|(ledger, Selected { target, place })| {
        let (key, encoding) = quorate_range::encode(&target.key);
        let place = place.map(|it| format!("{}/{}/{}", it.index.get(), it.position, hex::encode(it.digest)));
        write_row(
            file,
            [key.as_str(), &target.revision.to_string(), encoding, ledger, &place.unwrap_or_default()],
        )
    })
}

/// Any other text counts as no place, because a query may have a column of this name with another meaning.
fn parse_place(text: &str) -> Option<Place> {
    let (index, rest) = text.split_once('/')?;
    let (position, digest) = rest.split_once('/')?;
    let digest = *Hash::from_hex(digest).ok()?.as_bytes();
    Some(Place { index: LogIndex::new(index.parse().ok()?), position: position.parse().ok()?, digest })
}

/// Writes a list as CSV that [`read_rows`] reads, without ledgers and places.
///
/// # Errors
/// Those of `file`.
pub fn write_list(file: &mut impl Write, targets: &[Target]) -> io::Result<()> {
    write_row(file, ["key", "revision", "key_encoding"])?;
    targets.iter().try_for_each(|target| {
        let (key, encoding) = quorate_range::encode(&target.key);
        write_row(file, [key.as_str(), &target.revision.to_string(), encoding])
    })
}

#[derive(Debug, thiserror::Error)]
enum Malformed {
    #[error("expected exactly one column named {0}")]
    Column(&'static str),
    #[error("it has {0} cells, but the header has {1}")]
    Cells(usize, usize),
    #[error("the key is not 1 to {MAX_KEY_LEN} bytes in the stated encoding")]
    Key,
    #[error("the revision {0:?} is not a number from 1")]
    Revision(String),
    #[error("{}", RetentionError::TooMany)]
    TooMany,
}

struct Parser<'a> {
    rows: BTreeSet<Row>,
    form: ListForm,
    /// The number of the row that is being read.
    row: u64,
    decode_key: &'a dyn Fn(&str) -> Option<Vec<u8>>,
    /// How many more bytes of JSON the current row may have.
    unread: &'a Cell<usize>,
}

impl Parser<'_> {
    fn add(
        &mut self,
        key: &str,
        encoding: &str,
        revision: &str,
        (ledger, place): (&str, &str),
    ) -> Result<(), Malformed> {
        let key = match encoding {
            "" => (self.decode_key)(key),
            "utf8" => Some(key.into()),
            "base64" => STANDARD.decode(key).ok(),
            _ => None,
        };
        let key = key.filter(|key| (1..=MAX_KEY_LEN).contains(&key.len())).ok_or(Malformed::Key)?;
        let number = revision.trim().parse().ok().filter(|number| *number > 0);
        let number = number.ok_or_else(|| Malformed::Revision(shorten(revision, 40)))?;
        let target = Target { key: key.into(), revision: Revision::new(number) };
        let ledger = Some(ledger.trim()).filter(|ledger| !ledger.is_empty()).map(str::to_owned);
        self.rows.insert(Row { target, ledger, place: parse_place(place) });
        if self.rows.len() > MAX_VALUES { Err(Malformed::TooMany) } else { Ok(()) }
    }

    fn problem(&self, problem: impl fmt::Display) -> RetentionError {
        RetentionError::List { row: self.row, problem: line(&shorten(&problem.to_string(), 200)) }
    }

    fn read_csv(&mut self, input: impl BufRead) -> Result<(), RetentionError> {
        let mut csv = Csv::new(input)?;
        let Some(header) = self.cells(&mut csv)? else { return Ok(()) };
        self.form = ListForm::Lines;
        let column = |name: &'static str| {
            let mut found = (0..header.len()).filter(|at| header[*at].trim().eq_ignore_ascii_case(name));
            match (found.next(), found.next()) {
                (column, None) => Ok(column),
                _ => Err(self.problem(Malformed::Column(name))),
            }
        };
        let required = |name| column(name)?.ok_or_else(|| self.problem(Malformed::Column(name)));
        let (key, revision, encoding) = (required("key")?, required("revision")?, column("key_encoding")?);
        let (ledger, place) = (column("ledger")?, column("place")?);
        while let Some(cells) = self.cells(&mut csv)? {
            if cells.len() != header.len() {
                return Err(self.problem(Malformed::Cells(cells.len(), header.len())));
            }
            let optional = |column: Option<usize>| column.map_or("", |at| cells[at].as_str());
            self.add(
                unescape(&cells[key]),
                optional(encoding),
                &cells[revision],
                (unescape(optional(ledger)), optional(place)),
            )
            .map_err(|error| self.problem(error))?;
        }
        Ok(())
    }

    fn cells(&mut self, csv: &mut Csv<impl BufRead>) -> Result<Option<Vec<String>>, RetentionError> {
        let cells = csv.read();
        self.row = csv.number();
        cells.map_err(|error| match error {
            TextError::Io(error) => error.into(),
            error => self.problem(error),
        })
    }

    fn read_json(&mut self, input: impl Read) -> Result<(), RetentionError> {
        let mut parser = serde_json::Deserializer::from_reader(BufReader::new(Limited(input, self.unread)));
        while parser.end().is_err() {
            let parsed = (&mut *self).deserialize(&mut parser);
            parsed.map_err(|error| self.problem(error))?;
        }
        Ok(())
    }
}

/// Fails once a row has used up its bytes, because the JSON parser has no limit of its own.
struct Limited<'a, R>(R, &'a Cell<usize>);

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        let unread = self.1.get().checked_sub(length);
        self.1.set(unread.unwrap_or(0));
        unread.map(|_| length).ok_or_else(|| io::Error::other(TextError::TooLong(MAX_ROW)))
    }
}

/// A key or a revision in JSON. Keys may have the form of the command line's JSON output.
enum Field {
    Text(String),
    Number(u64),
    Encoded { encoding: String, text: String },
}

impl<'de> Deserialize<'de> for Field {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Forms;
        impl<'de> Visitor<'de> for Forms {
            type Value = Field;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a key or a revision")
            }

            fn visit_str<E>(self, text: &str) -> Result<Field, E> {
                Ok(Field::Text(text.to_owned()))
            }

            fn visit_u64<E>(self, number: u64) -> Result<Field, E> {
                Ok(Field::Number(number))
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Field, A::Error> {
                let (encoding, text) = map.next_entry()?.ok_or_else(|| A::Error::custom(Malformed::Key))?;
                Ok(Field::Encoded { encoding, text })
            }
        }
        deserializer.deserialize_any(Forms)
    }
}

impl<'de> DeserializeSeed<'de> for &mut Parser<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Parser<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object with a key and a revision")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut rows: A) -> Result<(), A::Error> {
        while rows.next_element_seed(&mut *self)?.is_some() {}
        self.form = ListForm::Document;
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let (mut key, mut revision, mut encoding, mut has_rows) = (None, None, None::<String>, false);
        let mut ledger = None::<Option<String>>;
        let mut place = serde_json::Value::Null;
        while let Some(name) = map.next_key::<String>()? {
            match name.to_ascii_lowercase().as_str() {
                "key" if key.is_some() => return Err(A::Error::custom(Malformed::Column("key"))),
                "revision" if revision.is_some() => {
                    return Err(A::Error::custom(Malformed::Column("revision")));
                }
                "ledger" if ledger.is_some() => return Err(A::Error::custom(Malformed::Column("ledger"))),
                "ledger" => ledger = Some(map.next_value()?),
                "place" => place = map.next_value()?,
                "key" => key = Some(map.next_value::<Field>()?),
                "revision" => revision = Some(map.next_value::<Field>()?),
                "key_encoding" => encoding = map.next_value()?,
                "rows" if key.is_none() => has_rows = map.next_value_seed(&mut *self).map(|()| true)?,
                _ => map.next_value::<IgnoredAny>().map(|_| ())?,
            }
        }
        let (key, encoding) = match key {
            None if has_rows => return Ok(()),
            None => return Err(A::Error::custom(Malformed::Column("key"))),
            Some(Field::Text(text)) => (text, encoding.unwrap_or_default()),
            Some(Field::Encoded { encoding, text }) => (text, encoding),
            Some(Field::Number(_)) => return Err(A::Error::custom("the key is a number, not a string")),
        };
        let revision = match revision {
            Some(Field::Text(text)) => text,
            Some(Field::Number(number)) => number.to_string(),
            _ => return Err(A::Error::custom(Malformed::Column("revision"))),
        };
        let ledger = ledger.flatten().unwrap_or_default();
        self.add(&key, &encoding, &revision, (&ledger, place.as_str().unwrap_or_default()))
            .map_err(A::Error::custom)?;
        self.form = ListForm::Lines;
        self.row += 1;
        self.unread.set(MAX_ROW);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: impl Read) -> Result<Vec<Target>, RetentionError> {
        let rows = read_rows(text, &|key| Some(key.into()))?.rows;
        Ok(Vec::from_iter(rows.into_iter().map(|row| row.target).collect::<BTreeSet<_>>()))
    }

    fn target(key: &'static [u8], revision: u64) -> Target {
        Target { key: key.into(), revision: Revision::new(revision) }
    }

    #[test]
    fn every_form_of_a_list_names_the_same_values() {
        for text in [
            "key,revision\n'=a,1\n\"b,\",12\n",
            "\u{feff}Revision;note;KEY\r\n12;x;b,\r\n1;;'=a\r\n1;again;'=a\r\n;;\r\n \r\n",
            "{\"key\":\"=a\",\"revision\":1,\"value\":[{\"key\":7}]}\n\n{\"revision\":\"12\",\"key\":\"b,\"}",
            r#" [{"key": {"utf8": "=a"}, "revision": 1}, {"key": {"base64": "Yiw="}, "revision": 12}]"#,
            r#"{"kind": "sql", "rows": [{"key": "=a", "revision": 1}, {"key": "b,", "revision": 12}], "size": "9"}"#,
        ] {
            assert_eq!(read(text.as_bytes()).unwrap(), [target(b"=a", 1), target(b"b,", 12)], "{text}");
        }
        for text in ["", "\n", "[]", "key,revision\n", r#"{"rows": []}"#] {
            assert_eq!(read(text.as_bytes()).unwrap(), []);
        }
        let targets = [target(b"'a", 1), target(b"-\"\n", 2), target(b"007", 3), target(b"\xff", 4)];
        let mut file = Vec::new();
        write_list(&mut file, &targets).unwrap();
        assert_eq!(read(&*file).unwrap(), targets);
    }

    #[test]
    fn a_doubtful_list_is_refused_as_a_whole() {
        for (text, problem) in [
            ("a,1\n", "row 1 of the list: expected exactly one column named key"),
            ("key,revision,key\na,1,b\n", "one column named key"),
            ("key\na\n", "one column named revision"),
            ("key,revision\na,1\nb,0\n", "row 3 of the list: the revision \"0\""),
            ("key,revision\na,1,2\n", "3 cells"),
            ("key,revision\n,1\n", "the key is not"),
            (
                r#"{"key":"a","revision":1}{"key":"b"}"#,
                "row 2 of the list: expected exactly one column named revision",
            ),
            (r#"{"key":"a","key":"b","revision":1}"#, "one column named key"),
            (r#"[{"key":"a","revision":1},"#, "EOF"),
            (r#"{"key":null,"revision":1}"#, "expected a key"),
            (r#"{"kind":"error"}"#, "one column named key"),
        ] {
            let error = read(text.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(problem), "{text}: {error}");
        }
        let (unread, mut read) = (Cell::new(10_000), Vec::new());
        assert!(Limited(io::repeat(b'x'), &unread).read_to_end(&mut read).is_err() && read.len() <= 10_000);
    }
}
