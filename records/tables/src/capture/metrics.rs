//! The health of a capture, and of its slot.

use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_base::time::clock::Stopwatch;
use quorate_net::http::{HttpSource, MetricsText, ProbeAnswer};
use tokio_postgres::Client;

use crate::error::Error;
use crate::postgres::slot::Slot;

/// The name, the type and the description of each metric.
pub const METRICS: [[&str; 3]; 7] = [
    [
        "quorate_capture_streaming",
        "gauge",
        "1 while the capture follows the database, and 0 during a baseline or an outage",
    ],
    [
        "quorate_capture_lag_seconds",
        "gauge",
        "How far the certified history is behind the database's commits",
    ],
    [
        "quorate_capture_changes_total",
        "counter",
        "Changes of rows that this process has read from the stream",
    ],
    ["quorate_capture_gaps_total", "counter", "Gaps that this process has recorded"],
    [
        "quorate_capture_incomplete_tables",
        "gauge",
        "Tables that are missing, or of which some changes cannot be captured",
    ],
    [
        "quorate_capture_slot_retained_bytes",
        "gauge",
        "Write-ahead log that the database keeps for the replication slot",
    ],
    [
        "quorate_capture_slot_safe_bytes",
        "gauge",
        "Write-ahead log that can be written until the slot is lost; absent without max_slot_wal_keep_size",
    ],
];

const READY_LAG: Duration = Duration::from_secs(60);
/// The first warning about a slot comes at this size, and the next ones whenever it has doubled.
const FIRST_WARNING_BYTES: i64 = 1 << 30;

/// For [`quorate_net::http::serve_monitoring`].
#[derive(Debug)]
pub struct Metrics(Mutex<State>);

#[derive(Debug)]
struct State {
    is_streaming: bool,
    /// The lag, and how long ago it was measured.
    lag: (Duration, Stopwatch),
    changes: usize,
    gaps: usize,
    incomplete: usize,
    slot_name: Option<String>,
    slot: Option<Slot>,
    warned_at_bytes: i64,
}

impl Default for Metrics {
    fn default() -> Self {
        let (is_streaming, changes, gaps, incomplete, slot_name, slot, warned_at_bytes) = Default::default();
        let lag = (Duration::ZERO, Stopwatch::start());
        Self(Mutex::new(State {
            is_streaming,
            lag,
            changes,
            gaps,
            incomplete,
            slot_name,
            slot,
            warned_at_bytes,
        }))
    }
}

impl Metrics {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn advance(&self, lag: Duration) {
        let mut state = self.state();
        (state.is_streaming, state.lag) = (true, (lag, Stopwatch::start()));
    }

    /// Returns whether the capture was streaming.
    pub(super) fn interrupt(&self) -> bool {
        std::mem::take(&mut self.state().is_streaming)
    }

    pub(super) fn count_changes(&self, changes: usize) {
        self.state().changes += changes;
    }

    pub(super) fn count_gap(&self) {
        self.state().gaps += 1;
    }

    pub(super) fn set_incomplete(&self, tables: usize) {
        self.state().incomplete = tables;
    }

    pub(super) fn name_slot(&self, name: &str) {
        self.state().slot_name = Some(name.to_owned());
    }

    /// Measures the slot until the connection fails, and warns when it has grown.
    pub(super) async fn watch_slot(
        &self,
        client: &Client,
        default_name: &str,
        interval: Duration,
        warn: impl Fn(String),
    ) -> Result<Infallible, Error> {
        loop {
            let name = self.state().slot_name.clone().unwrap_or_else(|| default_name.to_owned());
            let slot = Slot::read(client, &name).await?;
            if let Some(Slot { retained_bytes, safe_bytes, .. }) = self.note(slot) {
                let danger = match safe_bytes {
                    Some(safe) => {
                        format!("after {} MiB more, the server gives it up and changes are lost", safe >> 20)
                    }
                    None => "nothing limits it, so it can fill the database's disk".to_owned(),
                };
                warn(format!(
                    "the replication slot {name} holds {} MiB of write-ahead log; {danger}",
                    retained_bytes >> 20
                ));
            }
            tokio::time::sleep(interval).await;
        }
    }

    /// Returns the slot if a warning is due.
    fn note(&self, slot: Option<Slot>) -> Option<Slot> {
        let mut state = self.state();
        state.slot = slot;
        let is_large =
            |it: &Slot| it.retained_bytes >= FIRST_WARNING_BYTES.min(it.safe_bytes.unwrap_or(i64::MAX));
        let Some(large) = slot.filter(is_large) else {
            state.warned_at_bytes = 0;
            return None;
        };
        (large.retained_bytes / 2 >= state.warned_at_bytes).then(|| {
            state.warned_at_bytes = large.retained_bytes;
            large
        })
    }
}

impl HttpSource for Metrics {
    fn ready(&self) -> ProbeAnswer {
        let State { is_streaming, lag: (lag, age), .. } = *self.state();
        match lag + age.elapsed() {
            _ if !is_streaming => ProbeAnswer::Bad("the capture is not following the database".to_owned()),
            lag if lag > READY_LAG => ProbeAnswer::Bad(format!("the capture is {} s behind", lag.as_secs())),
            _ => ProbeAnswer::Good,
        }
    }

    fn metrics(&self) -> String {
        let State { is_streaming, lag: (lag, age), changes, gaps, incomplete, slot, .. } = *self.state();
        let values = [
            Some(u8::from(is_streaming).to_string()),
            Some((lag + age.elapsed()).as_secs_f64().to_string()),
            Some(changes.to_string()),
            Some(gaps.to_string()),
            Some(incomplete.to_string()),
            slot.map(|it| it.retained_bytes.to_string()),
            slot.and_then(|it| it.safe_bytes).map(|it| it.to_string()),
        ];
        let mut text = MetricsText::default();
        for (metric, value) in METRICS.into_iter().zip(values) {
            value.into_iter().for_each(|value| text.metric(metric).sample(&[], value));
        }
        text.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_growing_slot_causes_a_warning_whenever_it_has_doubled() {
        let metrics = Metrics::default();
        let warns = |mebibytes: i64, safe: Option<i64>| {
            let slot = Slot {
                confirmed: 0,
                is_lost: false,
                retained_bytes: mebibytes << 20,
                safe_bytes: safe.map(|it| it << 20),
            };
            metrics.note(Some(slot)).is_some()
        };
        assert_eq!(
            [500, 1100, 1500, 2300, 10, 1100].map(|size| warns(size, None)),
            [false, true, false, true, false, true]
        );
        assert_eq!([warns(40, Some(60)), warns(60, Some(40))], [false, true]);
    }
}
