//! A run as text.

use quorate_bench::{Call, Config, Failures, Quantiles, Report};

use crate::output::text::thousands;
use crate::output::{Table, text, time};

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
pub(super) fn millis(micros: u64) -> String {
    format!("{}.{} ms", micros / 1_000, micros % 1_000 / 100)
}

/// With one digit after the point, rounded down.
fn mebibytes(bytes: Option<u64>) -> String {
    let Some(bytes) = bytes else { return "-".to_owned() };
    let tenths = u128::from(bytes) * 10 / (1 << 20);
    format!("{}.{} MiB", tenths / 10, tenths % 10)
}
