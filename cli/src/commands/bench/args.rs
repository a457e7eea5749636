//! The workloads on the command line of `quorate bench`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use quorate_bench::{Call, Config, Distribution, Keys, Order};
use quorate_client::Wait;

use crate::args::{WaitFor, one_of, parse_duration, parse_nonzero_duration};
use crate::error::CliError;

/// Number of keys to read from.
const DEFAULT_KEYS: u64 = 100_000;
/// Concurrent calls in a closed loop...
const CLIENTS: u32 = 64;
/// ...and the maximum in an open loop (`--rate`).
const OPEN_CLIENTS: u32 = 1_000;
/// Keeps it quick to count the calls that were not sent.
const MAX_RATE: u64 = 1_000_000;
/// Ledgers are never deleted.
const MAX_LEDGERS: i64 = 10_000;
/// Most runs of a sweep.
const MAX_RUNS: usize = 32;

#[derive(Debug, clap::Args)]
#[command(after_help = "  quorate bench sweep --over-clients 1,4,16,64,256 --chart put.svg put --duration 5s
  quorate bench sweep --over-clients 1,16,256 get
  quorate bench sweep --over-clients 1,16,256 mixed --reads 50
  quorate bench sweep --over-clients 1,4,16 scan --page 1000
  quorate bench sweep --over-rates 500,1000,2000,4000 -o json verified-get --no-load")]
pub(crate) struct SweepArgs {
    /// Run once for each of these client counts
    #[arg(
        long,
        value_name = "N,…",
        value_delimiter = ',',
        value_parser = clap::value_parser!(u32).range(1..),
        required_unless_present = "over_rates",
        conflicts_with = "over_rates"
    )]
    over_clients: Vec<u32>,

    /// Run once for each of these rates, in operations per second
    #[arg(long, value_name = "N,…", value_delimiter = ',', value_parser = clap::value_parser!(u64).range(1..=MAX_RATE))]
    over_rates: Vec<u64>,

    /// Write a chart of throughput and latency to this file (SVG)
    #[arg(long, value_name = "FILE")]
    pub(super) chart: Option<PathBuf>,

    #[command(subcommand)]
    pub(super) workload: WorkloadArgs,
}

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum WorkloadArgs {
    /// Write values
    Put(PutArgs),
    /// Read values from one node without proofs
    Get(GetArgs),
    /// Read values and verify their proofs
    VerifiedGet(GetArgs),
    /// Read and write the same keys
    Mixed(MixedArgs),
    /// Read pages of adjacent keys, with completeness proofs
    Scan(ScanArgs),
}

/// Options of all workloads.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Load {
    /// Number of concurrent requests; with --rate, the upper limit [default: 64, or 1000 with --rate]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    clients: Option<u32>,

    /// Start this many operations per second, regardless of latency [default: each client waits for its response]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=MAX_RATE))]
    rate: Option<u64>,

    /// Number of connections to each node, shared by all clients
    #[arg(long, value_name = "N", default_value = "4", value_parser = clap::value_parser!(u32).range(1..))]
    connections: u32,

    /// Value size; values are random and therefore incompressible
    #[arg(long, value_name = "BYTES", default_value = "256")]
    value_bytes: usize,

    /// Key size, including the prefix
    #[arg(long, value_name = "BYTES", default_value = "16")]
    key_bytes: usize,

    /// Order in which new keys are written
    #[arg(long, value_name = "ORDER", default_value = "random")]
    #[arg(value_parser = one_of(&[("random", Order::Random), ("ascending", Order::Ascending)]))]
    order: Order,

    /// Key distribution over --keys: sequential, uniform, zipf or zipf:THETA [default: uniform, or sequential for put]
    #[arg(long, value_name = "HOW")]
    distribution: Option<Distribution>,

    /// Prefix of every key
    #[arg(long, value_name = "PREFIX", default_value = "bench/")]
    prefix: String,

    /// Duration of the measurement
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_nonzero_duration)]
    duration: Duration,

    /// Duration of the warm-up before the measurement
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = parse_duration)]
    warm_up: Duration,
}

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct PutArgs {
    #[command(flatten)]
    load: Load,

    /// Number of values written per transaction
    #[arg(long, value_name = "K", default_value = "1", value_parser = clap::value_parser!(u32).range(1..=4_096))]
    batch: u32,

    /// Overwrite a fixed set of this many keys [default: every write uses a new key]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    keys: Option<u64>,

    /// Spread requests over this many ledgers, named after --ledger with the suffixes -1, -2 and so on; missing ledgers are
    /// created [default: only --ledger]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=MAX_LEDGERS))]
    ledgers: Option<u32>,

    /// Stage at which a write counts as complete
    #[arg(long, value_name = "WHEN", default_value = "certified")]
    wait: WaitFor,

    /// Send concurrent transactions over one stream per connection, as the client library does, instead of one RPC each
    #[arg(long)]
    stream: bool,
}

/// The keys of workloads that read.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Loaded {
    /// Number of distinct keys, which are loaded before the run
    #[arg(long, value_name = "N", default_value_t = DEFAULT_KEYS, value_parser = clap::value_parser!(u64).range(1..))]
    keys: u64,

    /// Skip loading the keys, because an earlier run with the same key and value options has loaded them
    #[arg(long)]
    no_load: bool,
}

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct GetArgs {
    #[command(flatten)]
    load: Load,

    #[command(flatten)]
    loaded: Loaded,

    /// Combine simultaneous reads into one RPC, as the client library does, instead of sending one RPC each
    #[arg(long)]
    share: bool,
}

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct MixedArgs {
    #[command(flatten)]
    load: Load,

    #[command(flatten)]
    loaded: Loaded,

    /// Percentage of requests that are reads; reads are verified unless --no-verify is given
    #[arg(long, value_name = "PERCENT", default_value = "90", value_parser = clap::value_parser!(u8).range(0..=100))]
    reads: u8,

    /// Stage at which a write counts as complete
    #[arg(long, value_name = "WHEN", default_value = "certified")]
    wait: WaitFor,
}

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct ScanArgs {
    #[command(flatten)]
    load: Load,

    #[command(flatten)]
    loaded: Loaded,

    /// Number of keys per page; each page starts at one of the loaded keys
    #[arg(long, value_name = "N", default_value = "100", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    page: u32,
}

impl WorkloadArgs {
    /// The options of every workload, and those of one that reads.
    const fn parts(&self) -> (&Load, Option<&Loaded>) {
        match self {
            Self::Put(args) => (&args.load, None),
            Self::Get(GetArgs { load, loaded, .. })
            | Self::VerifiedGet(GetArgs { load, loaded, .. })
            | Self::Mixed(MixedArgs { load, loaded, .. })
            | Self::Scan(ScanArgs { load, loaded, .. }) => (load, Some(loaded)),
        }
    }

    /// The number of keys to write before the first run.
    pub(super) fn keys_to_load(&self) -> Option<u64> {
        self.parts().1.filter(|loaded| !loaded.no_load).map(|loaded| loaded.keys)
    }

    /// `verify` is the setting of the session.
    pub(super) fn config(&self, ledger: &str, verify: bool) -> Result<Config, CliError> {
        let (load, loaded) = self.parts();
        let keys = |count, usual| Keys { count, distribution: load.distribution.unwrap_or(usual) };
        let base = Config {
            name: "verified-get",
            ledger: ledger.to_owned(),
            ledgers: None,
            call: Call::Get,
            connections: load.connections,
            streamed: false,
            shared: false,
            clients: load.clients.unwrap_or(if load.rate.is_some() { OPEN_CLIENTS } else { CLIENTS }),
            rate: load.rate,
            keys: loaded.map(|loaded| keys(loaded.keys, Distribution::Uniform)),
            prefix: load.prefix.clone(),
            key_bytes: load.key_bytes,
            order: load.order,
            value_bytes: load.value_bytes,
            verified: verify,
            wait: Wait::Certified,
            warm_up: load.warm_up,
            duration: load.duration,
        };
        let config = match self {
            Self::Put(args) => Config {
                name: "put",
                ledgers: args.ledgers,
                call: Call::Put(args.batch),
                streamed: args.stream,
                keys: args.keys.map(|count| keys(count, Distribution::Sequential)),
                verified: matches!(args.wait, WaitFor::Certified),
                wait: args.wait.into(),
                ..base
            },
            Self::Get(args) => Config { name: "get", shared: args.share, verified: false, ..base },
            Self::VerifiedGet(args) => Config { shared: args.share, ..base },
            Self::Mixed(args) => {
                Config { name: "mixed", call: Call::Mixed(args.reads), wait: args.wait.into(), ..base }
            }
            Self::Scan(args) => Config { name: "scan", call: Call::Scan(args.page), ..base },
        };
        if load.distribution.is_some() && config.keys.is_none() {
            return Err(CliError::usage(
                "--distribution needs --keys: without it every key is new",
                "give --keys too, or use --order",
            ));
        }
        config.validate()?;
        Ok(config)
    }
}

impl SweepArgs {
    /// The runs, in order. They differ from `base` in one number.
    pub(super) fn runs(&self, base: &Config) -> Result<Vec<Config>, CliError> {
        let count = self.over_clients.len().max(self.over_rates.len());
        if count > MAX_RUNS {
            return Err(CliError::usage(
                format!("a sweep has at most {MAX_RUNS} runs, not {count}"),
                "give fewer numbers",
            ));
        }
        let (load, _) = self.workload.parts();
        if load.rate.is_some() || (load.clients.is_some() && !self.over_clients.is_empty()) {
            return Err(CliError::usage(
                "the sweep sets --clients or --rate itself",
                "leave that option out after the name of the workload",
            ));
        }
        let closed = self.over_clients.iter().map(|&clients| Config { clients, ..base.clone() });
        let clients = load.clients.unwrap_or(OPEN_CLIENTS);
        let open = self.over_rates.iter().map(|&rate| Config { clients, rate: Some(rate), ..base.clone() });
        Ok(closed.chain(open).collect())
    }

    /// What the runs differ in: `clients` or `rate`.
    pub(super) const fn over(&self) -> &'static str {
        if self.over_clients.is_empty() { "rate" } else { "clients" }
    }
}
