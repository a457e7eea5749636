//! Rows, and the hashes by which they are compared and paired.

use std::collections::BTreeMap;

use quorate_core::hash::sha256;

/// The columns that are not NULL, each as PostgreSQL prints it. Adding a column without a default therefore changes no row.
pub type Row = BTreeMap<String, String>;

/// A row in the form in which it is stored and compared.
pub(crate) struct Encoded {
    pub(crate) json: String,
    pub(crate) digest: [u8; 32],
    /// Groups the versions of a row. Equality is decided by `digest` alone, so a collision here cannot hide a difference.
    pub(crate) id: i64,
}

pub(crate) fn to_json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("all keys are strings")
}

impl Encoded {
    pub(crate) fn new(row: &Row, key: &[String]) -> Self {
        let json = to_json(row);
        let digest = *sha256(&[json.as_bytes()]).as_bytes();
        Self { id: id_by_key(row, key).unwrap_or_else(|| shorten(&digest)), json, digest }
    }
}

/// `None` without a primary key, or if the row lacks one of its columns. The whole row is then its identity.
pub(crate) fn id_by_key(row: &Row, key: &[String]) -> Option<i64> {
    let values: Vec<_> = key.iter().map(|column| row.get(column)).collect::<Option<_>>()?;
    (!values.is_empty()).then(|| shorten(sha256(&[to_json(&values).as_bytes()]).as_bytes()))
}

fn shorten(digest: &[u8; 32]) -> i64 {
    i64::from_be_bytes(std::array::from_fn(|at| digest[at]))
}

/// The columns that name a row for a person.
pub(crate) fn key_of(row: &Row, key: &[String]) -> Row {
    let columns = key.iter().map(|column| Some((column.clone(), row.get(column)?.clone())));
    columns.collect::<Option<Row>>().filter(|it| !it.is_empty()).unwrap_or_else(|| row.clone())
}

/// The columns in which two rows differ, each with its value in `old`.
pub(crate) fn changed(old: &Row, new: &Row) -> BTreeMap<String, Option<String>> {
    let differing = old.keys().chain(new.keys()).filter(|column| old.get(*column) != new.get(*column));
    differing.map(|column| (column.clone(), old.get(column).cloned())).collect()
}
