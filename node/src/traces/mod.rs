//! Traces for OpenTelemetry: a span for each answered call, and one below it for each of its [stages](crate::stages).
//!
//! Contract: names and attributes of spans are constants of this program. Of a request only the ids in `traceparent` are used, so no
//! key, value, name or error text can reach a collector. No call waits for one. Without the cargo feature `otel` the types here are
//! empty and a call does nothing for them.

#[cfg(not(feature = "otel"))]
mod disabled;
mod endpoint;
#[cfg(feature = "otel")]
mod otlp;

#[cfg(not(feature = "otel"))]
pub use disabled::{Exporter, Trace};
#[cfg(feature = "otel")]
pub use otlp::{Exporter, ExporterError, Trace};
