//! Runs that differ in one number, as a document, a table and a chart.

use quorate_bench::chart::{Chart, Point};
use quorate_bench::{Config, Quantiles, Report};
use serde::Serialize;

use super::report::{self};
use crate::output::text::thousands;
use crate::output::{Table, time};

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
        let sizes =
            format!("{}, {}-byte values, {seconds} s a run", report::call(config), config.value_bytes);
        Some((format!("{}, {verified}", report::workload(config)), sizes))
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
