//! The report of a run.

use quorate_core::report::{Text, seconds_exact};
use serde::ser::{Serialize, SerializeMap as _, Serializer};

use crate::config::{Call, Config};
use crate::measurement::Measurement;

/// The document `bench`.
#[derive(Debug, Clone)]
pub struct Report {
    /// What was run.
    pub config: Config,
    /// What was measured.
    pub measurement: Measurement,
}

impl Serialize for Report {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { config, measurement } = self;
        let (batch, page, read_percent) = match config.call {
            Call::Put(batch) => (batch, None, None),
            Call::Get => (1, None, None),
            Call::Scan(page) => (1, Some(page), None),
            Call::Mixed(percent) => (1, None, Some(percent)),
        };
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("ledger", &config.ledger)?;
        map.serialize_entry("ledgers", &config.ledgers.map(Text))?;
        map.serialize_entry("workload", config.name)?;
        map.serialize_entry("wait", &config.wait_word())?;
        map.serialize_entry("streamed", &config.streamed)?;
        map.serialize_entry("shared", &config.shared)?;
        map.serialize_entry("verified", &config.verified)?;
        map.serialize_entry("clients", &Text(config.clients))?;
        map.serialize_entry("connections", &Text(config.connections))?;
        map.serialize_entry("rate", &config.rate.map(Text))?;
        map.serialize_entry("batch", &Text(batch))?;
        map.serialize_entry("page", &page.map(Text))?;
        map.serialize_entry("read_percent", &read_percent.map(Text))?;
        map.serialize_entry("key_bytes", &Text(config.key_bytes))?;
        map.serialize_entry("value_bytes", &Text(config.value_bytes))?;
        map.serialize_entry("keys", &config.keys.map(|keys| Text(keys.count)))?;
        map.serialize_entry("order", &config.order)?;
        map.serialize_entry("distribution", &config.keys.map(|keys| Text(keys.distribution)))?;
        map.serialize_entry("warm_up_seconds", &seconds_exact(config.warm_up))?;
        map.serialize_entry("seconds", &seconds_exact(config.duration))?;
        map.serialize_entry("transactions", &Text(measurement.total.calls))?;
        map.serialize_entry("operations", &Text(measurement.total.operations))?;
        map.serialize_entry("errors", &Text(measurement.failures.total()))?;
        map.serialize_entry("failures", &measurement.failures)?;
        map.serialize_entry("first_error", &measurement.first_error.as_ref().map(Text))?;
        map.serialize_entry("not_sent", &config.rate.and(Some(Text(measurement.not_sent))))?;
        map.serialize_entry("transactions_per_second", &Text(measurement.total.calls_per_second))?;
        map.serialize_entry("operations_per_second", &Text(measurement.total.operations_per_second))?;
        map.serialize_entry("latency_us", &measurement.total.latency_us)?;
        map.serialize_entry("reads", &read_percent.and(Some(measurement.reads)))?;
        map.serialize_entry("writes", &read_percent.and(Some(measurement.writes)))?;
        map.serialize_entry("nodes", &measurement.nodes)?;
        map.end()
    }
}
