//! Estimates the machines that a workload needs.
//!
//! Contract: arithmetic over the constants below, each of which was measured and says where; no cluster is asked. Figures
//! from one kind of machine are a start, not a promise: the first week of use shows more.

const MIB: u64 = 1 << 20;
const DAY_S: u64 = 24 * 60 * 60;

/// Kept on each node per entry besides its key and value, bytes: leaf, operation, index rows, tiles, and what RocksDB has not
/// compacted yet. Measured, as are the figures per block (docs/operations/README.md, "Sizing").
const KEPT_PER_ENTRY: u64 = 400;
/// The commit leaf and the cosignatures.
const KEPT_PER_BLOCK: u64 = 350;
/// Each sync writes whole pages, however little is in them. With few entries in a block, that is most of what is written.
const WRITTEN_PER_BLOCK: u64 = 16 << 10;
/// Up to this rate, each entry is taken to have a block of its own. Assumed: a block takes a sync and a round trip. Slower machines
/// make fewer and fuller blocks, and need less.
const BLOCKS_PER_SECOND: u64 = 1_000;
/// A key is stored in the operation, in the latest write and in the index of its bucket.
const KEPT_PER_KEY_BYTE: u64 = 2;
/// Written to disk for each byte that is kept: Raft log, flush, compaction. Measured with full blocks (docs/performance.md).
const WRITTEN_PER_KEPT_TENTHS: u64 = 23;
/// Raft log, floor file, RocksDB's own logs, and files that are not removed yet.
const LOG_BYTES: u64 = 1_024 * MIB;
/// Resident memory with up to a million keys, and for each key beyond: 396 MiB were seen with one million; with ten,
/// 555, and 773 while the state tree was there twice for a scrub, whose list of newest writes takes 8 bytes for each key besides.
const MEMORY_BYTES: u64 = 400 * MIB;
const MEMORY_PER_KEY: u64 = 52;
const MEMORY_KEYS: u64 = 1_000_000;
/// For the operating system and its page cache.
const SYSTEM_BYTES: u64 = 1_024 * MIB;
/// Sent per entry between two nodes besides key and value: envelope, signatures, acknowledgements.
const SENT_PER_ENTRY: u64 = 350;
/// Certified single writes, and operations in batches of 1,000, with all three nodes and the load on 2 cores. Measured on
/// 2026-11-23; newer figures are in docs/performance.md.
const SINGLE_PER_SECOND: u64 = 5_905;
const BATCHED_PER_SECOND: u64 = 39_625;
/// The cache of the state tree that the plan counts, and what a key takes in it besides its own bytes, of which it may share some with
/// its neighbours (docs/operations/storage.md).
const CACHE_BYTES: u64 = 128 * MIB;
const CACHED_PER_KEY: u64 = 55;

/// The expected write load of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Workload {
    /// The average write throughput.
    pub entries_per_second: u64,
    /// The average length of a value.
    pub value_bytes: u64,
    /// The average length of a key.
    pub key_bytes: u64,
    /// How long the disks must last.
    pub days: u64,
    /// The number of distinct keys at the end. `None` means one for each entry.
    pub keys: Option<u64>,
    /// The size of the cluster.
    pub nodes: u64,
}

/// The resources that each node needs at the end of the planned period.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// How many node failures the cluster tolerates.
    pub may_fail: u64,
    /// The number of entries.
    pub entries: u64,
    /// The number of distinct keys.
    pub keys: u64,
    /// The size of the stored state.
    pub state_bytes: u64,
    /// Disk space for the state, the Raft log and an incoming snapshot.
    pub disk_bytes: u64,
    /// Memory, including that of the operating system.
    pub memory_bytes: u64,
    /// Disk write throughput.
    pub written_bytes_per_second: u64,
    /// Traffic from the leader to all followers.
    pub network_bytes_per_second: u64,
    /// Advice for the administrator, for example if the workload exceeds what was measured.
    pub warnings: Vec<String>,
}

/// Estimates the resources for a workload. Returns `None` if it has no nodes, or if a result overflows.
pub fn plan(load: &Workload) -> Option<Plan> {
    let seconds = load.days.checked_mul(DAY_S)?;
    let entries = load.entries_per_second.checked_mul(seconds)?;
    let keys = load.keys.unwrap_or(entries).min(entries);
    let kept = KEPT_PER_ENTRY
        .checked_add(load.value_bytes)?
        .checked_add(load.key_bytes.checked_mul(KEPT_PER_KEY_BYTE)?)?;
    let blocks_per_second = load.entries_per_second.min(BLOCKS_PER_SECOND);
    let kept_per_second =
        load.entries_per_second.checked_mul(kept)?.checked_add(blocks_per_second * KEPT_PER_BLOCK)?;
    let state = kept_per_second.checked_mul(seconds)?;
    // A second state beside the first while a snapshot is received.
    let disk = state.checked_mul(2)?.checked_add(LOG_BYTES)?;
    let upper = keys.saturating_sub(MEMORY_KEYS).checked_mul(MEMORY_PER_KEY)?;
    let memory = MEMORY_BYTES.checked_add(upper)?.checked_add(SYSTEM_BYTES)?;
    let sent = SENT_PER_ENTRY.checked_add(load.value_bytes)?.checked_add(load.key_bytes)?;
    let network = load.entries_per_second.checked_mul(sent)?.checked_mul(load.nodes.saturating_sub(1))?;
    let written = (kept_per_second.checked_mul(WRITTEN_PER_KEPT_TENTHS)? / 10)
        .checked_add(blocks_per_second * WRITTEN_PER_BLOCK)?;
    Some(Plan {
        may_fail: load.nodes.checked_sub(1)? / 2,
        entries,
        keys,
        state_bytes: state,
        disk_bytes: disk,
        memory_bytes: memory,
        written_bytes_per_second: written,
        network_bytes_per_second: network,
        warnings: warnings(load, keys),
    })
}

fn warnings(load: &Workload, keys: u64) -> Vec<String> {
    let mut warnings = Vec::new();
    if load.entries_per_second > BATCHED_PER_SECOND {
        warnings.push(format!(
            "{} entries per second is more than was ever measured ({BATCHED_PER_SECOND}, in batches of 1,000)",
            load.entries_per_second
        ));
    } else if load.entries_per_second > SINGLE_PER_SECOND / 2 {
        warnings.push(format!(
            "write in batches: single certified writes were measured up to {SINGLE_PER_SECOND} per second, and peaks need \
             headroom"
        ));
    }
    let per_key = CACHED_PER_KEY.saturating_add(load.key_bytes);
    let cached = CACHE_BYTES / per_key;
    if keys > cached {
        warnings.push(format!(
            "with more than about {cached} keys, writes to random keys read from the disk: add memory and raise \
             storage.state_cache_bytes, by about {per_key} bytes for each key"
        ));
    }
    if load.nodes.is_multiple_of(2) {
        warnings.push(format!("{} nodes survive no more failures than {}", load.nodes, load.nodes - 1));
    }
    if load.nodes < 3 {
        warnings.push("fewer than 3 nodes survive no failure at all".to_owned());
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(entries_per_second: u64, value_bytes: u64, days: u64) -> Workload {
        Workload { entries_per_second, value_bytes, key_bytes: 32, days, keys: None, nodes: 3 }
    }

    #[test]
    fn a_plan_is_the_sum_of_its_parts() {
        let plan = plan(&load(10, 256, 1)).unwrap();
        let entries = 864_000;
        let kept = KEPT_PER_ENTRY + KEPT_PER_BLOCK + 256 + 64;
        assert_eq!(plan.entries, entries);
        assert_eq!(plan.state_bytes, entries * kept);
        assert_eq!(plan.disk_bytes, entries * kept * 2 + LOG_BYTES);
        assert_eq!(plan.memory_bytes, 1_424 * MIB);
        assert_eq!(plan.network_bytes_per_second, 10 * (350 + 256 + 32) * 2);
        assert_eq!((plan.may_fail, plan.warnings.len()), (1, 0));
    }

    /// The figures are those of `tests/compare/sizing`.
    #[test]
    fn a_plan_covers_what_was_measured_and_larger_blocks_cost_less() {
        let per_entry = |rate: u64| {
            let plan = plan(&Workload { key_bytes: 16, ..load(rate, 256, 1) }).unwrap();
            (plan.state_bytes / plan.entries, plan.written_bytes_per_second / rate)
        };
        for (rate, stored, written) in [(20, 1_022, 17_682), (200, 1_002, 16_796), (3_000, 679, 2_026)] {
            let (to_store, to_write) = per_entry(rate);
            assert!((stored..stored * 5 / 4).contains(&to_store), "{rate}/s: {to_store} stored");
            assert!((written..written * 4).contains(&to_write), "{rate}/s: {to_write} written");
        }
    }

    #[test]
    fn what_was_never_measured_is_said() {
        let has = |load: &Workload, words: &str| {
            let warnings = plan(load).unwrap().warnings;
            assert!(warnings.iter().any(|warning| warning.contains(words)), "{warnings:?}");
        };
        has(&load(5_000, 100, 1), "batches");
        has(&load(50_000, 100, 1), "ever measured");
        has(&load(100, 100, 365), "state_cache_bytes, by about 87 bytes");
        has(&Workload { key_bytes: 200, ..load(10, 100, 1) }, "about 526344 keys");
        has(&Workload { nodes: 4, ..load(1, 1, 1) }, "no more failures than 3");
        has(&Workload { nodes: 1, ..load(1, 1, 1) }, "fewer than 3");
        assert!(plan(&load(u64::MAX, 1, 365)).is_none());
    }
}
