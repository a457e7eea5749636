//! The documents `bench` and `bench_sweep`.

use serde::Serialize;

/// Microseconds.
#[derive(Debug, Clone, Serialize)]
pub(super) struct BenchLatency {
    pub(super) p50: String,
    pub(super) p90: String,
    pub(super) p99: String,
    pub(super) p99_9: String,
    pub(super) max: String,
}

/// The reads or the writes of a mixed workload.
#[derive(Debug, Clone, Serialize)]
pub(super) struct BenchPart {
    pub(super) operations: String,
    pub(super) operations_per_second: String,
    pub(super) latency_us: Option<BenchLatency>,
}

/// Calls that failed, by what that means.
#[derive(Debug, Clone, Serialize)]
pub(super) struct BenchFailures {
    /// Nothing was done: the cluster was busy or unreachable until the call timed out.
    pub(super) refused: String,
    /// It may have been done.
    pub(super) unknown_outcome: String,
    /// The answer failed verification.
    pub(super) untrusted: String,
    /// The cluster refused it.
    pub(super) rejected: String,
    /// There was nothing to read.
    pub(super) absent: String,
    pub(super) other: String,
}

/// What a node reports about itself.
#[derive(Debug, Clone, Serialize)]
pub(super) struct BenchNode {
    pub(super) endpoint: String,
    pub(super) node: Option<String>,
    /// Resident memory when the measured time began...
    pub(super) memory_bytes_before: Option<String>,
    /// ...and when it ended.
    pub(super) memory_bytes_after: Option<String>,
    /// Everything that it wrote to disks in between.
    pub(super) written_bytes: Option<String>,
    pub(super) written_bytes_per_operation: Option<String>,
}

/// The document `bench`.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Bench {
    pub(super) ledger: String,
    /// How many ledgers, named after `ledger`, shared the calls; `null` for that one alone.
    pub(super) ledgers: Option<String>,
    /// `put`, `get`, `verified-get`, `mixed` or `scan`.
    pub(super) workload: &'static str,
    /// `committed` or `certified`; `null` where nothing is written.
    pub(super) wait: Option<&'static str>,
    /// Whether concurrent transactions shared streams; otherwise each was a call.
    pub(super) streamed: bool,
    /// Whether concurrent gets shared calls; otherwise each was a call.
    pub(super) shared: bool,
    /// Whether answers were verified; those to writes with `committed` never are.
    pub(super) verified: bool,
    /// Concurrent calls; in an open loop, the maximum.
    pub(super) clients: String,
    /// Connections to each replica that the clients share.
    pub(super) connections: String,
    /// Operations that were due per second; `null` for a closed loop.
    pub(super) rate: Option<String>,
    /// Operations of a transaction.
    pub(super) batch: String,
    /// Keys of a page of `scan`; `null` for others.
    pub(super) page: Option<String>,
    /// How many of a hundred calls of `mixed` are reads; `null` for others.
    pub(super) read_percent: Option<String>,
    pub(super) key_bytes: String,
    pub(super) value_bytes: String,
    /// How many different keys; `null` if every write took a new one.
    pub(super) keys: Option<String>,
    /// `random` or `ascending`.
    pub(super) order: &'static str,
    /// How keys were chosen; `null` if every write took a new one.
    pub(super) distribution: Option<String>,
    pub(super) warm_up_seconds: String,
    /// The measured time, without warm-up.
    pub(super) seconds: String,
    /// Transactions, or reads, that succeeded in that time.
    pub(super) transactions: String,
    /// Values written or read in that time.
    pub(super) operations: String,
    pub(super) errors: String,
    pub(super) failures: BenchFailures,
    pub(super) first_error: Option<String>,
    /// Calls that were due in the measured time and not sent by its end; `null` for a closed loop.
    pub(super) not_sent: Option<String>,
    pub(super) transactions_per_second: String,
    pub(super) operations_per_second: String,
    /// Of a transaction or read, verification included; `null` if none succeeded. In an open loop it counts from when a
    /// call was due, and a call that was not sent counts with the time that it waited.
    pub(super) latency_us: Option<BenchLatency>,
    /// The same for the reads of `mixed`...
    pub(super) reads: Option<BenchPart>,
    /// ...and for its writes; `null` for others.
    pub(super) writes: Option<BenchPart>,
    pub(super) nodes: Vec<BenchNode>,
}

/// The document `bench_sweep`: runs that differ in one number.
#[derive(Debug, Clone, Serialize)]
pub(super) struct BenchSweep {
    pub(super) ledger: String,
    /// `clients` or `rate`.
    pub(super) over: &'static str,
    /// The file with the chart.
    pub(super) chart: Option<String>,
    pub(super) runs: Vec<Bench>,
}
