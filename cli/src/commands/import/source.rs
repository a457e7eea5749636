//! What all sources have in common: they are numbered units (transactions, blocks, rows) of entries.
//!
//! Contract: a source gives out only what it has checked, and the same unit always has the same entries in the same order.

use bytes::Bytes;
use quorate_client::{Hash, PutOptions};
use quorate_core::entry::MAX_KEY_LEN;

use crate::error::{CliError, Exit};

/// The keys under which imports keep their own records.
pub(super) const RESERVED: &str = "_import/";
/// The largest value that any cluster can be set to take.
pub(super) const MAX_VALUE: usize = 32 << 20;

/// Takes the units of a source, in order. An error ends the reading.
pub(super) type Sink<'a> = &'a mut dyn FnMut(Unit) -> Result<(), CliError>;

/// An opened source. Its calls block.
pub(super) trait Source: Send + Sync {
    fn survey(&self) -> &Survey;

    /// Gives all units from this one on. It may begin with an earlier one.
    fn read(&self, from: u64, sink: Sink<'_>) -> Result<(), CliError>;

    /// Gives back what is held on a server.
    fn close(&self) {}
}

/// What is known of a source once it is opened.
pub(super) struct Survey {
    pub(super) kind: &'static str,
    /// What it calls its units.
    pub(super) units: &'static str,
    pub(super) first: u64,
    pub(super) last: u64,
    /// What its owner can compare with the source's own tools, by name, spelled as these do.
    pub(super) digests: Vec<(&'static str, String)>,
    /// What is checked of it.
    pub(super) checked: Vec<&'static str>,
    pub(super) mode: Mode,
}

impl Survey {
    /// `row 7`.
    pub(super) fn unit(&self, number: u64) -> String {
        format!("{} {number}", self.units.trim_end_matches('s'))
    }
}

/// How entries that are imported already are recognised.
pub(super) enum Mode {
    /// By their place in the source, which is remembered under this name.
    History { name: String },
    /// By key and value. With `update`, another value becomes the next revision of its key.
    Rows { update: bool },
}

pub(super) struct Unit {
    pub(super) number: u64,
    /// A hash of this unit and all before it.
    pub(super) digest: Hash,
    /// That of the unit before.
    pub(super) previous: Hash,
    pub(super) entries: Vec<Entry>,
}

pub(super) enum Entry {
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

/// The key in the ledger, or why there can be none.
pub(super) fn ledger_key(prefix: &str, key: &[u8]) -> Result<Bytes, String> {
    let key = [prefix.as_bytes(), key].concat();
    if !(1..=MAX_KEY_LEN).contains(&key.len()) {
        return Err(format!(
            "the key has {} bytes with its prefix, and must have 1 to {MAX_KEY_LEN}",
            key.len()
        ));
    }
    if key.starts_with(RESERVED.as_bytes()) {
        return Err(format!("the key begins with {RESERVED}, where imports keep their own records"));
    }
    Ok(key.into())
}

/// A source that cannot be imported as it is.
pub(super) fn refused(message: impl ToString, next: impl Into<String>) -> CliError {
    CliError::Message { exit: Exit::Error, message: message.to_string(), next: Some(next.into()) }
}
