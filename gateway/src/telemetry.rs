//! The metrics of a gateway, and its messages for the administrator.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use axum::http::StatusCode;
use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use metrics_exporter_prometheus::{BuildError, PrometheusBuilder, PrometheusRecorder};

use crate::problem::Problem;

const REQUESTS: &str = "quorate_gateway_requests_total";
const DURATION: &str = "quorate_gateway_request_seconds";
const READY: &str = "quorate_gateway_ready";
const LOG_SIZE: &str = "quorate_gateway_log_size";
const FAILURES: &str = "quorate_gateway_verification_failures_total";
const ADMISSIONS: &str = "quorate_gateway_admissions_total";
const FLAGGED_PODS: &str = "quorate_gateway_flagged_pods";
const BREAK_GLASS: &str = "quorate_gateway_break_glass_namespaces";
const RECHECKED: &str = "quorate_gateway_recheck_timestamp_seconds";
const EXPIRING: &str = "quorate_gateway_credentials_expiring";
const FLAGGED_PODS_HELP: &str = "Running Pods that fail their gate, by the Pods' namespace and the verdict";

/// The name, Prometheus type and description of each metric.
pub const METRICS: [[&str; 3]; 10] = [
    [REQUESTS, "counter", "Requests by interface and HTTP status code"],
    [DURATION, "histogram", "Time to produce a response, by interface"],
    [READY, "gauge", "1 while the gateway can reach the cluster"],
    [LOG_SIZE, "gauge", "Entries in the Sigstore log"],
    [FAILURES, "counter", "Responses of the cluster that failed verification"],
    [ADMISSIONS, "counter", "Admission checks by gate and result"],
    [FLAGGED_PODS, "gauge", FLAGGED_PODS_HELP],
    [BREAK_GLASS, "gauge", "Namespaces whose gate is overridden"],
    [RECHECKED, "gauge", "Unix time of the last complete recheck of the running Pods; 0 before the first"],
    [EXPIRING, "gauge", "TLS certificates and CAs of Sigstore signers that are due for replacement, by kind"],
];

const BUCKETS: [f64; 12] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 30.0];

pub(crate) type Warn = Box<dyn Fn(&str) + Send + Sync>;

pub(crate) struct Telemetry {
    /// Not the global one, so that a gateway can run inside another application.
    recorder: PrometheusRecorder,
    warn: Warn,
    warnings: DefaultDirectRateLimiter,
    /// The number of flagged Pods, by namespace and verdict. A series stays, as zero, once it has existed.
    flagged: Mutex<BTreeMap<(String, &'static str), u32>>,
}

impl Telemetry {
    pub(crate) fn new(warn: Warn) -> Result<Self, BuildError> {
        let telemetry = Self {
            recorder: PrometheusBuilder::new().set_buckets(&BUCKETS)?.build_recorder(),
            warn,
            warnings: RateLimiter::direct(Quota::per_second(NonZeroU32::MIN)),
            flagged: Mutex::default(),
        };
        telemetry.record(|| {
            for [name, kind, help] in METRICS {
                match kind {
                    "counter" => metrics::describe_counter!(name, help),
                    "gauge" => metrics::describe_gauge!(name, help),
                    _ => metrics::describe_histogram!(name, help),
                }
            }
            // Prometheus sees an increase only in a series that already exists.
            metrics::counter!(FAILURES).increment(0);
            metrics::gauge!(READY).set(0);
        });
        Ok(telemetry)
    }

    pub(crate) fn warn(&self, message: &str) {
        (self.warn)(message);
    }

    /// Drops all but one message per second, so that an outage under load does not flood the log.
    pub(crate) fn warn_sparingly(&self, message: &str) {
        if self.warnings.check().is_ok() {
            self.warn(message);
        }
    }

    /// Only server errors are logged. The others can quote the request, in which a caller may have misplaced a key.
    pub(crate) fn report(&self, problem: &Problem) {
        if problem.is_unverified() {
            self.verification_failure();
        }
        if problem.is_server_error() {
            self.warn_sparingly(&problem.detail);
        }
    }

    pub(crate) fn admission(&self, gate: &str, result: &'static str) {
        self.record(|| {
            metrics::counter!(ADMISSIONS, "gate" => gate.to_owned(), "result" => result).increment(1)
        });
    }

    /// `pods` has the namespace, the verdict and the UID of each flagged Pod.
    pub(crate) fn recheck(
        &self,
        pods: BTreeSet<(&str, &'static str, &str)>,
        break_glass_namespaces: usize,
        checked_at: Option<SystemTime>,
    ) {
        let mut flagged = self.flagged.lock().unwrap_or_else(PoisonError::into_inner);
        flagged.values_mut().for_each(|count| *count = 0);
        for (namespace, verdict, _) in pods {
            *flagged.entry((namespace.to_owned(), verdict)).or_default() += 1;
        }
        let checked_at = checked_at.and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
        self.record(|| {
            metrics::gauge!(BREAK_GLASS).set(break_glass_namespaces as f64);
            metrics::gauge!(RECHECKED).set(checked_at.unwrap_or_default());
        });
    }

    pub(crate) fn request(&self, interface: &'static str, status: StatusCode, elapsed: Duration) {
        self.record(|| {
            metrics::counter!(REQUESTS, "interface" => interface, "code" => status.as_str().to_owned())
                .increment(1);
            metrics::histogram!(DURATION, "interface" => interface).record(elapsed);
        });
    }

    pub(crate) fn verification_failure(&self) {
        self.record(|| metrics::counter!(FAILURES).increment(1));
    }

    pub(crate) fn ready(&self, is_ready: bool) {
        self.record(|| metrics::gauge!(READY).set(u8::from(is_ready)));
    }

    pub(crate) fn expiring(&self, kind: &'static str, count: usize) {
        self.record(|| metrics::gauge!(EXPIRING, "kind" => kind).set(count as f64));
    }

    pub(crate) fn log_size(&self, size: u64) {
        self.record(|| metrics::gauge!(LOG_SIZE).set(size as f64));
    }

    /// Folds samples into their buckets, so that memory stays bounded when nothing scrapes the metrics.
    pub(crate) fn upkeep(&self) {
        self.recorder.handle().run_upkeep();
    }

    /// Flagged Pods are counted by namespace only for a caller that may list them.
    pub(crate) fn render(&self, may_list_pods: bool) -> String {
        let flagged = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&flagged, || {
            metrics::describe_gauge!(FLAGGED_PODS, FLAGGED_PODS_HELP);
            for ((namespace, verdict), count) in &*self.flagged.lock().unwrap_or_else(PoisonError::into_inner)
            {
                // Prometheus gives the label `namespace` to the target itself.
                let namespace = may_list_pods.then(|| ("pod_namespace", namespace.clone()));
                let labels: Vec<_> =
                    namespace.into_iter().chain([("verdict", (*verdict).to_owned())]).collect();
                metrics::gauge!(FLAGGED_PODS, &labels).increment(*count);
            }
        });
        self.recorder.handle().render() + &flagged.handle().render()
    }

    fn record(&self, change: impl FnOnce()) {
        metrics::with_local_recorder(&self.recorder, change);
    }
}
