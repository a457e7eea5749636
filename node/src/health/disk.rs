//! The disk guard: refuses writes before the disk is full.
//!
//! A full disk stops a node, because what it acknowledges must be on disk. So when the free space falls below
//! a reserve, this node refuses writes from clients, and says so. Reads continue, and so does everything
//! between nodes: entries from another leader are still appended here, using the reserve. Writes resume by
//! themselves at slightly more than the reserve, so that the node does not go back and forth at the limit.
//!
//! A leader without space transfers leadership to a node that has some, if there is one
//! (`lifecycle::handover`). Each file system on which this node stores data counts.
//!
//! Caveat: a follower keeps appending what the leader sends, and stops when the reserve is used up.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use crate::store::free_bytes;

/// Interval between checks of the disks.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The largest margin above the reserve that must be free before writes resume, bytes.
const MAX_MARGIN: u64 = 256 << 20;

/// Watches the free space where a node stores data: the directory with the least counts. Cheap to clone.
#[derive(Debug, Clone)]
pub struct DiskGuard(Arc<Guard>);

#[derive(Debug)]
struct Guard {
    dirs: Vec<PathBuf>,
    reserve: u64,
    free: AtomicU64,
    low: AtomicBool,
}

impl DiskGuard {
    /// Watches the disks that `dirs` are on; `reserve` is per disk, in bytes.
    #[must_use]
    pub fn new(dirs: &[PathBuf], reserve: u64) -> Self {
        let (free, low) = (AtomicU64::new(u64::MAX), AtomicBool::new(false));
        let guard = Self(Arc::new(Guard { dirs: dirs.to_vec(), reserve, free, low }));
        guard.look();
        guard
    }

    /// Checks the disks every half second. Never returns.
    pub async fn watch(self) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            self.look();
        }
    }

    /// Checks the disks now. If the operating system reports nothing, nothing changes.
    pub fn look(&self) {
        if let Some(free) = self.0.dirs.iter().filter_map(|dir| free_bytes(dir)).min() {
            self.note_free(free);
        }
    }

    /// Free space at the last check, bytes; `None` if unknown.
    #[must_use]
    pub fn free(&self) -> Option<u64> {
        Some(self.0.free.load(Ordering::Relaxed)).filter(|free| *free < u64::MAX)
    }

    /// Whether there is too little space for writes.
    #[must_use]
    pub fn is_low(&self) -> bool {
        self.0.low.load(Ordering::Relaxed)
    }

    /// Whether so many bytes can be written without touching the reserve.
    pub(crate) fn has_room_for(&self, bytes: u64) -> bool {
        self.free().is_none_or(|free| free.saturating_sub(self.0.reserve) >= bytes)
    }

    /// Records the free space, bytes.
    pub(crate) fn note_free(&self, free: u64) {
        let Guard { reserve, low, .. } = &*self.0;
        self.0.free.store(free, Ordering::Relaxed);
        let was = low.load(Ordering::Relaxed);
        let is = is_low(was, free, *reserve);
        low.store(is, Ordering::Relaxed);
        match (was, is) {
            (false, true) => tracing::error!(free, reserve, "the disk is nearly full: writes are refused"),
            (true, false) => {
                tracing::info!(free, reserve, "there is space on the disk again: writes are accepted")
            }
            _ => {}
        }
    }

    /// Why writes are refused now, and what to do; `None` if they are accepted.
    #[must_use]
    pub fn low(&self) -> Option<String> {
        if !self.is_low() {
            return None;
        }
        let (free, wanted) = (self.0.free.load(Ordering::Relaxed), reopens_at(self.0.reserve));
        let mib = |bytes: u64| bytes >> 20;
        Some(format!(
            "read-only: {} MiB are free on this node's disk, and its reserve (storage.disk_reserve_bytes) is {} MiB; it takes \
             writes again by itself when {} MiB are free",
            mib(free),
            mib(self.0.reserve),
            mib(wanted)
        ))
    }
}

fn reopens_at(reserve: u64) -> u64 {
    reserve.saturating_add((reserve / 8).min(MAX_MARGIN))
}

/// Whether there is too little space for writes, given whether there was before.
fn is_low(was: bool, free: u64, reserve: u64) -> bool {
    free < if was { reopens_at(reserve) } else { reserve }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_closes_below_the_reserve_and_opens_with_a_margin() {
        let guard = DiskGuard::new(&[PathBuf::from("/")], 800 << 20);
        let at = |mib: u64| {
            guard.note_free(mib << 20);
            guard.low().is_some()
        };
        assert_eq!(
            [801, 800, 799, 800, 899, 900, 800, 799].map(at),
            [false, false, true, true, true, false, false, true]
        );
        let words = guard.low().unwrap();
        assert!(words.starts_with("read-only: 799 MiB") && words.contains("900 MiB"), "{words}");
    }

    #[test]
    fn the_reserve_is_no_room() {
        let guard = DiskGuard::new(&[], 800);
        assert!(guard.has_room_for(100), "nothing is known");
        for (free, has_room) in [(900, true), (899, false), (100, false)] {
            guard.note_free(free);
            assert_eq!(guard.has_room_for(100), has_room, "{free}");
        }
    }

    #[test]
    fn the_disk_itself_is_looked_at() {
        let dir = tempfile::tempdir().unwrap();
        let (here, gone) = (dir.path().to_owned(), dir.path().join("gone"));
        let is_low = |dirs: &[PathBuf], reserve| DiskGuard::new(dirs, reserve).low().is_some();
        let both = [gone, here];
        assert!(!is_low(&both[1..], 0) && is_low(&both[1..], u64::MAX));
        assert!(!is_low(&both[..1], u64::MAX), "unknown is not low");
        assert!(is_low(&both, u64::MAX), "one of them is enough");
    }
}
