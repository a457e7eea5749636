//! A log record as one JSON object. Attributes become members with plain JSON values, and fields that are not set are left out.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use quorate_base::time::rfc3339_nanos;
use serde::{Serialize, Serializer};

use super::messages::{AnyValue, KeyValue, LogRecord, Resource, Scope};

/// Each name covers four severity numbers, from 1.
const SEVERITIES: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];

pub(super) const INVALID_UTF8: &str = "invalid UTF-8 was replaced with U+FFFD";
const REPEATED_KEY: &str = "of attributes with the same key, only the last was stored";
const SEVERAL_TYPES: &str = "of a value with several types, only one was stored";

/// The ways in which stored values differ from those that were sent.
pub(super) type Changes = RefCell<BTreeSet<&'static str>>;

/// What the records of one scope share.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    pub(super) resource: &'a Resource,
    pub(super) resource_schema_url: &'a str,
    pub(super) scope: &'a Scope,
    pub(super) scope_schema_url: &'a str,
}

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
    resource_dropped_attributes: Option<u32>,
    #[serde(skip_serializing_if = "str::is_empty")]
    resource_schema_url: &'a str,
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
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped_attributes: Option<u32>,
    #[serde(skip_serializing_if = "str::is_empty")]
    schema_url: &'a str,
}

struct Members<'a>(&'a [KeyValue], &'a Changes);

struct Plain<'a>(&'a AnyValue, &'a Changes);

impl<'a> Record<'a> {
    pub(super) fn new(record: &'a LogRecord, origin: Origin<'a>, changes: &'a Changes) -> Self {
        let Origin { resource, resource_schema_url, scope, scope_schema_url } = origin;
        let level = usize::try_from(record.severity_number).ok().and_then(|number| number.checked_sub(1));
        let level = level.and_then(|level| SEVERITIES.get(level / 4).copied()).unwrap_or_default();
        let id = |id: &[u8]| id.iter().any(|byte| *byte != 0).then(|| hex::encode(id));
        let nonzero = |number: u32| Some(number).filter(|number| *number != 0);
        let has_scope = scope.encoded_len() > 0 || !scope_schema_url.is_empty();
        Self {
            time: time(record.time_unix_nano).or_else(|| time(record.observed_time_unix_nano)),
            observed_time: time(record.observed_time_unix_nano),
            severity: if record.severity_text.is_empty() { level } else { &record.severity_text },
            severity_number: Some(record.severity_number).filter(|number| *number != 0),
            event_name: &record.event_name,
            body: record.body.as_ref().map(|body| Plain(body, changes)),
            attributes: Members(&record.attributes, changes),
            dropped_attributes: nonzero(record.dropped_attributes_count),
            resource: Members(&resource.attributes, changes),
            resource_dropped_attributes: nonzero(resource.dropped_attributes_count),
            resource_schema_url,
            scope: has_scope.then(|| PlainScope {
                name: &scope.name,
                version: &scope.version,
                attributes: Members(&scope.attributes, changes),
                dropped_attributes: nonzero(scope.dropped_attributes_count),
                schema_url: scope_schema_url,
            }),
            trace_id: id(&record.trace_id),
            span_id: id(&record.span_id),
            flags: nonzero(record.flags),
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
        let Self(pairs, changes) = *self;
        let plain = |value| Plain(value, changes);
        let members: BTreeMap<&str, _> =
            pairs.iter().map(|pair| (pair.key.as_str(), pair.value.as_deref().map(plain))).collect();
        if members.len() < pairs.len() {
            changes.borrow_mut().insert(REPEATED_KEY);
        }
        members.serialize(to)
    }
}

impl Serialize for Plain<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let Self(value, changes) = *self;
        if types(value) > 1 {
            changes.borrow_mut().insert(SEVERAL_TYPES);
        }
        match value {
            AnyValue { string_value: Some(text), .. } => match str::from_utf8(text) {
                Ok(text) => to.serialize_str(text),
                Err(_) => {
                    changes.borrow_mut().insert(INVALID_UTF8);
                    to.serialize_str(&String::from_utf8_lossy(text))
                }
            },
            AnyValue { bool_value: Some(value), .. } => to.serialize_bool(*value),
            AnyValue { int_value: Some(value), .. } => to.serialize_i64(*value),
            AnyValue { double_value: Some(value), .. } => match *value {
                f64::INFINITY => to.serialize_str("Infinity"),
                f64::NEG_INFINITY => to.serialize_str("-Infinity"),
                value if value.is_nan() => to.serialize_str("NaN"),
                value => to.serialize_f64(value),
            },
            AnyValue { array_value: Some(array), .. } => {
                to.collect_seq(array.values.iter().map(|value| Plain(value, changes)))
            }
            AnyValue { kvlist_value: Some(list), .. } => Members(&list.values, changes).serialize(to),
            AnyValue { bytes_value: Some(bytes), .. } => to.serialize_str(&STANDARD.encode(bytes)),
            _ => to.serialize_none(),
        }
    }
}

fn types(value: &AnyValue) -> usize {
    let present = [
        value.string_value.is_some(),
        value.bool_value.is_some(),
        value.int_value.is_some(),
        value.double_value.is_some(),
        value.array_value.is_some(),
        value.kvlist_value.is_some(),
        value.bytes_value.is_some(),
    ];
    present.into_iter().filter(|is_present| *is_present).count()
}
