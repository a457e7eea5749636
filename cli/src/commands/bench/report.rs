//! A measurement as a document and as a table.

use quorate_bench::{Failures, Measurement, NodeUsage, Quantiles, Summary};

use super::args::WorkloadArgs;
use super::document::{Bench, BenchFailures, BenchLatency, BenchNode, BenchPart};
use crate::args::WaitFor;
use crate::output::{Table, text, time};

/// `verify` is whether the session verifies responses.
pub(super) fn document(ledger: &str, args: &WorkloadArgs, verify: bool, measurement: &Measurement) -> Bench {
    let (load, total) = (args.load(), &measurement.total);
    let part = |summary| args.reads().map(|_| part(summary));
    Bench {
        ledger: ledger.to_owned(),
        ledgers: args.ledgers().map(|ledgers| ledgers.to_string()),
        workload: args.name(),
        wait: args.wait().map(wait),
        streamed: args.streams(),
        shared: args.shares(),
        verified: args.verifies(verify),
        clients: load.clients().to_string(),
        connections: load.connections.to_string(),
        rate: load.rate.map(|rate| rate.to_string()),
        batch: args.batch().to_string(),
        page: args.page().map(|page| page.to_string()),
        read_percent: args.reads().map(|reads| reads.to_string()),
        key_bytes: load.key_bytes.to_string(),
        value_bytes: load.value_bytes.to_string(),
        keys: args.keys().map(|keys| keys.to_string()),
        order: load.order.word(),
        distribution: args.distribution().map(|distribution| distribution.to_string()),
        warm_up_seconds: time::seconds_exact(load.warm_up),
        seconds: time::seconds_exact(load.duration),
        transactions: total.calls.to_string(),
        operations: total.operations.to_string(),
        errors: measurement.failures.total().to_string(),
        failures: failures(measurement.failures),
        first_error: measurement.first_error.as_ref().map(ToString::to_string),
        not_sent: load.rate.map(|_| measurement.not_sent.to_string()),
        transactions_per_second: total.calls_per_second.to_string(),
        operations_per_second: total.operations_per_second.to_string(),
        latency_us: total.latency_us.map(latency),
        reads: part(&measurement.reads),
        writes: part(&measurement.writes),
        nodes: measurement.nodes.iter().map(node).collect(),
    }
}

const fn wait(wait: WaitFor) -> &'static str {
    match wait {
        WaitFor::Certified => "certified",
        WaitFor::Committed => "committed",
    }
}

fn part(summary: &Summary) -> BenchPart {
    BenchPart {
        operations: summary.operations.to_string(),
        operations_per_second: summary.operations_per_second.to_string(),
        latency_us: summary.latency_us.map(latency),
    }
}

fn failures(failures: Failures) -> BenchFailures {
    let Failures { refused, unknown, untrusted, rejected, absent, other } = failures;
    BenchFailures {
        refused: refused.to_string(),
        unknown_outcome: unknown.to_string(),
        untrusted: untrusted.to_string(),
        rejected: rejected.to_string(),
        absent: absent.to_string(),
        other: other.to_string(),
    }
}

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

fn latency(quantiles: Quantiles) -> BenchLatency {
    let Quantiles { p50, p90, p99, p99_9, max } = quantiles;
    let [p50, p90, p99, p99_9, max] = [p50, p90, p99, p99_9, max].map(|micros| micros.to_string());
    BenchLatency { p50, p90, p99, p99_9, max }
}

fn node(usage: &NodeUsage) -> BenchNode {
    let text = |number: Option<u64>| number.map(|number| number.to_string());
    BenchNode {
        endpoint: usage.endpoint.clone(),
        node: text(usage.node),
        memory_bytes_before: text(usage.memory_bytes_before),
        memory_bytes_after: text(usage.memory_bytes_after),
        written_bytes: text(usage.written_bytes),
        written_bytes_per_operation: text(usage.written_bytes_per_operation),
    }
}

pub(super) fn table(bench: &Bench) -> String {
    let mut table = Table::new(["NODE", "MEMORY BEFORE", "MEMORY AFTER", "WRITTEN", "WRITTEN/OPERATION"]);
    for node in &bench.nodes {
        let per_operation = node.written_bytes_per_operation.as_ref();
        table.row([
            node.node.as_ref().unwrap_or(&node.endpoint),
            &mebibytes(node.memory_bytes_before.as_deref()),
            &mebibytes(node.memory_bytes_after.as_deref()),
            &mebibytes(node.written_bytes.as_deref()),
            &per_operation.map_or("-".to_owned(), |bytes| format!("{bytes} B")),
        ]);
    }
    format!("{}{}{table}", setting(bench), figures(bench))
}

/// A line about what was measured.
fn setting(bench: &Bench) -> String {
    let wait = bench.wait.map(|wait| format!(", {wait}")).unwrap_or_default();
    let verified = if bench.verified { ", verified" } else { ", not verified" };
    let keys = bench.keys.as_ref().map_or("new keys".to_owned(), |keys| format!("{keys} keys"));
    let chosen = bench.distribution.as_ref().map(|how| format!(", {how}")).unwrap_or_default();
    let clients = match &bench.rate {
        None => format!("{} clients", bench.clients),
        Some(rate) => format!("{} operations/s by at most {} clients", grouped(rate), bench.clients),
    };
    let call = call(bench);
    let ledgers = bench.ledgers.as_ref().map(|count| format!(", {count} ledgers")).unwrap_or_default();
    format!(
        "{}{wait}{verified}: {clients} on {} connections{ledgers}, {call}, values of {} bytes, {keys} of {} bytes{chosen}, {} s\n",
        bench.workload, bench.connections, bench.value_bytes, bench.key_bytes, bench.seconds
    )
}

/// What one call did.
pub(super) fn call(bench: &Bench) -> String {
    let calls = if bench.streamed { " on streams" } else { "" };
    match (&bench.page, &bench.read_percent, bench.wait) {
        (Some(page), ..) => format!("pages of {page}"),
        (None, Some(reads), _) => format!("{reads} % reads"),
        (None, None, Some(_)) => format!("batches of {}{calls}", bench.batch),
        (None, None, None) if bench.shared => "shared calls".to_owned(),
        (None, None, None) => "a key a call".to_owned(),
    }
}

fn figures(bench: &Bench) -> String {
    let mut lines = format!(
        "{} operations/s, {} transactions/s; {} operations, {} errors{}\n",
        grouped(&bench.operations_per_second),
        grouped(&bench.transactions_per_second),
        grouped(&bench.operations),
        grouped(&bench.errors),
        bench
            .not_sent
            .as_ref()
            .map(|calls| format!(", {} calls not sent", grouped(calls)))
            .unwrap_or_default(),
    );
    for (name, latency) in [
        ("latency", &bench.latency_us),
        ("reads", &bench.reads.as_ref().and_then(|part| part.latency_us.clone())),
        ("writes", &bench.writes.as_ref().and_then(|part| part.latency_us.clone())),
    ] {
        let Some(latency) = latency else { continue };
        lines.push_str(&format!(
            "{name}: p50 {} µs, p90 {} µs, p99 {} µs, p99.9 {} µs, max {} µs\n",
            grouped(&latency.p50),
            grouped(&latency.p90),
            grouped(&latency.p99),
            grouped(&latency.p99_9),
            grouped(&latency.max)
        ));
    }
    lines
}

/// Microseconds as milliseconds with one digit after the point, rounded down.
pub(super) fn millis(micros: u64) -> String {
    format!("{}.{} ms", micros / 1_000, micros % 1_000 / 100)
}

/// `2013` as `2,013`.
pub(super) fn grouped(number: &str) -> String {
    number.parse().map_or_else(|_| number.to_owned(), text::thousands)
}

/// With one digit after the point, rounded down.
fn mebibytes(bytes: Option<&str>) -> String {
    let Some(bytes) = bytes.and_then(|bytes| bytes.parse::<u64>().ok()) else {
        return "-".to_owned();
    };
    let tenths = u128::from(bytes) * 10 / (1 << 20);
    format!("{}.{} MiB", tenths / 10, tenths % 10)
}
