//! Gives `tests/fuzz` the lookups in the index of an archived ledger.

use std::io::{self, Cursor};

use quorate_core::hash::Hash;
use quorate_core::state_tree::{self, Query};
use quorate_core::tree::NodeReader as _;

use super::tables::Tables;

/// Reads everything that the index says about a key, and returns its state proof.
///
/// # Errors
/// The index is damaged.
///
/// # Panics
/// If a lookup and a scan disagree about the key.
pub fn fuzz_archive_index(
    file: Vec<u8>,
    log_root: Hash,
    state_root: Hash,
    key: &[u8],
) -> io::Result<Vec<u8>> {
    let tables = Tables::open(Box::new(Cursor::new(file)), log_root, state_root)?;
    let query = Query::Key(key.to_vec());
    let newest = tables.newest(key)?;
    assert_eq!(tables.keys(&query, false, usize::MAX)?.len(), usize::from(newest.is_some()));
    if let Some(newest) = newest {
        let written = newest.tip.leaf().index();
        tables.read(0, written.get())?;
        tables.erased_by(written, key)?;
        tables.erased_by(tables.earlier(&newest, 1)?, key)?;
    }
    state_tree::prove(&tables, &query)
}
