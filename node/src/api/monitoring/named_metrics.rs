//! The metrics whose labels name a ledger or a principal.
//!
//! Anyone who reaches the HTTP port reads them, so a ledger that is not public appears under its number, and without its sizes. A lag
//! in leaves is a size too, whenever nothing is certified or witnessed yet. Alerts therefore use the lags in seconds.
//!
//! These series are built anew for each scrape. The process's recorder would keep the name of a ledger that is no longer public.

use std::collections::BTreeMap;

use metrics::{describe_gauge, gauge};
use metrics_exporter_prometheus::PrometheusBuilder;

use super::status::certification_lag;
use crate::api::{
    interface::Api,
    limits::accounts::{AMOUNTS, TOTAL},
    metric_table::METRICS,
};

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
