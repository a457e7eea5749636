//! Metrics: calls are recorded as they are answered (`call_metrics`), everything else when the metrics are read. What each one
//! means: `metric_table`.
//!
//! The buckets of a histogram follow from its unit, which is the suffix of its name.
//!
//! # Labels that name a ledger or a principal
//!
//! Anyone who reaches the HTTP port reads these, so a ledger that is not public appears under its number, and without its sizes. A lag
//! in leaves is a size too, whenever nothing is certified or witnessed yet. Alerts therefore use the lags in seconds.
//!
//! These series are built anew for each scrape. The process's recorder would keep the name of a ledger that is no longer public.

use std::{collections::BTreeMap, path::Path, sync::OnceLock, thread, time::Duration};

use metrics::{describe_gauge, gauge};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};

use super::{resources, status::certification_lag};
use crate::{
    activity::Direction,
    api::{
        interface::Api,
        limits::{
            accounts::{AMOUNTS, TOTAL},
            shares::Pool,
        },
        metric_table::{self, METRICS},
    },
    consensus::Role,
    health::Ailment,
};

/// How often values are sorted into buckets.
const UPKEEP: Duration = Duration::from_secs(5);
/// Buckets of histograms of seconds.
const SECONDS: [f64; 12] = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0];

/// Buckets of histograms of counts: up to the default of `limits.block_requests`.
const COUNTS: [f64; 13] =
    [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1_024.0, 2_048.0, 4_096.0];

/// The units of histograms, by the suffix of their names, with their buckets. Without a unit a histogram has
/// no buckets.
pub(in crate::api) const UNITS: [(&str, &[f64]); 2] = [("_seconds", &SECONDS), ("_requests", &COUNTS)];

/// The metrics recorder of this process, installed by the first call. `None` if another recorder is
/// installed.
pub fn recorder() -> Option<&'static PrometheusHandle> {
    static HANDLE: OnceLock<Option<PrometheusHandle>> = OnceLock::new();
    let install = || {
        let with = |builder: PrometheusBuilder, (end, bounds): (&str, &[f64])| {
            builder.set_buckets_for_metric(Matcher::Suffix(end.to_owned()), bounds).ok()
        };
        let recorder = UNITS.into_iter().try_fold(PrometheusBuilder::new(), with)?.install_recorder().ok()?;
        metric_table::describe();
        keep_up(recorder.clone());
        Some(recorder)
    };
    HANDLE.get_or_init(install).as_ref()
}

/// A histogram keeps each value until it is sorted into its bucket. Without this, a node whose metrics nobody reads would grow
/// with every call.
fn keep_up(recorder: PrometheusHandle) {
    let sorting = move || loop {
        thread::sleep(UPKEEP);
        recorder.run_upkeep();
    };
    if let Err(error) = thread::Builder::new().name("metrics".to_owned()).spawn(sorting) {
        tracing::error!(%error, "a thread cannot be started: memory grows unless /metrics is read");
    }
}

impl Api {
    /// All metrics, in the Prometheus text format.
    pub(in crate::api) fn measured(&self) -> String {
        let Some(handle) = recorder() else {
            return String::new();
        };
        self.measure();
        handle.run_upkeep();
        handle.render() + &self.named_metrics()
    }

    fn measure(&self) {
        let view = self.view();
        self.measure_history();
        set(gauge!("quorate_state_cache_bytes"), view.state_cache_bytes() as u64);
        set(gauge!("quorate_state_cache_limit_bytes"), self.parts().node.state.state_cache_limit() as u64);
        self.measure_raft();
        let parts = self.parts();
        set(gauge!("quorate_ready"), u64::from(self.unready().is_none()));
        set(gauge!("quorate_fault"), u64::from(!parts.node.health.is_good()));
        let taken = |pool: &Pool| u64::try_from(pool.taken()).unwrap_or(u64::MAX);
        set(gauge!("quorate_calls_at_work"), taken(&self.0.calls));
        set(gauge!("quorate_streams_at_work"), taken(&self.0.streams));
        set(gauge!("quorate_commit_streams_at_work"), taken(&self.0.commit_streams));
        set(gauge!("quorate_read_only"), u64::from(parts.disk.is_low()));
        self.measure_condition();
        set(gauge!("quorate_erased_values"), self.erasure(&view).map_or(0, |erasure| erasure.values));
        set(gauge!("quorate_evidence_files"), u64::try_from(parts.evidence.count()).unwrap_or(u64::MAX));
        measure_machine(&parts.data_dir);
        if let Some(free) = parts.disk.free() {
            set(gauge!("quorate_disk_free_bytes"), free);
        }
        self.measure_activity();
        for (kind, count) in self.count_expiring() {
            set(gauge!("quorate_credentials_expiring", "kind" => kind), count as u64);
        }
    }

    fn measure_history(&self) {
        let view = self.view();
        let is_pending = view.cluster().restore.as_ref().is_some_and(|restore| !restore.accepted);
        set(gauge!("quorate_restore_pending"), u64::from(is_pending));
        set(gauge!("quorate_dropped_ledgers"), view.cluster().dropped.len() as u64);
        match view.unreclaimed() {
            Ok(ledgers) => set(gauge!("quorate_dropped_ledgers_on_disk"), ledgers.len() as u64),
            Err(fault) => self.parts().node.health.fail(fault.to_string()),
        }
    }

    fn measure_condition(&self) {
        let ailment = self.parts().node.health.ailment();
        set(gauge!("quorate_unwell"), u64::from(ailment.is_some()));
        set(gauge!("quorate_stalled"), u64::from(self.parts().node.health.stall().is_some()));
        set(gauge!("quorate_signer_failing"), u64::from(self.parts().node.health.signer_problem().is_some()));
        let error_us = match ailment {
            Some(Ailment::Clock { ahead_us }) => ahead_us.unsigned_abs(),
            Some(Ailment::Slow { .. }) | None => 0,
        };
        gauge!("quorate_clock_error_seconds").set(Duration::from_micros(error_us).as_secs_f64());
    }

    fn measure_activity(&self) {
        let activity = &self.parts().activity;
        let transfers = activity.transfers.now();
        for direction in [Direction::Sent, Direction::Received] {
            let these = transfers.iter().filter(|transfer| transfer.direction == direction);
            let (done, total) = these.fold((0_u64, 0_u64), |(done, total), transfer| {
                (done.saturating_add(transfer.done), total.saturating_add(transfer.total))
            });
            set(gauge!("quorate_snapshot_done_bytes", "direction" => direction.name()), done);
            set(gauge!("quorate_snapshot_total_bytes", "direction" => direction.name()), total);
        }
        set(gauge!("quorate_peers_refused"), u64::try_from(activity.refused.now().len()).unwrap_or(u64::MAX));
        let scrub = activity.scrub.now();
        set(gauge!("quorate_scrub_running"), u64::from(scrub.running));
        set(gauge!("quorate_scrub_read_bytes"), scrub.read);
        set(gauge!("quorate_scrub_passed_seconds"), scrub.passed_at.map_or(0, |at| at.as_secs()));
    }

    fn measure_raft(&self) {
        let raft = self.backend().consensus();
        set(gauge!("quorate_raft_term"), raft.term);
        set(gauge!("quorate_raft_last_log_index"), raft.last_log_index.unwrap_or(0));
        set(gauge!("quorate_raft_committed_index"), raft.committed.map_or(0, |id| id.index));
        set(gauge!("quorate_raft_applied_index"), self.view().applied().last.map_or(0, |id| id.index));
        set(gauge!("quorate_is_leader"), u64::from(raft.role == Role::Leader));
        gauge!("quorate_leader_silence_seconds").set(self.backend().leader_silence().as_secs_f64());
    }
}

/// The metrics of a node that does not take part: that it is up, and whether it has a fault.
pub(in crate::api) fn measured_when_stopped(data_dir: &Path, has_fault: bool) -> String {
    let Some(handle) = recorder() else {
        return String::new();
    };
    set(gauge!("quorate_ready"), 0);
    set(gauge!("quorate_fault"), u64::from(has_fault));
    measure_machine(data_dir);
    handle.run_upkeep();
    handle.render()
}

fn measure_machine(data_dir: &Path) {
    let used = resources::read(data_dir);
    set(gauge!("quorate_memory_bytes"), used.memory_bytes);
    set(gauge!("quorate_written_bytes"), used.written_bytes);
    set(gauge!("quorate_disk_free_bytes"), used.disk_free_bytes);
}

impl Api {
    /// These metrics, in the Prometheus text format.
    pub(super) fn named_metrics(&self) -> String {
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            // Only the descriptions of the series that exist are rendered.
            for (name, _, meaning) in METRICS.iter().copied() {
                describe_gauge!(name, meaning);
            }
            self.measure_ledgers();
            self.measure_usage();
        });
        recorder.handle().render()
    }

    fn measure_ledgers(&self) {
        let (view, now) = (self.view(), self.parts().node.clock.monotonic());
        let mut witnessed = BTreeMap::<_, Vec<_>>::new();
        for ((witness, ledger), status) in self.parts().activity.witnesses.now() {
            witnessed.entry(ledger).or_default().push((witness, status.size));
        }
        for ledger in view.ledgers() {
            let name = &ledger.head().name;
            let is_shown = !self.parts().hides_private_ledgers
                || name.is_system()
                || self.is_public("/<ledger>/checkpoint", Some(name));
            // Users cannot create a ledger whose name begins with an underscore.
            let label = if is_shown { name.to_string() } else { format!("_private-{}", ledger.head().id) };
            let (size, certified) = (ledger.size(), self.backend().certified_size(name));
            let labels = [("ledger", label.clone())];
            let lag = self.0.stalls.observe((name.clone(), None), &label, (certified, size), now);
            set(gauge!("quorate_certification_lag_seconds", &labels), lag.as_secs());
            set(
                gauge!("quorate_ledger_frozen", &labels),
                u64::from(view.cluster().frozen.contains_key(name)),
            );
            if is_shown {
                set(gauge!("quorate_ledger_size", &labels), size.get());
                set(gauge!("quorate_certified_size", &labels), certified.get());
                set(gauge!("quorate_certification_lag_leaves", &labels), certification_lag(size, certified));
            }
            for (witness, size) in witnessed.remove(name).unwrap_or_default() {
                let labels = [("witness", witness.clone()), ("ledger", label.clone())];
                let lag =
                    self.0.stalls.observe((name.clone(), Some(witness)), &label, (size, certified), now);
                set(gauge!("quorate_witness_lag_seconds", &labels), lag.as_secs());
                if is_shown {
                    set(gauge!("quorate_witness_size", &labels), size.get());
                    set(gauge!("quorate_witness_lag_leaves", &labels), certification_lag(certified, size));
                }
            }
        }
    }

    fn measure_usage(&self) {
        let (view, quotas) = (self.view(), self.parts().quotas.now().unwrap_or_default());
        let is_hidden = self.parts().hides_private_ledgers && view.cluster().access.is_closed();
        let label =
            |number, name: &str| if is_hidden { format!("_private-{number}") } else { name.to_owned() };
        let principals = (1_u64..).zip(quotas.principal.keys());
        let principals = principals.map(|(number, name)| (Some(name.as_str()), label(number, name)));
        for (principal, label) in principals.chain([(None, TOTAL.to_owned())]) {
            let used = match view.usage(principal) {
                Ok(used) => used,
                Err(fault) => return self.parts().node.health.fail(fault.to_string()),
            };
            for (of, used) in AMOUNTS.into_iter().zip(used.amounts()) {
                set(gauge!("quorate_quota_used", "principal" => label.clone(), "of" => of), used);
            }
        }
    }
}

/// An integer as gauges take it; exact up to 2^53.
#[expect(clippy::cast_precision_loss, reason = "gauges are floats; nothing is decided by them")]
pub(super) fn set(gauge: metrics::Gauge, value: u64) {
    gauge.set(value as f64);
}
