//! The metrics and the readiness of a continuous backup, for [`quorate_net::http::serve_monitoring`].

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_base::time::clock::Stopwatch;
use quorate_net::http::{HttpSource, MetricsText, ProbeAnswer};

/// The lag up to which a backup is ready.
const READY_LAG: Duration = Duration::from_secs(10);

/// Name, Prometheus type and meaning of each metric of a continuous backup.
pub const METRICS: [[&str; 3]; 3] = [
    [
        "quorate_backup_lag_seconds",
        "gauge",
        "A continuous backup holds every write that was acknowledged this long ago; +Inf until its first update",
    ],
    ["quorate_backup_leaves_total", "counter", "Leaves that a continuous backup has added since it started"],
    ["quorate_backup_failures_total", "counter", "Updates of a continuous backup that failed"],
];

/// The state of a continuous backup. The lag is computed when it is read, so it also grows while a round hangs.
#[derive(Debug, Default)]
pub struct Metrics(Mutex<State>);

#[derive(Debug, Default, Clone, Copy)]
struct State {
    /// The start of the last round that succeeded.
    complete_until: Option<Stopwatch>,
    leaves: u64,
    failures: u64,
}

impl Metrics {
    /// Records a round that began at `started` and added this many leaves.
    pub fn succeeded(&self, started: Stopwatch, leaves: u64) {
        let mut state = self.state();
        state.complete_until = Some(started);
        state.leaves = state.leaves.saturating_add(leaves);
    }

    /// Records a round that failed.
    pub fn failed(&self) {
        let mut state = self.state();
        state.failures = state.failures.saturating_add(1);
    }

    /// How far the backup may be behind the cluster; `None` until a round has succeeded.
    pub fn lag(&self) -> Option<Duration> {
        self.state().complete_until.map(Stopwatch::elapsed)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HttpSource for Metrics {
    fn ready(&self) -> ProbeAnswer {
        match self.lag() {
            Some(lag) if lag <= READY_LAG => ProbeAnswer::Good,
            Some(lag) => ProbeAnswer::Bad(format!("the backup is {} s behind", lag.as_secs())),
            None => ProbeAnswer::Bad("the backup has not been updated yet".to_owned()),
        }
    }

    fn metrics(&self) -> String {
        let State { leaves, failures, .. } = *self.state();
        let lag = self.lag().map_or_else(|| "+Inf".to_owned(), |lag| format!("{:.3}", lag.as_secs_f64()));
        let mut text = MetricsText::default();
        for (metric, value) in METRICS.into_iter().zip([lag, leaves.to_string(), failures.to_string()]) {
            text.metric(metric).sample(&[], value);
        }
        text.finish()
    }
}
