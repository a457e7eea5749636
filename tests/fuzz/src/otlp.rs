//! OpenTelemetry logs, which the gateway converts before the cluster has authorised their sender.

use quorate_events::otlp::{Encoding, convert};

use crate::target::Target;

pub(crate) fn targets() -> [Target; 2] {
    let json = r#"{"resourceLogs":[{"resource":{"attributes":[{"key":"a","value":{"intValue":"1"}}]},"scopeLogs":[{"logRecords":
        [{"timeUnixNano":"1","severityNumber":9,"body":{"arrayValue":{"values":[{"doubleValue":1.5},{"bytesValue":"AA=="}]}}}]}]}]}"#;
    // One record whose body is the string "a".
    let protobuf = b"\x0a\x0b\x12\x09\x12\x07\x10\x09\x2a\x03\x0a\x01a";
    [
        target("otlp-json", Encoding::Json, json.as_bytes()),
        target("otlp-protobuf", Encoding::Protobuf, protobuf),
    ]
}

/// Every record becomes exactly one JSON object.
fn target(name: &'static str, encoding: Encoding, seed: &[u8]) -> Target {
    Target::new(name, [seed], move |input| {
        let Ok(converted) = convert(input, encoding, None) else { return false };
        let mut rest = converted.json.as_slice();
        for length in converted.lengths {
            let event = rest.split_off(..length).unwrap();
            assert!(
                event.starts_with(b"{") && serde_json::from_slice::<serde::de::IgnoredAny>(event).is_ok()
            );
        }
        assert!(rest.is_empty());
        true
    })
}
