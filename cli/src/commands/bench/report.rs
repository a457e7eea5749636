//! Runs as text: the line that is updated during a run, its result, and a sweep of runs that differ in one number.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use quorate_bench::chart::{Chart, Point};
use quorate_bench::{Call, Config, Failures, Progress, Quantiles, Report};
use serde::Serialize;

use crate::output::text::thousands;
use crate::output::{Output, Table, time};

/// The kinds of failures that occurred, the worst first.
pub(super) fn failure_kinds(failures: Failures) -> Vec<(u64, &'static str)> {
    let Failures { refused, unknown, untrusted, rejected, absent, other } = failures;
    let kinds = [
        (untrusted, "not believed"),
        (unknown, "of unknown outcome"),
        (refused, "refused with nothing done"),
        (rejected, "rejected"),
        (absent, "absent"),
        (other, "others"),
    ];
    kinds.into_iter().filter(|(count, _)| *count > 0).collect()
}

pub(super) fn table(report: &Report) -> String {
    let mut table = Table::new(["NODE", "MEMORY BEFORE", "MEMORY AFTER", "WRITTEN", "WRITTEN/OPERATION"]);
    for node in &report.measurement.nodes {
        table.row([
            &node.node.map_or_else(|| node.endpoint.clone(), |id| id.to_string()),
            &mebibytes(node.memory_bytes_before),
            &mebibytes(node.memory_bytes_after),
            &mebibytes(node.written_bytes),
            &node.written_bytes_per_operation.map_or("-".to_owned(), |bytes| format!("{bytes} B")),
        ]);
    }
    format!("{}{}{table}", setting(&report.config), figures(report))
}

/// A line about what was measured.
fn setting(config: &Config) -> String {
    let verified = if config.verified { ", verified" } else { ", not verified" };
    let keys = config.keys.map_or("new keys".to_owned(), |keys| format!("{} keys", keys.count));
    let chosen = config.keys.map(|keys| format!(", {}", keys.distribution)).unwrap_or_default();
    let clients = match config.rate {
        None => format!("{} clients", config.clients),
        Some(rate) => format!("{} operations/s by at most {} clients", thousands(rate), config.clients),
    };
    let ledgers = config.ledgers.map(|count| format!(", {count} ledgers")).unwrap_or_default();
    let seconds = time::seconds_exact(config.duration);
    let Config { connections, value_bytes, key_bytes, .. } = config;
    format!(
        "{}{verified}: {clients} on {connections} connections{ledgers}, {}, values of {value_bytes} bytes, {keys} of {key_bytes} \
         bytes{chosen}, {seconds} s\n",
        workload(config),
        call(config)
    )
}

/// `put, certified`.
pub(super) fn workload(config: &Config) -> String {
    config.wait_word().map_or_else(|| config.name.to_owned(), |wait| format!("{}, {wait}", config.name))
}

/// What one call did.
pub(super) fn call(config: &Config) -> String {
    match config.call {
        Call::Scan(page) => format!("pages of {page}"),
        Call::Mixed(reads) => format!("{reads} % reads"),
        Call::Put(batch) if config.streamed => format!("batches of {batch} on streams"),
        Call::Put(batch) => format!("batches of {batch}"),
        Call::Get if config.shared => "shared calls".to_owned(),
        Call::Get => "a key a call".to_owned(),
    }
}

fn figures(Report { config, measurement }: &Report) -> String {
    let total = &measurement.total;
    let not_sent = config.rate.map(|_| format!(", {} calls not sent", thousands(measurement.not_sent)));
    let mut lines = format!(
        "{} operations/s, {} transactions/s; {} operations, {} errors{}\n",
        thousands(total.operations_per_second),
        thousands(total.calls_per_second),
        thousands(total.operations),
        thousands(measurement.failures.total()),
        not_sent.unwrap_or_default(),
    );
    let mut parts = vec![("latency", total)];
    if matches!(config.call, Call::Mixed(_)) {
        parts.extend([("reads", &measurement.reads), ("writes", &measurement.writes)]);
    }
    for (name, part) in parts {
        let Some(Quantiles { p50, p90, p99, p99_9, max }) = part.latency_us else { continue };
        let [p50, p90, p99, p99_9, max] = [p50, p90, p99, p99_9, max].map(thousands);
        lines.push_str(&format!(
            "{name}: p50 {p50} µs, p90 {p90} µs, p99 {p99} µs, p99.9 {p99_9} µs, max {max} µs\n"
        ));
    }
    lines
}

/// Microseconds as milliseconds with one digit after the point, rounded down.
fn millis(micros: u64) -> String {
    format!("{}.{} ms", micros / 1_000, micros % 1_000 / 100)
}

/// With one digit after the point, rounded down.
fn mebibytes(bytes: Option<u64>) -> String {
    let Some(bytes) = bytes else { return "-".to_owned() };
    let tenths = u128::from(bytes) * 10 / (1 << 20);
    format!("{}.{} MiB", tenths / 10, tenths % 10)
}

/// Shows the line on stderr if that is a terminal. The line is cleared when the function is dropped.
pub(super) fn printer(output: Output, warm_up: Duration) -> impl FnMut(Progress) {
    let bar = if output.shows_progress() { ProgressBar::new_spinner() } else { ProgressBar::hidden() };
    if let Ok(style) = ProgressStyle::with_template("{msg}") {
        bar.set_style(style);
    }
    move |progress| bar.set_message(line(progress, warm_up))
}

fn line(progress: Progress, warm_up: Duration) -> String {
    let Progress { elapsed, operations_per_second, p99_us, errors } = progress;
    let phase = if elapsed < warm_up { "warm-up" } else { "measuring" };
    let rate = thousands(operations_per_second);
    let p99 = p99_us.map_or_else(|| "-".to_owned(), millis);
    format!("{phase:9} {:>4} s  {rate:>9} operations/s  p99 {p99:>9}  {errors} errors", elapsed.as_secs())
}

/// The document `bench_sweep`.
#[derive(Debug, Serialize)]
pub(super) struct Sweep {
    pub(super) ledger: String,
    /// `clients` or `rate`.
    pub(super) over: &'static str,
    /// The file with the chart.
    pub(super) chart: Option<String>,
    pub(super) runs: Vec<Report>,
}

/// The number in which a run differs from the others.
fn number(config: &Config) -> String {
    thousands(config.rate.unwrap_or(config.clients.into()))
}

impl Sweep {
    pub(super) fn chart(&self) -> Chart {
        let (workload, sizes) = self.setting().unwrap_or_default();
        let over = if self.over == "rate" { "operations due per second" } else { "clients" };
        Chart {
            title: format!("Throughput and latency: {workload}"),
            subtitle: format!("{sizes}; the numbers at the points: {over}"),
            points: self
                .runs
                .iter()
                .filter_map(|run| Point::new(number(&run.config), &run.measurement))
                .collect(),
        }
    }

    /// What all runs have in common: the workload, and its sizes.
    fn setting(&self) -> Option<(String, String)> {
        let config = &self.runs.first()?.config;
        let verified = if config.verified { "verified by the client" } else { "not verified" };
        let seconds = time::seconds_exact(config.duration);
        let sizes = format!("{}, {}-byte values, {seconds} s a run", call(config), config.value_bytes);
        Some((format!("{}, {verified}", workload(config)), sizes))
    }

    pub(super) fn table(&self) -> String {
        let over = if self.over == "rate" { "RATE" } else { "CLIENTS" };
        let mut table =
            Table::new([over, "OPERATIONS/S", "P50", "P99", "P99.9", "MAX", "ERRORS", "NOT SENT"]);
        for Report { config, measurement } in &self.runs {
            let latency = |of: fn(Quantiles) -> u64| {
                measurement
                    .total
                    .latency_us
                    .map_or("-".to_owned(), |latency| format!("{} µs", thousands(of(latency))))
            };
            table.row([
                &number(config),
                &thousands(measurement.total.operations_per_second),
                &latency(|latency| latency.p50),
                &latency(|latency| latency.p99),
                &latency(|latency| latency.p99_9),
                &latency(|latency| latency.max),
                &thousands(measurement.failures.total()),
                &config.rate.map_or("-".to_owned(), |_| thousands(measurement.not_sent)),
            ]);
        }
        let (workload, sizes) = self.setting().unwrap_or_default();
        format!("{workload}: {sizes}\n{table}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_shows_the_phase_and_the_last_second() {
        let warm_up = Duration::from_secs(2);
        let busy =
            Progress { elapsed: warm_up / 2, operations_per_second: 1_200, p99_us: Some(41_023), errors: 1 };
        assert_eq!(line(busy, warm_up), "warm-up      1 s      1,200 operations/s  p99   41.0 ms  1 errors");
        let idle = Progress { elapsed: warm_up, operations_per_second: 0, p99_us: None, errors: 0 };
        assert_eq!(line(idle, warm_up), "measuring    2 s          0 operations/s  p99         -  0 errors");
    }
}
