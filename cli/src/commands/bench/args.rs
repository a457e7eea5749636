//! The workloads on the command line of `quorate bench`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use quorate_bench::{Call, Config, Distribution, Keys};
use quorate_client::{ReadOptions, Wait};

use crate::args::{WaitFor, parse_duration, parse_nonzero_duration};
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
pub(super) struct SweepArgs {
    /// Run once for each of these client counts
    #[arg(
        long,
        value_name = "N,…",
        value_delimiter = ',',
        value_parser = clap::value_parser!(u32).range(1..),
        required_unless_present = "over_rates",
        conflicts_with = "over_rates"
    )]
    pub(super) over_clients: Vec<u32>,

    /// Run once for each of these rates, in operations per second
    #[arg(long, value_name = "N,…", value_delimiter = ',', value_parser = clap::value_parser!(u64).range(1..=MAX_RATE))]
    pub(super) over_rates: Vec<u64>,

    /// Write a chart of throughput and latency to this file (SVG)
    #[arg(long, value_name = "FILE")]
    pub(super) chart: Option<PathBuf>,

    #[command(subcommand)]
    pub(super) workload: WorkloadArgs,
}

#[derive(Debug, Clone, Subcommand)]
pub(super) enum WorkloadArgs {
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
    pub(super) rate: Option<u64>,

    /// Number of connections to each node, shared by all clients
    #[arg(long, value_name = "N", default_value = "4", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) connections: u32,

    /// Value size; values are random and therefore incompressible
    #[arg(long, value_name = "BYTES", default_value = "256")]
    pub(super) value_bytes: usize,

    /// Key size, including the prefix
    #[arg(long, value_name = "BYTES", default_value = "16")]
    pub(super) key_bytes: usize,

    /// Order in which new keys are written
    #[arg(long, value_name = "ORDER", default_value = "random")]
    pub(super) order: Order,

    /// Key distribution over --keys: sequential, uniform, zipf or zipf:THETA [default: uniform, or sequential for put]
    #[arg(long, value_name = "HOW")]
    distribution: Option<Distribution>,

    /// Prefix of every key
    #[arg(long, value_name = "PREFIX", default_value = "bench/")]
    pub(super) prefix: String,

    /// Duration of the measurement
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_nonzero_duration)]
    pub(super) duration: Duration,

    /// Duration of the warm-up before the measurement
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = parse_duration)]
    pub(super) warm_up: Duration,
}

#[derive(Debug, Clone, clap::Args)]
pub(super) struct PutArgs {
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
    pub(super) keys: u64,

    /// Skip loading the keys, because an earlier run with the same key and value options has loaded them
    #[arg(long)]
    pub(super) no_load: bool,
}

#[derive(Debug, Clone, clap::Args)]
pub(super) struct GetArgs {
    #[command(flatten)]
    load: Load,

    #[command(flatten)]
    loaded: Loaded,

    /// Combine simultaneous reads into one RPC, as the client library does, instead of sending one RPC each
    #[arg(long)]
    share: bool,
}

#[derive(Debug, Clone, clap::Args)]
pub(super) struct MixedArgs {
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
pub(super) struct ScanArgs {
    #[command(flatten)]
    load: Load,

    #[command(flatten)]
    loaded: Loaded,

    /// Number of keys per page; each page starts at one of the loaded keys
    #[arg(long, value_name = "N", default_value = "100", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    page: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Order {
    // Anywhere in the key space.
    Random,
    // Each after the one before.
    Ascending,
}

impl Order {
    /// Its name on the command line.
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Random => "random",
            Self::Ascending => "ascending",
        }
    }
}

impl Load {
    /// Concurrent calls; in an open loop, the maximum.
    pub(super) fn clients(&self) -> u32 {
        self.clients.unwrap_or(if self.rate.is_some() { OPEN_CLIENTS } else { CLIENTS })
    }
}

impl WorkloadArgs {
    pub(super) const fn load(&self) -> &Load {
        match self {
            Self::Put(args) => &args.load,
            Self::Get(args) | Self::VerifiedGet(args) => &args.load,
            Self::Mixed(args) => &args.load,
            Self::Scan(args) => &args.load,
        }
    }

    const fn load_mut(&mut self) -> &mut Load {
        match self {
            Self::Put(args) => &mut args.load,
            Self::Get(args) | Self::VerifiedGet(args) => &mut args.load,
            Self::Mixed(args) => &mut args.load,
            Self::Scan(args) => &mut args.load,
        }
    }

    /// The same with another number of clients.
    pub(super) fn with_clients(&self, clients: u32) -> Self {
        let mut workload = self.clone();
        workload.load_mut().clients = Some(clients);
        workload
    }

    /// The same as an open loop at this rate.
    pub(super) fn with_rate(&self, rate: u64) -> Self {
        let mut workload = self.clone();
        workload.load_mut().rate = Some(rate);
        workload
    }

    /// Its name on the command line.
    pub(super) const fn name(&self) -> &'static str {
        match self {
            Self::Put(_) => "put",
            Self::Get(_) => "get",
            Self::VerifiedGet(_) => "verified-get",
            Self::Mixed(_) => "mixed",
            Self::Scan(_) => "scan",
        }
    }

    /// `None` if nothing is written.
    pub(super) const fn wait(&self) -> Option<WaitFor> {
        match self {
            Self::Put(PutArgs { wait, .. }) | Self::Mixed(MixedArgs { wait, .. }) => Some(*wait),
            Self::Get(_) | Self::VerifiedGet(_) | Self::Scan(_) => None,
        }
    }

    /// Whether concurrent transactions share streams.
    pub(super) const fn streams(&self) -> bool {
        matches!(self, Self::Put(PutArgs { stream: true, .. }))
    }

    /// Whether concurrent gets share calls.
    pub(super) const fn shares(&self) -> bool {
        matches!(self, Self::Get(args) | Self::VerifiedGet(args) if args.share)
    }

    /// Operations in one transaction; 1 for reads.
    pub(super) const fn batch(&self) -> u32 {
        match self {
            Self::Put(args) => args.batch,
            Self::Get(_) | Self::VerifiedGet(_) | Self::Mixed(_) | Self::Scan(_) => 1,
        }
    }

    /// Keys of a page, for scans.
    pub(super) const fn page(&self) -> Option<u32> {
        match self {
            Self::Scan(args) => Some(args.page),
            Self::Put(_) | Self::Get(_) | Self::VerifiedGet(_) | Self::Mixed(_) => None,
        }
    }

    /// The percentage of reads, for a mixed workload.
    pub(super) const fn reads(&self) -> Option<u8> {
        match self {
            Self::Mixed(args) => Some(args.reads),
            Self::Put(_) | Self::Get(_) | Self::VerifiedGet(_) | Self::Scan(_) => None,
        }
    }

    /// Number of different keys; `None` if every key is new.
    pub(super) fn keys(&self) -> Option<u64> {
        match self {
            Self::Put(args) => args.keys,
            _ => self.loaded().map(|loaded| loaded.keys),
        }
    }

    /// Number of ledgers; `None`: only the session's.
    pub(super) const fn ledgers(&self) -> Option<u32> {
        match self {
            Self::Put(args) => args.ledgers,
            Self::Get(_) | Self::VerifiedGet(_) | Self::Mixed(_) | Self::Scan(_) => None,
        }
    }

    /// The keys of a workload that reads.
    pub(super) const fn loaded(&self) -> Option<&Loaded> {
        match self {
            Self::Put(_) => None,
            Self::Get(args) | Self::VerifiedGet(args) => Some(&args.loaded),
            Self::Mixed(args) => Some(&args.loaded),
            Self::Scan(args) => Some(&args.loaded),
        }
    }

    /// How keys are chosen; `None` if every key is new.
    pub(super) fn distribution(&self) -> Option<Distribution> {
        self.keys()?;
        let usual =
            if matches!(self, Self::Put(_)) { Distribution::Sequential } else { Distribution::Uniform };
        Some(self.load().distribution.unwrap_or(usual))
    }

    /// Whether answers are verified; `verify` is the setting of the session.
    pub(super) const fn verifies(&self, verify: bool) -> bool {
        match self {
            Self::Put(args) => matches!(args.wait, WaitFor::Certified),
            Self::Get(_) => false,
            Self::VerifiedGet(_) | Self::Mixed(_) | Self::Scan(_) => verify,
        }
    }

    /// Checks what clap cannot.
    pub(super) fn check(&self, verify: bool) -> Result<(), CliError> {
        if self.load().distribution.is_some() && self.keys().is_none() {
            return Err(CliError::usage(
                "--distribution needs --keys: without it every key is new",
                "give --keys too, or use --order",
            ));
        }
        Ok(self.config(verify).validate()?)
    }

    pub(super) fn config(&self, verify: bool) -> Config {
        let load = self.load();
        Config {
            call: match self {
                Self::Put(args) => Call::Put(args.batch),
                Self::Get(_) | Self::VerifiedGet(_) => Call::Get,
                Self::Mixed(args) => Call::Mixed(args.reads),
                Self::Scan(args) => Call::Scan(args.page),
            },
            clients: load.clients(),
            rate: load.rate,
            keys: self
                .keys()
                .zip(self.distribution())
                .map(|(count, distribution)| Keys { count, distribution }),
            prefix: load.prefix.clone(),
            key_bytes: load.key_bytes,
            order: match load.order {
                Order::Random => quorate_bench::Order::Random,
                Order::Ascending => quorate_bench::Order::Ascending,
            },
            value_bytes: load.value_bytes,
            read: if self.verifies(verify) { ReadOptions::new() } else { ReadOptions::new().unverified() },
            wait: self.wait().map_or(Wait::Certified, Wait::from),
            warm_up: load.warm_up,
            duration: load.duration,
        }
    }
}

impl SweepArgs {
    /// The runs, in order.
    ///
    /// # Errors
    /// If there are too many, or what they share says what they are to differ in.
    pub(super) fn runs(&self) -> Result<Vec<WorkloadArgs>, CliError> {
        let count = self.over_clients.len().max(self.over_rates.len());
        if count > MAX_RUNS {
            return Err(CliError::usage(
                format!("a sweep has at most {MAX_RUNS} runs, not {count}"),
                "give fewer numbers",
            ));
        }
        let load = self.workload.load();
        if load.rate.is_some() || (load.clients.is_some() && !self.over_clients.is_empty()) {
            return Err(CliError::usage(
                "the sweep sets --clients or --rate itself",
                "leave that option out after the name of the workload",
            ));
        }
        let clients = self.over_clients.iter().map(|clients| self.workload.with_clients(*clients));
        Ok(clients.chain(self.over_rates.iter().map(|rate| self.workload.with_rate(*rate))).collect())
    }

    /// What the runs differ in: `clients` or `rate`.
    pub(super) const fn over(&self) -> &'static str {
        if self.over_clients.is_empty() { "rate" } else { "clients" }
    }
}
