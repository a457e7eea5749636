//! The results of a run: throughput, latency quantiles, and the resources that the nodes used.

use std::time::Duration;

use hdrhistogram::Histogram;
use quorate_client::Status;
use quorate_core::report::{optional_text, text};
use serde::Serialize;

use crate::recording::{Failed, Failures, Recent, Recording, Tally};

/// The results of a run. They exclude the warm-up unless noted.
#[derive(Debug, Clone, Default)]
pub struct Measurement {
    /// All successful calls.
    pub total: Summary,
    /// The successful reads.
    pub reads: Summary,
    /// The successful writes.
    pub writes: Summary,
    /// The failed calls.
    pub failures: Failures,
    /// The first failure, which may have occurred during the warm-up.
    pub first_error: Option<Failed>,
    /// Calls of an open loop that were due but never sent. The time that they waited counts as their latency.
    pub not_sent: u64,
    /// What each node reports about itself.
    pub nodes: Vec<NodeUsage>,
}

/// The throughput and latency of a group of calls. Rates are rounded down.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Summary {
    /// The number of calls.
    #[serde(skip)]
    pub calls: u64,
    /// The number of values that were written or read.
    #[serde(serialize_with = "text")]
    pub operations: u64,
    /// Throughput in calls.
    #[serde(skip)]
    pub calls_per_second: u64,
    /// Throughput in values.
    #[serde(serialize_with = "text")]
    pub operations_per_second: u64,
    /// `None` if there was no call.
    pub latency_us: Option<Quantiles>,
}

/// Quantiles, accurate to three significant digits.
#[derive(Debug, Clone, Copy, Default, Serialize)]
#[expect(missing_docs, reason = "the fields are named after their percentiles")]
pub struct Quantiles {
    #[serde(serialize_with = "text")]
    pub p50: u64,
    #[serde(serialize_with = "text")]
    pub p90: u64,
    #[serde(serialize_with = "text")]
    pub p99: u64,
    #[serde(serialize_with = "text")]
    pub p99_9: u64,
    #[serde(serialize_with = "text")]
    pub max: u64,
}

/// The resources that a node used. A field is `None` if the node did not respond.
#[derive(Debug, Clone, Serialize)]
pub struct NodeUsage {
    /// The address of the node.
    pub endpoint: String,
    /// The id of the node.
    #[serde(serialize_with = "optional_text")]
    pub node: Option<u64>,
    /// Resident memory at the end of the warm-up.
    #[serde(serialize_with = "optional_text")]
    pub memory_bytes_before: Option<u64>,
    /// Resident memory at the end of the run.
    #[serde(serialize_with = "optional_text")]
    pub memory_bytes_after: Option<u64>,
    /// Bytes written to disk in between. Unknown if the node restarted.
    #[serde(serialize_with = "optional_text")]
    pub written_bytes: Option<u64>,
    /// The same, divided by the number of operations.
    #[serde(serialize_with = "optional_text")]
    pub written_bytes_per_operation: Option<u64>,
}

/// What happened since the previous progress report.
#[derive(Debug, Clone, Copy)]
pub struct Progress {
    /// The time since the start of the warm-up.
    pub elapsed: Duration,
    /// Throughput in values.
    pub operations_per_second: u64,
    /// The 99th percentile of the latency, or `None` if no call succeeded.
    pub p99_us: Option<u64>,
    /// The number of failed calls.
    pub errors: u64,
}

impl Measurement {
    pub(crate) fn new(
        recording: Recording,
        duration: Duration,
        before: &[(String, Option<Status>)],
        after: &[(String, Option<Status>)],
    ) -> Self {
        let (calls, operations) = recording.done();
        let node = |(endpoint, before): &(String, Option<Status>)| {
            let after =
                after.iter().find(|(other, _)| other == endpoint).and_then(|(_, status)| status.as_ref());
            node_usage(endpoint, before.as_ref(), after, operations)
        };
        Self {
            total: summary(&Tally { latencies_us: recording.latencies_us(), calls, operations }, duration),
            reads: summary(&recording.reads, duration),
            writes: summary(&recording.writes, duration),
            failures: recording.failures,
            first_error: recording.first_error,
            not_sent: recording.not_sent,
            nodes: before.iter().map(node).collect(),
        }
    }

    /// Whether a counted failure, or the first failure of the warm-up, was a response that failed verification.
    pub fn is_untrusted(&self) -> bool {
        self.failures.untrusted > 0
            || matches!(&self.first_error, Some(Failed::Client(error)) if error.is_untrusted())
    }
}

impl Progress {
    pub(crate) fn new(recent: &Recent, elapsed: Duration, interval: Duration) -> Self {
        Self {
            elapsed,
            operations_per_second: per_second(recent.operations, interval),
            p99_us: quantiles(&recent.latencies_us).map(|latency| latency.p99),
            errors: recent.errors,
        }
    }
}

fn summary(tally: &Tally, duration: Duration) -> Summary {
    Summary {
        calls: tally.calls,
        operations: tally.operations,
        calls_per_second: per_second(tally.calls, duration),
        operations_per_second: per_second(tally.operations, duration),
        latency_us: quantiles(&tally.latencies_us),
    }
}

fn quantiles(histogram: &Histogram<u64>) -> Option<Quantiles> {
    let at = |quantile| histogram.value_at_quantile(quantile);
    (!histogram.is_empty()).then(|| Quantiles {
        p50: at(0.5),
        p90: at(0.9),
        p99: at(0.99),
        p99_9: at(0.999),
        max: histogram.max(),
    })
}

/// Rounded down; 0 if no time passed.
fn per_second(count: u64, elapsed: Duration) -> u64 {
    let rate = (u128::from(count) * 1_000_000).checked_div(elapsed.as_micros());
    rate.map_or(0, |rate| u64::try_from(rate).unwrap_or(u64::MAX))
}

/// What a node wrote is unknown if it did not answer twice, or restarted in between.
fn node_usage(endpoint: &str, before: Option<&Status>, after: Option<&Status>, operations: u64) -> NodeUsage {
    let written = before
        .zip(after)
        .filter(|(before, after)| before.node_id == after.node_id)
        .and_then(|(before, after)| after.written_bytes.checked_sub(before.written_bytes));
    NodeUsage {
        endpoint: endpoint.to_owned(),
        node: after.or(before).map(|status| status.node_id),
        memory_bytes_before: before.map(|status| status.memory_bytes),
        memory_bytes_after: after.map(|status| status.memory_bytes),
        written_bytes: written,
        written_bytes_per_operation: written.and_then(|bytes| bytes.checked_div(operations)),
    }
}

#[cfg(test)]
mod tests;
