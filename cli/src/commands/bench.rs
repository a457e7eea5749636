//! `quorate bench`: how fast a cluster is, and what resources that takes.
//!
//! Contract: in a closed loop, each of `--clients` tasks sends its next call when the one before is answered and, where the
//! command verifies, verified. With `--rate` the loop is open: calls are sent when they are due, and their latency counts from
//! then ([`loops`] says what each loop can show). The tasks share a few connections to each node. The warm-up does not count. A
//! call counts for the rate if it ended within the measured time, and for the latency if it began within it, however long it took:
//! what hangs at the end is not hidden. A run ends with its measured time; calls in flight are waited for, which `--timeout` limits.
//! The nodes themselves report what they wrote and how much memory they use, at the start and at the end of the measured time.
//!
//! Trust is kept in memory: a benchmark does not change the trust store.
//!
//! ```text
//! args       the workloads on the command line
//! keys       the keys, and random bytes
//! choice     which key comes next: a new one, in turn, evenly, or by Zipf's law
//! zipf       random numbers by that law
//! workload   the calls
//! loops      when calls are sent
//! schedule   when the calls of an open loop are due
//! recording  counts and latencies
//! live       the line that is updated during a run
//! report     the arithmetic and the table
//! document   what `-o json` prints
//! sweep      several runs side by side
//! chart      a chart of them
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use clap::Subcommand;
use quorate_client::{Client, Ledger, MemoryTrust, ReadOptions, Wait};

use crate::args::Global;
use crate::clock::Stopwatch;
use crate::error::{CliError, Exit};
use crate::output::time;
use crate::session::{Session, client_builder, online};

mod args;
mod chart;
mod choice;
mod document;
mod keys;
mod live;
mod loops;
mod recording;
mod report;
mod schedule;
mod sweep;
#[cfg(test)]
mod tests;
mod workload;
mod zipf;

use args::{SweepArgs, WorkloadArgs};
use choice::Choice;
use document::{Bench, BenchSweep};
use keys::{KeySpace, Rng};
use recording::{Failed, Failures, Recorder, Recording, Window};
use report::{Measured, Usage};
use schedule::Schedule;
use workload::{Call, Workload};

/// Measure how fast the cluster is
#[derive(Debug, clap::Args)]
#[command(after_help = "  quorate bench put --clients 256
  quorate bench put --rate 4000 --duration 60s
  quorate bench put --clients 256 --stream
  quorate bench put --clients 4 --batch 1000 --wait committed -o json
  quorate bench verified-get --clients 64 --keys 1000000 --distribution zipf
  quorate bench mixed --reads 90 --clients 64
  quorate bench sweep --over-clients 1,4,16,64,256 --chart put.svg put --duration 5s

Without --rate, each client sends its next call when the one before is answered (a closed loop).
With --rate, calls are sent when they are due, however slow the answers, and latency counts from
then (an open loop).")]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    One(WorkloadArgs),
    /// Measure once for each of several numbers of clients, or rates, and draw a chart
    Sweep(SweepArgs),
}

/// What each node reports about itself, by endpoint.
type Usages = Vec<(String, Option<Usage>)>;

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| match &args.command {
        Command::One(workload) => one(global, session, workload).await,
        Command::Sweep(args) => sweep(global, session, args).await,
    })
}

async fn one(global: &Global, session: &Session, args: &WorkloadArgs) -> Result<Exit, CliError> {
    let target = Target::prepare(global, session, args).await?;
    let (document, recording) = target.measure(args).await?;
    session.output.result("bench", &document, report::table)?;
    Ok(conclude(session, &recording))
}

async fn sweep(global: &Global, session: &Session, args: &SweepArgs) -> Result<Exit, CliError> {
    let all = args.runs()?;
    let chart = args.chart.as_deref().map(sweep::ChartFile::create).transpose()?;
    let target = Target::prepare(global, session, &args.workload).await?;
    let (mut runs, mut worst) = (Vec::new(), Exit::Done);
    for (number, workload) in all.iter().enumerate() {
        session.output.hint(&format!("run {} of {}", number + 1, all.len()));
        let (document, recording) = target.measure(workload).await?;
        runs.push(document);
        // Here, a larger exit code is a worse one.
        worst = std::cmp::max_by_key(worst, conclude(session, &recording), |exit| exit.code());
    }
    let sweep = BenchSweep {
        ledger: session.ledger_name.clone(),
        over: args.over(),
        chart: args.chart.as_ref().map(|path| path.display().to_string()),
        runs,
    };
    if let Some(chart) = chart {
        chart.write(&sweep)?;
    }
    session.output.result("bench_sweep", &sweep, sweep::table)?;
    Ok(worst)
}

/// The cluster under load, and the clients that are connected to it.
struct Target<'a> {
    session: &'a Session,
    clients: Vec<Client>,
    ledgers: Vec<Arc<[Ledger]>>,
}

impl<'a> Target<'a> {
    /// Connects, and writes the keys that are to be read.
    async fn prepare(global: &Global, session: &'a Session, args: &WorkloadArgs) -> Result<Self, CliError> {
        args.check(session.verify)?;
        let workload = workload(args, session.verify)?;
        let clients = clients(global, args)?;
        let names = ledger_names(&session.ledger_name, args.ledgers());
        if args.ledgers().is_some() {
            create_missing(&session.client, &names).await?;
        }
        let of = |client: &Client| names.iter().map(|name| client.ledger(name.as_str())).collect();
        let ledgers: Vec<Arc<[Ledger]>> = clients.iter().map(of).collect();
        let loaded = args.loaded().filter(|loaded| !loaded.no_load);
        if let Some((loaded, ledger)) = loaded.zip(ledgers.first().and_then(|ledgers| ledgers.first())) {
            let watch = Stopwatch::start();
            workload.load(ledger, loaded.keys).await?;
            let seconds = time::seconds(watch.elapsed());
            session.output.hint(&format!("{} keys written in {seconds}", loaded.keys));
        }
        Ok(Self { session, clients, ledgers })
    }

    /// Runs the clients, and asks the nodes for their usage when the measured time begins and when it ends.
    async fn measure(&self, args: &WorkloadArgs) -> Result<(Bench, Recording), CliError> {
        let (session, load) = (self.session, args.load());
        let window = Window { from: load.warm_up, to: load.warm_up.saturating_add(load.duration) };
        let recorder = Arc::new(Recorder::new(window)?);
        let workload = workload(args, session.verify)?;
        let clients = workload.clients(load.clients(), &self.ledgers)?;
        let watch = Stopwatch::start();
        let running = async {
            match load.rate {
                None => loops::closed(clients, watch, &recorder).await,
                Some(rate) => {
                    let schedule = Schedule::new(rate, args.operations());
                    loops::open(clients, schedule, workload.kind(), watch, &recorder).await
                }
            }
        };
        let asking = async {
            tokio::time::sleep(window.from.saturating_sub(watch.elapsed())).await;
            let before = usages(&session.client).await;
            tokio::time::sleep(window.to.saturating_sub(watch.elapsed())).await;
            (before, usages(&session.client).await)
        };
        let (ran, (before, after)) = tokio::select! {
            both = async { tokio::join!(running, asking) } => both,
            never = live::show(session.output, &recorder, watch) => match never {},
        };
        ran?;
        for client in &self.clients {
            client.flush().await?;
        }
        let recording = recorder.recording();
        let measured =
            Measured { ledger: &session.ledger_name, args, verify: session.verify, recording: &recording };
        Ok((report::document(measured, &before, &after)?, recording))
    }
}

/// Clients with connections of their own. Each starts with another node, so that reads are spread.
fn clients(global: &Global, args: &WorkloadArgs) -> Result<Vec<Client>, CliError> {
    let mut settings = global.settings()?;
    let mut clients = Vec::new();
    for _ in 0..args.load().connections {
        let builder = client_builder(global, &settings)?.trust(Arc::new(MemoryTrust::new()));
        let builder = if args.streams() { builder } else { builder.single_commits() };
        let builder = if args.shares() { builder } else { builder.single_gets() };
        clients.push(builder.build()?);
        settings.endpoints.rotate_left(1);
    }
    Ok(clients)
}

/// The ledger alone, or this many that are named after it: `NAME-1` and so on.
fn ledger_names(ledger: &str, count: Option<u32>) -> Vec<String> {
    match count {
        None => vec![ledger.to_owned()],
        Some(count) => (1..=count).map(|number| format!("{ledger}-{number}")).collect(),
    }
}

/// Creates the ledgers that do not exist. If two runs do this at once, one may fail, and works when it is repeated.
async fn create_missing(client: &Client, names: &[String]) -> Result<(), CliError> {
    let known: BTreeSet<String> =
        client.list_ledgers().await?.into_iter().map(|ledger| ledger.name).collect();
    for name in names.iter().filter(|name| !known.contains(*name)) {
        client.create_ledger(name).await?;
    }
    Ok(())
}

fn workload(args: &WorkloadArgs, verify: bool) -> Result<Workload, CliError> {
    let load = args.load();
    let keys = KeySpace::new(&load.prefix, load.key_bytes, args.keys(), load.order)?;
    let choice = match args.keys().zip(args.distribution()) {
        Some((keys, distribution)) => Choice::of(keys, distribution),
        // Without a number of keys, every run writes keys that no other run has written.
        None => Choice::new_from(Rng::new()?.next()),
    };
    let is_put = matches!(args, WorkloadArgs::Put(_));
    let call = match (args.page(), args.reads()) {
        _ if is_put => Call::Put(args.batch()),
        (Some(page), _) => Call::Scan(page),
        (_, Some(reads)) => Call::Mixed(reads),
        _ => Call::Get,
    };
    let read = ReadOptions::new();
    let read = if args.verifies(verify) || is_put { read } else { read.unverified() };
    let wait = args.wait().map_or(Wait::Certified, Wait::from);
    Ok(Workload { call, keys: Arc::new(keys), choice, value_bytes: load.value_bytes, read, wait })
}

async fn usages(client: &Client) -> Usages {
    report::usages(&client.status().await)
}

/// Reports the errors of a run, and gives its exit code.
fn conclude(session: &Session, recording: &Recording) -> Exit {
    let (failures, not_sent) = (recording.failures, recording.not_sent);
    if not_sent > 0 {
        session.output.warn(&format!(
            "{not_sent} calls were due and not sent, because every client was waiting for an answer: the cluster is slower than \
             --rate, or --clients is too small for it"
        ));
    }
    if let Some(error) = &recording.first_error {
        session.output.warn(&summary(failures, error));
    }
    exit(recording)
}

fn summary(failures: Failures, first: &Failed) -> String {
    let kinds = report::failure_kinds(failures);
    let kinds: Vec<String> = kinds.iter().map(|(count, kind)| format!("{count} {kind}")).collect();
    let kinds = if kinds.is_empty() { String::new() } else { format!(" ({})", kinds.join(", ")) };
    format!("{} calls failed in the measured time{kinds}; the first failure: {first}", failures.total())
}

/// A run fails if nothing succeeded, or if any answer failed verification, even in the warm-up.
fn exit(recording: &Recording) -> Exit {
    let untrusted = matches!(&recording.first_error, Some(Failed::Client(error)) if error.is_untrusted());
    match recording.done() {
        _ if untrusted || recording.failures.untrusted > 0 => Exit::Unverified,
        (0, _) if recording.first_error.is_some() => Exit::Error,
        _ => Exit::Done,
    }
}
