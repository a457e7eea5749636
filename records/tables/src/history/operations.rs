//! Reads row operations from the copy of the ledger.

use quorate_keys::Key;
use quorate_keys::registry::TABLE_ROW;
use rusqlite::{Connection, Rows, params};
use serde::de::DeserializeOwned;

use crate::error::Error;
use crate::format::{Kind, Place, Unit};

const COLUMNS: &str = "key, value, ledger, revision, salt IS NULL";

/// The transaction that closes a unit.
#[derive(Debug, Clone)]
pub(crate) struct Closer {
    pub(crate) place: Place,
    pub(crate) time: String,
    pub(crate) author: Option<String>,
}

/// One revision of a key in one ledger of a trail.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoredValue {
    /// The ledger.
    pub ledger: String,
    /// The key.
    pub key: String,
    /// The revision.
    pub revision: u64,
}

/// A value, joined from its parts.
pub(crate) struct Value {
    pub(crate) kind: Kind,
    pub(crate) table: String,
    /// At least one.
    pub(crate) parts: Vec<StoredValue>,
    pub(crate) is_erased: bool,
    json: String,
}

impl Value {
    pub(crate) fn key(&self) -> &str {
        &self.parts[0].key
    }

    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Option<T> {
        serde_json::from_str(&self.json).ok().filter(|_| !self.is_erased)
    }
}

/// The bounds of the keys with a prefix that ends in a slash.
pub(crate) fn range(prefix: &Key) -> (String, String) {
    let start = prefix.to_string();
    let end = format!("{}0", start.trim_end_matches('/'));
    (start, end)
}

/// The puts of a unit that count: those of the author that closed it, made until then. Nobody can add one later.
const IN_UNIT: &str = "FROM main.operations INDEXED BY operations_by_key WHERE key >= ?1 AND key < ?2 AND operation = 'put' \
    AND author IS ?3 AND (ledger, log_index) <= (?4, ?5)";

/// Visits the values of a unit in order. Returns false unless it has exactly the operations that its record states.
pub(crate) fn in_unit(
    connection: &Connection,
    unit: Unit,
    closer: &Closer,
    visit: impl FnMut(Value) -> Result<(), Error>,
) -> Result<bool, Error> {
    let (start, end) = range(&unit.prefix());
    let mut statement = connection.prepare_cached(&format!("SELECT {COLUMNS} {IN_UNIT} ORDER BY key"))?;
    let rows =
        statement.query(params![start, end, closer.author, closer.place.ledger, closer.place.index])?;
    Ok(join_parts(rows, visit)? == unit.operations)
}

/// Visits every value under a prefix, also those of units that were never closed.
pub(crate) fn under(
    connection: &Connection,
    prefix: &Key,
    visit: impl FnMut(Value) -> Result<(), Error>,
) -> Result<(), Error> {
    let query = format!(
        "SELECT {COLUMNS} FROM main.operations WHERE key >= ? AND key < ? AND operation = 'put' ORDER BY key"
    );
    join_parts(connection.prepare(&query)?.query(range(prefix))?, visit).map(drop)
}

/// The value that begins at a key of a closed unit.
pub(crate) fn at(connection: &Connection, key: &str, closer: &Closer) -> Result<Option<Value>, Error> {
    let mut statement = connection.prepare_cached(&format!("SELECT {COLUMNS} {IN_UNIT} ORDER BY key"))?;
    let unit = key.trim_start_matches(TABLE_ROW.prefix()).split('/').next().unwrap_or_default();
    let (_, end) = range(&TABLE_ROW.key(format!("{unit}/")));
    let rows = statement.query(params![key, end, closer.author, closer.place.ledger, closer.place.index])?;
    Values { rows, next: None, count: 0 }.read()
}

/// Returns the number of operations.
fn join_parts(rows: Rows<'_>, mut visit: impl FnMut(Value) -> Result<(), Error>) -> Result<i64, Error> {
    let mut values = Values { rows, next: None, count: 0 };
    while let Some(value) = values.read()? {
        visit(value)?;
    }
    Ok(values.count)
}

struct Values<'a> {
    rows: Rows<'a>,
    /// The value whose further parts may follow.
    next: Option<Value>,
    count: i64,
}

impl Values<'_> {
    fn read(&mut self) -> Result<Option<Value>, Error> {
        while let Some(row) = self.rows.next()? {
            let (key, json, is_erased): (String, Option<String>, bool) =
                (row.get(0)?, row.get(1)?, row.get(4)?);
            let Some((kind, table)) = Kind::of_key(&key).map(|(kind, table)| (kind, table.to_owned())) else {
                continue;
            };
            let part =
                StoredValue { ledger: row.get(2)?, key, revision: row.get::<_, i64>(3)?.cast_unsigned() };
            let json = json.unwrap_or_default();
            self.count += 1;
            match &mut self.next {
                Some(value) if kind == Kind::More => {
                    value.json.push_str(&json);
                    value.is_erased |= is_erased;
                    value.parts.push(part);
                }
                next => {
                    if let Some(value) =
                        next.replace(Value { kind, table, parts: vec![part], is_erased, json })
                    {
                        return Ok(Some(value));
                    }
                }
            }
        }
        Ok(self.next.take())
    }
}
