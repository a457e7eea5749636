//! `quorate plan`: the machines that a load needs.
//!
//! Contract: arithmetic over the constants below, each of which was measured and says where; no cluster is asked. Figures
//! from one kind of machine are a start, not a promise: the first week of use shows more.

use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::Table;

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

/// Estimate the disk, memory and network that a load needs
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Calculated from measurements on 2 cores (README.md; docs/operations/README.md, \"Sizing\"): disk,
memory and network of each node, and how many machines. Nothing is ever deleted, so the disks fill
up over time: --days says how long they must last.

  quorate plan --entries-per-second 200 --value-bytes 1024 --days 365
  quorate plan --entries-per-second 20 --value-bytes 300 --days 1825 --nodes 5 --keys 1000000 -o json")]
pub(crate) struct Args {
    /// Average number of entries written per second
    #[arg(long, value_name = "N")]
    entries_per_second: u64,

    /// Average length of a value, bytes
    #[arg(long, value_name = "N")]
    value_bytes: u64,

    /// Average length of a key, bytes
    #[arg(long, value_name = "N", default_value_t = 32)]
    key_bytes: u64,

    /// How many days the disks must last
    #[arg(long, value_name = "N")]
    days: u64,

    /// Number of different keys at the end [default: one for each entry]
    #[arg(long, value_name = "N")]
    keys: Option<u64>,

    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    nodes: u64,
}

/// The document `plan`.
#[derive(Debug, Serialize, PartialEq, Eq)]
struct Document {
    nodes: String,
    /// How many nodes may fail while the others go on.
    may_fail: String,
    entries: String,
    keys: String,
    /// Of each node, as all that follows.
    state_bytes: String,
    disk_bytes: String,
    memory_bytes: String,
    written_bytes_per_second: String,
    /// What the leader sends to all others.
    network_bytes_per_second: String,
    /// Where the load is beyond what was measured.
    warnings: Vec<String>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let plan = plan(args)
        .ok_or_else(|| CliError::usage("these numbers are too large to store", "give smaller ones"))?;
    global.output().result("plan", &plan, table)
}

/// `None` when a number does not fit.
fn plan(args: &Args) -> Option<Document> {
    let seconds = args.days.checked_mul(DAY_S)?;
    let entries = args.entries_per_second.checked_mul(seconds)?;
    let keys = args.keys.unwrap_or(entries).min(entries);
    let kept = KEPT_PER_ENTRY
        .checked_add(args.value_bytes)?
        .checked_add(args.key_bytes.checked_mul(KEPT_PER_KEY_BYTE)?)?;
    let blocks_per_second = args.entries_per_second.min(BLOCKS_PER_SECOND);
    let kept_per_second =
        args.entries_per_second.checked_mul(kept)?.checked_add(blocks_per_second * KEPT_PER_BLOCK)?;
    let state = kept_per_second.checked_mul(seconds)?;
    // A second state beside the first while a snapshot is received.
    let disk = state.checked_mul(2)?.checked_add(LOG_BYTES)?;
    let upper = keys.saturating_sub(MEMORY_KEYS).checked_mul(MEMORY_PER_KEY)?;
    let memory = MEMORY_BYTES.checked_add(upper)?.checked_add(SYSTEM_BYTES)?;
    let sent = SENT_PER_ENTRY.checked_add(args.value_bytes)?.checked_add(args.key_bytes)?;
    let network = args.entries_per_second.checked_mul(sent)?.checked_mul(args.nodes.saturating_sub(1))?;
    let written = (kept_per_second.checked_mul(WRITTEN_PER_KEPT_TENTHS)? / 10)
        .checked_add(blocks_per_second * WRITTEN_PER_BLOCK)?;
    Some(Document {
        nodes: args.nodes.to_string(),
        may_fail: (args.nodes.saturating_sub(1) / 2).to_string(),
        entries: entries.to_string(),
        keys: keys.to_string(),
        state_bytes: state.to_string(),
        disk_bytes: disk.to_string(),
        memory_bytes: memory.to_string(),
        written_bytes_per_second: written.to_string(),
        network_bytes_per_second: network.to_string(),
        warnings: warnings(args, keys),
    })
}

fn warnings(args: &Args, keys: u64) -> Vec<String> {
    let mut warnings = Vec::new();
    if args.entries_per_second > BATCHED_PER_SECOND {
        warnings.push(format!(
            "{} entries per second is more than was ever measured ({BATCHED_PER_SECOND}, in batches of 1,000)",
            args.entries_per_second
        ));
    } else if args.entries_per_second > SINGLE_PER_SECOND / 2 {
        warnings.push(format!(
            "write in batches: single certified writes were measured up to {SINGLE_PER_SECOND} per second, and peaks need \
             headroom"
        ));
    }
    let per_key = CACHED_PER_KEY.saturating_add(args.key_bytes);
    let cached = CACHE_BYTES / per_key;
    if keys > cached {
        warnings.push(format!(
            "with more than about {cached} keys, writes to random keys read from the disk: add memory and raise \
             storage.state_cache_bytes, by about {per_key} bytes for each key"
        ));
    }
    if args.nodes.is_multiple_of(2) {
        warnings.push(format!("{} nodes survive no more failures than {}", args.nodes, args.nodes - 1));
    }
    if args.nodes < 3 {
        warnings.push("fewer than 3 nodes survive no failure at all".to_owned());
    }
    warnings
}

fn table(plan: &Document) -> String {
    let number = |text: &str| text.parse::<u64>().unwrap_or(0);
    let size = |text: &str| match number(text) {
        bytes if bytes >= 10 * 1_024 * MIB => format!("{} GiB", bytes.div_ceil(1_024 * MIB)),
        bytes => format!("{} MiB", bytes.div_ceil(MIB)),
    };
    let rate = |text: &str| format!("{} KiB/s", number(text).div_ceil(1_024));
    let mut table = Table::new(["WHAT", "EACH NODE"]);
    for (what, value) in [
        ("machines", format!("{}, of which {} may fail", plan.nodes, plan.may_fail)),
        ("entries at the end", format!("{} of {} keys", plan.entries, plan.keys)),
        ("stored", size(&plan.state_bytes)),
        (
            "disk",
            format!("{} (room for the log, and for a snapshot beside the state)", size(&plan.disk_bytes)),
        ),
        ("written to disk", rate(&plan.written_bytes_per_second)),
        ("memory", size(&plan.memory_bytes)),
        ("network of the leader", rate(&plan.network_bytes_per_second)),
    ] {
        table.row([what, &value]);
    }
    let warnings: String = plan.warnings.iter().map(|warning| format!("note: {warning}\n")).collect();
    format!("{table}{warnings}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(entries_per_second: u64, value_bytes: u64, days: u64) -> Args {
        Args { entries_per_second, value_bytes, key_bytes: 32, days, keys: None, nodes: 3 }
    }

    #[test]
    fn a_plan_is_the_sum_of_its_parts() {
        let plan = plan(&args(10, 256, 1)).unwrap();
        let entries = 864_000;
        let kept = KEPT_PER_ENTRY + KEPT_PER_BLOCK + 256 + 64;
        assert_eq!(plan.entries, entries.to_string());
        assert_eq!(plan.state_bytes, (entries * kept).to_string());
        assert_eq!(plan.disk_bytes, (entries * kept * 2 + LOG_BYTES).to_string());
        assert_eq!(plan.memory_bytes, (1_424 * MIB).to_string());
        assert_eq!(plan.network_bytes_per_second, (10 * (350 + 256 + 32) * 2).to_string());
        assert_eq!((plan.may_fail.as_str(), plan.warnings.len()), ("1", 0));
        let text = table(&plan);
        assert!(text.contains("3, of which 1 may fail") && text.contains("memory"), "{text}");
    }

    /// The figures are those of `tests/compare/sizing`.
    #[test]
    fn a_plan_covers_what_was_measured_and_larger_blocks_cost_less() {
        let per_entry = |rate: u64| {
            let plan = plan(&Args { key_bytes: 16, ..args(rate, 256, 1) }).unwrap();
            let number = |text: &str| text.parse::<u64>().unwrap();
            (number(&plan.state_bytes) / number(&plan.entries), number(&plan.written_bytes_per_second) / rate)
        };
        for (rate, stored, written) in [(20, 1_022, 17_682), (200, 1_002, 16_796), (3_000, 679, 2_026)] {
            let (to_store, to_write) = per_entry(rate);
            assert!((stored..stored * 5 / 4).contains(&to_store), "{rate}/s: {to_store} stored");
            assert!((written..written * 4).contains(&to_write), "{rate}/s: {to_write} written");
        }
    }

    #[test]
    fn what_was_never_measured_is_said() {
        let has = |args: &Args, words: &str| {
            let warnings = plan(args).unwrap().warnings;
            assert!(warnings.iter().any(|warning| warning.contains(words)), "{warnings:?}");
        };
        has(&args(5_000, 100, 1), "batches");
        has(&args(50_000, 100, 1), "ever measured");
        has(&args(100, 100, 365), "state_cache_bytes, by about 87 bytes");
        has(&Args { key_bytes: 200, ..args(10, 100, 1) }, "about 526344 keys");
        has(&Args { nodes: 4, ..args(1, 1, 1) }, "no more failures than 3");
        has(&Args { nodes: 1, ..args(1, 1, 1) }, "fewer than 3");
        assert!(plan(&args(u64::MAX, 1, 365)).is_none());
    }
}
