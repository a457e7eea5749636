//! Estimates the machines that a workload needs.
//!
//! Contract: arithmetic over the constants below, each of which says whether it was measured; no cluster is asked. Figures
//! from one kind of machine are a start, not a promise. docs/operations/sizing.md explains them, and a test compares its tables
//! with this module.

use quorate_core::report::text;
use serde::Serialize;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
const DAY_S: u64 = 24 * 60 * 60;

/// Kept on each node per entry besides its key and value, bytes: leaf, operation, index rows, tiles, and what RocksDB has not
/// compacted yet. Measured, as are the figures per block (`tests/compare/sizing`).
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
/// Written to disk for each byte that is kept: Raft log, flush, compaction. Measured with full blocks.
const WRITTEN_PER_KEPT_TENTHS: u64 = 23;
/// Raft log, floor file, RocksDB's own logs, and files that are not removed yet.
const LOG_BYTES: u64 = 1_024 * MIB;
/// Resident memory without the upper part of the state tree, and with a cache of [`CACHE_BYTES`]. Measured: 396 MiB with a million keys.
const MEMORY_BYTES: u64 = 400 * MIB;
/// A bucket of the state tree takes this much memory besides its first key, which is allocated in steps. Computed from the layout.
const BUCKET_BYTES: u64 = 144;
const KEY_STEP_BYTES: u64 = 16;
/// Keys in a bucket, on average: up to the number of buckets from which they grow to their largest size, and beyond it. Computed from
/// the limits in `quorate_ledger::state_tree`.
const KEYS_PER_BUCKET: u64 = 10;
const SMALL_BUCKETS: u64 = 2_100_000;
const KEYS_PER_LARGE_BUCKET: u64 = 150;
/// For the operating system and its page cache.
const SYSTEM_BYTES: u64 = 1_024 * MIB;
/// Sent per entry between two nodes besides key and value: envelope, signatures, acknowledgements.
const SENT_PER_ENTRY: u64 = 350;
/// Certified single writes, and operations in batches of 1,000, with all three nodes and the load on 2 cores. Measured, and rounded.
const SINGLE_PER_SECOND: u64 = 5_000;
const BATCHED_PER_SECOND: u64 = 25_000;
/// The cache of the state tree that the plan counts, and what a key takes in it besides its own bytes, of which it may share some with
/// its neighbours (docs/operations/sizing.md).
const CACHE_BYTES: u64 = 128 * MIB;
const CACHED_PER_KEY: u64 = 55;
/// The size from which ledgers should be rotated, because replacing a node takes hours. A recommendation.
const ROTATE_FROM: Size = Size { entries: 250_000_000, bytes: 250 * GIB };
/// The most that one cluster should hold. A recommendation.
const MOST_PER_CLUSTER: Size = Size { entries: 1_000_000_000, bytes: 1_024 * GIB };

/// The size of a node's state.
#[derive(Debug, Clone, Copy)]
struct Size {
    entries: u64,
    bytes: u64,
}

impl Size {
    /// How many parts of at most this size `whole` has to be divided into.
    fn parts_of(self, whole: Self) -> u64 {
        whole.entries.div_ceil(self.entries).max(whole.bytes.div_ceil(self.bytes))
    }

    /// How many whole days it takes to reach this size, at a rate that reaches `end` in `days`.
    fn days_to_reach(self, end: Self, days: u64) -> u64 {
        let reach = |size: u64, end: u64| size.saturating_mul(days).checked_div(end).unwrap_or(u64::MAX);
        reach(self.entries, end.entries).min(reach(self.bytes, end.bytes))
    }
}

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
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Plan {
    /// The size of the cluster.
    #[serde(serialize_with = "text")]
    pub nodes: u64,
    /// How many node failures the cluster tolerates.
    #[serde(serialize_with = "text")]
    pub may_fail: u64,
    /// The number of entries.
    #[serde(serialize_with = "text")]
    pub entries: u64,
    /// The number of distinct keys.
    #[serde(serialize_with = "text")]
    pub keys: u64,
    /// The size of the stored state.
    #[serde(serialize_with = "text")]
    pub state_bytes: u64,
    /// Disk space for the state, the Raft log and an incoming snapshot.
    #[serde(serialize_with = "text")]
    pub disk_bytes: u64,
    /// Memory, including that of the operating system.
    #[serde(serialize_with = "text")]
    pub memory_bytes: u64,
    /// Disk write throughput.
    #[serde(serialize_with = "text")]
    pub written_bytes_per_second: u64,
    /// Traffic from the leader to all followers.
    #[serde(serialize_with = "text")]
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
    // A node that verifies a snapshot has its own tree and the snapshot's, and a compressed bitmap of the newest writes.
    let bitmap = (entries / 8).min(keys.saturating_mul(2));
    let trees = upper_tree_bytes(keys, load.key_bytes)?.checked_mul(2)?;
    let memory = (MEMORY_BYTES + SYSTEM_BYTES).checked_add(trees)?.checked_add(bitmap)?;
    let sent = SENT_PER_ENTRY.checked_add(load.value_bytes)?.checked_add(load.key_bytes)?;
    let network = load.entries_per_second.checked_mul(sent)?.checked_mul(load.nodes.saturating_sub(1))?;
    let written = (kept_per_second.checked_mul(WRITTEN_PER_KEPT_TENTHS)? / 10)
        .checked_add(blocks_per_second * WRITTEN_PER_BLOCK)?;
    Some(Plan {
        nodes: load.nodes,
        may_fail: load.nodes.checked_sub(1)? / 2,
        entries,
        keys,
        state_bytes: state,
        disk_bytes: disk,
        memory_bytes: memory,
        written_bytes_per_second: written,
        network_bytes_per_second: network,
        warnings: [warnings(load, keys), growth_warnings(Size { entries, bytes: state }, load.days)].concat(),
    })
}

/// The memory that the state trees take without their cache.
fn upper_tree_bytes(keys: u64, key_bytes: u64) -> Option<u64> {
    let buckets = (keys / KEYS_PER_BUCKET).min(SMALL_BUCKETS + keys / KEYS_PER_LARGE_BUCKET);
    buckets.checked_mul(key_bytes.checked_next_multiple_of(KEY_STEP_BYTES)?.checked_add(BUCKET_BYTES)?)
}

/// Says when to rotate ledgers and when to use more clusters, for a state that reaches this size in so many days.
fn growth_warnings(end: Size, days: u64) -> Vec<String> {
    let mut warnings = Vec::new();
    let describe =
        |size: Size| format!("{} million entries or {} GiB", size.entries / 1_000_000, size.bytes / GIB);
    if ROTATE_FROM.parts_of(end) > 1 {
        let when = match ROTATE_FROM.days_to_reach(end, days) {
            0 | 1 => "within two days".to_owned(),
            days => format!("after {days} days"),
        };
        warnings.push(format!(
            "the state reaches {} {when}, and replacing a node then takes hours: rotate ledgers, and archive and drop the old \
             ones (docs/operations/sizing.md)",
            describe(ROTATE_FROM)
        ));
    }
    let clusters = MOST_PER_CLUSTER.parts_of(end);
    if clusters > 1 {
        warnings.push(format!(
            "one cluster should hold at most {}: if no ledger can be dropped, divide the ledgers among {clusters} clusters",
            describe(MOST_PER_CLUSTER)
        ));
    }
    warnings
}

fn warnings(load: &Workload, keys: u64) -> Vec<String> {
    let mut warnings = Vec::new();
    if load.entries_per_second > BATCHED_PER_SECOND {
        warnings.push(format!(
            "{} entries per second is more than was measured on 2 cores ({BATCHED_PER_SECOND}, in batches of 1,000): \
             divide the ledgers among several clusters",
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
        assert_eq!(plan.memory_bytes, 1_424 * MIB + 2 * 86_400 * 176 + entries / 8);
        assert_eq!(plan.network_bytes_per_second, 10 * (350 + 256 + 32) * 2);
        assert_eq!((plan.may_fail, plan.warnings.len()), (1, 0));
    }

    const PAGE: &str = include_str!("../../../docs/operations/sizing.md");

    /// The cells of the page's table whose header begins with these words, without separators of thousands.
    fn table(header: &str) -> Vec<Vec<String>> {
        let rows = PAGE.lines().skip_while(|line| !line.starts_with(header)).skip(2);
        let cells =
            |row: &str| row.trim_matches('|').split('|').map(|cell| cell.trim().replace(',', "")).collect();
        let rows: Vec<_> = rows.take_while(|line| line.starts_with('|')).map(cells).collect();
        assert!(rows.len() >= 4, "the page has no table that begins with {header}");
        rows
    }

    /// As `quorate plan` shows it.
    fn size(bytes: u64) -> String {
        if bytes >= 10 * GIB {
            format!("{} GiB", bytes.div_ceil(GIB))
        } else {
            format!("{} MiB", bytes.div_ceil(MIB))
        }
    }

    /// For the keys and values that the page assumes.
    fn plan_of_page(rate: u64, days: u64) -> Plan {
        plan(&Workload { key_bytes: 16, ..load(rate, 256, days) }).unwrap()
    }

    #[test]
    fn the_sizing_page_shows_what_is_planned() {
        for row in table("| Entries per second | Days |") {
            let plan = plan_of_page(row[0].parse().unwrap(), row[1].parse().unwrap());
            let advises = |words| plan.warnings.iter().any(|warning| warning.contains(words));
            let advice = match (advises("rotate ledgers"), advises("one cluster should hold")) {
                (_, true) => "Rotate or add a cluster",
                (true, false) => "Rotate",
                (false, false) => "",
            };
            let sizes = [plan.state_bytes, plan.disk_bytes, plan.memory_bytes].map(size);
            assert_eq!(row[2..], [&[plan.entries.to_string()][..], &sizes, &[advice.to_owned()]].concat());
        }
        for row in table("| Keys | Upper tree |") {
            let upper = upper_tree_bytes(row[0].parse().unwrap(), 16).unwrap();
            assert_eq!(row[1..3], [size(upper), size(MEMORY_BYTES + upper)]);
        }
        for limit in [ROTATE_FROM, MOST_PER_CLUSTER] {
            let words = format!("{} million entries or {} GiB", limit.entries / 1_000_000, limit.bytes / GIB);
            assert!(PAGE.replace(',', "").contains(&words), "{words}");
        }
    }

    #[test]
    fn a_plan_covers_what_was_measured_and_larger_blocks_cost_less() {
        for row in table("| Entries per second | Entries per block |") {
            let [rate, stored, to_store, written, to_write] =
                [0, 2, 3, 4, 5].map(|at| row[at].parse::<u64>().unwrap());
            let plan = plan_of_page(rate, 1);
            assert_eq!(
                (plan.state_bytes / plan.entries, plan.written_bytes_per_second / rate),
                (to_store, to_write)
            );
            assert!((stored..stored * 4 / 3).contains(&to_store), "{rate}/s: {to_store} stored");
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
        has(&load(50_000, 100, 1), "several clusters");
        has(&load(100, 100, 365), "state_cache_bytes, by about 87 bytes");
        has(&Workload { key_bytes: 200, ..load(10, 100, 1) }, "about 526344 keys");
        has(&load(200, 100, 365), "250 million entries or 250 GiB after 14 days");
        has(&load(1, 1 << 20, 365), "after 2 days");
        has(&load(30_000, 100, 1), "within two days");
        has(&load(200, 100, 365), "among 7 clusters");
        assert!(plan(&load(0, 0, 0)).unwrap().warnings.is_empty());
        has(&Workload { nodes: 4, ..load(1, 1, 1) }, "no more failures than 3");
        has(&Workload { nodes: 1, ..load(1, 1, 1) }, "fewer than 3");
        assert!(plan(&load(u64::MAX, 1, 365)).is_none());
    }
}
