//! How many calls were answered, with which codes, and how long they took.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use metrics::{Counter, Histogram, counter, histogram};
use tonic::Code;

use crate::sync::lock;

/// Records answered calls. It keeps the series that it has used: finding one by its labels takes longer than counting. So the
/// recorder has to be there before the first call.
#[derive(Default)]
pub(in crate::api) struct CallMetrics(Mutex<BTreeMap<CodeAndCall, (Counter, Histogram)>>);

type CodeAndCall = (i32, &'static str);

impl CallMetrics {
    pub(in crate::api) fn answered(&self, call: &'static str, code: Code, took: Duration) {
        let mut series = lock(&self.0);
        let (calls, seconds) = series.entry((code.into(), call)).or_insert_with(|| {
            let calls = counter!("quorate_calls_total", "call" => call, "code" => code_name(code));
            (calls, histogram!("quorate_call_seconds", "call" => call))
        });
        calls.increment(1);
        seconds.record(took.as_secs_f64());
    }
}

/// The name of a code as gRPC spells it.
pub(in crate::api) const fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}

#[cfg(test)]
mod tests {
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    #[test]
    fn each_call_and_code_has_its_own_count() {
        let (recorder, calls) = (PrometheusBuilder::new().build_recorder(), CallMetrics::default());
        for (call, code) in
            [("Get", Code::Ok), ("Get", Code::NotFound), ("Scan", Code::Ok), ("Get", Code::Ok)]
        {
            metrics::with_local_recorder(&recorder, || calls.answered(call, code, Duration::from_secs(2)));
        }
        let shown = recorder.handle().render();
        for line in [
            r#"quorate_calls_total{call="Get",code="OK"} 2"#,
            r#"quorate_calls_total{call="Get",code="NOT_FOUND"} 1"#,
            r#"quorate_calls_total{call="Scan",code="OK"} 1"#,
            r#"quorate_call_seconds_sum{call="Get"} 6"#,
        ] {
            assert!(shown.lines().any(|shown| shown == line), "{line} is missing in\n{shown}");
        }
    }
}
