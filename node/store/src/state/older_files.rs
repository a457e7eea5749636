//! Files of a database that it has replaced, and that somebody may still read.

use std::{collections::BTreeSet, fs, io, path::PathBuf};

use rocksdb::{BottommostLevelCompaction, CompactOptions, DB};

/// The tables in the directory of a database that are not part of it: replaced, or not finished yet.
pub(super) fn unused_tables(db: &DB) -> Result<BTreeSet<PathBuf>, io::Error> {
    // The directory first: what is made after that does not count.
    let mut tables = with_extension(db, "sst")?;
    for live in db.live_files().map_err(io::Error::other)? {
        tables.remove(&db.path().join(live.name.trim_start_matches('/')));
    }
    Ok(tables)
}

/// The files in the directory of a database whose names end like this.
fn with_extension(db: &DB, extension: &str) -> Result<BTreeSet<PathBuf>, io::Error> {
    let paths = fs::read_dir(db.path())?.map(|entry| entry.map(|entry| entry.path()));
    let paths = paths.collect::<Result<Vec<_>, _>>()?;
    Ok(paths.into_iter().filter(|path| path.extension().is_some_and(|found| found == extension)).collect())
}

/// Options for rewriting files so that nothing is left of replaced and deleted rows. Other compactions go on meanwhile.
pub(super) fn rewriting() -> CompactOptions {
    let mut options = CompactOptions::default();
    options.set_exclusive_manual_compaction(false);
    options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
    options
}
