//! What all sources have in common: they are numbered units (transactions, blocks, rows) of entries.
//!
//! Contract: a source gives out only what it has checked, and the same unit always has the same entries in the same order.

use bytes::Bytes;
use quorate_client::{Hash, PutOptions};
use quorate_core::entry::MAX_KEY_LEN;

use crate::error::Error;

/// The keys under which imports keep their own records.
pub(crate) const RESERVED: &str = "_import/";
/// The largest value that any cluster can be set to take.
pub(crate) const MAX_VALUE: usize = 32 << 20;

/// Takes the units of a source, in order. An error ends the reading.
pub(crate) type Sink<'a> = &'a mut dyn FnMut(Unit) -> Result<(), Error>;

/// An opened source. Its calls block.
pub(crate) trait Reader: Send + Sync {
    fn survey(&self) -> &Survey;

    fn mode(&self) -> &Mode;

    /// Gives all units from this one on. It may begin with an earlier one.
    fn read(&self, from: u64, sink: Sink<'_>) -> Result<(), Error>;

    /// Gives back what is held on a server.
    fn close(&self) {}
}

/// What is known of a source once it is opened.
#[derive(Debug, Clone)]
pub struct Survey {
    /// `immudb`, `qldb`, `csv` or `jsonl`.
    pub kind: &'static str,
    /// What the source consists of: `transactions`, `blocks` or `rows`.
    pub units: &'static str,
    /// The number of the first unit.
    pub first: u64,
    /// The number of the last unit. It is less than `first` if the source is empty.
    pub last: u64,
    /// Named digests, formatted as the source's own tools print them, so that the two can be compared.
    pub digests: Vec<(&'static str, String)>,
    /// The names of the checks that apply to the source.
    pub checked: Vec<&'static str>,
}

impl Survey {
    /// `row 7`.
    pub(crate) fn unit(&self, number: u64) -> String {
        format!("{} {number}", self.units.trim_end_matches('s'))
    }
}

/// How entries that are imported already are recognised.
pub(crate) enum Mode {
    /// By their place in the source, which is remembered under this name.
    History { name: String },
    /// By key and value. With `update`, another value becomes the next revision of its key.
    Rows { update: bool },
}

pub(crate) struct Unit {
    pub(crate) number: u64,
    /// A hash of this unit and all before it.
    pub(crate) digest: Hash,
    /// That of the unit before.
    pub(crate) previous: Hash,
    pub(crate) entries: Vec<Entry>,
}

pub(crate) enum Entry {
    Put {
        key: Bytes,
        value: Bytes,
        options: PutOptions,
    },
    Delete {
        key: Bytes,
        options: PutOptions,
    },
    /// Something that is counted under this name, and not imported.
    LeftOut(&'static str),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidKey {
    #[error("the key has {0} bytes with its prefix, and must have 1 to {MAX_KEY_LEN}")]
    Length(usize),
    #[error("the key begins with {RESERVED}, where imports keep their own records")]
    Reserved,
}

/// The key in the ledger, or why there can be none.
pub(crate) fn ledger_key(prefix: &str, key: &[u8]) -> Result<Bytes, InvalidKey> {
    let key = [prefix.as_bytes(), key].concat();
    if !(1..=MAX_KEY_LEN).contains(&key.len()) {
        return Err(InvalidKey::Length(key.len()));
    }
    if key.starts_with(RESERVED.as_bytes()) {
        return Err(InvalidKey::Reserved);
    }
    Ok(key.into())
}
