//! Stores with a cold cache, and measurements of what is read into it.

use std::fs;

use quorate_ledger::state_tree::StateTreeStats;
use quorate_runtime::sync::lock;

use super::{Rig, identity, options, put};
use crate::state::{StateOptions, StateStore};

pub fn keys() -> Vec<[u8; 2]> {
    (0..2_000_u16).map(u16::to_be_bytes).collect()
}

/// A flushed store that holds all of [`keys`].
pub fn filled() -> Rig {
    let rig = Rig::founded();
    rig.commit(keys().iter().map(|key| put(key, b"old")));
    rig.store().flush().unwrap();
    rig
}

/// The store with no bucket in memory, and room for all.
pub fn cold(rig: &mut Rig) -> StateStore {
    rig.close();
    let roomy = StateOptions { state_tree_cache_bytes: 8 << 20, ..options() };
    StateStore::open(&rig.path(), identity(1), roomy).unwrap()
}

pub fn stats(store: &StateStore) -> StateTreeStats {
    lock(&store.writer).state_trees.stats()
}

/// Bytes that `work` reads from a disk on this thread; `None` where reads of temporary files are not counted, as on tmpfs.
pub fn read_from_disk(work: impl FnOnce()) -> Option<u64> {
    let so_far = || {
        let counts = fs::read_to_string("/proc/thread-self/io").ok()?;
        counts.lines().find_map(|line| line.strip_prefix("read_bytes: ")?.parse::<u64>().ok())
    };
    let probe = tempfile::NamedTempFile::new().unwrap();
    fs::write(&probe, vec![1; 1 << 20]).unwrap();
    probe.as_file().sync_all().unwrap();
    // Not by `evict`: if that did nothing, its test would pass.
    #[cfg(target_os = "linux")]
    rustix::fs::fadvise(probe.as_file(), 0, None, rustix::fs::Advice::DontNeed).ok();
    let first = so_far();
    fs::read(&probe).unwrap();
    let before = so_far();
    work();
    (before? - first? >= 1 << 20).then_some(so_far()? - before?)
}
