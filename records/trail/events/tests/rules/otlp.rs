//! Whatever is not stored of an OTLP request is reported, and does not affect its other records.

use quorate_events::otlp::{Converted, Encoding, RequestError, convert};
use serde_json::{Value, json};

const GOOD: &str = r#"{"body": {"stringValue": "good"}}"#;

fn records(records: &str) -> String {
    format!(r#"{{"resourceLogs": [{{"scopeLogs": [{{"logRecords": [{records}]}}]}}]}}"#)
}

fn from_json(body: &str) -> Result<Converted, RequestError> {
    convert(body.as_bytes(), Encoding::Json, None)
}

/// A length-delimited field.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    [&[number << 3 | 2, content.len().try_into().unwrap()], content].concat()
}

fn from_protobuf(records: &[&[u8]]) -> Result<Converted, RequestError> {
    let records: Vec<u8> = records.iter().flat_map(|record| field(2, record)).collect();
    convert(&field(1, &field(2, &records)), Encoding::Protobuf, None)
}

fn events(converted: &Converted) -> Vec<Value> {
    serde_json::Deserializer::from_slice(&converted.json).into_iter().map(Result::unwrap).collect()
}

#[track_caller]
fn assert_reports(converted: &Converted, stored: usize, rejected: u32, words: &str) {
    assert_eq!((converted.lengths.len(), converted.rejected), (stored, rejected), "{converted:?}");
    assert!(converted.warnings.concat().contains(words), "{:?}", converted.warnings);
}

#[test]
fn a_malformed_record_is_rejected_alone() {
    let deep =
        format!(r#"{{"body": {}{{}}{}}}"#, r#"{"arrayValue": {"values": ["#.repeat(60), "]}}".repeat(60));
    for bad in [
        r#"{"body": {"intValue": 10000000000000000000}}"#,
        r#"{"traceId": "xy"}"#,
        r#"{"body": "text"}"#,
        r#"{"attributes": {"user": "ada"}}"#,
        r#"{"eventName": "a", "event_name": "b"}"#,
        r#"{"attributes": [{"key": "\ud83d"}]}"#,
        "[]",
        "null",
        &deep,
    ] {
        let converted = from_json(&records(&format!("{GOOD}, {bad}, {GOOD}"))).unwrap();
        assert_reports(&converted, 2, 1, "record 2 was rejected");
    }
    let good = field(5, &field(1, b"good"));
    for bad in [&field(3, b"\xff")[..], b"\x2a\x7f", b"\x0b"] {
        assert_reports(&from_protobuf(&[&good, bad, &good]).unwrap(), 2, 1, "record 2 was rejected");
    }
}

#[test]
fn a_malformed_resource_rejects_only_its_own_records() {
    let logs = |resource| json!({"resource": resource, "scopeLogs": [{"logRecords": [{}, {}]}]});
    let body = json!({"resourceLogs": [logs(json!({"attributes": 1})), logs(json!(null))]});
    assert_reports(&from_json(&body.to_string()).unwrap(), 2, 2, "Resource is malformed");
}

#[test]
fn data_that_is_not_stored_as_it_was_sent_causes_a_warning() {
    for (record, words) in [
        (r#"{"bodyy": {}}"#, "LogRecord.bodyy"),
        (r#"{"body": {"arrayValue": {"values": [{"StringValue": "a"}]}}}"#, "AnyValue.StringValue"),
        (r#"{"attributes": [{"key": "a"}, {"key": "a"}]}"#, "same key"),
        (r#"{"body": {"stringValue": "a", "intValue": 1}}"#, "several types"),
        (r#"{"body": {"stringValue": "\ud83d"}}"#, "U+FFFD"),
    ] {
        assert_reports(&from_json(&records(record)).unwrap(), 1, 0, words);
    }
    let mixed = records(GOOD).replacen('{', r#"{"resourceLog": [{}], "#, 1);
    assert_reports(&from_json(&mixed).unwrap(), 1, 0, "Request.resourceLog");
    let latin: Vec<u8> =
        records(GOOD).replace("good", "~").bytes().map(|it| if it == b'~' { 0xe9 } else { it }).collect();
    assert_reports(&convert(&latin, Encoding::Json, None).unwrap(), 1, 0, "U+FFFD");
    assert_reports(&from_protobuf(&[&field(15, b"a")]).unwrap(), 1, 0, "LogRecord.15");
    assert_reports(&from_protobuf(&[&field(12, b"a").repeat(2)]).unwrap(), 1, 0, "event_name (repeated)");
}

#[test]
fn a_request_with_data_but_no_valid_record_is_refused() {
    for body in [
        r#"{"resourceSpans": [{}]}"#,
        r#"{"resourceLogs": [{"scopeLogs": [{"logRecord": [{}]}]}]}"#,
        GOOD,
        &records(r#"{"traceId": "xy"}"#),
        &records(GOOD).repeat(2),
        "null",
    ] {
        assert!(matches!(from_json(body), Err(RequestError::Malformed(..))), "{body}");
    }
    // A span starts with its trace ID and a metric with its name, where a record has its time.
    assert!(matches!(from_protobuf(&[&field(1, &[7; 16])]), Err(RequestError::Malformed(..))));
    assert!(from_json(&records("")).unwrap().warnings.is_empty());
    assert!(matches!(
        from_json(&records(&format!("{}1", "1,".repeat(1_000_000)))),
        Err(RequestError::TooLarge(..))
    ));
}

#[test]
fn every_field_is_stored_under_either_spelling() {
    let snake_case = r#"{"resource_logs": [{"resource": {"dropped_attributes_count": 1}, "schema_url": "r", "scope_logs": [{
        "scope": {"name": "n", "version": "v", "dropped_attributes_count": 2}, "schema_url": "s",
        "log_records": [{"time_unix_nano": "1", "observed_time_unix_nano": 2, "severity_number": 9, "severity_text": "I",
            "event_name": "e", "trace_id": "ab", "span_id": "cd", "flags": 1, "dropped_attributes_count": 3,
            "body": {"array_value": {"values": [{"string_value": "a"}, {"bool_value": true}, {"int_value": 1}, {"double_value": 0.5},
                {"bytes_value": "AA=="}, {"kvlist_value": {"values": [{"key": "k", "value": {}}]}}]}}}]}]}]}"#;
    let camel_case = ('a'..='z').fold(snake_case.to_owned(), |text, letter| {
        text.replace(&format!("_{letter}"), &letter.to_uppercase().to_string())
    });
    let expected = json!({
        "time": "1970-01-01T00:00:00.000000001Z", "observed_time": "1970-01-01T00:00:00.000000002Z",
        "severity": "I", "severity_number": 9, "event_name": "e", "trace_id": "ab", "span_id": "cd", "flags": 1,
        "body": ["a", true, 1, 0.5, "AA==", {"k": null}], "dropped_attributes": 3,
        "resource_dropped_attributes": 1, "resource_schema_url": "r",
        "scope": {"name": "n", "version": "v", "dropped_attributes": 2, "schema_url": "s"},
    });
    for body in [snake_case, &camel_case] {
        let converted = from_json(body).unwrap();
        assert_eq!((events(&converted), converted.warnings), (vec![expected.clone()], Vec::new()));
    }
}

#[test]
fn only_an_id_or_a_precise_time_makes_a_request_unique() {
    for (record, is_unique) in [
        (GOOD, false),
        (r#"{"timeUnixNano": "1700000000123000000"}"#, false),
        (r#"{"observedTimeUnixNano": "1700000000123456000"}"#, true),
        (r#"{"attributes": [{"key": "log.record.uid", "value": {"stringValue": "01J"}}]}"#, true),
    ] {
        assert_eq!(from_json(&records(record)).unwrap().is_unique, is_unique, "{record}");
    }
}
