//! What all sources have in common: they are numbered units (transactions, blocks, rows) of entries.
//!
//! Contract: a source gives out only what it has checked, and the same unit always has the same entries in the same order.

use std::thread;

use bytes::Bytes;
use quorate_client::{Hash, PutOptions};
use quorate_core::entry::MAX_KEY_LEN;
use quorate_core::seal::{self, PRIVILEGED_PREFIX, SEAL_PREFIX};
use quorate_keys::registry;
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::amendments::Amendments;
use crate::error::Error;

/// The keys under which imports keep their own records.
pub(crate) const RESERVED: &str = registry::IMPORT.prefix();

/// Takes the units of a source, in order. An error ends the reading.
pub(crate) type Sink<'a> = &'a mut dyn FnMut(Unit) -> Result<(), Error>;

/// What a source must fit into. A file is checked against this when it is opened.
#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    pub(crate) prefix: &'a str,
    /// The largest value, in bytes.
    pub(crate) max_value: usize,
}

/// A source that was opened and checked.
pub(crate) struct Opened {
    pub(crate) survey: Survey,
    pub(crate) mode: Mode,
    /// What the source says about entries that may be imported already.
    pub(crate) amendments: Option<Amendments>,
    /// What the source itself may lack.
    pub(crate) doubt: Option<String>,
    pub(crate) reader: Box<dyn Reader>,
}

/// Reads the units of a source. Its calls block.
pub(crate) trait Reader: Send + Sync {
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
    /// The number of units whose contents cannot be compared with the source's own hashes.
    pub unverified: u64,
}

impl Survey {
    /// `row 7`.
    pub(crate) fn unit(&self, number: u64) -> String {
        format!("{} {number}", self.units.trim_end_matches('s'))
    }
}

/// How entries that are imported already are recognised.
pub(crate) enum Mode {
    /// By their place in the source, which a cursor records.
    History(Identity),
    /// By key and value. With `update`, another value becomes the next revision of its key.
    Rows { update: bool },
}

impl Mode {
    /// Whether the cursor holds [`Unit::digest`].
    pub(crate) const fn is_chained(&self) -> bool {
        matches!(self, Self::History(Identity::Chained { .. }))
    }
}

/// How a history is recognised when it is imported again.
pub(crate) enum Identity {
    /// By its name, and by the hash chain that the source maintains itself.
    Chained { name: String },
    /// By its first row, which stays when the file is renamed or grows.
    Table {
        /// The beginning of the cursor's name, derived from the first row's key.
        stem: String,
        first_value: Bytes,
        /// The name that earlier releases derived from the whole first row. It is looked up, but never created.
        hashed_name: String,
    },
}

pub(crate) struct Unit {
    pub(crate) number: u64,
    /// A hash of this unit and all before it. Zero for the rows of a table.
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
    #[error(
        "the key begins with {SEAL_PREFIX} or {PRIVILEGED_PREFIX}, which are reserved for seals and retractions"
    )]
    Privileged,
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
    if seal::is_reserved(&key) {
        return Err(InvalidKey::Privileged);
    }
    Ok(key.into())
}

/// Marks a put as an amendment if one of Quorate's applications depends on its key. Otherwise, a source that has the key of an
/// artifact's record could lift an untrust with the importer's right to replace.
pub(crate) fn put_options(key: &[u8], options: PutOptions) -> PutOptions {
    if registry::is_protected(key) { options.amendment() } else { options }
}

/// The Ion parser recurses. Without optimisation, the deepest permitted value overflows the 2 MiB of Tokio's threads.
const STACK_BYTES: usize = 32 << 20;

/// Runs the blocking calls of a source on a thread with a large stack.
pub(crate) fn spawn_reading<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> JoinHandle<Result<T, Error>> {
    let runtime = Handle::current();
    spawn_blocking(move || {
        let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn(move || {
            let _context = runtime.enter();
            work()
        });
        thread.map_err(Error::other)?.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
