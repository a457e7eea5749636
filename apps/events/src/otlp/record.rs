//! A log record as one JSON object. Attributes become members with plain JSON values, and fields that are not set are left out.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_time::rfc3339_nanos;
use serde::{Serialize, Serializer};

use super::messages::{AnyValue, KeyValue, LogRecord, Resource, Scope};

/// Each name covers four severity numbers, from 1.
const SEVERITIES: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];

#[derive(Serialize)]
pub(super) struct Record<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    observed_time: Option<String>,
    #[serde(skip_serializing_if = "str::is_empty")]
    severity: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    severity_number: Option<i32>,
    #[serde(skip_serializing_if = "str::is_empty")]
    event_name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<Plain<'a>>,
    #[serde(skip_serializing_if = "Members::is_empty")]
    attributes: Members<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped_attributes: Option<u32>,
    #[serde(skip_serializing_if = "Members::is_empty")]
    resource: Members<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    scope: Option<PlainScope<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    trace_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    span_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    flags: Option<u32>,
}

#[derive(Serialize)]
struct PlainScope<'a> {
    name: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    version: &'a str,
    #[serde(skip_serializing_if = "Members::is_empty")]
    attributes: Members<'a>,
}

struct Members<'a>(&'a [KeyValue]);

struct Plain<'a>(&'a AnyValue);

impl<'a> Record<'a> {
    pub(super) fn new(
        record: &'a LogRecord,
        resource: Option<&'a Resource>,
        scope: Option<&'a Scope>,
    ) -> Self {
        let level = usize::try_from(record.severity_number).ok().and_then(|number| number.checked_sub(1));
        let level = level.and_then(|level| SEVERITIES.get(level / 4).copied()).unwrap_or_default();
        let id = |id: &[u8]| id.iter().any(|byte| *byte != 0).then(|| hex::encode(id));
        let scope =
            scope.filter(|it| !(it.name.is_empty() && it.version.is_empty() && it.attributes.is_empty()));
        Self {
            time: time(record.time_unix_nano).or_else(|| time(record.observed_time_unix_nano)),
            observed_time: time(record.observed_time_unix_nano),
            severity: if record.severity_text.is_empty() { level } else { &record.severity_text },
            severity_number: Some(record.severity_number).filter(|number| *number != 0),
            event_name: &record.event_name,
            body: record.body.as_ref().map(Plain),
            attributes: Members(&record.attributes),
            dropped_attributes: Some(record.dropped_attributes_count).filter(|count| *count != 0),
            resource: Members(resource.map_or(&[], |resource| &resource.attributes)),
            scope: scope.map(|it| PlainScope {
                name: &it.name,
                version: &it.version,
                attributes: Members(&it.attributes),
            }),
            trace_id: id(&record.trace_id),
            span_id: id(&record.span_id),
            flags: Some(record.flags).filter(|flags| *flags != 0),
        }
    }
}

/// Always with nine decimals, so that times sort as text.
fn time(nanos: u64) -> Option<String> {
    (nanos != 0).then(|| rfc3339_nanos(nanos))
}

impl Members<'_> {
    const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Serialize for Members<'_> {
    /// OTLP forbids repeated keys. Databases disagree on which of them counts, so only the last is stored.
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let members: BTreeMap<&str, _> =
            self.0.iter().map(|pair| (pair.key.as_str(), pair.value.as_deref().map(Plain))).collect();
        members.serialize(to)
    }
}

impl Serialize for Plain<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            AnyValue { string_value: Some(text), .. } => match str::from_utf8(text) {
                Ok(text) => to.serialize_str(text),
                Err(_) => to.serialize_str(&String::from_utf8_lossy(text)),
            },
            AnyValue { bool_value: Some(value), .. } => to.serialize_bool(*value),
            AnyValue { int_value: Some(value), .. } => to.serialize_i64(*value),
            AnyValue { double_value: Some(value), .. } => match *value {
                f64::INFINITY => to.serialize_str("Infinity"),
                f64::NEG_INFINITY => to.serialize_str("-Infinity"),
                value if value.is_nan() => to.serialize_str("NaN"),
                value => to.serialize_f64(value),
            },
            AnyValue { array_value: Some(array), .. } => to.collect_seq(array.values.iter().map(Plain)),
            AnyValue { kvlist_value: Some(list), .. } => Members(&list.values).serialize(to),
            AnyValue { bytes_value: Some(bytes), .. } => to.serialize_str(&STANDARD.encode(bytes)),
            _ => to.serialize_none(),
        }
    }
}
