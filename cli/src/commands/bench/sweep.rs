//! Runs that differ in one number, as a table and as a chart.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use quorate_bench::Measurement;
use quorate_bench::chart::{Chart, Point};

use super::document::{Bench, BenchLatency, BenchSweep};
use super::report::{self, grouped};
use crate::error::CliError;
use crate::output::Table;

/// The file for the chart. It is created before anything is measured, so that a wrong path does not waste minutes.
pub(super) struct ChartFile {
    path: PathBuf,
    file: File,
}

impl ChartFile {
    pub(super) fn create(path: &Path) -> Result<Self, CliError> {
        let file =
            quorate_base::files::options(quorate_base::files::Readers::Everyone).truncate(true).open(path);
        let file = file.map_err(CliError::io("create the chart", path))?;
        Ok(Self { path: path.to_owned(), file })
    }

    pub(super) fn write(mut self, sweep: &BenchSweep, measurements: &[Measurement]) -> Result<(), CliError> {
        let written = self.file.write_all(chart(sweep, measurements).svg().as_bytes());
        written.map_err(CliError::io("write the chart", &self.path))
    }
}

/// The number in which a run differs from the others.
fn number<'a>(sweep: &BenchSweep, run: &'a Bench) -> &'a str {
    match (&run.rate, sweep.over) {
        (Some(rate), "rate") => rate,
        _ => &run.clients,
    }
}

fn chart(sweep: &BenchSweep, measurements: &[Measurement]) -> Chart {
    let point = |(run, measurement)| Point::new(grouped(number(sweep, run)), measurement);
    let what = sweep.runs.first().map(setting).unwrap_or_default();
    Chart {
        title: format!("Throughput and latency: {}", what.0),
        subtitle: format!("{}; the numbers at the points: {}", what.1, over(sweep)),
        points: sweep.runs.iter().zip(measurements).filter_map(point).collect(),
    }
}

fn over(sweep: &BenchSweep) -> &'static str {
    match sweep.over {
        "rate" => "operations due per second",
        _ => "clients",
    }
}

/// What all runs have in common: the workload, and its sizes.
fn setting(run: &Bench) -> (String, String) {
    let wait = run.wait.map(|wait| format!(", {wait}")).unwrap_or_default();
    let verified = if run.verified { ", verified by the client" } else { ", not verified" };
    let call = report::call(run);
    let sizes = format!("{call}, {}-byte values, {} s a run", run.value_bytes, run.seconds);
    (format!("{}{wait}{verified}", run.workload), sizes)
}

pub(super) fn table(sweep: &BenchSweep) -> String {
    let over = if sweep.over == "rate" { "RATE" } else { "CLIENTS" };
    let mut table = Table::new([over, "OPERATIONS/S", "P50", "P99", "P99.9", "MAX", "ERRORS", "NOT SENT"]);
    for run in &sweep.runs {
        let latency = |of: fn(&BenchLatency) -> &String| {
            run.latency_us.as_ref().map_or("-".to_owned(), |latency| format!("{} µs", grouped(of(latency))))
        };
        table.row([
            &grouped(number(sweep, run)),
            &grouped(&run.operations_per_second),
            &latency(|latency| &latency.p50),
            &latency(|latency| &latency.p99),
            &latency(|latency| &latency.p99_9),
            &latency(|latency| &latency.max),
            &grouped(&run.errors),
            &run.not_sent.as_deref().map_or("-".to_owned(), grouped),
        ]);
    }
    let what = sweep.runs.first().map(setting).unwrap_or_default();
    format!("{}: {}\n{table}", what.0, what.1)
}
