//! `quorate bench`: how fast a cluster is, and what resources that takes.
//!
//! [`quorate_bench`] generates the load. Trust is kept in memory: a benchmark does not change the trust store.

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Subcommand;
use quorate_base::files::{self, Readers};
use quorate_base::time::clock::Stopwatch;
use quorate_bench::{Config, Failed, Failures, Measurement, Target};
use quorate_client::{Client, MemoryTrust};

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::time;
use crate::session::{Session, client_builder, online};

mod args;
mod report;
#[cfg(test)]
mod tests;

use args::{SweepArgs, WorkloadArgs};
use report::Sweep;

/// Measure the throughput and latency of a cluster
#[derive(Debug, Subcommand)]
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
pub(crate) enum Command {
    #[command(flatten)]
    One(WorkloadArgs),
    /// Run a workload at several client counts or request rates, and chart the results
    Sweep(SweepArgs),
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    online(global, async |session| match command {
        Command::One(workload) => one(global, session, workload).await,
        Command::Sweep(args) => sweep(global, session, args).await,
    })
}

async fn one(global: &Global, session: &Session, args: &WorkloadArgs) -> Result<Exit, CliError> {
    let config = args.config(&session.ledger_name, session.verify)?;
    let target = prepare(global, session, args, &config).await?;
    let run = target.run(&config, report::printer(session.output, config.warm_up)).await?;
    session.output.result("bench", &run, report::table)?;
    Ok(conclude(session, &run.measurement))
}

async fn sweep(global: &Global, session: &Session, args: &SweepArgs) -> Result<Exit, CliError> {
    let base = args.workload.config(&session.ledger_name, session.verify)?;
    let configs = args.runs(&base)?;
    // The file is created first, so that a wrong path does not waste minutes.
    let create = |path: &PathBuf| {
        files::options(Readers::Everyone)
            .truncate(true)
            .open(path)
            .map_err(CliError::io("create the chart", path))
    };
    let chart_file = args.chart.as_ref().map(create).transpose()?;
    let target = prepare(global, session, &args.workload, &base).await?;
    let chart = args.chart.as_ref().map(|path| path.display().to_string());
    let mut sweep = Sweep { ledger: base.ledger, over: args.over(), chart, runs: Vec::new() };
    let mut worst = Exit::Done;
    for (number, config) in configs.iter().enumerate() {
        session.output.hint(&format!("run {} of {}", number + 1, configs.len()));
        let run = target.run(config, report::printer(session.output, config.warm_up)).await?;
        // Here, a larger exit code is a worse one.
        worst = std::cmp::max_by_key(worst, conclude(session, &run.measurement), |exit| exit.code());
        sweep.runs.push(run);
    }
    if let Some((mut file, path)) = chart_file.zip(args.chart.as_ref()) {
        file.write_all(sweep.chart().svg().as_bytes()).map_err(CliError::io("write the chart", path))?;
    }
    session.output.result("bench_sweep", &sweep, Sweep::table)?;
    Ok(worst)
}

/// Connects, and writes the keys that are to be read.
async fn prepare<'a>(
    global: &Global,
    session: &'a Session,
    args: &WorkloadArgs,
    config: &Config,
) -> Result<Target<'a>, CliError> {
    let target = Target::new(&session.client, clients(global, config)?, config).await?;
    if let Some(keys) = args.keys_to_load() {
        let watch = Stopwatch::start();
        target.load(config).await?;
        session.output.hint(&format!("{keys} keys written in {}", time::seconds(watch.elapsed())));
    }
    Ok(target)
}

/// Clients with connections of their own. Each starts with another node, so that reads are spread.
fn clients(global: &Global, config: &Config) -> Result<Vec<Client>, CliError> {
    let mut settings = global.settings()?;
    let mut clients = Vec::new();
    for _ in 0..config.connections {
        let builder = client_builder(global, &settings)?.trust(Arc::new(MemoryTrust::new()));
        let builder = if config.streamed { builder } else { builder.single_commits() };
        let builder = if config.shared { builder } else { builder.single_gets() };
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
