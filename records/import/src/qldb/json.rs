//! Ion as JSON. Numbers keep all their digits. Times and symbols become strings, bytes base64; annotations are dropped.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ion_rs::{Decimal, Element, Value};

/// A decimal with more places than this is written with an exponent.
const MAX_PLACES: usize = 100;

pub(super) fn convert(element: &Element) -> String {
    let string = |text: &str| serde_json::Value::from(text).to_string();
    match element.value() {
        Value::Null(_) => "null".to_owned(),
        Value::Bool(value) => value.to_string(),
        Value::Int(value) => value.to_string(),
        Value::Float(value) => serde_json::Value::from(*value).to_string(),
        Value::Decimal(value) => decimal(value),
        Value::Timestamp(value) => string(&value.to_string()),
        Value::Symbol(_) | Value::String(_) => string(element.as_text().unwrap_or_default()),
        Value::Clob(bytes) | Value::Blob(bytes) => string(&STANDARD.encode(bytes)),
        Value::List(items) | Value::SExp(items) => {
            format!("[{}]", items.elements().map(convert).collect::<Vec<_>>().join(","))
        }
        Value::Struct(fields) => {
            let fields = fields.fields().map(|(name, value)| {
                format!("{}:{}", string(name.text().unwrap_or_default()), convert(value))
            });
            format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
        }
    }
}

fn decimal(value: &Decimal) -> String {
    let sign = if value.is_less_than_zero() { "-" } else { "" };
    let digits = value.coefficient().magnitude().to_string();
    match usize::try_from(value.exponent().saturating_neg()) {
        Ok(0) => format!("{sign}{digits}"),
        Ok(places @ 1..=MAX_PLACES) => {
            let padded = format!("{digits:0>width$}", width = places + 1);
            let (whole, fraction) = padded.split_at(padded.len() - places);
            format!("{sign}{whole}.{fraction}")
        }
        _ => format!("{sign}{digits}e{}", value.exponent()),
    }
}
