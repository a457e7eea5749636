//! Whether traces are asked for.

use std::env;

/// The variable that names a collector, and its value. There is no default: a node sends nothing unless it is told where to.
pub(super) fn endpoint() -> Option<(&'static str, String)> {
    let is = |name, word| env::var(name).is_ok_and(|value| value.eq_ignore_ascii_case(word));
    if is("OTEL_SDK_DISABLED", "true") || is("OTEL_TRACES_EXPORTER", "none") {
        return None;
    }
    let set = |name| Some((name, env::var(name).ok().filter(|value| !value.is_empty())?));
    set("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT").or_else(|| set("OTEL_EXPORTER_OTLP_ENDPOINT"))
}
