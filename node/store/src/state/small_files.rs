//! Merges the small files that RocksDB never would.
//!
//! While one ledger is written, each flush adds a file behind all others to the tables that grow at their end. RocksDB merges only
//! files that overlap, so these would pile up, however little is in them, and it keeps every one open.
//!
//! Contract: rows stay as they are. **If we crash**, there are either the small files or the merged one.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    database::TableFile,
    options::{FILE_BYTES, Table},
    store::StateStore,
};
use crate::faults::StoreFault;

/// Neighbours are merged when so many fit into one file. Those of full write buffers are too large for that, so a busy node writes its
/// values once.
const MIN_RUN: usize = 32;

/// A table with more files than this is crowded: having fewer is then worth writing its rows again.
const CROWDED: usize = 4_096;
const MIN_RUN_IF_CROWDED: usize = 4;

impl StateStore {
    /// Merges one run of small files, and gives their bytes. `None`: no table can be left with fewer files now.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn merge_small_files(&self) -> Result<Option<u64>, StoreFault> {
        // Without the view, which would keep old state trees in memory meanwhile.
        let database = Arc::clone(&self.view().database);
        for table in Table::ALL.into_iter().filter(|table| !table.is_scattered()) {
            let files = database.files(table)?;
            let run = to_merge(&files);
            let [oldest, .., newest] = run[..] else { continue };
            database.rewrite(table, &oldest.first, &newest.last)?;
            database.check_background()?;
            if database.files(table)?.len() < files.len() {
                return Ok(Some(run.iter().map(|file| file.bytes).sum()));
            }
        }
        Ok(None)
    }
}

/// The longest run of neighbours that fit into one file; empty if it is too short to be worth it.
fn to_merge(files: &[TableFile]) -> Vec<&TableFile> {
    let bottommost = bottommost(files);
    let (mut longest, mut start, mut bytes) = (0..0, 0, 0);
    for (end, file) in (1..).zip(&bottommost) {
        bytes += file.bytes;
        while bytes > FILE_BYTES {
            bytes -= bottommost[start].bytes;
            start += 1;
        }
        if end - start > longest.len() {
            longest = start..end;
        }
    }
    let least = if files.len() > CROWDED { MIN_RUN_IF_CROWDED } else { MIN_RUN };
    if longest.len() < least { Vec::new() } else { bottommost[longest].to_vec() }
}

/// The files with none of these below them, in the order of their rows. RocksDB will merge the others. One of those may be small and
/// yet reach from one ledger to the end of the next: a run with it would rewrite that whole ledger.
fn bottommost(files: &[TableFile]) -> Vec<&TableFile> {
    let mut by_level: Vec<_> = files.iter().filter(|file| file.level > 0).collect();
    by_level.sort_by_key(|file| file.level);
    let mut found = BTreeMap::<&[u8], &TableFile>::new();
    for file in by_level.into_iter().rev() {
        let nearest = found.range(..=file.last.as_slice()).next_back();
        if nearest.is_none_or(|(_, below)| !below.overlaps(&file.first, &file.last)) {
            found.insert(&file.first, file);
        }
    }
    found.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn file(level: i32, first: usize, last: usize, bytes: u64) -> TableFile {
        TableFile { bytes, level, first: first.to_be_bytes().into(), last: last.to_be_bytes().into() }
    }

    /// Neighbours in the last level, numbered from 0: so many of each size.
    fn files(sizes: &[(usize, u64)]) -> Vec<TableFile> {
        let sizes = sizes.iter().flat_map(|(count, bytes)| vec![*bytes; *count]);
        sizes.enumerate().map(|(number, bytes)| file(6, number, number, bytes)).collect()
    }

    fn merged(files: &[TableFile]) -> Option<[usize; 2]> {
        let run = to_merge(files);
        Some(
            [&run.first()?.first, &run.last()?.last]
                .map(|row| usize::from_be_bytes(row[..].try_into().unwrap())),
        )
    }

    #[test]
    fn the_longest_run_that_fits_into_a_file_is_merged() {
        assert_eq!(merged(&[]), None);
        assert_eq!(merged(&files(&[(31, 1)])), None);
        assert_eq!(merged(&files(&[(40, 2 * MIB)])), Some([0, 31]));
        assert_eq!(merged(&files(&[(32, 1), (1, 70 * MIB), (33, 1)])), Some([33, 65]));
        assert_eq!(
            merged(&files(&[(20, 1), (1, 10 * MIB), (20, 1)])),
            Some([0, 40]),
            "a burst between quiet hours"
        );
    }

    #[test]
    fn full_write_buffers_are_written_again_only_in_a_crowded_table() {
        assert_eq!(merged(&files(&[(CROWDED, 10 * MIB)])), None);
        assert_eq!(merged(&files(&[(CROWDED + 1, 10 * MIB)])), Some([0, 5]));
        assert_eq!(merged(&files(&[(CROWDED, 40 * MIB), (3, 10 * MIB)])), None);
    }

    #[test]
    fn a_run_goes_across_levels_and_leaves_out_what_lies_above_other_files() {
        let mut files = files(&[(32, 1), (100, FILE_BYTES)]);
        files[16..32].iter_mut().for_each(|file| file.level = 5);
        files.push(file(4, 31, 200, 1));
        assert_eq!(merged(&files), Some([0, 31]));
        files.reverse();
        assert_eq!(merged(&files), Some([0, 31]));
    }
}
