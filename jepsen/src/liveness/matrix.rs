//! Three nodes with default settings, for each combination of a round trip time and a bandwidth.
//!
//! All clusters idle at the same time. They then take the largest transaction one by one, so that they do not compete for CPU.

use std::{fs, path::PathBuf, process::ExitCode, sync::Arc, thread, time::Duration};

use super::{
    checks::{self, RESUME_WITHIN},
    processes::Processes,
    scenarios::{self, SETTLE},
    testbed::{Checked, Testbed as _},
    writes,
};
use crate::{
    link::Link,
    nodes::{Machines, Nodes},
};

const NODES: u64 = 3;
/// The default `limits.message_bytes`.
const MESSAGE_BYTES: usize = 40 << 20;
const SMALL_WRITES: u32 = 10;
const HEAD: &str = "| round trip | bandwidth | elections while idle | largest transaction | elections during it \
                    | slowest small write after it |\n|---|---|---|---|---|---|";

/// Which cells are measured, and for how long.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Round trip times between the nodes, in milliseconds
    #[arg(long, value_delimiter = ',', default_value = "2,70,250")]
    round_trip_ms: Vec<u64>,

    /// Bandwidths between each pair of nodes, in Mbit/s per direction
    #[arg(long, value_delimiter = ',', default_value = "10,100", value_parser = clap::value_parser!(u64).range(1..))]
    mbit: Vec<u64>,

    /// How long the clusters are idle
    #[arg(long, default_value_t = 300)]
    idle_seconds: u64,

    /// Keep the logs of all nodes in this directory
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

impl Arguments {
    /// How many machines all clusters need together.
    pub fn machines(&self) -> u64 {
        self.links().count() as u64 * NODES
    }

    fn links(&self) -> impl Iterator<Item = Link> {
        self.round_trip_ms.iter().flat_map(|millis| self.mbit.iter().map(|mbit| Link::new(*millis, *mbit)))
    }
}

/// Prints the table, and fails if a checker does.
pub fn run(machines: &Arc<Machines>, arguments: &Arguments) -> ExitCode {
    if machines.network.is_none() {
        eprintln!("error: links cannot be shaped on the loopback address: run as root, without --loopback");
        return ExitCode::from(2);
    }
    let start = |cell| Nodes::start_on(machines, cell * NODES + 1..=(cell + 1) * NODES);
    let mut clusters: Vec<Nodes> = (0..arguments.machines() / NODES).map(start).collect();
    let mut cells: Vec<_> = clusters.iter_mut().map(Processes::new).zip(arguments.links()).collect();
    let time = Duration::from_secs(arguments.idle_seconds);
    eprintln!("the clusters are idle for {time:?}");
    let terms: Vec<_> = thread::scope(|scope| {
        let idling: Vec<_> = cells
            .iter_mut()
            .map(|(bed, link)| scope.spawn(move || scenarios::idle(bed, *link, time)))
            .collect();
        idling.into_iter().map(|thread| thread.join().expect("a scenario does not panic")).collect()
    });
    println!("{HEAD}");
    let mut findings = Vec::new();
    for ((mut bed, link), terms) in cells.into_iter().zip(terms) {
        findings.extend(row(&mut bed, link, terms).into_iter().map(|finding| format!("{link}: {finding}")));
        if let Some(out) = &arguments.out {
            fs::create_dir_all(out).expect("a directory for the logs");
            for id in bed.machines() {
                let name = format!("{:?}-{}mbit-node-{id}.log", link.round_trip, link.mbit_per_second);
                fs::copy(bed.nodes.cluster.log_file(id), out.join(name)).expect("a log can be kept");
            }
        }
        bed.nodes.cluster.kill_all();
    }
    findings.iter().for_each(|finding| eprintln!("error: {finding}"));
    if findings.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Writes to a cluster that has been idle, prints its row, and returns the findings.
fn row(bed: &mut Processes<'_>, link: Link, idle_terms: Checked<(u64, u64)>) -> Vec<String> {
    let before = bed.term();
    let largest = writes::largest(bed, MESSAGE_BYTES, link.transmission(MESSAGE_BYTES));
    let slowest: Checked<Duration> = (0..SMALL_WRITES).try_fold(Duration::ZERO, |slowest, _| {
        let took = writes::small(bed, RESUME_WITHIN)?;
        bed.pass(SETTLE / SMALL_WRITES)?;
        Ok(slowest.max(took))
    });
    let columns = [
        idle_terms.clone().map(|(before, after)| after.saturating_sub(before).to_string()),
        largest.clone(),
        Ok(bed.term().saturating_sub(before).to_string()),
        slowest.clone().map(|slowest| format!("{} ms", slowest.as_millis())),
    ];
    let columns = columns.map(|column| column.unwrap_or_else(|_| "FAILED".to_owned())).join(" | ");
    println!("| {} ms | {} Mbit/s | {columns} |", link.round_trip.as_millis(), link.mbit_per_second);
    [idle_terms.and_then(checks::leader_kept).err(), largest.err(), slowest.err()]
        .into_iter()
        .flatten()
        .collect()
}
