//! Every metric: its kind and its meaning, which `/metrics` shows too. After a change, run `make generate`.

use metrics::{Label, counter, describe_counter, describe_gauge, describe_histogram};

/// Labels, each with its values.
type Labels = &'static [(&'static str, &'static [&'static str])];

/// The kind of a metric.
#[derive(Clone, Copy)]
pub enum Kind {
    /// With the labels whose combinations are there from the start, at 0: whoever watches for a rise does not see a series
    /// that begins above it. `None`: the labels are not known before.
    Counter(Option<Labels>),
    Gauge,
    Histogram,
}

use Kind::{Counter, Gauge, Histogram};

/// A counter without labels.
const PLAIN: Option<Labels> = Some(&[]);

/// The calls of clients.
const CALLS: &[&str] = &[
    "Commit",
    "CommitStream",
    "Get",
    "GetMany",
    "Scan",
    "History",
    "GetTransaction",
    "ListTransactions",
    "Subscribe",
    "InclusionProof",
    "ConsistencyProof",
    "GetCheckpoint",
    "CreateLedger",
    "ListLedgers",
    "ListEpochs",
];

/// The answers to them that are counted from the start.
const ANSWERS: Labels =
    &[("call", CALLS), ("code", &["OK", "UNAVAILABLE", "RESOURCE_EXHAUSTED", "INTERNAL"])];

/// Where refused connections are counted, and why they are.
const REFUSED: Labels =
    &[("listener", &["client", "peer", "http"]), ("reason", &["limit", "handshake", "rate"])];

/// The limits that callers can meet (docs/operations/limits.md).
const LIMITS: Labels = &[(
    "limit",
    &[
        "connections",
        "requests",
        "received_bytes",
        "answer_bytes",
        "calls",
        "streams",
        "commit_streams",
        "header_bytes",
        "message_bytes",
        "slow_writer",
        "slow_reader",
        "stranger_rate",
        "stranger_cut",
        "operations",
        "bytes",
        "keys",
        "operations_per_second",
        "bytes_per_second",
        "reads_per_second",
    ],
)];

const RELOADS: Labels = &[("certificate", &["server", "peer"]), ("result", &["taken", "refused"])];

/// Name, kind, meaning.
pub const METRICS: &[(&str, Kind, &str)] = &[
    ("quorate_calls_total", Counter(Some(ANSWERS)), "Answered calls by gRPC code"),
    (
        "quorate_trail_records_lost_total",
        Counter(PLAIN),
        "Records that are in this node's log, and missing in _audit",
    ),
    ("quorate_call_seconds", Histogram, "Time from arrival to answer"),
    ("quorate_block_requests", Histogram, "Requests in a block that this node proposed"),
    (
        "quorate_requests_given_up_total",
        Counter(PLAIN),
        "Requests left out of a block because their callers had given up",
    ),
    ("quorate_ledger_size", Gauge, "Leaves applied here"),
    ("quorate_certified_size", Gauge, "Leaves under the newest certified checkpoint"),
    (
        "quorate_certification_lag_seconds",
        Gauge,
        "Time for which a ledger has had uncertified leaves without a newer certified checkpoint",
    ),
    (
        "quorate_certification_lag_leaves",
        Gauge,
        "Leaves applied here that are not under a certified checkpoint yet",
    ),
    (
        "quorate_restore_pending",
        Gauge,
        "1 while the restore or recovery that created the cluster awaits acceptance",
    ),
    ("quorate_ledger_frozen", Gauge, "1 when the ledger is frozen: it takes no writes"),
    ("quorate_dropped_ledgers", Gauge, "Ledgers that were dropped"),
    (
        "quorate_dropped_ledgers_on_disk",
        Gauge,
        "Dropped ledgers whose disk space this node has not freed yet",
    ),
    (
        "quorate_root_mismatch_total",
        Counter(PLAIN),
        "Roots signed by other members that differ from the ones computed here",
    ),
    (
        "quorate_cosignatures_dropped_total",
        Counter(PLAIN),
        "Cosignatures not delivered because a peer was slow or absent",
    ),
    ("quorate_signer_failing", Gauge, "1 while the process that holds the cosigner key gives no signatures"),
    (
        "quorate_signer_failures_total",
        Counter(Some(&[("reason", &["away", "timeout", "refused", "wrong"])])),
        "Requests to the process that holds the cosigner key that failed",
    ),
    (
        "quorate_signer_deferred_total",
        Counter(PLAIN),
        "Checkpoints whose signing was deferred because many ledgers were written",
    ),
    ("quorate_signer_seconds", Histogram, "Time for a signature by a key in another process"),
    (
        "quorate_signer_skipped_total",
        Counter(PLAIN),
        "Checkpoints not cosigned because that key was slow or away",
    ),
    ("quorate_raft_term", Gauge, "Raft term"),
    ("quorate_raft_last_log_index", Gauge, "Last entry in the log"),
    ("quorate_raft_committed_index", Gauge, "Last entry known to be committed"),
    ("quorate_raft_applied_index", Gauge, "Last entry applied"),
    ("quorate_is_leader", Gauge, "1 on the leader"),
    ("quorate_ready", Gauge, "1 when requests may be sent here"),
    ("quorate_fault", Gauge, "1 when this node has stopped because of a fault"),
    ("quorate_stalled", Gauge, "1 on a leader whose pending writes are not committed, applied or certified"),
    ("quorate_read_only", Gauge, "1 when the disk is nearly full, so that this node takes no writes"),
    (
        "quorate_unwell",
        Gauge,
        "1 when this node should not lead: its clock is wrong, or it is much slower than the others",
    ),
    (
        "quorate_clock_error_seconds",
        Gauge,
        "How far the clock is from those of the other nodes, if a majority of them agrees that it is wrong",
    ),
    (
        "quorate_leader_silence_seconds",
        Gauge,
        "Time since this node last heard from a leader; on a leader without a majority, since that last answered",
    ),
    ("quorate_calls_at_work", Gauge, "Calls in flight, at most limits.calls"),
    ("quorate_streams_at_work", Gauge, "Log streams"),
    ("quorate_commit_streams_at_work", Gauge, "Commit streams; each request on one counts as a call, Commit"),
    (
        "quorate_connections_refused_total",
        Counter(Some(REFUSED)),
        "Connections over the limit, or whose handshake failed",
    ),
    (
        "quorate_over_limit_total",
        Counter(Some(LIMITS)),
        "What was refused because its caller, or all together, had as much as they may have",
    ),
    ("quorate_quota_used", Gauge, "What a principal that [quota] names has written, or all together (*)"),
    ("quorate_certificate_expiry_seconds", Gauge, "When the certificate in use expires, Unix time"),
    ("quorate_credentials_expiring", Gauge, "Keys and certificates that are due for replacement, by kind"),
    ("quorate_certificate_reloads_total", Counter(Some(RELOADS)), "New certificates taken or refused"),
    ("quorate_snapshots_sent_total", Counter(PLAIN), "Snapshots that a follower installed from this leader"),
    (
        "quorate_snapshots_uncertified_total",
        Counter(PLAIN),
        "Copies of the state that no majority signed in time; the previous snapshot stays in use",
    ),
    ("quorate_snapshots_installed_total", Counter(PLAIN), "Snapshots that this node received and installed"),
    (
        "quorate_snapshot_bytes_total",
        Counter(Some(&[("direction", &["sent", "installed"])])),
        "Bytes of snapshots sent and installed",
    ),
    ("quorate_snapshot_done_bytes", Gauge, "Snapshots in transfer: bytes that the receiver has"),
    ("quorate_snapshot_total_bytes", Gauge, "Snapshots in transfer: total bytes"),
    (
        "quorate_snapshot_resumed_bytes_total",
        Counter(PLAIN),
        "Bytes of offered snapshots that were already here",
    ),
    ("quorate_snapshots_refused_total", Counter(PLAIN), "Received snapshots that failed verification"),
    ("quorate_scrub_running", Gauge, "1 while a scrub is running"),
    ("quorate_scrub_read_bytes", Gauge, "Bytes read by the current scrub, or else by the last one"),
    ("quorate_scrub_passed_seconds", Gauge, "When the last complete scrub ended, Unix time; 0 if unknown"),
    ("quorate_scrub_damage_total", Counter(PLAIN), "Damage that scrubbing found"),
    ("quorate_erased_values", Gauge, "Erased values that this node's disks may still hold"),
    ("quorate_log_sync_seconds", Histogram, "Time to make a group of log writes durable"),
    ("quorate_snapshot_seconds", Gauge, "Duration of the last snapshot transfer, with all checks"),
    (
        "quorate_witness_submissions_total",
        Counter(None),
        "Checkpoints sent to an outside witness: accepted, conflict (it had another size; sent again), or why it failed",
    ),
    ("quorate_witness_size", Gauge, "Leaves under the newest checkpoint that an outside witness cosigned"),
    (
        "quorate_witness_lag_leaves",
        Gauge,
        "Leaves by which an outside witness is behind the newest certified checkpoint",
    ),
    (
        "quorate_witness_lag_seconds",
        Gauge,
        "Time for which an outside witness has been behind without cosigning a newer checkpoint",
    ),
    ("quorate_state_cache_bytes", Gauge, "What the cache of the state tree holds"),
    (
        "quorate_state_cache_limit_bytes",
        Gauge,
        "The bound of that cache: storage.state_cache_bytes or its default, less what a large state tree takes",
    ),
    (
        "quorate_state_cache_misses_total",
        Counter(PLAIN),
        "Parts of the state tree that writes needed and that were read from files",
    ),
    ("quorate_memory_bytes", Gauge, "Resident memory of this process"),
    ("quorate_written_bytes", Gauge, "Bytes that this process caused to be written to storage"),
    (
        "quorate_evidence_files",
        Gauge,
        "Proofs that another node lied, kept in evidence/ of the data directory",
    ),
    ("quorate_peers_refused", Gauge, "Nodes that support none of this node's protocol versions"),
    ("quorate_disk_free_bytes", Gauge, "Free space for this node's data; the smallest of its file systems"),
];

/// Name, Prometheus type and meaning of each metric of a node.
pub fn metric_list() -> impl Iterator<Item = [&'static str; 3]> {
    METRICS.iter().map(|&(name, kind, meaning)| match kind {
        Counter(_) => [name, "counter", meaning],
        Gauge => [name, "gauge", meaning],
        Histogram => [name, "histogram", meaning],
    })
}

/// Tells the recorder what each metric means, and begins the counters.
pub fn describe() {
    for (name, kind, meaning) in METRICS.iter().copied() {
        match kind {
            Counter(labels) => {
                describe_counter!(name, meaning);
                for series in labels.into_iter().flat_map(combinations) {
                    counter!(name, series).increment(0);
                }
            }
            Gauge => describe_gauge!(name, meaning),
            Histogram => describe_histogram!(name, meaning),
        }
    }
}

/// Every combination of the labels' values.
fn combinations(labels: Labels) -> Vec<Vec<Label>> {
    let mut all = vec![Vec::new()];
    for (name, values) in labels {
        let with = |value: &&'static str| {
            let label = Label::from_static_parts(name, value);
            all.iter()
                .map(move |before: &Vec<Label>| [before.as_slice(), std::slice::from_ref(&label)].concat())
        };
        all = values.iter().flat_map(with).collect();
    }
    all
}
