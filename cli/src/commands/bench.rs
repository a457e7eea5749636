//! `quorate bench`: how fast a cluster is, and what resources that takes.
//!
//! [`quorate_bench`] generates the load. Trust is kept in memory: a benchmark does not change the trust store.

use std::sync::Arc;

use clap::Subcommand;
use quorate_bench::{Error, Failed, Failures, Measurement, Target};
use quorate_client::{Client, MemoryTrust};

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::time;
use crate::session::{Session, client_builder, online};

mod args;
mod document;
mod live;
mod report;
mod sweep;
#[cfg(test)]
mod tests;

use args::{SweepArgs, WorkloadArgs};
use document::{Bench, BenchSweep};
use quorate_base::time::clock::Stopwatch;

/// Measure the throughput and latency of a cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "  quorate bench put --clients 256
  quorate bench put --rate 4000 --duration 60s
  quorate bench put --clients 256 --stream
  quorate bench put --clients 4 --batch 1000 --wait committed -o json
  quorate bench verified-get --clients 64 --keys 1000000 --distribution zipf
  quorate bench mixed --reads 90 --clients 64
  quorate bench get --keys 100000
  quorate bench scan --page 1000
  quorate bench sweep --over-clients 1,4,16,64,256 --chart put.svg put --duration 5s

Without --rate, each client sends its next request when it receives the previous response (closed
loop). With --rate, requests are sent on a fixed schedule regardless of response times, and latency
is measured from the scheduled time (open loop).")]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    One(WorkloadArgs),
    /// Run a workload at several client counts or request rates, and chart the results
    Sweep(SweepArgs),
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| match &args.command {
        Command::One(workload) => one(global, session, workload).await,
        Command::Sweep(args) => sweep(global, session, args).await,
    })
}

async fn one(global: &Global, session: &Session, args: &WorkloadArgs) -> Result<Exit, CliError> {
    let target = prepare(global, session, args).await?;
    let (document, measurement) = measure(session, &target, args).await?;
    session.output.result("bench", &document, report::table)?;
    Ok(conclude(session, &measurement))
}

async fn sweep(global: &Global, session: &Session, args: &SweepArgs) -> Result<Exit, CliError> {
    let all = args.runs()?;
    let chart = args.chart.as_deref().map(sweep::ChartFile::create).transpose()?;
    let target = prepare(global, session, &args.workload).await?;
    let (mut runs, mut measurements, mut worst) = (Vec::new(), Vec::new(), Exit::Done);
    for (number, workload) in all.iter().enumerate() {
        session.output.hint(&format!("run {} of {}", number + 1, all.len()));
        let (document, measurement) = measure(session, &target, workload).await?;
        runs.push(document);
        // Here, a larger exit code is a worse one.
        worst = std::cmp::max_by_key(worst, conclude(session, &measurement), |exit| exit.code());
        measurements.push(measurement);
    }
    let sweep = BenchSweep {
        ledger: session.ledger_name.clone(),
        over: args.over(),
        chart: args.chart.as_ref().map(|path| path.display().to_string()),
        runs,
    };
    if let Some(chart) = chart {
        chart.write(&sweep, &measurements)?;
    }
    session.output.result("bench_sweep", &sweep, sweep::table)?;
    Ok(worst)
}

/// Connects, and writes the keys that are to be read.
async fn prepare<'a>(
    global: &Global,
    session: &'a Session,
    args: &WorkloadArgs,
) -> Result<Target<'a>, CliError> {
    args.check(session.verify)?;
    let target =
        Target::new(&session.client, clients(global, args)?, &session.ledger_name, args.ledgers()).await?;
    if let Some(loaded) = args.loaded().filter(|loaded| !loaded.no_load) {
        let watch = Stopwatch::start();
        target.load(&args.config(session.verify)).await?;
        let seconds = time::seconds(watch.elapsed());
        session.output.hint(&format!("{} keys written in {seconds}", loaded.keys));
    }
    Ok(target)
}

async fn measure(
    session: &Session,
    target: &Target<'_>,
    args: &WorkloadArgs,
) -> Result<(Bench, Measurement), CliError> {
    let config = args.config(session.verify);
    let measurement = target.run(&config, live::printer(session.output, config.warm_up)).await?;
    Ok((report::document(&session.ledger_name, args, session.verify, &measurement), measurement))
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

/// Reports the errors of a run, and gives its exit code.
fn conclude(session: &Session, measurement: &Measurement) -> Exit {
    let (failures, not_sent) = (measurement.failures, measurement.not_sent);
    if not_sent > 0 {
        session.output.warn(&format!(
            "{not_sent} calls were due and not sent, because every client was waiting for a response: the cluster is slower \
             than --rate, or --clients is too small for it"
        ));
    }
    if let Some(error) = &measurement.first_error {
        session.output.warn(&summary(failures, error));
    }
    exit(measurement)
}

fn summary(failures: Failures, first: &Failed) -> String {
    let kinds = report::failure_kinds(failures);
    let kinds: Vec<String> = kinds.iter().map(|(count, kind)| format!("{count} {kind}")).collect();
    let kinds = if kinds.is_empty() { String::new() } else { format!(" ({})", kinds.join(", ")) };
    format!("{} calls failed in the measured time{kinds}; the first failure: {first}", failures.total())
}

/// A run fails if nothing succeeded, or if any answer failed verification, even in the warm-up.
fn exit(measurement: &Measurement) -> Exit {
    match measurement.total.calls {
        _ if measurement.is_untrusted() => Exit::Unverified,
        0 if measurement.first_error.is_some() => Exit::Error,
        _ => Exit::Done,
    }
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        match error {
            Error::Client(error) => (*error).into(),
            Error::TooFewKeys { keys, batch } => Self::usage(
                format!("--keys {keys} is less than --batch {batch}, and a transaction writes each key once"),
                "give at least as many --keys as --batch, or leave out --keys",
            ),
            Error::KeyTooShort { key_bytes, prefix } => Self::usage(
                format!(
                    "--key-bytes {key_bytes} leaves {} bytes after the prefix {prefix:?}, too few for that many keys",
                    key_bytes.saturating_sub(prefix.len())
                ),
                "give a larger --key-bytes, a shorter --prefix, or fewer --keys",
            ),
            error => Self::other(error),
        }
    }
}
