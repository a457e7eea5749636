//! The metrics of a gateway.

use std::time::Duration;

use hyper::StatusCode;
use metrics_exporter_prometheus::{BuildError, PrometheusBuilder, PrometheusRecorder};

const REQUESTS: &str = "quorate_gateway_requests_total";
const DURATION: &str = "quorate_gateway_request_seconds";
const READY: &str = "quorate_gateway_ready";
const LOG_SIZE: &str = "quorate_gateway_log_size";
const FAILURES: &str = "quorate_gateway_verification_failures_total";

/// The name, Prometheus type and description of each metric.
pub const METRICS: [[&str; 3]; 5] = [
    [REQUESTS, "counter", "Requests by interface and HTTP status code"],
    [DURATION, "histogram", "Time to produce a response, by interface"],
    [READY, "gauge", "1 while the gateway can reach the cluster"],
    [LOG_SIZE, "gauge", "Entries in the Sigstore log"],
    [FAILURES, "counter", "Responses of the cluster that failed verification"],
];

const BUCKETS: [f64; 12] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 30.0];

/// Has its own recorder, so that a gateway can run inside another application.
pub(crate) struct Telemetry(PrometheusRecorder);

impl Telemetry {
    pub(crate) fn new() -> Result<Self, BuildError> {
        let telemetry = Self(PrometheusBuilder::new().set_buckets(&BUCKETS)?.build_recorder());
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

    pub(crate) fn log_size(&self, size: u64) {
        self.record(|| metrics::gauge!(LOG_SIZE).set(size as f64));
    }

    /// Folds samples into their buckets, so that memory stays bounded when nothing scrapes the metrics.
    pub(crate) fn upkeep(&self) {
        self.0.handle().run_upkeep();
    }

    pub(crate) fn render(&self) -> String {
        self.0.handle().render()
    }

    fn record(&self, change: impl FnOnce()) {
        metrics::with_local_recorder(&self.0, change);
    }
}
