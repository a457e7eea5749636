//! Resource usage of this process, as reported by the kernel. Unknown values are 0: these numbers only inform
//! people.

use std::{fs, path::Path};

use crate::store;

/// Resource usage, bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::api) struct Resources {
    /// Resident memory of this process.
    pub(in crate::api) memory_bytes: u64,
    /// Written to storage because of this process.
    pub(in crate::api) written_bytes: u64,
    /// Free space where the data directory is.
    pub(in crate::api) disk_free_bytes: u64,
}

pub(in crate::api) fn read(data_dir: &Path) -> Resources {
    let text = |path: &str| fs::read_to_string(path).unwrap_or_default();
    Resources {
        memory_bytes: field(&text("/proc/self/status"), "VmRSS:").saturating_mul(1_024),
        written_bytes: field(&text("/proc/self/io"), "write_bytes:"),
        disk_free_bytes: store::free_bytes(data_dir).unwrap_or(0),
    }
}

/// The number on the line that begins with `name`.
fn field(text: &str, name: &str) -> u64 {
    let rest = text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    rest.split_whitespace().next().and_then(|number| number.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_found_by_their_names() {
        let text = "Name:\tquorate\nVmRSS:\t   12345 kB\nwrite_bytes: 7\n";
        assert_eq!(
            (field(text, "VmRSS:"), field(text, "write_bytes:"), field(text, "none:")),
            (12_345, 7, 0)
        );
    }

    #[test]
    fn this_process_uses_memory() {
        let used = read(Path::new("/"));
        assert!(used.memory_bytes > 0 && used.disk_free_bytes > 0, "{used:?}");
    }
}
