//! Whole clusters on one thread, in simulated time: real nodes from `lifecycle::run` on, with RocksDB in memory, and real clients.
//!
//! ```text
//! kernel, disk, host   what they run on: clocks, chance, what a crash leaves of files, the network
//! bandwidth            limited links
//! machine, observer    a node, and what is seen of it
//! world                a cluster; time passes, and the invariants are checked
//! nemesis, operator    faults, and changes of members
//! readiness            every node is ready again after a fault
//! testbed              the cluster as the liveness scenarios see it
//! trial                one seed
//! ```

mod bandwidth;
mod disk;
mod host;
mod kernel;
mod machine;
mod nemesis;
mod observer;
mod operator;
mod readiness;
mod testbed;
mod trial;
mod world;

use std::{
    collections::BTreeMap,
    env, fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    process::{Command, ExitCode, Stdio},
    thread,
    time::Duration,
};

use clap::Parser;
use quorate_jepsen::schedule::Kind;
use quorate_runtime::abort;
use tikv_jemallocator::Jemalloc;
use tracing_subscriber::fmt::format::Writer;
use trial::Passed;
use turmoil::Result;

/// As in the program `quorate`. With the C library's, an eighth of the time goes into it.
#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

/// For jemalloc: what a node frees when it ends, the next one needs a moment later.
const KEEP_MEMORY: &str = "thp:always,dirty_decay_ms:-1";

/// Simulates Quorate clusters under faults. The same seed gives the same run, within the limits of docs/reliability.md
#[derive(Debug, Parser)]
struct Arguments {
    /// Decides everything in the first run
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How many runs: each has the next seed
    #[arg(long, default_value_t = 1)]
    runs: u64,
    /// How long faults come and go in each, simulated seconds
    #[arg(long, default_value_t = 180)]
    seconds: u64,
    /// Only these kinds of faults [default: all that can be simulated]
    #[arg(long, value_delimiter = ',', conflicts_with = "record")]
    faults: Vec<Kind>,
    /// Run each seed twice, and fail if the runs differ
    #[arg(long)]
    twice: bool,
    /// Add a line of JSON to this file for each run that passes, and leave out the seeds that it has
    #[arg(long, value_name = "FILE")]
    record: Option<PathBuf>,
    /// Show the faults, and the logs of the nodes by this filter, such as `quorate_node=info`
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
    /// Be the process of one run, with its files here
    #[arg(long, hide = true)]
    inside: Option<PathBuf>,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let ended = match &arguments.inside {
        Some(folder) => inside(&arguments, folder),
        None => all(&arguments),
    };
    ended.inspect_err(|error| eprintln!("{error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn all(arguments: &Arguments) -> Result {
    let open = |path| fs::OpenOptions::new().read(true).append(true).create(true).open(path);
    let mut record = arguments.record.as_ref().map(open).transpose()?;
    let recorded = record.as_ref().map(io::read_to_string).transpose()?.unwrap_or_default();
    let mut passed =
        recorded.lines().map(serde_json::from_str).collect::<serde_json::Result<Vec<Passed>>>()?;
    let (begun, earlier, mut failed) = (quorate_tests::clock::now(), passed.len(), 0);
    for seed in arguments.seed..arguments.seed + arguments.runs {
        if passed.iter().any(|run| run.seed == seed) {
            continue;
        }
        match checked(arguments, seed) {
            Ok(run) => {
                let line = serde_json::to_string(&run)? + "\n";
                record.as_mut().map(|file| file.write_all(line.as_bytes())).transpose()?;
                passed.push(run);
            }
            Err(wrong) => {
                println!("seed {seed}: {wrong}");
                failed += 1;
            }
        }
    }
    summarise(&passed);
    let simulated: u64 = passed[earlier..].iter().map(|run| run.seconds).sum();
    println!("this time: {simulated} simulated seconds in {:.1?}", begun.elapsed());
    match failed {
        0 => Ok(()),
        _ => Err(format!(
            "{failed} failed; to see one: --seed SEED --seconds {} --log quorate_node=info",
            arguments.seconds
        )
        .into()),
    }
}

fn summarise(passed: &[Passed]) {
    let sum = |of: fn(&Passed) -> u64| passed.iter().map(of).sum::<u64>();
    let mut faults = BTreeMap::<_, u64>::new();
    passed
        .iter()
        .flat_map(|run| &run.faults)
        .for_each(|(kind, count)| *faults.entry(kind).or_default() += count);
    let faults: Vec<String> = faults.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
    let minutes = sum(|run| run.seconds) / 60;
    println!(
        "{} seeds passed: {} h {} min, {} operations",
        passed.len(),
        minutes / 60,
        minutes % 60,
        sum(|run| run.operations)
    );
    println!("faults: {}", faults.join(", "));
}

fn checked(arguments: &Arguments, seed: u64) -> Result<Passed> {
    let first = one(arguments, seed)?;
    if arguments.twice && one(arguments, seed)? != first {
        return Err("two runs differ: something in them does not follow from the seed".into());
    }
    Ok(first)
}

/// Each run is a process: libraries keep counters and seeds in statics, and a node that gives up aborts.
fn one(arguments: &Arguments, seed: u64) -> Result<Passed> {
    let folder = tempfile::Builder::new().prefix("quorate-simulation-").tempdir_in("/dev/shm")?;
    let mut command = Command::new(env::current_exe()?);
    // These would change the configuration of the nodes.
    let variables = env::vars_os().filter(|(name, _)| !name.to_string_lossy().starts_with("QUORATE_"));
    command.env_clear().envs(variables).env("MALLOC_CONF", KEEP_MEMORY).arg("--inside").arg(folder.path());
    command.args([format!("--seed={seed}"), format!("--seconds={}", arguments.seconds)]);
    command.args(arguments.faults.iter().map(|kind| format!("--faults={kind}")));
    if let Some(filter) = &arguments.log {
        command.args(["--log", filter]).stderr(Stdio::inherit());
    }
    let output = command.output()?;
    serde_json::from_slice(&output.stdout).map_err(|_| match String::from_utf8_lossy(&output.stdout).trim() {
        "" => format!("{}\n{}", output.status, String::from_utf8_lossy(&output.stderr)).into(),
        wrong => wrong.into(),
    })
}

fn inside(arguments: &Arguments, folder: &Path) -> Result {
    abort::install_panic_hook();
    if let Some(filter) = &arguments.log {
        let time: fn(&mut Writer<'_>) -> std::fmt::Result = |line| write!(line, "{:?}", kernel::elapsed());
        let filter = quorate_runtime::log_filter::expand(filter);
        let log = tracing_subscriber::fmt().with_env_filter(format!("turmoil::sim=info,{filter}"));
        log.with_timer(time).with_ansi(false).with_writer(io::stderr).init();
    }
    let simulation = || {
        kernel::start(arguments.seed);
        match trial::run(arguments.seed, Duration::from_secs(arguments.seconds), &arguments.faults, folder) {
            Ok(passed) => println!("{}", serde_json::json!(passed)),
            Err(wrong) => println!("after {:?}: {wrong}", kernel::elapsed()),
        }
    };
    Ok(thread::scope(|scope| {
        thread::Builder::new().stack_size(64 << 20).spawn_scoped(scope, simulation).map(drop)
    })?)
}
