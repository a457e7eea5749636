//! `quorate plan`: the machines that a load needs.

use quorate_admin::capacity::{Plan, Workload, plan};

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::Table;

const MIB: u64 = 1 << 20;

/// Estimate the disk, memory and network capacity needed for a workload
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Estimates the disk, memory and network needs of each node, and the number of machines, from
measurements on 2 CPU cores (see docs/operations/sizing.md). Ledgers are append-only, so disk usage
grows over time. Use --days to set how long the disks must last. The notes say when to rotate
ledgers, and when to start another cluster.

  quorate plan --entries-per-second 200 --value-bytes 1024 --days 365
  quorate plan --entries-per-second 20 --value-bytes 300 --days 1825 --nodes 5 --keys 1000000")]
pub(crate) struct Args {
    /// Average number of entries written per second
    #[arg(long, value_name = "N")]
    entries_per_second: u64,

    /// Average value size, in bytes
    #[arg(long, value_name = "N")]
    value_bytes: u64,

    /// Average key size, in bytes
    #[arg(long, value_name = "N", default_value_t = 32)]
    key_bytes: u64,

    /// Number of days that the disks must last
    #[arg(long, value_name = "N")]
    days: u64,

    /// Number of distinct keys at the end of that period [default: one per entry]
    #[arg(long, value_name = "N")]
    keys: Option<u64>,

    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    nodes: u64,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let Args { entries_per_second, value_bytes, key_bytes, days, keys, nodes } = *args;
    let plan = plan(&Workload { entries_per_second, value_bytes, key_bytes, days, keys, nodes })
        .ok_or_else(|| CliError::usage("these numbers are too large to store", "give smaller ones"))?;
    global.output().result("plan", &plan, table)
}

fn table(plan: &Plan) -> String {
    let size = |bytes: u64| match bytes >= 10 * 1_024 * MIB {
        true => format!("{} GiB", bytes.div_ceil(1_024 * MIB)),
        false => format!("{} MiB", bytes.div_ceil(MIB)),
    };
    let rate = |bytes: u64| format!("{} KiB/s", bytes.div_ceil(1_024));
    let mut table = Table::new(["WHAT", "EACH NODE"]);
    for (what, value) in [
        ("machines", format!("{}, of which {} may fail", plan.nodes, plan.may_fail)),
        ("entries at the end", format!("{} of {} keys", plan.entries, plan.keys)),
        ("stored", size(plan.state_bytes)),
        (
            "disk",
            format!("{} (room for the log, and for a snapshot beside the state)", size(plan.disk_bytes)),
        ),
        ("written to disk", rate(plan.written_bytes_per_second)),
        ("memory", size(plan.memory_bytes)),
        ("network of the leader", rate(plan.network_bytes_per_second)),
    ] {
        table.row([what, &value]);
    }
    let warnings: String = plan.warnings.iter().map(|warning| format!("note: {warning}\n")).collect();
    format!("{table}{warnings}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_shows_machines_and_memory() {
        let load = Workload {
            entries_per_second: 10,
            value_bytes: 256,
            key_bytes: 32,
            days: 1,
            keys: None,
            nodes: 3,
        };
        let plan = plan(&load).unwrap();
        let text = table(&plan);
        assert!(text.contains("3, of which 1 may fail") && text.contains("memory"), "{text}");
    }
}
