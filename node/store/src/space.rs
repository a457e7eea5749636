//! Free disk space.

use std::path::Path;

/// Free space of the disk that `dir` is on, bytes, as far as this process may use it.
pub fn free_bytes(dir: &Path) -> Option<u64> {
    rustix::fs::statvfs(dir).ok().map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}
